//go:build linux && (integration || slow)

package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/lab/labtest"
	"github.com/vipctl/vipctl/pkg/report"
)

// TestInterrupt covers signals. TestDrillsInRounds verifies the measurements of an interrupted drill.
func TestInterrupt(t *testing.T) {
	t.Parallel()
	reserveDrillSlot(t)
	lab := newLab(t, "--lease-ttl", "5s")
	for _, tt := range []struct {
		name string
		test func(*testing.T, *testLab)
	}{
		{"SIGINT before the fault changes nothing", testInterruptBefore},
		{"SIGKILL leaves a recoverable run", testKilled},
		{"killed run of an old release is recoverable", testKilledOldRelease},
		{"second SIGINT after the fault exits immediately", testInterruptTwice}, // must be last, because it exits while a node is booting
	} {
		t.Run(tt.name, func(t *testing.T) { tt.test(t, lab.forSubtest(t)) })
	}
}

// journal reads the journal of the run.
func (r *run) journal() (events []chaos.Event) {
	r.t.Helper()
	for line := range strings.Lines(r.readRunFile("journal.ndjson")) {
		var e chaos.Event
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			r.t.Fatalf("journal line %q: %v", line, err)
		}
		events = append(events, e)
	}
	return events
}

// eventKinds returns the kinds of the events, in order.
func eventKinds(events []chaos.Event) (list []chaos.Kind) {
	for _, e := range events {
		list = append(list, e.Kind)
	}
	return list
}

// savedReport returns the report that the run wrote to disk.
func (r *run) savedReport() (doc report.DrillReport) {
	r.t.Helper()
	if err := json.Unmarshal([]byte(r.readRunFile("report.json")), &doc); err != nil {
		r.t.Fatal(err)
	}
	return doc
}

func testInterruptBefore(t *testing.T, lab *testLab) {
	lab.assertUndisrupted(func() {
		r := lab.start("", append(tolerantFlags, "--mode", "hard", "--baseline", "10m")...)
		r.waitForStderr("Probing ")
		r.signal(syscall.SIGINT)
		doc := lab.checkReport(130, r.wait())
		if doc.Result != "interrupted" || r.savedReport().Result != "interrupted" || len(doc.Drills) != 1 || doc.Drills[0].FaultAt != nil {
			t.Errorf("%+v; want one drill, interrupted before the fault", doc)
		}
		if got := eventKinds(r.journal()); len(got) == 0 || slices.Contains(got, chaos.KindInjecting) {
			t.Errorf("the journal has %v; want events, and none of a fault", got)
		}
	})
}

func testInterruptOnce(t *testing.T, lab *testLab) {
	r := lab.start("", append(quickFlags, "--mode", "graceful", "--rounds", "2")...)
	r.waitForStderr(" acquired 10.5.0.50")
	r.signal(syscall.SIGINT)
	doc := lab.checkReport(130, r.wait())
	if doc.Result != "interrupted" || len(doc.Drills) != 1 || doc.Drills[0].Result != "interrupted" || doc.Drills[0].Outage == nil {
		t.Fatalf("%+v; want the first of two drills, measured and interrupted", doc)
	}
	got := r.journal()
	if !slices.Contains(eventKinds(got), chaos.KindInterrupted) || got[len(got)-1].Phase != chaos.Recovered {
		t.Errorf("the journal has %+v; want an interrupt, and recovery at the end", got)
	}
	if owner, _, _ := lab.roles(); owner != doc.Drills[0].NewOwner {
		t.Errorf("owner %s; want %s", owner, doc.Drills[0].NewOwner)
	}
}

func testKilled(t *testing.T, lab *testLab) {
	state, pidFile := t.TempDir(), filepath.Join(t.TempDir(), "pid")
	line := "echo $$ >" + pidFile + "; exec vipctl " + strings.Join(append(tolerantFlags, "--mode", "graceful"), " ")
	r := start(t, state, "lab", "exec", "--name", lab.Name, "--", "sh", "-c", line)
	r.waitForStderr("Rebooting ")
	if kill := lab.sh("kill -9 $(cat " + pidFile + ")"); kill.code != 0 {
		t.Fatal(kill)
	}
	if exited := r.wait(); exited.code != 128+9 {
		t.Errorf("want the code of a killed command\n%s", exited)
	}
	got := eventKinds(r.journal())
	if !slices.Contains(got, chaos.KindInjecting) || slices.Contains(got, chaos.KindRecovered) {
		t.Errorf("the journal has %v; want the fault, and not its end", got)
	}
	dryRun := lab.start(state, "failover-test", "--mode", "graceful", "--dry-run", "--timeout", "2s").wait()
	if strings.Contains(dryRun.stderr, "running on this cluster") {
		t.Errorf("the dead drill still has the Lease\n%s", dryRun)
	}
	assertRecovers(t, lab, state)
	again := lab.start(state, append(tolerantFlags, "--mode", "graceful", "--dry-run")...).wait()
	if again.code != 0 || strings.Contains(again.stderr, "vipctl recover") {
		t.Errorf("want that another drill could follow, without a warning\n%s", again)
	}
}

// testKilledOldRelease recovers the run of a killed vipctl that left only a journal and a powered-off node.
func testKilledOldRelease(t *testing.T, lab *testLab) {
	const id = "01MAAGX1KK6VVT2FHTGN9Z7DDJ"
	state := t.TempDir()
	if err := os.CopyFS(filepath.Join(state, "vipctl", "runs", id), os.DirFS("../../pkg/commands/testdata/releases/17ecf4d16/runs/"+id)); err != nil {
		t.Fatal(err)
	}
	if r := lab.start(state, "power", "off", "cp-3", "--yes").wait(); r.code != 0 {
		t.Fatal(r)
	}
	dryRun := lab.start(state, "failover-test", "--mode", "graceful", "--dry-run", "--timeout", "2s").wait()
	if dryRun.code != 4 || !strings.Contains(dryRun.stderr, "vipctl recover "+id) {
		t.Errorf("want a refusal that names the run\n%s", dryRun)
	}
	assertRecovers(t, lab, state)
}

// assertRecovers runs recover, and checks that the unfinished run is reported before but not afterward.
func assertRecovers(t *testing.T, lab *testLab, state string) {
	t.Helper()
	if r := lab.start(state, "doctor", "--timeout", "2s").wait(); !strings.Contains(r.stderr, "vipctl recover") {
		t.Errorf("doctor does not report the unfinished run\n%s", r)
	}
	if r := lab.start(state, "recover", "--timeout", "2s").wait(); r.code != 0 || !strings.HasSuffix(r.stderr, "Cluster recovered\n") {
		t.Errorf("want the cluster recovered\n%s", r)
	}
	if r := lab.start(state, "recover").wait(); r.code != 0 || !strings.Contains(r.stderr, "No unfinished runs") {
		t.Errorf("want nothing left to do\n%s", r)
	}
}

func testInterruptTwice(t *testing.T, lab *testLab) {
	r := lab.start("", append(tolerantFlags, "--mode", "hard")...)
	r.waitForStderr("10.5.0.50 is down")
	r.signal(syscall.SIGINT)
	r.waitForStderr("Ctrl-C again")
	time.Sleep(1100 * time.Millisecond) // two signals within a second count as one
	second := time.Now()
	r.signal(syscall.SIGINT)
	exited := r.wait()
	if took := time.Since(second); took > 5*time.Second { // recovery of the lab takes much longer
		t.Errorf("exiting took %v", took)
	}
	doc := lab.checkReport(5, exited)
	if doc.Result != "notWhole" || r.savedReport().Result != "notWhole" || len(doc.Drills) != 1 {
		t.Fatalf("%+v; want one drill without recovery", doc)
	}
	target := doc.Drills[0].Target
	for _, text := range []string{exited.stderr, doc.Drills[0].Hint} {
		if !strings.Contains(text, target) || !strings.Contains(text, "vipctl recover") {
			t.Errorf("%q does not report that %s is powered off", text, target)
		}
	}
	assertRecovers(t, lab, r.state)
}

// "lab run" forwards a signal to its command once, and waits for the command to exit.
func TestLabRunPassesOneInterrupt(t *testing.T) {
	t.Parallel()
	labtest.RequireLab(t)
	script := `n=0; trap 'n=$((n+1)); echo interrupted >&2' INT; trap 'exit $((40+n))' TERM; echo ready >&2; while :; do sleep 0.05; done`
	r := start(t, "", "lab", "run", "--", "sh", "-c", script)
	r.waitForStderr("ready\n")
	r.signal(syscall.SIGINT)
	r.waitForStderr("interrupted\n")
	r.signal(syscall.SIGTERM)
	if exited := r.wait(); exited.code != 41 {
		t.Errorf("one interrupt and SIGTERM; want exit code 41\n%s", exited)
	}
}
