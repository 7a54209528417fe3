# A cluster of three nodes behind a load balancer, with Prometheus, Grafana and Jaeger. See
# docs/guides/containers.md.
# Its one machine is a single point of failure; docs/guides/cluster.md describes three hosts.
#
#   make image && docker load -i bin/minikv-image-amd64.tar
#   export MINIKV_ROOT_PASSWORD=... MINIKV_CLUSTER_SECRET=$(openssl rand -hex 20)    # save both
#   docker compose -f deploy/compose.yaml up -d
x-node: &node
  image: ${MINIKV_IMAGE:-minikv}
  restart: unless-stopped
  stop_grace_period: 60s # more than shutdown-delay and shutdown-timeout together

x-settings: &settings
  MINIKV_ROOT_USER: ${MINIKV_ROOT_USER:-admin}
  MINIKV_ROOT_PASSWORD: ${MINIKV_ROOT_PASSWORD:?set it to at least 8 characters}
  MINIKV_CLUSTER_SECRET: ${MINIKV_CLUSTER_SECRET:?set it to 32 characters or more, once and for all}
  MINIKV_CLUSTER: node1=node1:5001,node2=node2:5001,node3=node3:5001
  MINIKV_RPC: ":5001"
  MINIKV_CONSOLE_ADDRESS: ":9001"
  MINIKV_CLUSTER_TLS: auto         # TLS without certificate files
  MINIKV_DEFAULT_BUCKETS: ${MINIKV_DEFAULT_BUCKETS:-}
  MINIKV_PUBLIC_METRICS: "true"    # only the services in this file can reach port 5000
  MINIKV_SHUTDOWN_DELAY: 5s        # time for the load balancer to notice a shutdown
  # All clients connect through the load balancer.
  MINIKV_TRUSTED_PROXIES: &balancer 172.30.90.2
  MINIKV_CONNECTIONS_EXEMPT: *balancer
  OTEL_EXPORTER_OTLP_ENDPOINT: http://jaeger:4318
  OTEL_TRACES_SAMPLER: parentbased_traceidratio
  OTEL_TRACES_SAMPLER_ARG: ${TRACE_RATIO:-0.1} # the share of the requests that is traced

services:
  node1:
    <<: *node
    environment: {<<: *settings, MINIKV_NODE: node1}
    volumes: ["node1:/data"]
  node2:
    <<: *node
    environment: {<<: *settings, MINIKV_NODE: node2}
    volumes: ["node2:/data"]
  node3:
    <<: *node
    environment: {<<: *settings, MINIKV_NODE: node3}
    volumes: ["node3:/data"]

  balancer:
    image: haproxy:3.2
    restart: unless-stopped
    depends_on: [node1, node2, node3]
    ports: ["9000:9000", "127.0.0.1:9001:9001"] # S3 and the web console
    networks: {default: {ipv4_address: *balancer}}
    volumes: ["./compose/haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro"]

  prometheus:
    image: prom/prometheus:v3.8.0
    restart: unless-stopped
    command:
      - --config.file=/etc/prometheus/prometheus.yml
      - --storage.tsdb.path=/prometheus
      - --enable-feature=exemplar-storage
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - ./compose/prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ./prometheus/rules.yaml:/etc/prometheus/rules.yaml:ro
      - prometheus:/prometheus

  grafana: # read-only, without sign-in
    image: grafana/grafana:12.3.0
    restart: unless-stopped
    depends_on: [prometheus]
    ports: ["127.0.0.1:3000:3000"]
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_DISABLE_LOGIN_FORM: "true"
      GF_AUTH_BASIC_ENABLED: "false"
      GF_ANALYTICS_REPORTING_ENABLED: "false"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/dashboards/minikv.json
    volumes:
      - ./compose/grafana-datasources.yaml:/etc/grafana/provisioning/datasources/minikv.yaml:ro
      - ./compose/grafana-dashboards.yaml:/etc/grafana/provisioning/dashboards/minikv.yaml:ro
      - ./grafana/minikv.json:/etc/grafana/dashboards/minikv.json:ro

  jaeger: # keeps the latest traces in memory
    image: jaegertracing/jaeger:2.12.0
    restart: unless-stopped
    ports: ["127.0.0.1:16686:16686"]

networks:
  default: # The other services get addresses from ip_range, so that none takes that of the balancer.
    ipam: {config: [{subnet: 172.30.90.0/24, ip_range: 172.30.90.128/25}]}

volumes:
  node1:
  node2:
  node3:
  prometheus:
