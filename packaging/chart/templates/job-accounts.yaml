{{/* (list $ JOB ANNOTATIONS) gives a Job its own account, which may read the StatefulSet. More rules can follow. */}}
{{- define "vtop.jobAccount" -}}
{{- $root := first . }}
{{- $suffix := print "-" (index . 1) }}
{{- $account := print (include "vtop.name" $root) $suffix }}
{{- $metadata := print (include "vtop.metadata" (list $root $suffix)) "\n  annotations: " (toJson (last .)) -}}
apiVersion: v1
kind: ServiceAccount
{{ $metadata }}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
{{ $metadata }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $account }}}
subjects: [{kind: ServiceAccount, name: {{ $account }}, namespace: {{ quote $root.Release.Namespace }}}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
{{ $metadata }}
rules:
  - {apiGroups: [apps], resources: [statefulsets], resourceNames: [{{ include "vtop.name" $root | quote }}], verbs: [get]}
{{- end }}

{{- $pods := list }}
{{- range until (int .Values.replicas) }}{{ $pods = append $pods (print (include "vtop.name" $) "-" .) }}{{ end -}}

# The roll deletes only pods that are down. The disruption budget refuses to evict them if there are two.
{{ include "vtop.jobAccount" (list . "roll" dict) }}
  - {apiGroups: [""], resources: [pods], resourceNames: {{ toJson $pods }}, verbs: [get, delete]}
  - {apiGroups: [""], resources: [pods/eviction], resourceNames: {{ toJson $pods }}, verbs: [create]}
---
# These are hooks, because their Job can run before the objects of the release exist.
{{ include "vtop.jobAccount" (list . "drain" (dict
  "helm.sh/hook" "pre-upgrade,pre-rollback"
  "helm.sh/hook-weight" "-1"
  "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded"
  "argocd.argoproj.io/hook" "PreSync"
  "argocd.argoproj.io/hook-delete-policy" "BeforeHookCreation,HookSucceeded"
)) }}
