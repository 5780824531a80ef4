image:
  repository: ghcr.io/vipctl/vipctl
  tag: ""  # appVersion of the chart; "v1.2.3@sha256:..." pins the image
  pullPolicy: IfNotPresent

# Moves the VIP within a second if its node dies: a pod on each control-plane node, in kube-system. It needs no credentials
# and nothing else of this chart. docs/failover.md says what it does.
agent:
  enabled: false
  networkCapabilities: false  # NET_ADMIN, as root: a node that was cut off then gives up the VIP at once when it is back
  # Defaults to ghcr.io/vipctl/vipctl-agent at the chart's appVersion. If image.repository or image.tag is changed, it defaults
  # to that image instead, so that a mirror or a pinned digest also applies to the agent.
  image: ""
  certificates: /system/secrets/etcd  # if SELinux is enforcing, /system/secrets/kubernetes/kube-apiserver
  args: []  # such as --listen=:9634 for metrics
  resources:
    requests: {cpu: 10m, memory: 32Mi}
    limits: {memory: 128Mi}

# Records outages of the VIP. All values below, except those of the drill, are for the monitor.
monitor:
  enabled: true

# The cluster's name in messages, metrics and records. In a pod, the talosconfig calls every cluster "default".
clusterName: ""

# Further arguments of vipctl monitor, such as --vip=10.5.0.50.
args: []

# Have the monitor move the VIP, for clusters that cannot run the agent. For that, its pod gets the role os:admin, which can
# read etcd's client certificate. That opens all of etcd for ten years. So whoever can read Secrets, start pods or run commands
# in pods in this namespace controls the cluster. docs/failover.md says what else it needs.
fastFailover:
  enabled: false

# Services that get a message when the VIP is gone and when it is back. docs/monitor.md lists their URLs.
notify:
  urls: []  # such as ntfy://ntfy.example.org/vip; kept in a Secret
  after: 5s  # how long the VIP must be gone
  heartbeat: ""  # URL that is called every 30 s while the cluster can be seen; kept in the Secret, too
  existingSecret: ""  # a Secret of your own with VIPCTL_NOTIFY and VIPCTL_HEARTBEAT, instead of urls and heartbeat

# Limits the monitor to the TCP ports that it needs, DNS, and requests for its metrics.
networkPolicy:
  enabled: false
  ports: [50000, 6443, 443]  # the Talos API, the kube-apiserver, and services that get messages; 2379 is added for fastFailover

resources:
  requests: {cpu: 10m, memory: 64Mi}
  limits: {memory: 256Mi}

nodeSelector: {}
tolerations: []
# On the node that has the VIP a pod reaches it without the network, which proves nothing about others.
affinity:
  nodeAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 100
        preference:
          matchExpressions:
            - {key: node-role.kubernetes.io/control-plane, operator: DoesNotExist}

# What is recorded is lost with the pod unless a volume keeps it.
persistence:
  enabled: false
  size: 100Mi
  storageClassName: ""

# For the operator of Prometheus; each needs its custom resource definitions.
serviceMonitor:
  enabled: false
  interval: 30s
  labels: {}
prometheusRule:
  enabled: false
  labels: {}

# A ConfigMap that Grafana's sidecar finds.
dashboard:
  enabled: false
  labels: {grafana_dashboard: "1"}

# A drill at regular times: it reboots the node that has the VIP. It runs on workers only, so that it
# never reboots the node that it is on.
drill:
  enabled: false
  schedule: "0 9 * * 1"
  mode: graceful
  maxOutage: 5s  # the Job fails when the VIP is gone for longer
  deadlineSeconds: 3600  # a drill gives up earlier by itself, unless it hangs
  resources:
    requests: {cpu: 50m, memory: 64Mi}
    limits: {memory: 256Mi}
