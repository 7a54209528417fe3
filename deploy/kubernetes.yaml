# The chart in deploy/helm/minikv, rendered with its defaults. See docs/guides/containers.md.
# Written by: cd e2e/deploy/chart && go test -run TestManifest -update
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: minikv
  labels:
    app.kubernetes.io/name: minikv
    app.kubernetes.io/instance: minikv
    app.kubernetes.io/version: "latest"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: minikv-0.1.0
spec:
  maxUnavailable: 1    # most coordinators, and two of three replicas, must be there
  selector:
    matchLabels:
      app.kubernetes.io/name: minikv
      app.kubernetes.io/instance: minikv
---
apiVersion: v1
kind: Service
metadata:
  name: minikv
  labels:
    app.kubernetes.io/name: minikv
    app.kubernetes.io/instance: minikv
    app.kubernetes.io/version: "latest"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: minikv-0.1.0
    app.kubernetes.io/component: gateway
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: minikv
    app.kubernetes.io/instance: minikv
  ports:
    - {name: s3, port: 9000, targetPort: s3}
    - {name: rest, port: 5000, targetPort: rest}
---
apiVersion: v1
kind: Service
metadata:
  name: minikv-nodes
  labels:
    app.kubernetes.io/name: minikv
    app.kubernetes.io/instance: minikv
    app.kubernetes.io/version: "latest"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: minikv-0.1.0
spec:
  clusterIP: None                   # gives each pod a name
  publishNotReadyAddresses: true    # nodes must find each other before they are ready
  selector:
    app.kubernetes.io/name: minikv
    app.kubernetes.io/instance: minikv
  ports:
    - {name: rpc, port: 5001, targetPort: rpc}
    - {name: raft, port: 5002, targetPort: raft}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: minikv
  labels:
    app.kubernetes.io/name: minikv
    app.kubernetes.io/instance: minikv
    app.kubernetes.io/version: "latest"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: minikv-0.1.0
spec:
  serviceName: minikv-nodes
  replicas: 3
  podManagementPolicy: Parallel     # the first is ready only when the others are there
  minReadySeconds: 30
  selector:
    matchLabels:
      app.kubernetes.io/name: minikv
      app.kubernetes.io/instance: minikv
  template:
    metadata:
      labels:
        app.kubernetes.io/name: minikv
        app.kubernetes.io/instance: minikv
      annotations:
        # Nodes start again when what they take from the chart's Secrets has other values.
        checksum/secrets: "1b94456b"
    spec:
      terminationGracePeriodSeconds: 60
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: minikv
                    app.kubernetes.io/instance: minikv
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: minikv
              app.kubernetes.io/instance: minikv
      containers:
        - name: minikv
          image: minikv:latest
          imagePullPolicy: IfNotPresent
          args: [serve]
          envFrom:
            - secretRef: {name: minikv}
          env:
            - name: MINIKV_NODE
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: MINIKV_ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            - name: MINIKV_CLUSTER
              value: "minikv-0=minikv-0.minikv-nodes:5001,minikv-1=minikv-1.minikv-nodes:5001,minikv-2=minikv-2.minikv-nodes:5001"
            - name: MINIKV_CLUSTER_TLS
              value: "auto"
            - name: MINIKV_DATA
              value: "/data/minikv"
            - name: MINIKV_REPLICATION
              value: "3"
            - name: MINIKV_REST
              value: "0.0.0.0:5000"
            - name: MINIKV_ROLES
              value: "auto"
            - name: MINIKV_RPC
              value: "0.0.0.0:5001"
            - name: MINIKV_RPC_ADVERTISE
              value: "$(MINIKV_NODE).minikv-nodes:5001"
            - name: MINIKV_S3
              value: "0.0.0.0:9000"
            - name: MINIKV_SHUTDOWN_DELAY
              value: "10s"
            - name: TMPDIR
              value: "/data/minikv"
          ports:
            - {name: s3, containerPort: 9000}
            - {name: rest, containerPort: 5000}
            - {name: rpc, containerPort: 5001}
            - {name: raft, containerPort: 5002}
          readinessProbe:
            httpGet: {path: /health/ready, port: rest, scheme: HTTP}
            periodSeconds: 2
          # Never /health/ready: restarting a node without a majority does not help.
          livenessProbe:
            httpGet: {path: /health/live, port: rest, scheme: HTTP}
            periodSeconds: 10
            failureThreshold: 6
          resources:
            requests:
              cpu: 100m
              memory: 512Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          volumeMounts:
            - {name: data, mountPath: /data}
  volumeClaimTemplates:
    - metadata:
        name: data
        labels:
          app.kubernetes.io/name: minikv
          app.kubernetes.io/instance: minikv
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 100Gi}}
