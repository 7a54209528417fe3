# One node with its data in a volume. See docs/guides/containers.md.
#
#   make image && docker load -i bin/minikv-image-amd64.tar
#   MINIKV_ROOT_PASSWORD=... docker compose -f deploy/compose.single.yaml up -d --wait
services:
  minikv:
    image: ${MINIKV_IMAGE:-minikv}
    restart: unless-stopped
    stop_grace_period: 40s # more than shutdown-timeout
    environment:
      MINIKV_ROOT_USER: ${MINIKV_ROOT_USER:-admin}
      MINIKV_ROOT_PASSWORD: ${MINIKV_ROOT_PASSWORD:?set it to at least 8 characters}
      MINIKV_DEFAULT_BUCKETS: ${MINIKV_DEFAULT_BUCKETS:-} # photos,site:download,logs:versioned
      # For `curl -u` on port 5000. Docker forwards it from this machine only, but the server sees
      # another address. Remove this line if you publish that port to other machines without TLS.
      MINIKV_PLAINTEXT_BASIC: "true"
    ports:
      - "9000:9000"           # S3
      - "127.0.0.1:5000:5000" # the console at /console/, REST, health and metrics
    volumes:
      - data:/data

  # A service that waits until the buckets exist:
  #
  # app:
  #   depends_on: {minikv: {condition: service_healthy}}

volumes:
  data:
