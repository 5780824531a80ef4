package checks

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/vipctl/vipctl/internal/testutil/snap"
)

// Whichever command is asked names the cause that the doctor names first, or has no reason to speak.
func TestAllCommandsNameTheSameCause(t *testing.T) {
	files, err := filepath.Glob("testdata/snapshots/*.json")
	if err != nil || len(files) == 0 {
		t.Fatalf("snapshots: %d, %v; want some", len(files), err)
	}
	for _, file := range files {
		name := strings.TrimSuffix(filepath.Base(file), ".json")
		a := Assess(snapshot(t, name))
		doctor := slices.DeleteFunc(a.Problems(a.Run(All())), func(p Problem) bool { return p.Severity == string(Note) })
		for command, problems := range map[string][]Problem{
			"owner": Assess(snap.AsOwner(snapshot(t, name))).Concerning(VIPs),
			"etcd":  Assess(snap.AsEtcd(snapshot(t, name))).Concerning(Etcd),
			"can-i": a.Concerning(Etcd),
		} {
			if len(problems) > 0 && (len(doctor) == 0 || summed(problems[:1]) != summed(doctor[:1])) {
				t.Errorf("%s: %s names %s: %s\nthe doctor %s", name, command, summed(problems), problems[0].What, summed(doctor))
			}
		}
	}
}

// The same of clusters with several troubles: what any command names is a problem of the doctor's.
func TestNoCommandNamesACauseOfItsOwn(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		nodes := rapid.IntRange(2, 5).Draw(t, "nodes")
		var changes []snap.Change
		for range rapid.IntRange(1, 3).Draw(t, "troubles") {
			what := rapid.SampledFrom(sortedFaults()).Draw(t, "trouble")
			changes = append(changes, snap.Faults[what](rapid.IntRange(1, nodes).Draw(t, "of node")))
		}
		a := Assess(snap.Healthy(nodes, changes...))
		doctor := a.Problems(a.Run(All()))
		for command, problems := range map[string][]Problem{
			"owner": Assess(snap.AsOwner(snap.Healthy(nodes, changes...))).Concerning(VIPs),
			"etcd":  Assess(snap.AsEtcd(snap.Healthy(nodes, changes...))).Concerning(Etcd),
			"can-i": a.Concerning(Etcd),
		} {
			if len(problems) > 0 && !hasProblem(doctor, problems[0]) {
				t.Fatalf("%s names %s: %s\nthe doctor %s", command, summed(problems), problems[0].What, summed(doctor))
			}
		}
	})
}

// hasProblem reports whether the list has the same problem, perhaps as one for each node: a command that sees less of two
// nodes may see no difference between them. It may be graver there: only the doctor sees that a slow etcd keeps its
// kube-apiserver from being ready.
func hasProblem(list []Problem, one Problem) bool {
	var nodes []string
	isSame := false
	for _, p := range list {
		if p.ID == one.ID && (p.Severity == one.Severity || p.Severity == string(Fail)) {
			isSame, nodes = true, append(nodes, p.Nodes...)
		}
	}
	return isSame && !slices.ContainsFunc(one.Nodes, func(node string) bool { return !slices.Contains(nodes, node) })
}
