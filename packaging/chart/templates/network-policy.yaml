{{/* (list $ FEATURE PORT) opens a port to everyone, on the pods that were started with what protects it. */}}
{{- define "vtop.openPort" -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "vtop.metadata" (list (first .) (print "-" (index . 1))) }}
spec:
  podSelector:
    matchLabels:
      {{- include "vtop.nodeLabels" (first .) | nindent 6 }}
      vtop/{{ index . 1 }}: required
  policyTypes: [Ingress]
  ingress: [{ports: [{port: {{ last . }}}]}]
{{- end }}

{{- if .Values.networkPolicy.enabled -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "vtop.metadata" (list . "") }}
spec:
  podSelector:
    matchLabels: {{- include "vtop.nodeLabels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 9640}, {port: 9641}, {port: 9641, protocol: UDP}]
      from:
        - podSelector:
            matchLabels: {{- include "vtop.nodeLabels" . | nindent 14 }}
    - ports: [{port: 9092}, {port: 9642}]
      from:
        - podSelector:
            matchLabels: {{- include "vtop.releaseLabels" . | nindent 14 }}
    - ports: [{port: 9092}]
      from: {{ .Values.networkPolicy.kafkaClients | default (list (dict "podSelector" dict)) | toJson }}
    {{- with .Values.networkPolicy.adminClients }}
    - ports: [{port: 9642}]
      from: {{ toJson . }}
    {{- end }}
{{- if not .Values.networkPolicy.kafkaClients }}
---
{{ include "vtop.openPort" (list . "login" 9092) }}
{{- end }}
{{- if not .Values.networkPolicy.adminClients }}
---
{{ include "vtop.openPort" (list . "tls" 9642) }}
{{- end }}
{{- if .Values.outside.host }}
---
{{ include "vtop.openPort" (list . "outside" 9094) }}
{{- end }}
{{- end }}
