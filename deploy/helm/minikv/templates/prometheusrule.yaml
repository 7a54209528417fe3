{{- if .Values.prometheusRule.enabled }}
{{- $name := include "minikv.name" . }}
{{- /* files/rules.yaml is a link to deploy/prometheus/rules.yaml. */}}
{{- $own := printf "job=%q,namespace=%q" $name .Release.Namespace }}
{{- $rules := .Files.Get "files/rules.yaml" | replace `job=~".*minikv.*"` $own | replace "by (job" "by (namespace, job" | fromYaml }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels:
    {{- include "minikv.labels" . | nindent 4 }}
    {{- with .Values.prometheusRule.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  groups: {{- required "the chart lacks files/rules.yaml" $rules.groups | toYaml | nindent 4 }}
{{- end }}
