# This workflow has not run yet. Its scripts were tested against the lab.
#
# It detects data that a new Talos release withholds from os:reader. hack/real-talos/compare-roles lists the known
# differences. The Talos releases are not pinned, so the release workflow must not depend on this workflow.
name: newest Talos
on:
  schedule:
    - cron: "41 2 * * 0"
  workflow_dispatch:
permissions:
  contents: read

jobs:
  compare-roles:
    strategy:
      fail-fast: false
      matrix:
        channel: [stable, prerelease]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Find the newest release
        id: newest
        env:
          CHANNEL: ${{ matrix.channel }}
          GH_TOKEN: ${{ github.token }}
        run: |
          tags=$(gh release list --repo siderolabs/talos --exclude-drafts --limit 100 --json tagName --jq '.[].tagName')
          release=$(hack/real-talos/newest-release "$CHANNEL" <<<"$tags")
          echo "release=$release" | tee -a "$GITHUB_OUTPUT"
      - if: steps.newest.outputs.release != ''
        name: Compare the results of os:admin and os:reader
        env:
          RELEASE: ${{ steps.newest.outputs.release }}
        run: |
          sudo apt-get update
          sudo apt-get install -y --no-install-recommends qemu-system-x86 ovmf
          hack/real-talos/run --compare-roles "$RELEASE" reports
      - if: always() && steps.newest.outputs.release != ''
        uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: reports-${{ matrix.channel }}
          path: reports
