{{- if .Values.serviceAccount.create -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "vtop.serviceAccount" . }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "vtop.releaseLabels" . | nindent 4 }}
  {{- with .Values.serviceAccount.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
automountServiceAccountToken: false
---
{{- end }}
# The Job "setup" creates this ConfigMap. It is not in the chart, so no upgrade, rollback or uninstall resets it.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
{{ include "vtop.metadata" (list . "") }}
rules:
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [{{ include "vtop.name" . }}-bootstrap]
    verbs: [create, patch]
  # With these, the Job that waits for the pods says why one does not start.
  - {apiGroups: [""], resources: [pods], resourceNames: {{ include "vtop.podNames" (list . "") }}, verbs: [get]}
  {{- $claims := include "vtop.podNames" (list . "data-" "journal-") }}
  - {apiGroups: [""], resources: [persistentvolumeclaims], resourceNames: {{ $claims }}, verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
{{ include "vtop.metadata" (list . "") }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ include "vtop.name" . | quote }}}
subjects:
  - {kind: ServiceAccount, name: {{ include "vtop.serviceAccount" . }}, namespace: {{ quote .Release.Namespace }}}
