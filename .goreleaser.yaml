# goreleaser v2; the version that CI checks this file with is pinned in .ci/run.
version: 2
project_name: vipctl

env:
  # The release workflow sets RELEASE_GO to the result of hack/release-go. Other builds follow go.mod.
  - GOTOOLCHAIN={{ envOrDefault "RELEASE_GO" "auto" }}

before:
  hooks:
    - env SOURCE_DATE_EPOCH={{ .CommitTimestamp }} CGO_ENABLED=0 go run -trimpath ./hack/man man

builds:
  - id: vipctl
    main: ./cmd/vipctl
    env: [CGO_ENABLED=0]
    goos: [linux, darwin, windows]
    goarch: [amd64, arm64]
    flags: [-trimpath]
    ldflags:
      - -s -w
      - -X github.com/vipctl/vipctl/pkg/commands.version={{ .Version }}
      - -X github.com/vipctl/vipctl/pkg/commands.commit={{ .Commit }}
      - -X github.com/vipctl/vipctl/pkg/commands.date={{ .CommitDate }}
    mod_timestamp: &time "{{ .CommitTimestamp }}"
  # Only used in the agent image.
  - id: vipctl-agent
    main: ./cmd/vipctl-agent
    binary: vipctl-agent
    env: [CGO_ENABLED=0]
    goos: [linux]
    goarch: [amd64, arm64]
    flags: [-trimpath]
    tags: [grpcnotrace] # omits the gRPC trace page, which is never served
    ldflags: [-s -w]
    mod_timestamp: *time

archives:
  - ids: [vipctl]
    formats: [tar.gz]
    # Archive names omit the version, so that URLs under releases/latest/download/ are stable. They
    # use the OS and architecture names of uname, so that one command downloads the right archive.
    name_template: &name >-
      vipctl-{{ title .Os }}-{{ if eq .Arch "amd64" }}x86_64{{ else if eq .Os "linux" }}aarch64{{ else }}arm64{{ end }}
    format_overrides:
      - goos: windows
        formats: [zip]
    files:
      - LICENSE
      # The documentation and the files that it links to.
      - "*.md"
      - docs/*.md
      - docs/images/*
      - pkg/lab/*.md
      - man/*
      - completions/*

nfpms:
  - ids: [vipctl]
    formats: [deb, rpm, apk]
    file_name_template: *name
    maintainer: The vipctl authors
    homepage: &homepage https://github.com/vipctl/vipctl
    description: &description Check and drill the VIP failover of Talos Linux control planes
    license: Apache-2.0
    section: admin
    # The packages have no dependencies, not even for the lab.
    contents:
      - src: man/*
        dst: /usr/share/man/man1/
      - src: docs/*.md
        dst: /usr/share/doc/vipctl/
      - src: LICENSE
        dst: /usr/share/doc/vipctl/LICENSE
      - src: completions/vipctl.bash
        dst: /usr/share/bash-completion/completions/vipctl
      - src: completions/vipctl.fish
        dst: /usr/share/fish/vendor_completions.d/vipctl.fish
      - src: completions/_vipctl
        dst: /usr/share/zsh/vendor-completions/_vipctl
        packager: deb
      - src: completions/_vipctl
        dst: /usr/share/zsh/site-functions/_vipctl
        packager: rpm
      - src: completions/_vipctl
        dst: /usr/share/zsh/site-functions/_vipctl
        packager: apk
      - src: deploy/vipctl-monitor.service
        dst: /usr/lib/systemd/system/vipctl-monitor.service
        packager: deb
      - src: deploy/vipctl-monitor.service
        dst: /usr/lib/systemd/system/vipctl-monitor.service
        packager: rpm

# brew install vipctl/tap/vipctl
homebrew_casks:
  - repository:
      owner: &owner '{{ envOrDefault "GITHUB_REPOSITORY_OWNER" "local" }}'
      name: homebrew-tap
      token: "{{ .Env.TAP_TOKEN }}"
    # Skip the upload without a token, so that a fork without a tap can release.
    skip_upload: '{{ if envOrDefault "TAP_TOKEN" "" }}auto{{ else }}true{{ end }}'
    homepage: *homepage
    description: *description
    completions:
      bash: completions/vipctl.bash
      zsh: completions/_vipctl
      fish: completions/vipctl.fish
    manpages: [man/vipctl.1]
    # The binary is not notarized by Apple, so macOS would refuse to run it while it is quarantined. Homebrew has
    # deprecated the stanza that goreleaser's hooks generate. Homebrew expands the path in braces.
    custom_block: |
      postflight_steps do
        on_macos do
          run "/usr/bin/xattr", args: ["-dr", "com.apple.quarantine", "{{ "{{staged_path}}" }}/vipctl"]
        end
      end

# scoop install https://github.com/vipctl/vipctl/releases/latest/download/vipctl.json
scoops:
  - skip_upload: true # published as a release asset
    homepage: *homepage
    description: *description
    license: Apache-2.0

# kubectl krew install --manifest-url https://github.com/vipctl/vipctl/releases/latest/download/vip.yaml
krews:
  - name: vip
    skip_upload: true # published as a release asset
    homepage: *homepage
    short_description: Check and drill the VIP of Talos control planes
    description: |
      Shows which node has the virtual IP of a Talos Linux control plane, says whether it would
      survive the loss of a node, and measures how long a failover takes.

# These tools run through the go command, which verifies them against the Go checksum database.
sboms:
  - artifacts: binary
    documents: ["{{ .Binary }}-{{ title .Os }}-{{ .Arch }}.cdx.json"]
    cmd: go
    args: [run, github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod@v1.10.0, bin, -json, -output, $document, $artifact]

checksum:
  name_template: checksums.txt
  extra_files:
    - glob: agent.yaml # contains the digest of the agent image, which is built first

signs:
  - artifacts: checksum
    signature: ${artifact}.sigstore.json
    cmd: go
    args: [run, github.com/sigstore/cosign/v3/cmd/cosign@v3.1.6, sign-blob, --yes, --bundle, "${signature}", "${artifact}"]

release:
  # The repository that the workflow runs in. The defaults let a clone without a remote check this file.
  github:
    owner: *owner
    name: '{{ envOrDefault "GITHUB_REPOSITORY" "local/vipctl" | base }}'
  prerelease: auto
  replace_existing_artifacts: true # lets the workflow run again after a later step has failed
  extra_files:
    - glob: agent.yaml
    - glob: dist/krew/vip.yaml
    - glob: dist/scoop/vipctl.json
  # The instructions precede the changelog, because GitHub truncates release notes at 125,000 characters.
  header: |
    Built with {{ .Env.RELEASE_GO }}. To check what you downloaded:

    ```
    sha256sum --check --ignore-missing checksums.txt
    cosign verify-blob checksums.txt --bundle checksums.txt.sigstore.json \
      --certificate-oidc-issuer https://token.actions.githubusercontent.com \
      --certificate-identity https://github.com/{{ .Env.GITHUB_REPOSITORY }}/.github/workflows/release.yaml@refs/tags/{{ .Tag }}
    ```

changelog:
  # The first release would list every commit ever made.
  disable: "{{ not .PreviousTag }}"
  use: git
  sort: asc
