# A stopping kube-apiserver ends its watches over this period. They must end before the agent moves the VIP, 0.3s after the
# port has closed, or their clients never receive the end of the stream.
cluster:
  apiServer:
    extraArgs:
      shutdown-watch-termination-grace-period: 100ms
