# end-watches.yaml for a machine configuration that has a KubeAPIServerConfig document.
apiVersion: v1alpha1
kind: KubeAPIServerConfig
extraArgs:
  shutdown-watch-termination-grace-period: 100ms
