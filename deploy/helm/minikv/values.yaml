# Number of nodes, each with its own volume. The first three are also coordinators, which replicate
# the metadata with Raft. With 1, data is not replicated.
replicas: 3

# Number of coordinators, up to the number of nodes: 3 tolerate one failure, 5 tolerate two.
# Lowering the number removes no coordinator; use minikv raft remove for that.
coordinators: 3

# To scale in, drain and remove the surplus nodes, then confirm the old and the new number here.
# A confirmation applies once. scaleInFrom may stay 0, which matches any old number.
scaleInFrom: 0
scaleInTo: 0

image:
  repository: minikv
  tag: ""                 # empty: the chart's appVersion
  pullPolicy: IfNotPresent
  pullSecrets: []         # names of Secrets

auth:
  rootUser: admin         # root access key
  rootPassword: ""        # empty: generated at the first install, and kept
  # Name of a Secret with MINIKV_ROOT_USER, MINIKV_ROOT_PASSWORD and MINIKV_CLUSTER_SECRET (32
  # characters or more), and for serviceMonitor, MINIKV_METRICS_TOKEN. Needed with tools that only
  # render charts, such as Argo CD.
  existingSecret: ""

# Buckets, users, groups and policies to provision. A start applies what has changed. See
# "Provision buckets and users at startup" in docs/guides/configuration.md.
setup: {}                 # {buckets: [photos, {name: logs, versioned: true}]}

storage:
  size: 100Gi             # per disk
  className: ""           # empty: the cluster's default
  disks: 1                # persistent volume claims per node
  # Erasure code of a new store, such as 4+2; it needs that many disks in all. Empty: replicas. See
  # docs/guides/disks.md.
  code: ""

# Backups of the whole store. Set url or existingClaim, and then run minikv repo init in a pod. See
# "Backups" in docs/guides/containers.md.
backup:
  url: ""                 # https://HOST/BUCKET/PREFIX on another S3 server
  existingClaim: ""       # a claim for a directory; ReadWriteMany unless replicas is 1
  passphraseSecret: ""    # name of a Secret with the key passphrase
  credentialsSecret: ""   # for url: name of a Secret with the keys accessKey and secretKey
  caSecret: ""            # for url, optional: name of a Secret with the key ca.crt
  every: ""               # time between backups, or off; empty: 24h
  keep: []                # empty: [last=7, daily=7, weekly=4, monthly=6]
  lock: ""                # for url: how long object lock protects each backup, such as 14d
  limit: ""               # bytes per second, such as 50MiB; empty: no limit

# For a restore: an image with a shell and minikv, such as minikv-minio. The pods then run no
# server, and wait for kubectl exec with their usual volumes and settings.
maintenanceImage: ""

# Settings of minikv, by their names in docs/reference/settings.md. Values may be lists. Put secrets
# into extraEnv.
settings:
  shutdown-delay: 10s     # time for load balancers to notice that a pod is terminating

# TLS for clients, on both ports.
tls:
  secretName: ""          # with tls.crt and tls.key
  # cert-manager creates that Secret if an issuer is set: {name: ..., kind: ClusterIssuer}
  issuer: {}
  hosts: []               # additional host names in the certificate

# Traffic between nodes always uses TLS. Without your own certificates, nodes authenticate each
# other with the cluster secret.
clusterTLS:
  secretName: ""          # with ca.crt, and NAME.crt and NAME.key for each pod (minikv cert)

service:
  type: ClusterIP
  annotations: {}

# With an ingress, list its controller's addresses in settings.trusted-proxies. Otherwise all clients
# share one limit of failed sign-ins. See "Ingress" in docs/guides/containers.md.
ingress:
  enabled: false          # routes to the S3 port
  className: ""
  annotations: {}
  hosts: []
  consoleHost: ""         # a further host, for the web console; signing in with a key needs TLS
  tlsSecretName: ""

serviceMonitor:
  enabled: false          # for the Prometheus operator, which gets a token for /metrics
  interval: 30s
  labels: {}
prometheusRule:
  enabled: false          # alerting rules for the Prometheus operator; they need the ServiceMonitor
  labels: {}
grafanaDashboard:
  enabled: false          # a ConfigMap that Grafana's dashboard sidecar finds by its label
  labels: {grafana_dashboard: "1"}
  annotations: {}

resources:
  requests: {cpu: 100m, memory: 512Mi}

# hard: never schedule two pods on one machine. soft: do so only if no other machine is available.
antiAffinity: soft
affinity: {}              # replaces antiAffinity
# Empty: spread the pods across zones where possible.
topologySpreadConstraints: []
# Pod label that contains the zone; replicas are placed in different zones. Kubernetes 1.35 and
# later copy this label from the machine. With earlier versions, the nodes have no zone.
zoneLabel: topology.kubernetes.io/zone
nodeSelector: {}
tolerations: []
priorityClassName: ""

serviceAccountName: ""
automountServiceAccountToken: false
podAnnotations: {}
podLabels: {}
# Leaves runAsUser, runAsGroup and fsGroup out of podSecurityContext, so that OpenShift assigns ids.
openShift: false
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}

# Must exceed the sum of shutdown-delay and shutdown-timeout.
terminationGracePeriodSeconds: 60
# Time for a node to catch up before the next one is updated.
minReadySeconds: 30

extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []     # one at /tmp keeps temporary files off the data volume
