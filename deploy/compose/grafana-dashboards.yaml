apiVersion: 1
providers:
  - name: minikv
    type: file
    options: {path: /etc/grafana/dashboards}
