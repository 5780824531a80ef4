package checks

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/vipctl/vipctl/internal/health/rules/vips"
	"github.com/vipctl/vipctl/internal/testutil/property"
	"github.com/vipctl/vipctl/internal/testutil/snap"
)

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
