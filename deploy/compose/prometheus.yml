global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files: [../prometheus/rules.yaml] # relative to this file, here and in the container
scrape_configs:
  - job_name: minikv
    static_configs:
      - targets: [node1:5000, node2:5000, node3:5000]
