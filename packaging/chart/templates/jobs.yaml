{{/*
(list $ NAME HOOKS PHASE) gives a Job up to its pod's spec. Helm runs the Jobs of a hook in the order of their names, and
prints their logs. PHASE is for Argo CD, which then ignores HOOKS: see _argo.tpl.
*/}}
{{- define "vtop.job" -}}
{{- $root := first . }}
{{- $steps := ternary (add1 $root.Values.replicas) 1 (eq (index . 1) "roll") -}}
apiVersion: batch/v1
kind: Job
{{ include "vtop.metadata" (list $root (print "-" (index . 1))) }}
  annotations:
    helm.sh/hook: {{ index . 2 }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed{{ if has (index . 1) (list "drain" "roll" "shrink") }},hook-succeeded{{ end }}
    argocd.argoproj.io/hook: {{ index . 3 }}
    {{- if eq (index . 1) "check" }}{{ include "vtop.wave" -1 | nindent 4 }}{{ end }}
    argocd.argoproj.io/hook-delete-policy: BeforeHookCreation,HookSucceeded
spec:
  activeDeadlineSeconds: {{ add $root.Values.jobs.timeoutSeconds $root.Values.roll.settleSeconds | mul $steps | add 300 }}
  backoffLimit: 6
  # These codes are results. Only a pod that was killed or evicted runs again.
  podFailurePolicy:
    rules:
      - {action: Ignore, onPodConditions: [{type: DisruptionTarget, status: "True"}]}
      - {action: FailJob, onExitCodes: {operator: In, values: [1, 2]}}
  ttlSecondsAfterFinished: 86400
  template:
    metadata: {{- include "vtop.podMetadata" (slice . 0 2) | nindent 6 }}
    spec:
      restartPolicy: Never
{{- end }}

{{/*
(list $ NAME) gives a pod that checks the settings. With .withoutSecrets, it needs no other object. A vtopd before 0.6
cannot do that, and then only prints its version.
*/}}
{{- define "vtop.checkPod" -}}
{{- $settings := first . }}
{{- $root := $settings }}
{{- if $settings.withoutSecrets }}
{{- $values := omit $root.Values "extraEnv" "extraVolumes" "extraVolumeMounts" "tls" "logins" "store" }}
{{- $root = set (omit $root "Values") "Values" (merge $values (dict "tls" dict "logins" dict "store" dict)) }}
{{- end -}}
containers:
  - name: {{ last . }}
    command: [vtopd, --check-config{{ if $settings.withoutSecrets }}, --version{{ end }}]
    env:
      - {name: POD_NAME, value: {{ include "vtop.name" $root }}-0}
      {{- if $settings.withoutSecrets }}
      - {name: CHART_WITHOUT_SECRETS, value: "true"}
      {{- end }}
      {{- include "vtop.nodeEnv" $settings | nindent 6 }}
      {{- include "vtop.env" $root | nindent 6 }}
    resources: {{- include "vtop.resources" $root.Values.jobs.resources | nindent 6 }}
    {{- include "vtop.container" $root | nindent 4 }}
      - {name: node, mountPath: /etc/vtop/node, readOnly: true}
{{ include "vtop.pod" $root }}
  {{- include "vtop.nodeVolume" $root | nindent 2 }}
{{- end }}

{{/* (list $ NAME) gives the container of a Job that changes the release. More arguments can follow. */}}
{{- define "vtop.releaseJob" -}}
{{- $root := first . -}}
- name: {{ last . }}
  env: {{- include "vtop.jobEnv" $root | nindent 4 }}
    {{- with $root.after }}
    - {name: CHART_AFTER_JOB, value: {{ quote . }}}
    {{- end }}
    {{- if get (include "vtop.givenSettings" $root | fromYaml) "throwaway" }}
    - {name: CHART_THROWAWAY, value: "true"}
    {{- end }}
    {{- with $root.checks }}
    - {name: CHART_CHECKS, value: {{ toJson . | replace "$" "$$" | quote }}}
    {{- end }}
  resources: {{- include "vtop.resources" $root.Values.jobs.resources | nindent 4 }}
  {{- include "vtop.container" $root | nindent 2 }}
    {{- if $root.callsKubernetes }}
    - {name: account, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
    {{- end }}
  command: [vtopctl, kube, {{ last . }}, {{ include "vtop.name" $root | quote }}]
  args:
    - --endpoint={{ include "vtop.hosts" (list $root $root.Values.replicas) }}
{{- end }}

{{- $name := include "vtop.name" . }}
{{- $timeout := int .Values.jobs.timeoutSeconds }}
{{- $settle := int .Values.roll.settleSeconds }}
{{- $chart := dict "Release" .Release "Chart" .Chart }}
{{- /* The account of the nodes has the role for the store, and may not exist yet. */}}
{{- $noRights := ternary "" "default" (empty .Values.serviceAccount.create) }}
{{- /* Of all secrets, these three Jobs mount only a certificate. */}}
{{- $few := merge (omit .Values "extraEnv" "extraVolumes" "extraVolumeMounts" "logins" "store") (dict "logins" dict "store" dict) }}
{{- $drain := merge (dict "Values" $few "account" (print $name "-drain") "callsKubernetes" true "optionalSecrets" true) $chart }}
{{- /* Not a flag, which the image of an earlier version would refuse. */}}
{{- $_ := set $drain "checks" (include "vtop.jobChecks" . | fromYaml) }}
{{- $roll := merge (dict "Values" $few "account" (print $name "-roll") "callsKubernetes" true "role" "viewer") $chart }}
{{- $shrink := merge (dict "Values" $few "account" $noRights) $chart }}
{{- /* cert-manager adds an outside name to the certificates only after the check. */}}
{{- $check := merge (dict "Values" (deepCopy .Values) "account" $noRights) $chart }}
{{- if and .Values.outside.host .Values.tls.certManager.enabled (not .Values.outside.tlsSecret) }}
{{- $_ := set $check.Values.outside "host" (include "vtop.bootstrapHost" .) }}
{{- end }}
{{- /* Argo CD runs the check in two parts: see _argo.tpl. */}}
{{- $early := $check }}
{{- if not (include "vtop.seesCluster" .) }}
{{- $early = merge (dict "Values" $check.Values "account" "default" "withoutSecrets" true) $chart }}
{{- $_ := set $roll "after" (print $name "-files") }}
{{- end -}}

# Finds the wrong settings that a schema cannot, before a running node can restart with them. A rollback can lead
# to a revision that was refused.
{{ include "vtop.job" (list . "check" "post-install,pre-upgrade,pre-rollback" "PreSync") }}
      {{- include "vtop.checkPod" (list $early "check") | nindent 6 }}
{{- if $roll.after }}
---
{{ include "vtop.job" (list . "files" "post-upgrade,post-rollback" "Sync") }}
      {{- include "vtop.checkPod" (list $check "files") | nindent 6 }}
{{- end }}
---
# Kubernetes would stop all surplus pods together. Argo CD also runs this before the first install, without Secrets.
{{ include "vtop.job" (list . "drain" (include "vtop.drainHooks" .) "PreSync") }}
      containers:
        {{- include "vtop.releaseJob" (list $drain "drain") | nindent 8 }}
            - --timeout={{ $timeout }}s
            {{- range $value, $text := include "vtop.record" . | fromYaml }}
            {{- if not (has $value $.Values.confirmChanges) }}
            - {{ print "--keep=" $value "=" $text | replace "$" "$$" | quote }}
            {{- end }}
            {{- end }}
      {{- include "vtop.pod" $drain | nindent 6 }}
        {{- include "vtop.accountVolume" . | nindent 8 }}
---
# The first Job after the change, because the others need the pods that it repairs.
{{ include "vtop.job" (list . "roll" "post-upgrade,post-rollback" "Sync") }}
      containers:
        {{- include "vtop.releaseJob" (list $roll "roll") | nindent 8 }}
            - --timeout={{ add $timeout $settle }}s
            - --settle={{ $settle }}s
            {{- with .Values.roll.pauseTopics }}
            - --pause-topics={{ join "," . }}
            {{- end }}
      {{- include "vtop.pod" $roll | nindent 6 }}
        {{- include "vtop.accountVolume" . | nindent 8 }}
---
# Creates the cluster once. Helm's --wait does not wait for a StatefulSet with OnDelete, but Helm always waits
# for this Job.
{{ include "vtop.job" (list . "setup" "post-install,post-upgrade" "Sync") }}
      containers:
        - name: setup
          command: [vtopctl, kube, setup]
          args:
            - --endpoint={{ include "vtop.hosts" (list . .Values.replicas) }}
            - --configmap={{ include "vtop.name" . }}-bootstrap
            - --timeout={{ $timeout }}s
            {{- if and .Values.logins.enabled (not .Values.restoring) }}
            - --admin={{ .Values.logins.adminUser }}
            - --password-file=/etc/vtop/operator/admin-password
            - --enforce-acls={{ .Values.logins.enforceACLs }}
            {{- end }}
          env: {{- include "vtop.jobEnv" . | nindent 12 }}
          resources: {{- include "vtop.resources" .Values.jobs.resources | nindent 12 }}
          {{- include "vtop.container" . | nindent 10 }}
            - {name: account, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
      {{- include "vtop.pod" . | nindent 6 }}
        {{- include "vtop.accountVolume" . | nindent 8 }}
---
# Also after an install, which can continue a larger cluster.
{{ include "vtop.job" (list . "shrink" "post-install,post-upgrade,post-rollback" "Sync") }}
      containers:
        {{- include "vtop.releaseJob" (list $shrink "shrink") | nindent 8 }}
            - --timeout={{ $timeout }}s
            - --namespace={{ .Release.Namespace }}
      {{- include "vtop.pod" $shrink | nindent 6 }}
