# Moves the Talos virtual IP to another node when its owner fails, without waiting for the 60s lease to expire.
# The agent reads etcd's client certificate from the node.
# https://github.com/vipctl/vipctl/blob/main/docs/failover.md
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: vipctl-agent, namespace: kube-system}
spec:
  selector: {matchLabels: {app: vipctl-agent}}
  template:
    metadata: {labels: {app: vipctl-agent}}
    spec:
      nodeSelector: {node-role.kubernetes.io/control-plane: ""}
      tolerations: [{operator: Exists}]
      priorityClassName: system-node-critical
      hostNetwork: true
      automountServiceAccountToken: false
      securityContext: {runAsUser: 60, runAsGroup: 60, seccompProfile: {type: RuntimeDefault}}  # etcd's user
      containers:
        - name: vipctl-agent
          image: ghcr.io/vipctl/vipctl-agent:v0.1.0
          readinessProbe: {exec: {command: [/vipctl-agent, --ready]}, timeoutSeconds: 5}  # ready when it can move the VIP
          # Stop last in a node shutdown. Otherwise the kubelet rejects replacement pods, which delays the restart by minutes.
          env: [{name: VIPCTL_AGENT_STOP_DELAY, value: 10s}]
          resources: {requests: {cpu: 10m, memory: 32Mi}, limits: {memory: 128Mi}}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts: [{name: etcd, mountPath: /system/secrets/etcd, readOnly: true}]
      volumes: [{name: etcd, hostPath: {path: /system/secrets/etcd}}]
