package checks

import (
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// talosctlCommands lists the talosctl v1.13.9 commands that hints use.
var talosctlCommands = []string{
	"apply-config", "bootstrap", "config endpoint", "config info", "config new", "containers", "cp", "dashboard", "dmesg",
	"edit machineconfig", "etcd alarm", "etcd defrag", "etcd forfeit-leadership", "etcd members", "etcd remove-member",
	"etcd snapshot", "gen config", "gen secrets", "get", "kubeconfig", "logs", "memory", "mounts", "netstat",
	"patch", "processes", "read", "reboot", "reset", "service", "time", "upgrade", "usage", "version",
}

// singleNodeCommands lists the commands that talosctl accepts for only one node, or that must not run on
// several nodes at once.
var singleNodeCommands = []string{
	"bootstrap", "cp", "edit machineconfig", "etcd defrag", "etcd remove-member", "etcd snapshot", "read", "reset",
	"patch", "upgrade",
}

// Operators paste commands unchanged, so each command must exist and name its target node.
func TestHintsAreValidCommands(t *testing.T) {
	checkHint := func(label, hint string) {
		for _, text := range strings.Split(hint, "talosctl ")[1:] {
			text, _, _ = strings.Cut(text, ";")
			command, target := parseTalosctlCommand(text)
			switch nodes := strings.Split(target, ","); {
			case !slices.Contains(talosctlCommands, command):
				t.Errorf("%s: %q is not in talosctlCommands: add it if talosctl has it; hint: %q", label, command, hint)
			case strings.HasPrefix(command, "config "), strings.HasPrefix(command, "gen "): // these commands use only local files
			case target == "{}" && strings.Contains(hint, "vipctl roll "): // the roll supplies one address
			case slices.ContainsFunc(nodes, func(s string) bool { _, err := netip.ParseAddr(s); return err != nil }),
				len(nodes) > 1 && slices.Contains(singleNodeCommands, command):
				t.Errorf("%s: talosctl %s targets %q; want IP addresses, and only one for a single-node command; hint: %q",
					label, command, target, hint)
			}
		}
	}
	checkAllHints := func(label string, s *cluster.Snapshot) {
		a := Assess(s)
		for _, r := range a.Run(All()) {
			checkHint(label+", "+r.ID, r.Hint)
		}
		for _, n := range a.Etcd().Notes {
			checkHint(label+", "+n.About, n.Hint)
		}
		for _, v := range a.VIPs {
			for _, f := range v.Findings {
				checkHint(label+", "+string(f.Kind), f.Hint)
			}
		}
	}
	for _, rows := range []map[string][]row{talosRows, vipRows, kubernetesRows, etcdRows} {
		for id, list := range rows {
			for _, r := range list {
				checkAllHints(id+" of "+r.name, r.snapshot)
			}
		}
	}
	if testing.Short() {
		return // the saved snapshots take most of the time
	}
	files, _ := filepath.Glob("testdata/snapshots/*.json")
	for _, file := range files {
		checkAllHints(filepath.Base(file), snap.Load(t, file))
	}
}

// parseTalosctlCommand returns the command, including its subcommand if it has one, and its target nodes.
func parseTalosctlCommand(text string) (command, target string) {
	var words []string
	rest := strings.Fields(text)
	for i := 0; i < len(rest); i++ {
		switch {
		case rest[i] == "-n":
			i++
			target = rest[i]
		case rest[i] == "-e" || rest[i] == "--context":
			i++
		case !strings.HasPrefix(rest[i], "-"):
			words = append(words, rest[i])
		}
	}
	if slices.Contains([]string{"config", "etcd", "edit", "gen"}, words[0]) {
		return words[0] + " " + words[1], target
	}
	return words[0], target
}
