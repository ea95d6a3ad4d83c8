{{/*
Compares the values with what exists in the namespace. These lookups can only refuse: they never change what the chart
renders. "helm template" and Argo CD have no cluster to look at, and skip them.
*/}}

{{/* The values whose change is most likely a forgotten file. Its name must not depend on any of them. */}}
{{- define "vtop.recordName" }}{{ include "vtop.usualName" . }}-values{{ end }}
{{- define "vtop.record" -}}
fullnameOverride: {{ include "vtop.name" . | quote }}
tls.enabled: {{ quote .Values.tls.enabled }}
logins.enabled: {{ quote .Values.logins.enabled }}
store.url: {{ quote .Values.store.url }}
outside.host: {{ .Values.outside.host | default "" | quote }}
{{- with .Values.storage }}
storage: {{ list .size .className .journal.size .journal.className | compact | join " " | quote }}
{{- end }}
{{- end }}

{{- define "vtop.wrongChanges" -}}
{{- $namespace := .Release.Namespace }}
{{- with $old := (lookup "v1" "ConfigMap" $namespace (include "vtop.recordName" .)).data }}
{{- $runs := lookup "apps/v1" "StatefulSet" $namespace $old.fullnameOverride }}
{{- $exists := $runs }}
{{- range until 3 }}
{{- $exists = or $exists (lookup "v1" "PersistentVolumeClaim" $namespace (print "data-" $old.fullnameOverride "-" .)) }}
{{- end }}
{{- $effects := dict
  "fullnameOverride" "another name starts an empty cluster"
  "tls.enabled" "nodes with and without TLS cannot communicate, and all clients must change"
  "logins.enabled" "all clients must change"
  "store.url" "its backups and tiered records are in that store"
  "outside.host" "clients outside Kubernetes cannot connect until they have the new names and the roll has ended"
  "storage" "its volumes keep their size and class"
}}
{{- range $value, $new := include "vtop.record" $ | fromYaml }}
{{- $was := get $old $value }}
{{- $mustStop := and $runs (has $value (list "tls.enabled" "storage")) }}
{{- if and $exists $was (ne $was $new) (or $mustStop (not (has $value $.Values.confirmChanges))) }}
{{ $value }}: it is {{ quote $new }}, but the existing cluster has {{ quote $was }}: {{ get $effects $value }}. Pass that cluster's values, or {{ if $mustStop }}uninstall it first and {{ end }}add {{ $value }} to confirmChanges. For a new cluster, see "Uninstall" in docs/kubernetes.md
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* Changes that harm only while pods run. */}}
{{- define "vtop.wrongSteps" -}}
{{- with $set := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "vtop.name" .) }}
{{- if and (lt (int $.Values.replicas) (int $set.spec.replicas)) (not (has "replicas" $.Values.confirmChanges)) }}
replicas: it is {{ $.Values.replicas }}, but the cluster has {{ $set.spec.replicas }} pods. To drain and remove the last ones, add --set 'confirmChanges={replicas}', and never --no-hooks
{{- end }}
{{- $trusts := include "vtop.caSecret" $ }}
{{- $issuer := toJson $.Values.tls.certManager.issuerRef }}
{{- if and (ne $trusts (dig "metadata" "annotations" "vtop/trusts" $trusts $set)) (ne $issuer (dig "metadata" "annotations" "vtop/issuer" $issuer $set)) }}
tls.certManager.issuerRef: the running pods would not trust the new certificates: first upgrade only tls.caSecret, to a Secret with both CAs
{{- end }}
{{- end }}
{{- end }}

{{/* A pod without its Secret would only wait. A parent chart may create the Secrets in the same release. */}}
{{- define "vtop.missingSecrets" -}}
{{- if and .Chart.IsRoot (lookup "v1" "ServiceAccount" .Release.Namespace "") }}
{{- $name := include "vtop.name" . }}
{{- with .Values }}
{{- $own := and .tls.enabled (not .tls.certManager.enabled) }}
{{- $needs := list
  (list .tls.enabled "keysSecret" .keysSecret "gossip-key")
  (list .logins.enabled "keysSecret" .keysSecret "admin-password")
  (list (and .logins.enabled .store.url) "keysSecret" .keysSecret "backup-key")
  (list true "store.credentialsSecret" .store.credentialsSecret "credentials")
  (list true "outside.tlsSecret" .outside.tlsSecret "tls.key")
  (list (or $own .tls.caSecret) "tls.caSecret" (include "vtop.caSecret" $) "ca.crt")
}}
{{- range concat (until (int .replicas)) (list "operator" "viewer") }}
{{- $needs = append $needs (list $own "tls.certManager.enabled" (print $name "-" . "-tls") "tls.key") }}
{{- end }}
{{- range $needs }}
{{- $applies := index . 0 }}{{ $value := index . 1 }}{{ $secret := index . 2 }}{{ $key := index . 3 }}
{{- if and $applies $secret (not (dig "data" $key "" (lookup "v1" "Secret" $.Release.Namespace $secret))) }}
{{ $value }}: the namespace {{ $.Release.Namespace }} has no Secret {{ $secret }} with the key {{ $key }}: create it first
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* A new node leads ranges after half a minute. Its load balancer and its name can take much longer. */}}
{{- define "vtop.missingServices" -}}
{{- $name := include "vtop.name" . }}
{{- $last := print $name "-" (sub .Values.replicas 1) "-outside" }}
{{- if and .Values.outside.host (lookup "v1" "Service" .Release.Namespace (print $name "-0-outside")) }}
{{- if not (lookup "v1" "Service" .Release.Namespace $last) }}
{{- if lt (lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "spec" "replicas" .Values.replicas | int) (int .Values.replicas) }}
replicas: clients outside Kubernetes could not reach the new nodes yet: first upgrade with outside.services={{ .Values.replicas }} and the old replicas, and wait until the new names resolve
{{- end }}
{{- end }}
{{- end }}
{{- end }}
