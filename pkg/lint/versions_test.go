package lint

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/siderolabs/crypto/x509"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/encoder"
	"github.com/siderolabs/talos/pkg/machinery/config/generate"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	talos "github.com/siderolabs/talos/pkg/machinery/config/machine"

	"github.com/vipctl/vipctl/pkg/lint/internal/tree"

	"github.com/vipctl/vipctl/pkg/lint/internal/build"
	"github.com/vipctl/vipctl/pkg/lint/internal/input"
	"github.com/vipctl/vipctl/pkg/lint/internal/schema"
)

// genConfig returns the output of talosctl gen config for a release, without real secrets. The output for
// Talos 1.14 comes from hack/talos-data.
func genConfig(t *testing.T, release int, kind talos.Type) string {
	t.Helper()
	if release == 14 {
		text, err := schema.Data.ReadFile("talos/" + kind.String() + "-1.14.yaml")
		if err != nil {
			t.Fatal(err)
		}
		return strings.ReplaceAll(string(text), "192.0.2.1", "10.5.0.50")
	}
	pair := &x509.PEMEncodedCertificateAndKey{Crt: []byte("none"), Key: []byte("none")}
	input, err := generate.NewInput("lab", "https://10.5.0.50:6443", "1.33.0", generate.WithSecretsBundle(&secrets.Bundle{
		Clock:      secrets.NewClock(),
		Cluster:    &secrets.Cluster{ID: "lab", Secret: "none"},
		Secrets:    &secrets.Secrets{BootstrapToken: "none", SecretboxEncryptionSecret: "none"},
		TrustdInfo: &secrets.TrustdInfo{Token: "none"},
		Certs: &secrets.Certs{
			Etcd:              pair,
			K8s:               pair,
			K8sAggregator:     pair,
			K8sServiceAccount: &x509.PEMEncodedKey{Key: []byte("none")},
			OS:                pair,
		},
	}), generate.WithVersionContract(&config.VersionContract{Major: 1, Minor: release}), generate.WithInstallDisk("/dev/sda"))
	if err != nil {
		t.Fatal(err)
	}
	cfg, err := input.Config(kind)
	if err != nil {
		t.Fatal(err)
	}
	text, err := cfg.EncodeString(encoder.WithComments(encoder.CommentsDisabled))
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// TestJSONPatches checks that JSON patches are accepted up to Talos 1.11, as Talos does.
func TestJSONPatches(t *testing.T) {
	const patch = `[{"op":"add","path":"/machine/network/interfaces","value":[{"interface":"eth0","dhcp":true,"vip":{"ip":"10.5.0.50"}}]}]`
	for release, want := range map[int][]string{
		11: nil,
		12: {"patch-0.yaml:1:1: error: invalid"},
		14: {"patch-0.yaml:1:1: error: invalid"},
	} {
		_, result := lintAndFormat(t, files{"controlplane.yaml": genConfig(t, release, talos.TypeControlPlane)}, patch)
		expectFindings(t,
			fmt.Sprintf("Talos 1.%d", release),
			files{"controlplane.yaml": genConfig(t, release, talos.TypeControlPlane)},
			[]string{patch},
			want...,
		)
		if !slices.Equal(result.VIPs, []string{"10.5.0.50"}) {
			t.Errorf("Talos 1.%d: the VIPs are %q; want 10.5.0.50", release, result.VIPs)
		}
	}
}

// TestEmbeddedDataMatchesTalos compares the embedded data with the linked Talos module, for the releases that
// the module supports. The tests in hack/talos-data cover all releases.
func TestEmbeddedDataMatchesTalos(t *testing.T) {
	for release := schema.OldestRelease; release <= 13; release++ {
		for _, kind := range []talos.Type{talos.TypeControlPlane, talos.TypeWorker} {
			written, err := input.Parse("x", []byte(genConfig(t, release, kind)))
			if err != nil {
				t.Fatal(err)
			}
			documents := build.LoadBaseConfig(kind.String(), release)
			if got, want := listKeyPaths("", documents), listKeyPaths("", written); !slices.Equal(got, want) {
				t.Errorf("Talos 1.%d, %s: got\n%s\nwant\n%s", release, kind, strings.Join(got, "\n"), strings.Join(want, "\n"))
			}
		}
	}
}

// listKeyPaths returns the paths of all keys.
func listKeyPaths(path string, list []*tree.Node) (paths []string) {
	for _, n := range list {
		for key, value := range n.Pairs() {
			if key != nil {
				paths = append(paths, path+"."+key.Value)
				paths = append(paths, listKeyPaths(path+"."+key.Value, []*tree.Node{value})...)
			}
		}
	}
	return paths
}

func TestTalos114Documents(t *testing.T) {
	const (
		release = "machine: {install: {disk: /dev/sda, image: ghcr.io/siderolabs/installer:v1.14.1}}\n"
		header  = "---\napiVersion: v1alpha1\nkind: "
		volume  = "VolumeConfig\nprovisioning: {maxSize: 8GB}\nname: "
	)
	whole := replaceText(
		controlPlane("cp-1", 2),
		"  type:",
		"  ca: {crt: op://talos/crt}\n  install: {disk: /dev/sda, image: 'x/installer:v1.14.1'}\n  type:",
	)
	for _, tt := range []struct {
		name, text string
		want       []string
	}{
		{name: "etcd volume", text: whole + header + volume + "ETCD"},
		{name: "unknown volume", text: whole + header + volume + "DATA", want: []string{"cp.yaml:14: error: invalid"}},
		{
			name: "misspelled key",
			text: release + header + "KubeClusterConfig\nendpiont: https://10.5.0.50:6443",
			want: []string{"cp.yaml:5: error: invalid"},
		},
		{
			name: "misspelled key in a list",
			text: release + header + "VethConfig\naddresses: [{addrexs: 10.5.0.2/24}]",
			want: []string{"cp.yaml:5: error: invalid"},
		},
		{name: "free-form mapping", text: release + header + "KubeletConfig\nconfig: {maxPods: 200}"},
		{name: "deleted document", text: release + header + "KubeProxyConfig\n$patch: delete"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			got, result := lintDirectory(files{"cp.yaml": tt.text})
			got = slices.DeleteFunc(got, func(finding string) bool { return !strings.HasSuffix(finding, Invalid) })
			if !slices.Equal(got, tt.want) {
				t.Errorf("got %q; want %q\n%+v", got, tt.want, result.Findings)
			}
		})
	}
}
