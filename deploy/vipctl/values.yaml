image:
  repository: ghcr.io/vipctl/vipctl
  tag: ""  # Defaults to the chart's appVersion. Use "v1.2.3@sha256:..." to pin a digest.
  pullPolicy: IfNotPresent

# The agent moves the VIP when its owner fails. It runs in kube-system on every control plane node, reads etcd's client
# certificate from the node, and does not depend on the rest of this chart. See docs/failover.md.
agent:
  enabled: false
  # Run as root with NET_ADMIN, so that a former owner releases the VIP sooner after a network partition.
  # With resetConnections, the agent also closes its node's connections to a dead node, such as those of KubePrism.
  networkCapabilities: false
  # Reset stale Kubernetes API connections after a VIP move, so that idle watches reconnect immediately. The agent then runs as
  # root with NET_RAW and writes to etcd (see docs/security.md). A pinned image must have the --reset-connections flag.
  resetConnections: false
  # Defaults to ghcr.io/vipctl/vipctl-agent at the chart's appVersion. If image.repository or image.tag is changed, it defaults
  # to that image instead, so that a mirror or a pinned digest also applies to the agent.
  image: ""
  certificates: /system/secrets/etcd  # If SELinux is enforcing, use /system/secrets/kubernetes/kube-apiserver
  args: []  # Extra arguments, such as --listen=:9634 to serve metrics.
  resources:
    requests: {cpu: 10m, memory: 32Mi}
    limits: {memory: 128Mi}

# The monitor records VIP outages. All values below, except drill, configure the monitor.
monitor:
  enabled: true

# Cluster name to use in notifications, metrics and records. Defaults to the context name, which is "default" in a pod.
clusterName: ""

# Extra arguments for vipctl monitor, such as --vip=10.5.0.50.
args: []

# Let the monitor move the VIP, for clusters that cannot run the agent. This gives the pod the os:admin role, which can read
# etcd's client certificate. The certificate grants full access to etcd for ten years, so anyone who can read Secrets, create
# pods or exec into pods in this namespace controls the cluster. See docs/agent-reference.md for further requirements.
fastFailover:
  enabled: false

# Notifications for when the VIP goes down and recovers. See docs/monitor.md for the URL formats.
notify:
  urls: []  # For example ntfy://ntfy.example.org/vip. Stored in a Secret.
  after: 5s  # Minimum downtime before a notification is sent.
  heartbeat: ""  # URL to call every 30s while the monitor can query the cluster. Stored in the same Secret.
  existingSecret: ""  # Existing Secret with VIPCTL_NOTIFY and VIPCTL_HEARTBEAT. Replaces urls and heartbeat.

# Restricts the monitor's traffic to DNS, the TCP ports below, and incoming metrics requests.
networkPolicy:
  enabled: false
  ports: [50000, 6443, 443]  # Talos API, kube-apiserver and notification services. fastFailover adds 2379.

resources:
  requests: {cpu: 10m, memory: 64Mi}
  limits: {memory: 256Mi}

nodeSelector: {}
tolerations: []
# Prefer workers. Probes from the VIP's owner never leave the node, so they do not test the network.
affinity:
  nodeAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 100
        preference:
          matchExpressions:
            - {key: node-role.kubernetes.io/control-plane, operator: DoesNotExist}

# Without a persistent volume, records are lost when the pod is deleted. 100Mi holds about 100,000 outages.
persistence:
  enabled: false
  size: 100Mi
  storageClassName: ""

# Prometheus Operator resources. Each requires its CRD to be installed.
serviceMonitor:
  enabled: false
  interval: 30s
  labels: {}
prometheusRule:
  enabled: false
  labels: {}

# Grafana dashboard, as a ConfigMap for the Grafana sidecar to discover.
dashboard:
  enabled: false
  labels: {grafana_dashboard: "1"}

# Scheduled failover test that reboots the VIP's owner. The Job runs only on workers, so that it never reboots its own node.
drill:
  enabled: false
  schedule: "0 9 * * 1"
  mode: graceful
  maxOutage: 5s  # The Job fails if the downtime exceeds this limit.
  deadlineSeconds: 3600  # Stops a test that hangs. A test normally times out earlier.
  resources:
    requests: {cpu: 50m, memory: 64Mi}
    limits: {memory: 256Mi}
