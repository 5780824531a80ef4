//go:build linux && (integration || slow)

package drill

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/lab/labtest"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// TestInterrupt covers signals. TestDrillsInRounds verifies the measurements of an interrupted drill.
func TestInterrupt(t *testing.T) {
	t.Parallel()
	lab := e2etest.NewLab(t, "--lease-ttl", "5s")
	for _, tt := range []struct {
		name string
		test func(*testing.T, *e2etest.Lab)
	}{
		{"SIGINT before the fault changes nothing", testInterruptBefore},
		{"SIGKILL leaves a recoverable run", testKilled},
		{"killed run of an old release is recoverable", testKilledOldRelease},
		{"second SIGINT after the fault exits immediately", testInterruptTwice}, // must be last, because it exits while a node is booting
	} {
		t.Run(tt.name, func(t *testing.T) { tt.test(t, lab.ForSubtest(t)) })
	}
}

// eventKinds returns the kinds of the events, in order.
func eventKinds(events []chaos.Event) (list []chaos.Kind) {
	for _, e := range events {
		list = append(list, e.Kind)
	}
	return list
}

func testInterruptBefore(t *testing.T, lab *e2etest.Lab) {
	assertUndisrupted(lab, func() {
		r := lab.Start("", append(e2etest.TolerantFlags, "--mode", "hard", "--baseline", "10m")...)
		r.WaitForStderr("Probing ")
		r.Signal(syscall.SIGINT)
		doc := lab.CheckReport(130, r.Wait())
		if doc.Result != "interrupted" || r.SavedReport().Result != "interrupted" || len(doc.Drills) != 1 || doc.Drills[0].FaultAt != nil {
			t.Errorf("%+v; want one drill, interrupted before the fault", doc)
		}
		if got := eventKinds(r.Journal()); len(got) == 0 || slices.Contains(got, chaos.KindInjecting) {
			t.Errorf("the journal has %v; want events, and none of a fault", got)
		}
	})
}

func testInterruptOnce(t *testing.T, lab *e2etest.Lab) {
	r := lab.Start("", append(e2etest.QuickFlags, "--mode", "graceful", "--rounds", "2")...)
	r.WaitForStderr(" acquired 10.5.0.50")
	r.Signal(syscall.SIGINT)
	doc := lab.CheckReport(130, r.Wait())
	if doc.Result != "interrupted" || len(doc.Drills) != 1 || doc.Drills[0].Result != "interrupted" || doc.Drills[0].Outage == nil {
		t.Fatalf("%+v; want the first of two drills, measured and interrupted", doc)
	}
	got := r.Journal()
	if !slices.Contains(eventKinds(got), chaos.KindInterrupted) || got[len(got)-1].Phase != chaos.Recovered {
		t.Errorf("the journal has %+v; want an interrupt, and recovery at the end", got)
	}
	if owner, _, _ := lab.Roles(); owner != doc.Drills[0].NewOwner {
		t.Errorf("owner %s; want %s", owner, doc.Drills[0].NewOwner)
	}
}

func testKilled(t *testing.T, lab *e2etest.Lab) {
	state, pidFile := t.TempDir(), filepath.Join(t.TempDir(), "pid")
	line := "echo $$ >" + pidFile + "; exec vipctl " + strings.Join(append(e2etest.TolerantFlags, "--mode", "graceful"), " ")
	r := e2etest.Start(t, state, "lab", "exec", "--name", lab.Name, "--", "sh", "-c", line)
	r.WaitForStderr("Rebooting ")
	if kill := lab.Shell("kill -9 $(cat " + pidFile + ")"); kill.Code != 0 {
		t.Fatal(kill)
	}
	if exited := r.Wait(); exited.Code != 128+9 {
		t.Errorf("want the code of a killed command\n%s", exited)
	}
	got := eventKinds(r.Journal())
	if !slices.Contains(got, chaos.KindInjecting) || slices.Contains(got, chaos.KindRecovered) {
		t.Errorf("the journal has %v; want the fault, and not its end", got)
	}
	dryRun := lab.Start(state, "failover-test", "--mode", "graceful", "--dry-run", "--timeout", "2s").Wait()
	if strings.Contains(dryRun.Stderr, "running on this cluster") {
		t.Errorf("the dead drill still has the Lease\n%s", dryRun)
	}
	assertRecovers(t, lab, state)
	again := lab.Start(state, append(e2etest.TolerantFlags, "--mode", "graceful", "--dry-run")...).Wait()
	if again.Code != 0 || strings.Contains(again.Stderr, "vipctl recover") {
		t.Errorf("want that another drill could follow, without a warning\n%s", again)
	}
}

// testKilledOldRelease recovers the run of a killed vipctl that left only a journal and a powered-off node.
func testKilledOldRelease(t *testing.T, lab *e2etest.Lab) {
	const id = "01MAAGX1KK6VVT2FHTGN9Z7DDJ"
	state := t.TempDir()
	if err := os.CopyFS(filepath.Join(state, "vipctl", "runs", id), os.DirFS("../../pkg/commands/testdata/releases/17ecf4d16/runs/"+id)); err != nil {
		t.Fatal(err)
	}
	if r := lab.Start(state, "power", "off", "cp-3", "--yes").Wait(); r.Code != 0 {
		t.Fatal(r)
	}
	dryRun := lab.Start(state, "failover-test", "--mode", "graceful", "--dry-run", "--timeout", "2s").Wait()
	if dryRun.Code != 4 || !strings.Contains(dryRun.Stderr, "vipctl recover "+id) {
		t.Errorf("want a refusal that names the run\n%s", dryRun)
	}
	assertRecovers(t, lab, state)
}

// assertRecovers runs recover, and checks that the unfinished run is reported before but not afterward.
func assertRecovers(t *testing.T, lab *e2etest.Lab, state string) {
	t.Helper()
	if r := lab.Start(state, "doctor", "--timeout", "2s").Wait(); !strings.Contains(r.Stderr, "vipctl recover") {
		t.Errorf("doctor does not report the unfinished run\n%s", r)
	}
	if r := lab.Start(state, "recover", "--timeout", e2etest.ShortTimeout.String()).Wait(); r.Code != 0 || !strings.HasSuffix(r.Stderr, "Cluster recovered\n") {
		t.Errorf("want the cluster recovered\n%s", r)
	}
	if r := lab.Start(state, "recover").Wait(); r.Code != 0 || !strings.Contains(r.Stderr, "anything to undo") {
		t.Errorf("want nothing left to do\n%s", r)
	}
}

func testInterruptTwice(t *testing.T, lab *e2etest.Lab) {
	r := lab.Start("", append(e2etest.TolerantFlags, "--mode", "hard")...)
	r.WaitForStderr("10.5.0.50 is down")
	r.Signal(syscall.SIGINT)
	r.WaitForStderr("Ctrl-C again")
	time.Sleep(1100 * time.Millisecond) // two signals within a second count as one
	r.Signal(syscall.SIGINT)
	exited := r.Wait()
	doc := lab.CheckReport(5, exited) // a drill that had waited for the recovery would exit with 130
	if doc.Result != "notWhole" || r.SavedReport().Result != "notWhole" || len(doc.Drills) != 1 {
		t.Fatalf("%+v; want one drill without recovery", doc)
	}
	target := doc.Drills[0].Target
	for _, text := range []string{exited.Stderr, doc.Drills[0].Hint} {
		if !strings.Contains(text, target) || !strings.Contains(text, "vipctl recover") {
			t.Errorf("%q does not report that %s is powered off", text, target)
		}
	}
	assertRecovers(t, lab, r.StateDir)
}

// "lab run" forwards a signal to its command once, and waits for the command to exit.
func TestLabRunPassesOneInterrupt(t *testing.T) {
	t.Parallel()
	labtest.RequireLab(t)
	script := `n=0; trap 'n=$((n+1)); echo interrupted >&2' INT; trap 'exit $((40+n))' TERM; echo ready >&2; while :; do sleep 0.05; done`
	r := e2etest.Start(t, "", "lab", "run", "--", "sh", "-c", script)
	r.WaitForStderr("ready\n")
	r.Signal(syscall.SIGINT)
	r.WaitForStderr("interrupted\n")
	r.Signal(syscall.SIGTERM)
	if exited := r.Wait(); exited.Code != 41 {
		t.Errorf("one interrupt and SIGTERM; want exit code 41\n%s", exited)
	}
}
