{{/* (list $ COMPONENT) gives the metadata of a pod template. */}}
{{- define "vtop.podMetadata" -}}
{{- $root := first . -}}
labels:
  {{- include "vtop.releaseLabels" $root | nindent 2 }}
  app.kubernetes.io/component: {{ last . }}
  {{- if and $root.Values.tls.enabled (eq (last .) "node") }}
  vtop/tls: required
  {{- if include "vtop.requiresLogin" $root }}
  vtop/login: required
  {{- end }}
  {{- if $root.Values.outside.host }}
  vtop/outside: required
  {{- end }}
  {{- end }}
  {{- with $root.Values.podLabels }}{{ toYaml . | nindent 2 }}{{ end }}
annotations:
  kubectl.kubernetes.io/default-container: {{ last . }}
  {{- with $root.Values.podAnnotations }}{{ toYaml . | nindent 2 }}{{ end }}
{{- end }}

{{/* What all pods share. More volumes can follow. .account replaces the service account of the nodes. */}}
{{- define "vtop.pod" -}}
serviceAccountName: {{ .account | default (include "vtop.serviceAccount" .) }}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
{{- with get $.Values $field }}
{{ dict $field . | toYaml }}
{{- end }}
{{- end }}
volumes:
  - name: tmp
    emptyDir: {}
  {{- include "vtop.operatorVolume" . | nindent 2 }}
  {{- with .Values.extraVolumes }}{{ toYaml . | nindent 2 }}{{ end }}
{{- end }}

{{/* What all containers share. More mounts can follow. */}}
{{- define "vtop.container" -}}
{{- with .Values.image -}}
image: "{{ .repository }}{{ if .digest }}@{{ .digest }}{{ else }}:{{ .tag | default $.Chart.AppVersion }}{{ end }}"
imagePullPolicy: {{ .pullPolicy }}
{{- end }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
volumeMounts:
  - {name: tmp, mountPath: /tmp}
  - {name: operator, mountPath: /etc/vtop/operator, readOnly: true}
  {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 2 }}{{ end }}
{{- end }}
