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

// situation is a cluster with the doctor's expected problems, in the format of formatProblems.
type situation struct {
	name     string
	s        *cluster.Snapshot
	problems string
}

// expectProblems evaluates each situation, and compares the doctor's output with a file in testdata.
func expectProblems(t *testing.T, file string, list []situation) {
	t.Helper()
	said := ""
	for _, tt := range list {
		a := checks.Assess(tt.s)
		answer, problems := doctorOutput(tt.s)
		said += tt.name + "\n" + answer
		if got := formatProblems(problems); got != tt.problems {
			t.Errorf("%s: problems are %s; want %s", tt.name, got, tt.problems)
		}
		var explained []string
		for _, p := range problems {
			explained = append(explained, append(p.Explains, p.ID)...)
			if p.What == "" || (p.Severity != string(checks.Note) && p.So == "") {
				t.Errorf("%s: %+v; want what it is and what it means", tt.name, p)
			}
			for _, n := range tt.s.Nodes {
				may, _ := a.CanI(checks.Reboot, n.Name)
				if strings.HasPrefix(p.So, "etcd has lost quorum") && (may.Answer != checks.No || may.Blockers[0].ID != checks.BlockerQuorum) {
					t.Errorf("%s: can I reboot %s? %+v; want no, because etcd has lost quorum", tt.name, n.Name, may)
				}
			}
		}
		for _, r := range a.Run(checks.All()) {
			if r.Status != checks.Pass && r.Status != checks.Skip && !slices.Contains(explained, r.ID) {
				t.Errorf("%s: no problem explains %s: %s", tt.name, r.ID, r.Message)
			}
		}
	}
	if strings.Contains(said, stray) {
		t.Errorf("%s: a step reaches a node that its problem does not name:\n%s", file, said)
	}
	golden.Compare(t, "testdata/"+file, said)
}

// doctorOutput returns the doctor's output and problems for a cluster.
func doctorOutput(s *cluster.Snapshot) (said string, problems []checks.Problem) {
	a := checks.Assess(s)
	problems = a.Problems(a.Run(checks.All()))
	for _, p := range problems {
		said += fmt.Sprintf("  %s %s %v: %s\n", p.Severity, p.ID, p.Nodes, p.What)
		if p.Evidence != "" {
			said += "    evidence " + p.Evidence + "\n"
		}
		said += "    so " + p.So + "\n"
		for i, do := range p.Do {
			said += "    do " + do + "\n"
			if i > 0 && reboots.MatchString(do) && reboots.MatchString(p.Do[i-1]) {
				said += "    " + together + "\n"
			}
			if reachesOther(s, p, do) {
				said += "    " + stray + "\n"
			}
		}
	}
	return said, problems
}

// together marks a step that takes a node down while the previous node may still be down.
const together = "TAKES DOWN TWO NODES AT ONCE"

var reboots = regexp.MustCompile(`^talosctl -n \S+ reboot`)

// stray marks a step that stops or wipes a node that its problem does not name.
const stray = "HARMS ANOTHER NODE"

func reachesOther(s *cluster.Snapshot, p checks.Problem, do string) bool {
	if !strings.HasPrefix(do, "talosctl -n ") || !harm.MatchString(do) || strings.Contains(do, "remove-member") || strings.Contains(do, "bootstrap") || strings.Contains(do, "db .") {
		return false
	}
	for _, addr := range strings.Split(strings.Fields(do)[2], ",") {
		isNamed := func(name string) bool { return s.Node(name).At() == addr }
		if !slices.ContainsFunc(p.Nodes, isNamed) {
			return true
		}
	}
	return false
}

// saved has the snapshots that several packages test with.
const saved = "../../../pkg/checks/testdata/"

func snapshot(t *testing.T, name string) *cluster.Snapshot {
	t.Helper()
	return snap.Load(t, saved+"snapshots/"+name+".json")
}
