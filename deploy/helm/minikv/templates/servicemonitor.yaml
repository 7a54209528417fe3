{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "minikv.name" . }}
  labels:
    {{- include "minikv.labels" . | nindent 4 }}
    {{- with .Values.serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "minikv.selector" . | nindent 6 }}
      app.kubernetes.io/component: gateway
  endpoints:
    - port: rest
      path: /metrics
      authorization:
        credentials: {name: {{ include "minikv.secret" . }}, key: MINIKV_METRICS_TOKEN}
      interval: {{ .Values.serviceMonitor.interval }}
      {{- if include "minikv.tls" . }}
      scheme: https
      tlsConfig: {insecureSkipVerify: true}    # pods are asked by their addresses
      {{- end }}
{{- end }}
