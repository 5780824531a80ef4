//go:build linux && slow

package roll

import (
	"slices"
	"strings"
	"testing"
	"time"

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

func TestRollResumesAfterTheUndoOfAMisspelledFlag(t *testing.T) {
	t.Parallel()
	l := newShimLab(t, lab.Spec{TalosVersion: "v1.11.6", KubeletDelay: 2 * time.Second})
	l.writeFile("patch.yaml", "cluster: {apiServer: {extraArgs: {no-such-flag: '7'}}}")
	stopped := l.roll("$A $B --node-timeout 3m --no-reboot -- talosctl -n {} patch mc --mode no-reboot -p @patch.yaml")
	if stopped.Code != e2etest.ExitNotRecovered || len(stopped.Roll.Undo) != 1 {
		t.Fatalf("want a node that has not recovered, and its undo\n%s", stopped.Result)
	}
	fix := stopped.Roll.Undo[0].Fix
	undo := fix[len(fix)-1].Text
	doctor := l.shell("vipctl doctor")
	hasCommands := strings.Contains(doctor.Stderr, undo) && strings.Contains(doctor.Stderr, stopped.Roll.ResumeCommand)
	if !hasCommands || strings.Contains(doctor.Stderr, "vipctl recover") {
		t.Errorf("want the undo and the resume instead of recover\n%s", doctor)
	}
	if r := l.shell("vipctl recover --wait 2m"); r.Code != e2etest.ExitNotRecovered || !strings.Contains(r.Stderr, undo) {
		t.Errorf("want recover to end with the undo\n%s", r)
	}

	l.mustRun(undo)
	l.writeFile("patch.yaml", "cluster: {apiServer: {extraArgs: {audit-log-maxage: '7'}}}")
	r := l.roll(strings.TrimPrefix(stopped.Roll.ResumeCommand, "vipctl roll "))
	if r.Code != 0 || len(r.Drills) != 2 || len(r.Roll.Skipped)+len(r.Roll.Undo) > 0 {
		t.Errorf("want a plain pass of both nodes\n%s", r.Result)
	}
}
