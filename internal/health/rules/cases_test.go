package rules_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/golden"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// doctorCase is a cluster with the doctor's expected problems, in the format of formatProblems.
type doctorCase struct {
	name     string
	snapshot *cluster.Snapshot
	problems string
}

// expectProblems evaluates each situation, and compares the doctor's output with a file in testdata.
func expectProblems(t *testing.T, file string, list []doctorCase) {
	t.Helper()
	output := ""
	for _, tt := range list {
		verifyStatements(t, tt.name, tt.snapshot)
		a := checks.Assess(tt.snapshot)
		caseOutput, problems := doctorOutput(tt.snapshot)
		output += tt.name + "\n" + caseOutput
		if got := formatProblems(problems); got != tt.problems {
			t.Errorf("%s: problems are %s; want %s", tt.name, got, tt.problems)
		}
		var explained []string
		for _, p := range problems {
			explained = append(explained, append(p.Explains, p.ID)...)
			if p.What == "" || (p.Severity != string(checks.Note) && p.So == "") {
				t.Errorf("%s: %+v; want a summary and an impact", tt.name, p)
			}
			for _, n := range tt.snapshot.Nodes {
				permission, _ := a.CanI(checks.Reboot, n.Name)
				if strings.Contains(p.So, "etcd has no quorum") && (permission.Answer != checks.No || permission.Blockers[0].ID != checks.BlockerQuorum) {
					t.Errorf("%s: can-i reboot %s = %+v; want no, because etcd has lost quorum", tt.name, n.Name, permission)
				}
			}
		}
		for _, r := range a.Run(checks.All()) {
			if r.Status != checks.Pass && r.Status != checks.Skip && !slices.Contains(explained, r.ID) {
				t.Errorf("%s: no problem explains %s: %s", tt.name, r.ID, r.Message)
			}
		}
	}
	if strings.Contains(output, otherNodeMarker) {
		t.Errorf("%s: a step disrupts a node that its problem does not name:\n%s", file, output)
	}
	golden.Compare(t, "testdata/"+file, output)
}

// doctorOutput returns the doctor's output and problems for a cluster.
func doctorOutput(s *cluster.Snapshot) (output string, problems []checks.Problem) {
	a := checks.Assess(s)
	problems = a.Problems(a.Run(checks.All()))
	for _, p := range problems {
		output += fmt.Sprintf("  %s %s %v: %s\n", p.Severity, p.ID, p.Nodes, p.What)
		if p.Evidence != "" {
			output += "    evidence " + p.Evidence + "\n"
		}
		if p.Log != "" {
			output += "    log " + p.Log + "\n"
		}
		output += "    so " + p.So + "\n"
		for i, do := range p.Do {
			output += "    do " + do + "\n"
			if i > 0 && rebootPattern.MatchString(do) && rebootPattern.MatchString(p.Do[i-1]) {
				output += "    " + twoNodesDownMarker + "\n"
			}
			if disruptsOtherNode(s, p, do) {
				output += "    " + otherNodeMarker + "\n"
			}
		}
	}
	return output, problems
}

// twoNodesDownMarker marks a step that takes a node down while the previous node may still be down.
const twoNodesDownMarker = "TAKES DOWN TWO NODES AT ONCE"

var rebootPattern = regexp.MustCompile(`^talosctl -n \S+ reboot`)

// otherNodeMarker marks a step that stops or wipes a node that its problem does not name.
const otherNodeMarker = "HARMS ANOTHER NODE"

func disruptsOtherNode(s *cluster.Snapshot, p checks.Problem, do string) bool {
	isDisruptive := strings.HasPrefix(do, "talosctl -n ") && disruptiveStepPattern.MatchString(do)
	repairsEtcd := strings.Contains(do, "remove-member") || strings.Contains(do, "bootstrap") || strings.Contains(do, "db .")
	isBackup := func(step string) bool { return strings.HasSuffix(step, "db .") }
	followsBackup := slices.ContainsFunc(p.Do[:slices.Index(p.Do, do)], isBackup) // the wipe of a restore
	if !isDisruptive || repairsEtcd || followsBackup {
		return false
	}
	for addr := range strings.SplitSeq(strings.Fields(do)[2], ",") {
		isNamed := func(name string) bool { return s.Node(name).At() == addr }
		if !slices.ContainsFunc(p.Nodes, isNamed) {
			return true
		}
	}
	return false
}

// sharedTestdata is the directory of the snapshots that several packages share.
const sharedTestdata = "../../../pkg/checks/testdata/"

func snapshot(t *testing.T, name string) *cluster.Snapshot {
	t.Helper()
	return snap.Load(t, sharedTestdata+"snapshots/"+name+".json")
}
