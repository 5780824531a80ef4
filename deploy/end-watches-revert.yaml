# Reverts end-watches.yaml.
cluster:
  apiServer:
    extraArgs:
      shutdown-watch-termination-grace-period:
        $patch: delete
