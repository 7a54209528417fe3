{{- $name := include "minikv.name" . }}
{{- $tls := include "minikv.tls" . }}
{{- $backup := include "minikv.backup" . | fromYaml }}
{{- $claims := splitList " " (include "minikv.claims" .) }}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $before := $running.spec | default dict }}
{{- /* Helm reuses values, so the StatefulSet records the confirmation that it was scaled in with. */}}
{{- $from := int .Values.scaleInFrom }}
{{- $confirmation := printf "%d/%d" $from (int .Values.scaleInTo) }}
{{- $used := dig "metadata" "annotations" "minikv/scaled-in" "" $running }}
{{- $reached := eq (int .Values.scaleInTo) (int .Values.replicas) }}
{{- if and (gt (int $before.replicas) (int .Values.replicas)) (or (not $reached) (eq $confirmation $used) (and $from (ne $from (int $before.replicas)))) }}
{{- $last := printf "%s-%d" $name (sub $before.replicas 1) }}
{{- $again := ternary "upgrade once with --set scaleInTo=0 and the present replicas, since these numbers confirmed an earlier change. Then " "" (eq $used (printf "%d/%d" (int $before.replicas) (int .Values.replicas))) }}
{{- fail (printf "\n\nreplicas: %d, and there are %d nodes. Those that go must be emptied first, beginning with the last:\n\n  kubectl exec %s-0 -- minikv node drain %s\n  kubectl exec %s-0 -- minikv node list        # until it has no shards\n  kubectl exec %s-0 -- minikv node remove %s\n\nThen %supgrade with --set scaleInFrom=%d,scaleInTo=%d.\n" (int .Values.replicas) (int $before.replicas) $name $last $name $name $last $again (int $before.replicas) (int .Values.replicas)) }}
{{- end }}
{{- with include "minikv.storage" (dict "before" $before "root" .) }}{{ fail (print "\n\n" . "\n") }}{{ end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  {{- if or $reached (eq $confirmation $used) (and .Values.scaleInTo $before (gt (int .Values.replicas) (int $before.replicas))) }}
  annotations:
    minikv/scaled-in: {{ quote $confirmation }}
  {{- end }}
  labels: {{- include "minikv.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ .Values.replicas }}
  podManagementPolicy: Parallel     # the first is ready only when the others are there
  minReadySeconds: {{ .Values.minReadySeconds }}
  selector:
    matchLabels: {{- include "minikv.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "minikv.selector" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        # Nodes start again when what they take from the chart's Secrets has other values.
        checksum/secrets: {{ list .Values.auth .Values.setup | toJson | sha256sum | trunc 8 | quote }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      enableServiceLinks: false
      automountServiceAccountToken: {{ .Values.automountServiceAccountToken }}
      {{- with .Values.serviceAccountName }}
      serviceAccountName: {{ . }}
      {{- end }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ . }}
        {{- end }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      {{- $podSecurity := .Values.podSecurityContext | default dict }}
      {{- if .Values.openShift }}
      {{- $podSecurity = omit $podSecurity "runAsUser" "runAsGroup" "fsGroup" }}
      {{- end }}
      {{- with $podSecurity }}
      securityContext: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      affinity:
        {{- if .Values.affinity }}
        {{- toYaml .Values.affinity | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          {{- if eq .Values.antiAffinity "hard" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "minikv.selector" . | nindent 18 }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "minikv.selector" . | nindent 20 }}
          {{- end }}
        {{- end }}
      topologySpreadConstraints:
        {{- if .Values.topologySpreadConstraints }}
        {{- toYaml .Values.topologySpreadConstraints | nindent 8 }}
        {{- else }}
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "minikv.selector" . | nindent 14 }}
        {{- end }}
      containers:
        - name: minikv
          image: {{ .Values.maintenanceImage | default (include "minikv.image" .) }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          {{- if .Values.maintenanceImage }}
          command: [sh, -c, "trap 'kill $!' TERM; sleep 2147483647 & wait"]
          {{- else }}
          args: [serve]
          {{- end }}
          envFrom:
            {{- if not .Values.auth.existingSecret }}
            - secretRef: {name: {{ $name }}-cluster}
            {{- end }}
            - secretRef: {name: {{ include "minikv.secret" . }}}
            {{- if .Values.setup }}
            - secretRef: {name: {{ $name }}-setup}
            {{- end }}
            {{- with .Values.extraEnvFrom }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          env: {{- include "minikv.env" . | nindent 12 }}
          ports:
            - {name: s3, containerPort: 9000}
            - {name: rest, containerPort: 5000}
            {{- if and .Values.ingress.enabled .Values.ingress.consoleHost }}
            - {name: console, containerPort: 9001}
            {{- end }}
            - {name: rpc, containerPort: 5001}
            - {name: raft, containerPort: 5002}
          {{- if not .Values.maintenanceImage }}
          readinessProbe:
            httpGet: {path: /health/ready, port: rest, scheme: {{ ternary "HTTPS" "HTTP" (ne $tls "") }}}
            periodSeconds: 2
          # Never /health/ready: restarting a node without a majority does not help.
          livenessProbe:
            httpGet: {path: /health/live, port: rest, scheme: {{ ternary "HTTPS" "HTTP" (ne $tls "") }}}
            periodSeconds: 10
            failureThreshold: 6
          {{- end }}
          {{- with .Values.resources }}
          resources: {{- toYaml . | nindent 12 }}
          {{- end }}
          {{- with .Values.securityContext }}
          securityContext: {{- toYaml . | nindent 12 }}
          {{- end }}
          volumeMounts:
            {{- if eq (len $claims) 1 }}
            - {name: data, mountPath: /data}
            {{- else }}
            {{- /* Each directory must exist at the first start: Kubernetes creates a subPath. */}}
            {{- range $claims }}
            - {name: {{ . }}, mountPath: /{{ . }}/minikv, subPath: minikv}
            {{- end }}
            {{- end }}
            {{- if $tls }}
            - {name: tls, mountPath: /tls, readOnly: true}
            {{- end }}
            {{- if .Values.clusterTLS.secretName }}
            - {name: cluster-tls, mountPath: /cluster-tls, readOnly: true}
            {{- end }}
            {{- with $backup.mounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      {{- if or $tls .Values.clusterTLS.secretName $backup.volumes .Values.extraVolumes }}
      volumes:
        {{- if $tls }}
        - {name: tls, secret: {secretName: {{ $tls }}}}
        {{- end }}
        {{- with .Values.clusterTLS.secretName }}
        - {name: cluster-tls, secret: {secretName: {{ . }}}}
        {{- end }}
        {{- with $backup.volumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- end }}
  volumeClaimTemplates:
    {{- range $claims }}
    - metadata:
        name: {{ . }}
        labels: {{- include "minikv.selector" $ | nindent 10 }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $.Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources: {requests: {storage: {{ $.Values.storage.size }}}}
    {{- end }}
