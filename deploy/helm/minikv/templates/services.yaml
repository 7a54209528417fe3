{{- $name := include "minikv.name" . }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels:
    {{- include "minikv.labels" . | nindent 4 }}
    app.kubernetes.io/component: gateway
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "minikv.selector" . | nindent 4 }}
  ports:
    - {name: s3, port: 9000, targetPort: s3}
    - {name: rest, port: 5000, targetPort: rest}
    {{- if and .Values.ingress.enabled .Values.ingress.consoleHost }}
    - {name: console, port: 9001, targetPort: console}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  labels: {{- include "minikv.labels" . | nindent 4 }}
spec:
  clusterIP: None                   # gives each pod a name
  publishNotReadyAddresses: true    # nodes must find each other before they are ready
  selector: {{- include "minikv.selector" . | nindent 4 }}
  ports:
    - {name: rpc, port: 5001, targetPort: rpc}
    - {name: raft, port: 5002, targetPort: raft}
