# Like reset-connections.yaml, but the agent also closes its node's connections to a dead node or a former VIP.
# This runs the agent as root with NET_ADMIN and NET_RAW:
# https://github.com/vipctl/vipctl/blob/main/docs/failover.md#close-connections-to-a-dead-node
#
#   kubectl -n kube-system patch daemonset vipctl-agent --patch-file deploy/close-connections.yaml
#
# The patch sets only fields that agent.yaml omits, so it survives "kubectl apply" of a new manifest.
spec:
  template:
    spec:
      containers:
        - name: vipctl-agent
          args: [--reset-connections]
          securityContext:
            runAsUser: 0  # without privilege escalation, only root can use added capabilities
            runAsGroup: 0
            capabilities: {add: [NET_ADMIN, NET_RAW, DAC_OVERRIDE]}  # DAC_OVERRIDE lets root read the etcd user's files
