{{/* The rules that values.schema.json cannot explain. Each line of the result is one wrong value. */}}
{{- define "vtop.wrongValues" -}}
{{- $name := include "vtop.name" . }}
{{- if not (regexMatch "^[a-z]([-a-z0-9]{0,38}[a-z0-9])?$" $name) }}
fullnameOverride: the pods would be named after {{ quote $name }}: want up to 40 small letters, digits and dashes that begin with a letter
{{- end }}
{{- if eq .Values.image.tag "latest" }}
image.tag: with "latest", any restart can upgrade a node: want a version
{{- end }}
{{- range $label := list "app.kubernetes.io/name" "app.kubernetes.io/instance" "app.kubernetes.io/component" "topology.kubernetes.io/zone" "vtop/tls" "vtop/login" "vtop/outside" "controller-revision-hash" }}
{{- if hasKey ($.Values.podLabels | default dict) $label }}
podLabels: the chart relies on {{ $label }}: choose another label
{{- end }}
{{- if hasKey ($.Values.jobs.podLabels | default dict) $label }}
jobs.podLabels: the chart relies on {{ $label }}: choose another label
{{- end }}
{{- end }}
{{- range .Values.extraEnv }}
{{- if or (hasPrefix "VTOP_" .name) (has .name (list "POD_NAME" "POD_IP" "POD_ZONE" "POD_UID")) }}
extraEnv: the chart sets {{ .name }}: remove it, and put settings of vtopd into the value settings
{{- end }}
{{- end }}
{{- range .Values.extraVolumeMounts }}
{{- if hasPrefix "/var/lib/vtop" (clean .mountPath) }}
extraVolumeMounts: {{ .mountPath }} could hide the data of a node: choose another path
{{- end }}
{{- end }}
{{- if and .Values.storage.journal.className (not .Values.storage.journal.size) }}
storage.journal.size: it is empty, so storage.journal.className has no effect: want a size, such as 1Gi
{{- end }}
{{- if and .Values.serviceAccount.annotations (not .Values.serviceAccount.create) }}
serviceAccount.annotations: they have no effect without serviceAccount.create: put them on your own account
{{- end }}
{{- range $value, $of := dict "" .Values "console." .Values.console "jobs." .Values.jobs }}
{{- $request := (($of.resources).requests).memory }}
{{- $limit := (($of.resources).limits).memory }}
{{- if and $request $limit (gt (include "vtop.bytes" $request | int64) (include "vtop.bytes" $limit | int64)) }}
{{ $value }}resources.limits.memory: it is {{ $limit }}: want at least the request of {{ $request }}
{{- end }}
{{- end }}
{{- range .Values.joinAlso }}
{{- if not (has (print . "." (include "vtop.domain" $)) (include "vtop.hosts" (list $ $.Values.replicas) | splitList ",")) }}
joinAlso: there is no pod {{ quote . }}: want {{ $name }}-N with N below replicas
{{- end }}
{{- end }}
{{ include "vtop.wrongSettings" . }}
{{ include "vtop.wrongOutside" . }}
{{ include "vtop.wrongSecurity" . }}
{{ include "vtop.wrongStore" . }}
{{ include "vtop.wrongChanges" . }}
{{ include "vtop.wrongSteps" . }}
{{ include "vtop.missingSecrets" . }}
{{ include "vtop.missingServices" . }}
{{- end }}

{{- define "vtop.bytes" -}}
{{- $unit := regexFind "[MG]i?" . -}}
{{ get (dict "M" 1e6 "G" 1e9 "Mi" 1048576 "Gi" 1073741824) $unit | mulf (trimSuffix $unit .) | int64 }}
{{- end }}

{{- define "vtop.wrongSettings" -}}
{{- $settings := include "vtop.givenSettings" . | fromYaml }}
{{- $owned := dict
  "node-id" "it is the name of the pod: remove it"
  "data-dir" "it is on the pod's volume: use the value storage"
  "journal-dir" "it needs a volume that outlasts the pod: use storage.journal"
  "bootstrap-expect bootstrap-permit" "only a Job of the chart creates the cluster, so that no second one forms: remove it"
  "initial-acl-mode" "use the value logins.enforceACLs"
  "join" "it has the first three pods: use the value joinAlso"
  "peer-addr gossip-addr admin-addr" "the probes and the network policy rely on it: remove it"
  "tls-cert tls-key tls-ca" "use the value tls"
  "gossip-key" "everyone who can list pods could read it: use keysSecret"
  "store store-identity store-credentials" "use the value store"
}}
{{- range $names, $remedy := $owned }}
{{- range splitList " " $names }}
{{- if hasKey $settings . }}
settings.{{ . }}: {{ $remedy }}
{{- end }}
{{- end }}
{{- end }}
{{- range $name, $value := $settings }}
{{- if and (hasSuffix "-advertise" $name) (not (regexMatch `^([^,]*\$\(POD_(NAME|IP)\)[^,]*,?)+$` $value)) }}
settings.{{ $name }}: all nodes would have the same address: want $(POD_NAME) or $(POD_IP) in each
{{- else if and (eq $name "kafka-addr") (not (regexMatch `^\[?(\$\(POD_IP\)|0\.0\.0\.0|::)?\]?:9092(,|$)` $value)) }}
settings.kafka-addr: the Service needs the first listener: want "[$(POD_IP)]:9092", and others after a comma
{{- else if and (eq $name "kafka-tls-cert") (not $value) }}
settings.kafka-tls-cert: it is empty, which turns TLS off for clients: remove it, or use settings.kafka-allow-plaintext
{{- end }}
{{- end }}
{{- if and .Values.zonesAsRacks (hasKey $settings "rack") }}
settings.rack: it would replace the zone: remove it, or turn zonesAsRacks off
{{- end }}
{{- end }}

{{- define "vtop.wrongSecurity" -}}
{{- $settings := include "vtop.givenSettings" . | fromYaml }}
{{- with .Values }}
{{- if .tls.enabled }}
{{- if not .keysSecret }}
keysSecret: it is empty, but TLS needs a Secret with gossip-key: create one, and name it
{{- end }}
{{- if not (or .logins.enabled (include "vtop.settingsChooseLogins" $)) }}
logins.enabled: it is false, so anyone who reaches the Kafka port could read and write all records: set it, or accept that with settings.kafka-allow-anonymous
{{- end }}
{{- if gt (int .replicas) (int .tls.maxNodes) }}
tls.maxNodes: {{ .tls.maxNodes }} certificates are too few for {{ .replicas }} replicas: raise it
{{- end }}
{{- if and .tls.certManager.issuerRef (not .tls.caSecret) }}
tls.caSecret: it is empty, but tls.certManager.issuerRef is set: name a Secret with that issuer's ca.crt
{{- end }}
{{- else }}
{{- if .logins.enabled }}
logins.enabled: without TLS, anyone can create users on the admin port: set tls.enabled
{{- end }}
{{- if or .tls.caSecret .tls.certManager.issuerRef }}
tls.enabled: it is false, so the other values of tls have no effect: set it, or remove them
{{- end }}
{{- if not (or .networkPolicy.enabled (get $settings "allow-plaintext")) }}
networkPolicy.enabled: without it and without TLS, every pod has full access: set tls.enabled, or accept that with settings.allow-plaintext
{{- end }}
{{- if and .monitoring.enabled .networkPolicy.enabled (not .networkPolicy.adminClients) }}
networkPolicy.adminClients: it is empty, so Prometheus cannot connect: set tls.enabled, or list Prometheus, which then has full access
{{- end }}
{{- end }}
{{- $mechanisms := get $settings "kafka-sasl-mechanisms" | toString | upper }}
{{- if and .logins.enabled (hasKey $settings "kafka-sasl-mechanisms") (not (regexMatch "SCRAM|PLAIN" $mechanisms)) }}
settings.kafka-sasl-mechanisms: logins.adminUser needs a mechanism with a password: add SCRAM-SHA-512
{{- end }}
{{- end }}
{{- end }}

{{- define "vtop.wrongOutside" -}}
{{- $settings := include "vtop.givenSettings" . | fromYaml }}
{{- with .Values.outside }}
{{- if .host }}
{{- if not (regexMatch `^[-a-z0-9.]*\$\(POD_NAME\)[-a-z0-9]*(\.[a-z0-9][-a-z0-9]*)+$` .host) }}
outside.host: it is {{ quote .host }}: want a name for each pod without a port, such as '$(POD_NAME).kafka.example.com'; in a shell, with these quotes
{{- end }}
{{- if not $.Values.logins.enabled }}
outside.host: anyone could read and write the records: set tls.enabled and logins.enabled
{{- end }}
{{- range list "kafka-addr" "kafka-advertise" }}
{{- if hasKey $settings . }}
settings.{{ . }}: it would replace the listener of outside.host: remove one of them
{{- end }}
{{- end }}
{{- $own := get $settings "kafka-listener-settings" | join "," | nospace }}
{{- if regexMatch `2:-*kafka-(allow-|tls-(cert|key)|sasl-mechanisms=($|[^a-zA-Z]))` $own }}
settings.kafka-listener-settings: listener 2 is that of outside.host, which must keep TLS and a login: for another certificate, use outside.tlsSecret
{{- end }}
{{- else if or .tlsSecret .annotations .services }}
outside.host: it is empty, so the other values of outside have no effect: set it, or remove them
{{- end }}
{{- if and (eq .spec.type "ClusterIP") (omit .spec "type") }}
outside.spec: the type ClusterIP has no load balancer: remove the other fields
{{- end }}
{{- end }}
{{- end }}

{{- define "vtop.wrongStore" -}}
{{- with .Values.store }}
{{- if hasPrefix "s3://" .url }}
{{- if not (regexMatch "^s3://[a-z0-9][-a-z0-9._]+([/?][^@]*)?$" .url) }}
store.url: want s3://BUCKET/PREFIX?region=REGION with the name of your bucket in small letters, and without keys
{{- end }}
{{- if eq .identity (not (empty .credentialsSecret)) }}
store.identity: a bucket needs one source of keys: set either store.identity or store.credentialsSecret
{{- end }}
{{- else if or .identity .credentialsSecret }}
store.url: it names no bucket, but store.identity or store.credentialsSecret is set: want s3://BUCKET/PREFIX
{{- else if .url }}
{{- $dir := print (clean .url) "/" }}
{{- $shared := false }}
{{- range $mount := $.Values.extraVolumeMounts }}
{{- range $.Values.extraVolumes }}
{{- if and (eq .name $mount.name) (hasPrefix (print (clean $mount.mountPath) "/") $dir) }}
{{- $shared = or .persistentVolumeClaim .nfs .csi }}
{{- end }}
{{- end }}
{{- end }}
{{- if not $shared }}
store.url: want s3://BUCKET/PREFIX, or a directory in extraVolumeMounts on a claim, NFS or CSI volume that all nodes share
{{- end }}
{{- end }}
{{- end }}
{{- end }}
