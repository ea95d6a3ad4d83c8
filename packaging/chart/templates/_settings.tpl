{{/*
Settings are variables of the pod, and not a ConfigMap: a container that restarts after an upgrade must not get new
settings with its old image and volumes. None depends on "replicas", so adding a node changes no other pod.
*/}}

{{/* The settings that follow from the values. "settings" overrides them, except for those in _checks.tpl. */}}
{{- define "vtop.settings" -}}
{{- $host := print "$(POD_NAME)." (include "vtop.domain" .) -}}
node-id: $(POD_NAME)
data-dir: /var/lib/vtop/data
supervised: true
kafka-addr: "[$(POD_IP)]:9092{{ if .Values.outside.host }},[$(POD_IP)]:9094{{ end }}"
peer-addr: "[$(POD_IP)]:9640"
gossip-addr: "[$(POD_IP)]:9641"
admin-addr: "[$(POD_IP)]:9642"
kafka-advertise: {{ $host }}:9092{{ with .Values.outside.host }},{{ . }}:9094{{ end }}
peer-advertise: {{ $host }}:9640
admin-advertise: {{ $host }}:9642
join: {{ include "vtop.hosts" (list . 3) }}{{ range .Values.joinAlso }},{{ . }}.{{ include "vtop.domain" $ }}{{ end }}
bootstrap-expect: 0 # only the Job "setup" creates a cluster, whatever the image and "throwaway" are
{{- if .Values.storage.journal.size }}
journal-dir: /var/lib/vtop-journal/data
{{- end }}
{{- if .Values.zonesAsRacks }}
rack: $(POD_ZONE)
require-rack: true
{{- end }}
{{- if .Values.tls.enabled }}
tls-ca: /etc/vtop/operator/ca.crt
tls-cert: /etc/vtop/node/$(POD_NAME).crt
tls-key: /etc/vtop/node/$(POD_NAME).key
kafka-tls-cert: /etc/vtop/node/$(POD_NAME).crt
kafka-tls-key: /etc/vtop/node/$(POD_NAME).key
{{- else }}
allow-plaintext: true
{{- if not (include "vtop.settingsChooseLogins" .) }}
kafka-allow-anonymous: true
{{- end }}
{{- end }}
{{- if .Values.logins.enabled }}
kafka-sasl-mechanisms: SCRAM-SHA-512
{{- end }}
{{- with .Values.store.url }}
store: {{ quote . }}
store-identity: {{ $.Values.store.identity }}
{{- if $.Values.store.credentialsSecret }}
store-credentials: /etc/vtop/operator/credentials
{{- end }}
{{- if $.Values.logins.enabled }}
backup-key-file: /etc/vtop/operator/backup-key
{{- end }}
{{- end }}
{{- end }}

{{/* The value "settings" without its nulls, with which a later file of values removes a setting. */}}
{{- define "vtop.givenSettings" -}}
{{- range $name, $value := .Values.settings }}
{{- if not (kindIs "invalid" $value) }}
{{ $name }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{/* A setting as a variable's value. Helm would print a large number as 1e+06, and Kubernetes turns $$ into $. */}}
{{- define "vtop.settingText" -}}
{{- $text := toString . -}}
{{- if kindIs "slice" . }}{{ $text = join "," . }}{{ else if kindIs "float64" . }}{{ $text = toString (int64 .) }}{{ end -}}
{{- $text | replace "$" "$$" | replace "$$(POD_" "$(POD_" | quote -}}
{{- end }}

{{/* The variables of vtopd. POD_NAME must come before them. */}}
{{- define "vtop.nodeEnv" -}}
- name: POD_IP
  valueFrom: {fieldRef: {fieldPath: status.podIP}}
- name: POD_ZONE
  valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
{{- if and .Values.tls.enabled (not .withoutSecrets) }}
- name: VTOP_GOSSIP_KEY
  valueFrom: {secretKeyRef: {name: {{ quote .Values.keysSecret }}, key: gossip-key}}
{{- end }}
{{- $settings := include "vtop.settings" . | fromYaml }}
{{- range $name, $value := include "vtop.givenSettings" . | fromYaml }}
{{- $_ := set $settings $name $value }}
{{- end }}
{{- if .Values.outside.host }}
{{- $all := list (get $settings "kafka-listener-settings" | join ",") "2:kafka-allow-anonymous=false,2:kafka-allow-plaintext=false" }}
{{- if .Values.outside.tlsSecret }}
{{- $all = append $all "2:kafka-tls-cert=/etc/vtop/node/outside.crt,2:kafka-tls-key=/etc/vtop/node/outside.key" }}
{{- end }}
{{- $_ := set $settings "kafka-listener-settings" (compact $all) }}
{{- end }}
{{- range $name, $value := $settings }}
- name: VTOP_{{ $name | upper | replace "-" "_" }}
  value: {{ include "vtop.settingText" $value }}
{{- end }}
{{- end }}

{{/* The variables of every container. With them, vtopctl needs no flags. "extraEnv" overrides them. */}}
{{- define "vtop.env" -}}
{{- $env := dict "VTOPCTL_ENDPOINT" (include "vtop.hosts" (list . 3)) }}
{{- if .Values.tls.enabled }}
{{- $_ := set $env "VTOPCTL_TLS_CERT" "/etc/vtop/operator/tls.crt" }}
{{- $_ := set $env "VTOPCTL_TLS_KEY" "/etc/vtop/operator/tls.key" }}
{{- $_ := set $env "VTOPCTL_TLS_CA" "/etc/vtop/operator/ca.crt" }}
{{- $_ := set $env "VTOPCTL_KAFKA_TLS_CA" "/etc/vtop/operator/ca.crt" }}
{{- end }}
{{- if .Values.logins.enabled }}
{{- $_ := set $env "VTOPCTL_KAFKA_USER" .Values.logins.adminUser }}
{{- $_ := set $env "VTOPCTL_KAFKA_PASSWORD_FILE" "/etc/vtop/operator/admin-password" }}
{{- end }}
{{- if .Values.store.credentialsSecret }}
{{- $_ := set $env "AWS_SHARED_CREDENTIALS_FILE" "/etc/vtop/operator/credentials" }}
{{- end }}
{{- range .Values.extraEnv }}{{ $_ := unset $env .name }}{{ end }}
{{- $list := list }}
{{- range $name, $value := $env }}{{ $list = append $list (dict "name" $name "value" $value) }}{{ end }}
{{- concat $list (.Values.extraEnv | default list) | toYaml }}
{{- end }}

{{/* Not empty if the value "settings" says who Kafka clients are. */}}
{{- define "vtop.settingsChooseLogins" -}}
{{- $given := include "vtop.givenSettings" . | fromYaml }}
{{- if pick $given "kafka-sasl-mechanisms" "kafka-client-auth" "kafka-allow-anonymous" "kafka-listener-settings" }}yes{{ end -}}
{{- end }}

{{/* Not empty if every Kafka client must log in. */}}
{{- define "vtop.requiresLogin" -}}
{{- if and .Values.logins.enabled (not (get (include "vtop.givenSettings" . | fromYaml) "kafka-allow-anonymous")) }}yes{{ end -}}
{{- end }}
