//go:build linux && slow

package roll

import (
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// The patch for $B is missing, so the roll stops after the mistake has reached $A.
func TestRollResumesAfterThePrintedRepair(t *testing.T) {
	t.Parallel()
	l := newShimLab(t, lab.Spec{TalosVersion: "v1.12.6"})
	l.writeFile("common.yaml", "cluster: {controlPlane: {endpoint: 'https://10.5.0.99:6443'}}")
	l.writeFile(l.expand("$A.yaml"), "machine: {nodeLabels: {rack: a}}")
	stopped := l.roll(`$A $B --node-timeout 3m --no-reboot -- sh -c 'talosctl -n {} patch mc --mode no-reboot -p @common.yaml -p @$VIPCTL_NODE_NAME.yaml'`)
	if stopped.Code != e2etest.ExitStopped || len(stopped.Roll.NewProblems) == 0 || !strings.Contains(stopped.Roll.ResumeCommand, stopped.RunID) {
		t.Fatalf("want a stop with a new problem, and a command with the ID of the roll\n%s", stopped.Result)
	}
	for _, problem := range stopped.Roll.NewProblems {
		for _, step := range problem.Fix {
			if args, isRoll := strings.CutPrefix(step.Text, "vipctl roll "); isRoll {
				if repair := l.roll("--node-timeout 3m " + args); repair.Code != 0 {
					t.Fatalf("the repair failed\n%s", repair.Result)
				}
			}
		}
	}
	if bare := l.roll("--continue"); bare.Code != 2 || !strings.Contains(bare.Stderr, "--continue "+stopped.RunID) {
		t.Errorf("want --continue to select the finished repair, and to name the stopped roll\n%s", bare.Result)
	}

	l.writeFile("common.yaml", "machine: {nodeLabels: {zone: a}}")
	l.writeFile(l.expand("$B.yaml"), "machine: {nodeLabels: {rack: b}}")
	for _, want := range []string{"$A $B", ""} { // the second time, nothing remains
		resumed := l.roll(strings.TrimPrefix(stopped.Roll.ResumeCommand, "vipctl roll "))
		var targets []string
		for _, d := range resumed.Drills {
			targets = append(targets, d.Target)
		}
		slices.Sort(targets)
		wantTargets := slices.Sorted(strings.FieldsSeq(l.expand(want)))
		if r := resumed.Roll; resumed.Code != 0 || !slices.Equal(targets, wantTargets) || len(r.Done) != 2 || len(r.Skipped)+len(r.NewProblems) > 0 {
			t.Errorf("want a plain pass of %q\n%s", wantTargets, resumed.Result)
		}
	}
}
