{{- if .Values.grafanaDashboard.enabled }}
{{- /* files/minikv.json is a link to deploy/grafana/minikv.json. */}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "minikv.name" . }}-dashboard
  labels:
    {{- include "minikv.labels" . | nindent 4 }}
    {{- with .Values.grafanaDashboard.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- with .Values.grafanaDashboard.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
data:
  minikv.json: |
    {{- .Files.Get "files/minikv.json" | required "the chart lacks files/minikv.json" | trim | nindent 4 }}
{{- end }}
