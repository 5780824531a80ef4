# Pushing a tag such as v1.2.3 publishes a release: archives, packages, images, the agent manifest, the
# Helm chart and the Homebrew cask. The cask requires the secret TAP_TOKEN, a token with write access to
# the same owner's repository homebrew-tap.
name: release
on:
  push:
    tags: ["v*"]
  workflow_dispatch: # run on a tag; see "Releasing" in CONTRIBUTING.md
    inputs:
      skip-real-talos:
        description: Release without running the real Talos jobs
        type: boolean
        default: false
permissions: {}

jobs:
  test:
    permissions:
      contents: read
    uses: ./.github/workflows/test.yaml

  real-talos:
    if: ${{ !inputs.skip-real-talos }}
    permissions:
      contents: read
    uses: ./.github/workflows/real-talos.yaml

  release:
    needs: [test, real-talos]
    # Without a status function such as cancelled(), a skipped real-talos job would also skip this one.
    if: >-
      !cancelled() && github.ref_type == 'tag' && needs.test.result == 'success' &&
      (needs.real-talos.result == 'success' || inputs.skip-real-talos)
    env:
      # If a release candidate is tagged on the same commit, goreleaser would otherwise pick that tag.
      GORELEASER_CURRENT_TAG: ${{ github.ref_name }}
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    permissions:
      contents: write # to create the release
      packages: write # to push the images and the chart
      id-token: write # for keyless signing
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
          fetch-depth: 0 # the changelog needs the history since the previous tag
      - name: Select the registry of the repository's owner
        run: echo "REGISTRY=ghcr.io/${GITHUB_REPOSITORY_OWNER,,}" >>"$GITHUB_ENV"
      - name: Select the newest patch of Go
        run: |
          toolchain=$(hack/release-go)
          echo "RELEASE_GO=$toolchain" | tee -a "$GITHUB_ENV"
      - run: .ci/run --vulnerabilities
      - name: Publish the images and pin the agent manifest
        env:
          GITHUB_TOKEN: ${{ github.token }}
        run: |
          go run "$(sed -n 's/^readonly goreleaser=//p' .ci/run)" build --clean
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GITHUB_TOKEN"
          image() { # NAME FLAG...
            go run -C hack/image . -tag "$REGISTRY/$1:$tag" -version "$GITHUB_REF_NAME" -push "${@:2}" \
              "linux/amd64=$(realpath "dist/$1"_linux_amd64*/"$1")" "linux/arm64=$(realpath "dist/$1"_linux_arm64*/"$1")"
          }
          tags=("$GITHUB_REF_NAME")
          [[ $GITHUB_REF_NAME == *-* ]] || tags=(latest "${tags[@]}") # do not tag prereleases as latest
          for tag in "${tags[@]}"; do
            image vipctl
            image vipctl-agent -bare -manifest ../../deploy/agent.yaml >agent.yaml
          done
          go run "$(sed -n 's/.* \(.*cosign@[^,]*\),.*/\1/p' .goreleaser.yaml)" sign --yes "$REGISTRY"/vipctl{,-agent}:"$GITHUB_REF_NAME"
      - name: Publish the archives, packages and cask
        env:
          GITHUB_TOKEN: ${{ github.token }}
          TAP_TOKEN: ${{ secrets.TAP_TOKEN }}
        run: go run "$(sed -n 's/^readonly goreleaser=//p' .ci/run)" release --clean
      - name: Publish the Helm chart
        run: |
          helm=$(sed -n 's/^readonly helm=//p' .ci/run)
          sed -i "s|ghcr.io/[^/]*/vipctl|$REGISTRY/vipctl|" deploy/vipctl/{values,templates/agent}.yaml
          go run "$helm" package deploy/vipctl --version "${GITHUB_REF_NAME#v}" --app-version "$GITHUB_REF_NAME"
          go run "$helm" push "vipctl-${GITHUB_REF_NAME#v}.tgz" "oci://$REGISTRY/charts"

  stranger: # verifies that the release can be installed without credentials
    needs: release
    if: ${{ !cancelled() && needs.release.result == 'success' }}
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: hack/check-release "$GITHUB_REF_NAME"
