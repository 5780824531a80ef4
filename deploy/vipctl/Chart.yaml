apiVersion: v2
name: vipctl
description: Fast failover and outage monitoring for the virtual IP of a Talos control plane.
type: application
version: 0.1.0
appVersion: v0.1.0
kubeVersion: ">=1.28.0-0"
home: https://github.com/vipctl/vipctl
sources:
  - https://github.com/vipctl/vipctl
