package commands

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/config"
	"github.com/vipctl/vipctl/pkg/kube"
	"github.com/vipctl/vipctl/pkg/talos"
)

func writeInput(t testing.TB, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "input")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// numberedLines formats a line for each number below n.
func numberedLines(format string, n int) string {
	var lines strings.Builder
	for i := range n {
		fmt.Fprintf(&lines, format+"\n", i)
	}
	return lines.String()
}

func loadTalosconfig(path string) error {
	_, err := talos.Open(path)
	return err
}

func loadKubeconfig(path string) error {
	_, err := kube.Load(path)
	return err
}

func loadConfigFile(path string) error {
	_, err := config.Load(path, config.Names{})
	return err
}

func TestYAMLInputsLimitAliases(t *testing.T) {
	path := writeInput(t, "a: &a ["+strings.Repeat("x,", 1000)+"]\nb: ["+strings.Repeat("*a,", 1000)+"]\n")
	for name, load := range map[string]func(string) error{
		"talosconfig": loadTalosconfig, "kubeconfig": loadKubeconfig, "configuration file": loadConfigFile,
	} {
		if err := load(path); err == nil || !strings.Contains(err.Error(), "250000 YAML values") || usererr.HintOf(err) == "" {
			t.Errorf("%s: got %v, want the limit and a hint", name, err)
		}
	}
}

func TestKubeconfigLimitsCredentialFiles(t *testing.T) {
	large := writeInput(t, strings.Repeat("x", 1<<20+1))
	for _, key := range []string{"client-certificate", "client-key", "tokenFile"} {
		err := loadKubeconfig(writeInput(t, kubeconfigWithUsers(0)+fmt.Sprintf("- {name: a, user: {%s: '%s'}}\n", key, large)))
		if err == nil || !strings.Contains(err.Error(), "larger than 1 MiB") {
			t.Errorf("%s: got %v, want the size limit", key, err)
		}
	}
}

func kubeconfigWithUsers(n int) string {
	return `current-context: a
contexts: [{name: a, context: {cluster: a, user: a}}]
clusters: [{name: a, cluster: {server: "https://192.0.2.50:6443"}}]
users:
` + numberedLines("- {name: user-%06d, user: {token: a}}", n)
}

func TestSnapshotLimits(t *testing.T) {
	emptyEntries := func(n int) string { return "[" + strings.Repeat("{},", n-1) + "{}]" }
	for name, test := range map[string]struct{ fields, want string }{
		"nodes":                  {`"nodes":` + emptyEntries(1001), `"nodes"`},
		"nodes in upper case":    {`"NODES":` + emptyEntries(1001), `"NODES"`},
		"earlier nodes":          {`"earlier":{"nodes":` + emptyEntries(1001) + "}", `"nodes"`},
		"after a large number":   {`"x":1e999,"nodes":` + emptyEntries(1001), `"nodes"`},
		"the value of a fact":    {`"nodes":[{"members":{"value":` + emptyEntries(1001) + "}}]", `"members"`},
		"entries of every list":  {`"x":[` + strings.Repeat(emptyEntries(1000)+",", 250) + "[]]", "limit 250000"},
		"nested earlier entries": {strings.Repeat(`"earlier":{`, 40) + strings.Repeat("}", 40), "limit 32 levels"},
	} {
		file := fmt.Sprintf(`{"apiVersion":%q,"kind":%q,%s}`, cluster.APIVersion, cluster.Kind, test.fields)
		_, err := readSnapshot(t.Context(), strings.NewReader(file), "-")
		if _, ok := errors.AsType[*snapshotLimitError](err); !ok || !strings.Contains(err.Error(), test.want) || usererr.HintOf(err) == "" {
			t.Errorf("%s: got %v, want a limit error with %s and a hint", name, err, test.want)
		}
	}
}

// withWorkers adds workers to the discovery data of every node.
func withWorkers(count int) snap.Change {
	return func(s *cluster.Snapshot) {
		var workers []cluster.PeerAddress
		for i := range count {
			workers = append(workers, cluster.PeerAddress{
				Hostname: fmt.Sprintf("worker-%d", i), Addresses: []netip.Addr{snap.NodeAddr(2000 + i)},
			})
		}
		for _, n := range s.Each() {
			n.Discovery = cluster.Got(workers)
		}
	}
}

func TestSaveRefusesASnapshotThatCannotBeOpened(t *testing.T) {
	path := writeInput(t, "previous")
	err := saveSnapshot(path, &cluster.Snapshot{VIPs: make([]cluster.VIP, 1000)})
	if _, ok := errors.AsType[*snapshotLimitError](err); !ok {
		t.Errorf("got %v, want a limit error", err)
	}
	if content, _ := os.ReadFile(path); !bytes.Equal(content, []byte("previous")) {
		t.Error("the previous file was replaced")
	}
}
