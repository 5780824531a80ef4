//go:build unix

package roll

import (
	"encoding/base64"
	"encoding/pem"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/vipctl/vipctl/internal/drill/shim"
	"github.com/vipctl/vipctl/internal/drill/talosctl"
)

func TestResolveHostsAsTalosctlDoes(t *testing.T) {
	dir := t.TempDir()
	for name, content := range map[string]string{
		"roll":   `{context: a, contexts: {a: {endpoints: ["10.5.0.2:50000"], nodes: [10.5.0.3]}}}`,
		"all":    `{context: a, contexts: {a: {endpoints: [10.5.0.2], nodes: [10.5.0.2, 10.5.0.4]}, b: {endpoints: [10.5.0.5]}}}`,
		"config": `{context: a, contexts: {a: {endpoints: [10.5.0.2], nodes: [10.5.0.6]}}}`,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := syscall.Mkfifo(filepath.Join(dir, "pipe"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct{ variable, flags, want string }{
		{"roll", "", "10.5.0.3"},
		{"roll", "-n 10.5.0.4 -n [fd00::1]:50000", "10.5.0.4 fd00::1"},
		{"roll", "-n 127.0.0.1", "127.0.0.1 10.5.0.2"},
		{"roll", "--talosconfig all -e 10.5.0.3", "10.5.0.2 10.5.0.4"},
		{"all", "--context b", "10.5.0.5"},
		{"all", "--context b -e 10.5.0.3", "10.5.0.3"},
		{"missing", "", "10.5.0.6"},
		{"pipe", "-e 10.5.0.3", ""},
		{"/dev/fd/63", "", ""},
		{"roll", "--talosconfig pipe -n 10.5.0.4", "10.5.0.4"},
	} {
		call := talosctl.Parse(strings.Fields("reboot " + tt.flags))
		selected := readTalosContext(call, shim.Invocation{Directory: dir, Env: map[string]string{"TALOSCONFIG": tt.variable, "TALOS_HOME": dir}})
		if got := strings.Join(slices.Compact(resolveHosts(t.Context(), call, selected)), " "); got != tt.want {
			t.Errorf("TALOSCONFIG=%s talosctl %s: hosts = %q; want %q", tt.variable, tt.flags, got, tt.want)
		}
	}
}

func TestPipedTalosconfigSelectsTheNodes(t *testing.T) {
	call := talosctl.Parse([]string{"reboot", "--talosconfig", "/dev/fd/63"})
	selected := readTalosContext(call, shim.Invocation{PipedTalosconfig: []byte(`{context: a, contexts: {a: {nodes: [10.5.0.4]}}}`)})
	if got := resolveHosts(t.Context(), call, selected); !slices.Contains(got, "10.5.0.4") {
		t.Errorf("hosts = %q; want 10.5.0.4", got)
	}
}

func TestIsOtherCluster(t *testing.T) {
	trusting := func(certificates ...string) talosContext {
		var bundle []byte
		for _, content := range certificates {
			bundle = append(bundle, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: []byte(content)})...)
		}
		return talosContext{CA: base64.StdEncoding.EncodeToString(bundle)}
	}
	for name, tt := range map[string]struct {
		a, b talosContext
		want bool
	}{
		"other CA":             {trusting("a"), trusting("b"), true},
		"CA rotation":          {trusting("a"), trusting("b", "a"), false},
		"unknown":              {trusting("a"), talosContext{}, false},
		"other cluster, proxy": {talosContext{Cluster: "a"}, talosContext{Cluster: "b"}, true},
		"same cluster, proxy":  {talosContext{Cluster: "a"}, talosContext{Cluster: "a"}, false},
	} {
		if got := tt.a.isOtherCluster(tt.b); got != tt.want {
			t.Errorf("%s: isOtherCluster = %t; want %t", name, got, tt.want)
		}
	}
}
