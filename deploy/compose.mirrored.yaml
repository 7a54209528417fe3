# A mirrored cluster: two servers that each have all data, and a witness. See
# docs/guides/cluster.md. On one machine, it serves to rehearse a failure.
#
#   make image && docker load -i bin/minikv-image-amd64.tar
#   export MINIKV_ROOT_PASSWORD=... MINIKV_CLUSTER_SECRET=$(openssl rand -hex 20)    # save both
#   docker compose -f deploy/compose.mirrored.yaml up -d
x-node: &node
  image: ${MINIKV_IMAGE:-minikv}
  restart: unless-stopped
  stop_grace_period: 60s # more than shutdown-timeout

x-settings: &settings
  MINIKV_ROOT_USER: ${MINIKV_ROOT_USER:-admin}
  MINIKV_ROOT_PASSWORD: ${MINIKV_ROOT_PASSWORD:?set it to at least 8 characters}
  MINIKV_CLUSTER_SECRET: ${MINIKV_CLUSTER_SECRET:?set it to 32 characters or more, once and for all}
  MINIKV_CLUSTER: left=left:5001,right=right:5001,witness=witness:5001
  MINIKV_RPC: ":5001"
  MINIKV_CLUSTER_TLS: auto # TLS without certificate files
  MINIKV_REPLICATION: "2"
  MINIKV_CLUSTER_VOLUMES: "2"

services:
  left:
    <<: *node
    environment: {<<: *settings, MINIKV_NODE: left, MINIKV_ZONE: left}
    ports: ["9000:9000"]
    volumes: ["left:/data"]
  right:
    <<: *node
    environment: {<<: *settings, MINIKV_NODE: right, MINIKV_ZONE: right}
    ports: ["9002:9000"]
    volumes: ["right:/data"]
  witness:
    <<: *node
    environment: {<<: *settings, MINIKV_NODE: witness, MINIKV_ZONE: witness, MINIKV_ROLES: coordinator}
    volumes: ["witness:/data"]

volumes:
  left:
  right:
  witness:
