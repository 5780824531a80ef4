# Runs the tests that take too long for every change, and the randomized tests with new seeds.
name: nightly
on:
  schedule:
    - cron: "41 1 * * *"
  workflow_dispatch:
permissions:
  contents: read

jobs:
  parts:
    strategy:
      fail-fast: false
      matrix:
        part: [packages, rules, cli, doctor, incidents, can-i, drill, interrupts, roll, scripts, invariants, failover, monitor, deploy, lab, timing, race, release]
    runs-on: ubuntu-24.04
    timeout-minutes: 60 # includes building the tools
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
          fetch-depth: 0 # "go install" fetches the commit from this clone
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with:
          go-version-file: go.mod
      - name: Allow unprivileged user namespaces for the lab
        run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      # Installing packages requires root. The runner includes conda.
      - run: sudo env PATH="$PATH:$CONDA/bin" .ci/run --nightly ${{ matrix.part }}

  # The remaining jobs search for new failures, with different seeds every night.
  histories:
    runs-on: ubuntu-24.04
    timeout-minutes: 200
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
          go test -tags integration -count=1 -v -parallel 2 -timeout 170m ./tests/invariants \
            -run '^TestSafetyInvariants$/^seed$' -first-seed "$((GITHUB_RUN_NUMBER * 1000))" -histories 400
      - name: Run the property tests with a new seed
        if: ${{ !cancelled() }}
        run: RAPID_SEED=$GITHUB_RUN_ID go test -count=1 ./pkg/chaos ./pkg/checks ./pkg/vip
      - name: Diagnose random faults
        if: ${{ !cancelled() }}
        env:
          VIPCTL_LAB: required
        run: go test -tags slow -count=1 -v -timeout 20m ./tests/doctor -run '^TestRandomFaults$' -seed "$GITHUB_RUN_NUMBER"

  fast-failover:
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with:
          go-version-file: go.mod
      - name: Allow unprivileged user namespaces for the lab
        run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - name: Run 20 random scenarios
        env:
          VIPCTL_LAB: required
        run: go test -tags slow -count=1 -v -timeout 2h ./tests/failover -run TestFastFailoverScenarios/seed -failover-rounds 20
