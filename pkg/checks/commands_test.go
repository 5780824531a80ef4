package checks

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/vipctl/vipctl/internal/health/rules/vips"
	"github.com/vipctl/vipctl/internal/testutil/property"
	"github.com/vipctl/vipctl/internal/testutil/snap"
)

// Every command that reports a cause reports the doctor's first cause. A command that finds a failure must report a cause.
func TestAllCommandsReportSameCause(t *testing.T) {
	if testing.Short() {
		t.Skip("evaluates every saved snapshot")
	}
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

func explainsVIPResponse(p Problem) bool {
	return p.ID == vips.ResponseID || slices.Contains(p.Explains, vips.ResponseID)
}

// In clusters with several faults, every problem that a command reports must also be one of the doctor's
// problems.
func TestCommandsReportOnlyDoctorProblems(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		nodes := rapid.IntRange(2, 5).Draw(t, "nodes")
		var changes []snap.Change
		for range rapid.IntRange(1, 3).Draw(t, "faults") {
			fault := rapid.SampledFrom(sortedFaults()).Draw(t, "fault")
			changes = append(changes, snap.Faults[fault](rapid.IntRange(1, nodes).Draw(t, "node")))
		}
		a := Assess(snap.Healthy(nodes, changes...))
		doctor := a.Problems(a.Run(All()))
		for command, problems := range map[string][]Problem{
			"owner": Assess(snap.ReduceToOwnerCommandFacts(snap.Healthy(nodes, changes...))).Concerning(VIPs),
			"etcd":  Assess(snap.ReduceToEtcdCommandFacts(snap.Healthy(nodes, changes...))).Concerning(Etcd),
			"can-i": a.Concerning(Etcd),
		} {
			if len(problems) > 0 && !hasProblem(doctor, problems[0]) {
				t.Fatalf("%s reports %s: %s\ndoctor reports %s",
					command, formatProblems(problems), problems[0].What, formatProblems(doctor))
			}
		}
	})
}

// hasProblem reports whether the list has the same problem, possibly split by node. A command with fewer
// facts may not distinguish two nodes. The problem may be more severe in the list, because only the doctor
// detects that a slow etcd makes its kube-apiserver unready.
func hasProblem(list []Problem, want Problem) bool {
	var nodes []string
	isSame := false
	for _, p := range list {
		if p.ID == want.ID && (p.Severity == want.Severity || p.Severity == string(Fail)) {
			isSame, nodes = true, append(nodes, p.Nodes...)
		}
	}
	return isSame && !slices.ContainsFunc(want.Nodes, func(node string) bool { return !slices.Contains(nodes, node) })
}
