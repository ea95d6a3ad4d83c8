{{/* The settings and volumes of a node. More mounts can follow. */}}
{{- define "vtop.nodeContainer" -}}
env:
  - name: POD_NAME
    valueFrom: {fieldRef: {fieldPath: metadata.name}}
  {{- include "vtop.nodeEnv" . | nindent 2 }}
  {{- include "vtop.env" . | nindent 2 }}
resources: {{- include "vtop.resources" .Values.resources | nindent 2 }}
{{ include "vtop.container" . }}
  - {name: data, mountPath: /var/lib/vtop}
  {{- if .Values.storage.journal.size }}
  - {name: journal, mountPath: /var/lib/vtop-journal}
  {{- end }}
  - {name: node, mountPath: /etc/vtop/node, readOnly: true}
{{- end }}

{{- $name := include "vtop.name" . }}
{{- $selector := dict "matchLabels" (include "vtop.nodeLabels" . | fromYaml) | toJson }}
{{- $scheme := ternary "HTTPS" "HTTP" .Values.tls.enabled -}}
apiVersion: apps/v1
kind: StatefulSet
{{ include "vtop.metadata" (list . "") }}
  # What was applied last: for an operator after a failed rollback, for scale-guard.yaml, and for the next change.
  annotations:
    vtop/reapply: helm -n {{ .Release.Namespace }} rollback {{ .Release.Name }} {{ .Release.Revision }} --no-hooks
    vtop/replicas: {{ quote .Values.replicas }}
    vtop/trusts: {{ include "vtop.caSecret" . | quote }}
    vtop/issuer: {{ toJson .Values.tls.certManager.issuerRef | quote }}
    {{- range $value, $text := include "vtop.record" . | fromYaml }}
    vtop/{{ $value }}: {{ quote $text }}
    {{- end }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-nodes
  selector: {{ $selector }}
  # With OrderedReady, the first pod would wait for the others, which are never created.
  podManagementPolicy: Parallel
  # RollingUpdate stops a pod while another is down, and ignores the disruption budget.
  updateStrategy: {type: OnDelete}
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  template:
    metadata: {{- include "vtop.podMetadata" (list . "node") | nindent 6 }}
    spec:
      terminationGracePeriodSeconds: 60
      affinity:
        {{- with .Values.nodeAffinity }}
        nodeAffinity: {{- toYaml . | nindent 10 }}
        {{- end }}
        podAntiAffinity:
          {{- if .Values.oneNodePerMachine }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: kubernetes.io/hostname, labelSelector: {{ $selector }}}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm: {topologyKey: kubernetes.io/hostname, labelSelector: {{ $selector }}}
          {{- end }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          labelSelector: {{ $selector }}
          maxSkew: 1
          {{- if .Values.zonesAsRacks }}
          minDomains: 3
          whenUnsatisfiable: DoNotSchedule
          {{- else }}
          whenUnsatisfiable: ScheduleAnyway
          {{- end }}
      initContainers:
        # No probe applies to an init container, so it can wait as long as a recovery takes.
        - name: maintenance
          command: [vtopctl, kube, hold, $(POD_NAME), --dir=/etc/vtop/maintenance]
          args: [--configmap={{ $name }}-maintenance, --namespace={{ .Release.Namespace }}]
          {{- include "vtop.nodeContainer" . | nindent 10 }}
            - {name: maintenance, mountPath: /etc/vtop/maintenance, readOnly: true}
      containers:
        - name: node
          command: [vtopd]
          ports:
            - {name: kafka, containerPort: 9092, protocol: TCP}
            - {name: peer, containerPort: 9640, protocol: TCP}
            - {name: gossip, containerPort: 9641, protocol: TCP}
            - {name: admin, containerPort: 9642, protocol: TCP}
            {{- if .Values.outside.host }}
            - {name: outside, containerPort: 9094, protocol: TCP}
            {{- end }}
          # /healthz passes during a long recovery, so that is never killed.
          startupProbe:
            httpGet: {path: /healthz, port: 9642, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 150
          livenessProbe:
            httpGet: {path: /healthz, port: 9642, scheme: {{ $scheme }}}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: "/readyz?caught-up", port: 9642, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 5
          {{- include "vtop.nodeContainer" . | nindent 10 }}
      {{- include "vtop.pod" . | nindent 6 }}
        {{- include "vtop.nodeVolume" . | nindent 8 }}
        # The operator creates this ConfigMap. It is not in the chart, so it needs no upgrade, and none ends it.
        - name: maintenance
          projected:
            sources: [{configMap: {name: {{ $name }}-maintenance, optional: true}}]
  volumeClaimTemplates:
    {{- range $claim, $volume := dict "data" .Values.storage "journal" .Values.storage.journal }}
    {{- if $volume.size }}
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: {{ $claim }}}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: {{ $volume.size }}}}
        {{- with $volume.className }}
        storageClassName: {{ quote . }}
        {{- end }}
    {{- end }}
    {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
{{ include "vtop.metadata" (list . "") }}
spec:
  maxUnavailable: 1
  selector: {{ $selector }}
