# Makes the agent reset stale connections after the VIP moves. This runs the agent as root with NET_RAW:
# https://github.com/vipctl/vipctl/blob/main/docs/failover.md#reset-stale-connections
#
#   kubectl -n kube-system patch daemonset vipctl-agent --patch-file deploy/reset-connections.yaml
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
            capabilities: {add: [NET_RAW, DAC_OVERRIDE]}  # DAC_OVERRIDE lets root read the etcd user's files
