# This workflow has not run yet. Its commands were checked against talosctl's help and source, and its drills in the lab.
#
# It tests vipctl on real Talos machines in QEMU. The Talos releases are pinned, so that a new one cannot block a vipctl
# release. Update them in a commit of their own.
name: real Talos
on:
  schedule:
    - cron: "23 2 * * 6"
  workflow_dispatch:
  workflow_call: # called by the release workflow
permissions:
  contents: read

jobs:
  try:
    strategy:
      fail-fast: false
      matrix:
        include:
          - {from: v1.12.10, to: v1.12.11}
          - {from: v1.13.9, to: v1.13.12}
          - {from: v1.14.1, to: v1.14.5}
    runs-on: ubuntu-24.04
    timeout-minutes: 210
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: sudo apt-get update && sudo apt-get install -y --no-install-recommends qemu-system-x86 ovmf
      - name: Add swap for the memory peak of the upgrade
        run: sudo sh -ec 'umask 077; fallocate -l 8G /mnt/vm.swap; mkswap /mnt/vm.swap; swapon /mnt/vm.swap'
      - name: Upgrade Talos, then run the drills
        env:
          FROM: ${{ matrix.from }}
          TO: ${{ matrix.to }}
        run: hack/real-talos/run "$FROM" "$TO" reports
      - if: always()
        uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: reports-${{ matrix.to }}
          path: reports
