//go:build integration || slow

package checks

import (
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/health/safety"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Every command that reports a cause reports the doctor's first cause. A command that finds a failure must report a cause.
func TestAllCommandsReportSameCause(t *testing.T) {
	files, err := filepath.Glob("testdata/snapshots/*.json")
	if err != nil || len(files) == 0 {
		t.Fatalf("snapshots: %d, %v; want some", len(files), err)
	}
	withUnrelatedFaults := []string{
		"apiservers-fail-after-boot", "etcd-inbound-blocked", "kubelet-1.34-scheduler-bad-flag", "talos-main-etcd-keeps-exiting",
		"stale-arp-a-minute-later", "stale-arp-after-a-crash",
	}
	for _, file := range files {
		name := strings.TrimSuffix(filepath.Base(file), ".json")
		a := Assess(snapshot(t, name))
		doctor := slices.DeleteFunc(a.Problems(a.Run(All())), func(p Problem) bool { return p.Severity == string(Note) })
		owner := Assess(snap.ReduceToOwnerCommandFacts(snapshot(t, name)))
		etcd := Assess(snap.ReduceToEtcdCommandFacts(snapshot(t, name)))
		needsCause := map[string]bool{
			"owner": slices.ContainsFunc(doctor, explainsVIPResponse),
			"etcd":  a.Etcd().Verdict == EtcdNoQuorum,
			"can-i": a.Etcd().Verdict == EtcdNoQuorum,
		}
		for command, problems := range map[string][]Problem{
			"owner": owner.Concerning(VIPs),
			"etcd":  etcd.Concerning(Etcd),
			"can-i": a.Concerning(Etcd),
		} {
			if len(problems) == 0 && needsCause[command] {
				t.Errorf("%s: %s reports no cause\ndoctor reports %s", name, command, formatProblems(doctor))
			}
			if len(problems) > 0 && slices.Contains(withUnrelatedFaults, name) && hasProblem(doctor, problems[0]) {
				continue
			}
			if len(problems) > 0 && (len(doctor) == 0 || formatProblems(problems[:1]) != formatProblems(doctor[:1])) {
				t.Errorf("%s: %s reports %s: %s\ndoctor reports %s",
					name, command, formatProblems(problems), problems[0].What, formatProblems(doctor))
			}
		}
	}
}

func TestRowsThatAreNotOKNameTheirProblem(t *testing.T) {
	vague := append(IDs(), "did not pass", "not all checks", "did not find the cause", "checks undecided")
	for name, s := range savedAndFaultySnapshots(t) {
		a := Assess(s)
		for _, row := range a.Summary(a.Run(All())) {
			if slices.ContainsFunc(vague, func(phrase string) bool { return strings.Contains(row.Text, phrase) }) {
				t.Errorf("%s: %+v refers to a check instead of naming the problem", name, row)
			}
			if row.Status != Pass && row.Status != Skip && looksHealthy(row.Text) {
				t.Errorf("%s: %+v reads like a healthy row", name, row)
			}
		}
	}
}

// Operators paste commands unchanged, so each command must exist and name its target node.
func TestHintsAreValidCommands(t *testing.T) {
	checkHint := func(label, hint string) {
		for _, text := range strings.Split(hint, "talosctl ")[1:] {
			if strings.HasPrefix(text, "1.") {
				continue // a version of talosctl
			}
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
	files, _ := filepath.Glob("testdata/snapshots/*.json")
	for _, file := range files {
		checkAllHints(filepath.Base(file), snap.Load(t, file))
	}
}

func TestCanIListsEachReasonOnce(t *testing.T) {
	files, _ := filepath.Glob("testdata/reported/*.json")
	if len(files) == 0 {
		t.Fatal("no snapshots found")
	}
	for _, file := range files {
		permissions, _ := Assess(snap.Load(t, file)).InOrder(safety.Upgrade)
		for _, p := range permissions {
			seen := map[string]bool{}
			for _, b := range p.Blockers {
				if seen[b.Reason] {
					t.Errorf("%s: %s has this reason twice: %s", file, p.Node, b.Reason)
				}
				seen[b.Reason] = true
			}
		}
	}
}
