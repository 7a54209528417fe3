{{- if not .Values.auth.existingSecret }}
{{- $name := include "minikv.name" . }}
{{- $kept := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "minikv.labels" . | nindent 4 }}
  # The claims stay, too: a release that is installed again finds its data and can read it.
  annotations: {helm.sh/resource-policy: keep}
type: Opaque
data:
  MINIKV_ROOT_USER: {{ .Values.auth.rootUser | b64enc }}
  MINIKV_ROOT_PASSWORD: {{ if .Values.auth.rootPassword }}{{ .Values.auth.rootPassword | b64enc }}{{ else }}{{ $kept.MINIKV_ROOT_PASSWORD | default (randAlphaNum 40 | b64enc) }}{{ end }}
  MINIKV_METRICS_TOKEN: {{ $kept.MINIKV_METRICS_TOKEN | default (randAlphaNum 40 | b64enc) }}
  {{- with $kept.MINIKV_CLUSTER_SECRET }}
  MINIKV_CLUSTER_SECRET: {{ . }}
  {{- end }}
---
# The cluster secret unlocks the stored keys. Kubernetes refuses a rendering that has another one.
{{- $own := (lookup "v1" "Secret" .Release.Namespace (print $name "-cluster")).data | default dict }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-cluster
  labels: {{- include "minikv.labels" . | nindent 4 }}
  annotations: {helm.sh/resource-policy: keep}
type: Opaque
immutable: true
data:
  MINIKV_CLUSTER_SECRET: {{ $own.MINIKV_CLUSTER_SECRET | default $kept.MINIKV_CLUSTER_SECRET | default (randAlphaNum 40 | b64enc) }}
{{- end }}
{{- with .Values.setup }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "minikv.name" $ }}-setup
  labels: {{- include "minikv.labels" $ | nindent 4 }}
type: Opaque
data:
  MINIKV_SETUP: {{ toYaml . | b64enc }}
{{- end }}
