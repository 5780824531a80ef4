# .ci/run tests the safety invariants with a few fixed seeds. This workflow uses new seeds in every run.
name: invariants
on:
  schedule:
    - cron: "41 1 * * *"
  workflow_dispatch:
permissions:
  contents: read

jobs:
  histories:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with:
          go-version-file: go.mod
      - name: Allow unprivileged user namespaces for the lab
        run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - name: Run 400 random histories
        env:
          VIPCTL_LAB: required
        run: |
          go test -tags integration -count=1 -v -parallel 2 -timeout 170m ./cmd/vipctl \
            -run '^TestSafetyInvariants$/^seed$' -first-seed "$((GITHUB_RUN_NUMBER * 1000))" -histories 400
