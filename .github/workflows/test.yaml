name: test
on:
  push:
    branches: [main]
  pull_request:
  workflow_call: # called by the release workflow
permissions:
  contents: read

jobs:
  linux:
    strategy:
      fail-fast: false
      matrix:
        job: [lint, unit, integration, race, release]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      # Each job compiles different packages and tools, so its name is part of the cache key.
      - run: echo ${{ matrix.job }} >.ci/job
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with:
          go-version-file: go.mod
          cache-dependency-path: |
            **/go.sum
            .ci/*
      - name: Allow unprivileged user namespaces for the lab
        run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - run: .ci/run --${{ matrix.job }}

  others:
    strategy:
      fail-fast: false
      matrix:
        os: [macos-15, windows-2025]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with:
          go-version-file: go.mod # the macOS runner has no go in its PATH
      - run: go run ./cmd/vipctl version
      - run: go test ./internal/util/neterror ./internal/backup/...
      - run: go test ./pkg/commands -run 'Etcd(Backup|Verify)' # file handling and child processes differ between systems
