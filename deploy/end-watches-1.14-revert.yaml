# Reverts end-watches-1.14.yaml.
apiVersion: v1alpha1
kind: KubeAPIServerConfig
extraArgs:
  shutdown-watch-termination-grace-period:
    $patch: delete
