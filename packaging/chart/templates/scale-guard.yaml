{{- if .Values.scaleGuard }}
{{- $name := include "vtop.name" . }}
{{- $policy := print "scale-guard." $name "." .Release.Namespace -}}
# Only the chart may change the number of pods, because its Jobs rely on it. It states its number in an annotation.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $policy }}
  labels: {{- include "vtop.releaseLabels" . | nindent 4 }}
spec:
  matchConstraints:
    namespaceSelector:
      matchLabels: {kubernetes.io/metadata.name: {{ quote .Release.Namespace }}}
    resourceRules:
      - apiGroups: [apps]
        apiVersions: [v1]
        operations: [UPDATE]
        resources: [statefulsets, statefulsets/scale]
        resourceNames: [{{ quote $name }}]
  variables:
    - {name: replicas, expression: "object.?spec.?replicas.orValue(0)"}
  validations:
    - expression: >-
        variables.replicas == oldObject.?spec.?replicas.orValue(0) ||
        string(variables.replicas) == object.metadata.?annotations[?'vtop/replicas'].orValue('')
      message: >-
        change the value replicas with helm upgrade, which drains nodes before it stops them
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $policy }}
  labels: {{- include "vtop.releaseLabels" . | nindent 4 }}
spec:
  policyName: {{ $policy }}
  validationActions: [Deny]
{{- end }}
