//go:build linux && slow

package drill

import (
	"cmp"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// disruption is a failure that happens during a drill.
type disruption struct {
	mode string
	name string
	// line is the shell command that runs the drill, with DRILL as a placeholder. If line is empty, the drill
	// runs directly.
	line string
	// at is the time of the disruption relative to the fault. A negative time falls in the baseline phase.
	at time.Duration
	// inject causes the disruption, and undoes it if necessary.
	inject func(*testing.T, *drillProcess)
	// needsRecover is true if vipctl recover may be required.
	needsRecover bool
	// delaysPowerOff is true if the BMC delays the power-off by powerOffDelay.
	delaysPowerOff bool
}

// drillProcess is a running drill that a disruption acts on.
type drillProcess struct {
	lab         *e2etest.Lab
	run         *e2etest.Process
	pid         string    // the file with the drill's process ID
	typed       io.Writer // the input of its terminal
	bmcModeFile string    // the file that selects the failure mode of the BMCs
	state       string    // the drill's XDG_STATE_HOME
}

// signal sends a signal to targets, which is a shell word list of $drill, $restorer or both.
func (a *drillProcess) signal(name, targets string) {
	a.lab.Shell("drill=$(cat " + a.pid + "); restorer=$(cat /proc/$drill/task/*/children 2>/dev/null); kill -" + name + " " + targets + " 2>/dev/null")
}

// press types a key at the drill's terminal.
func (a *drillProcess) press(t *testing.T, key string) {
	if _, err := io.WriteString(a.typed, key); err != nil {
		t.Error(err)
	}
}

// expireTimeout ends the time limit of the timeout command, which leads the drill's process group.
func expireTimeout(t *testing.T, a *drillProcess) {
	if r := a.lab.Shell("kill -ALRM $(cut -d' ' -f5 /proc/$(cat " + a.pid + ")/stat)"); r.Code != 0 {
		t.Fatal(r)
	}
}

// inTerminal runs the drill in its own terminal, which receives the typed input.
const inTerminal = `script -qefc 'DRILL' /dev/null`

// randomSignals returns disruptions that send a random signal to the drill's processes at various times.
func randomSignals(seed uint64) (list []disruption) {
	random := rand.New(rand.NewPCG(seed, 0))
	names := map[string]string{"$drill": "vipctl", "$restorer": "the power restorer", "$drill $restorer": "both"}
	for _, mode := range chaos.ModeNames() {
		points := 1
		if mode == "hard" || mode == "shutdown" { // only these modes leave a node powered off
			points = 6
		}
		for i := range points {
			targets := []string{"$drill", "$restorer", "$drill $restorer"}[random.IntN(3)]
			name := []string{"KILL", "KILL", "TERM", "HUP", "INT", "QUIT", "SEGV", "STOP"}[random.IntN(8)]
			if name == "STOP" && targets == "$drill $restorer" {
				name = "KILL"
			}
			at := time.Duration(float64(i)/float64(points)*9000-500) * time.Millisecond // from before the fault until the node is back
			list = append(list, disruption{
				mode: mode, name: "a signal terminates or stops " + names[targets], at: at,
				needsRecover: targets == "$drill $restorer" && (name == "KILL" || name == "SEGV"),
				inject: func(t *testing.T, a *drillProcess) {
					t.Logf("SIG%s to %s %v after the fault", name, targets, at)
					a.signal(name, targets)
				},
			})
		}
	}
	return list
}

// commonDisruptions lists the disruptions that occur in normal operation.
var commonDisruptions = []disruption{
	{name: "the terminal is closed", line: inTerminal, inject: func(_ *testing.T, a *drillProcess) {
		a.lab.Shell("kill -9 $(cut -d' ' -f4 /proc/$(cat " + a.pid + ")/stat)")
	}},
	{name: "Ctrl-C", line: inTerminal, inject: func(t *testing.T, a *drillProcess) { a.press(t, "\x03") }},
	{name: "Ctrl-S blocks terminal output", line: inTerminal, inject: func(t *testing.T, a *drillProcess) { a.press(t, "\x13") }},
	{name: "Ctrl-Z", line: inTerminal, inject: func(t *testing.T, a *drillProcess) { a.press(t, "\x1a") }},
	{name: "`\\| tee log`, and Ctrl-C", line: "timeout -s INT 1h sh -c 'DRILL 2>&1 | tee /dev/stderr'", at: time.Second, inject: expireTimeout},
	{name: "`\\| head -1`", line: "{ DRILL; } 2>&1 | head -1 >&2"},
	{name: "`timeout` expires", line: "timeout 1h DRILL", at: time.Second, inject: expireTimeout},
	{name: "memory allocation fails", inject: func(_ *testing.T, a *drillProcess) { a.lab.Shell("prlimit --as=1 --pid $(cat " + a.pid + ")") }},
	{name: "the state directory is deleted", inject: func(t *testing.T, a *drillProcess) {
		if err := os.RemoveAll(a.state); err != nil {
			t.Error(err)
		}
	}},
	{name: "the workstation is offline for 15s", inject: func(_ *testing.T, a *drillProcess) {
		a.lab.Shell("link=$(ip -o route show 10.5.0.0/24 | sed 's/.*dev //; s/ .*//'); ip link set $link down; sleep 15; ip link set $link up")
	}},
}

// TestDrillAlwaysRecovers kills, stops and obstructs vipctl and its power restorer during drills. Within a
// minute, the node must be powered on and the cluster must be healthy. vipctl recover may be required only if
// both processes were killed.
func TestDrillAlwaysRecovers(t *testing.T) {
	t.Parallel()
	seed := uint64(time.Now().UnixNano())
	t.Logf("seed %d", seed)
	all := randomSignals(seed)
	for _, m := range commonDisruptions {
		m.mode = "hard"
		all = append(all, m)
	}
	for _, m := range slices.Concat(bmcDisruptions, delayedPowerOffs) {
		m.mode = "hard"
		all = append(all, m)
	}
	for _, m := range all {
		t.Run(m.mode+" and "+m.name, func(t *testing.T) {
			t.Parallel()
			// Labs are not shared, because a drill that is killed during its power-off request delays the next
			// drill by up to chaos.CutLimit.
			lab := e2etest.NewLab(t, "--lease-ttl", "2s")
			config, bmcModeFile := startFaultyBMCs(lab)
			runWithDisruption(lab, m, t.TempDir(), config, bmcModeFile)
		})
	}
}

// runWithDisruption runs a drill during which m happens, and waits until the cluster has recovered.
func runWithDisruption(l *e2etest.Lab, m disruption, state, config, bmcModeFile string) {
	l.T.Helper()
	l.WaitForNoProblems()
	pid := filepath.Join(l.T.TempDir(), "pid")
	drill := e2etest.WriteTempFile(l.T, "drill", "echo $$ >"+pid+"\n"+
		"exec vipctl failover-test --yes --config "+config+
		" --baseline 1s --settle 1s --interval 100ms --probe-timeout 500ms --mode "+m.mode+"\n")
	line := strings.ReplaceAll(cmp.Or(m.line, "DRILL"), "DRILL", "sh "+drill)
	keys, typed, err := os.Pipe()
	if err != nil {
		l.T.Fatal(err)
	}
	defer typed.Close()
	defer keys.Close()
	a := &drillProcess{lab: l, pid: pid, typed: typed, bmcModeFile: bmcModeFile, state: state}
	if m.delaysPowerOff {
		if err := os.WriteFile(bmcModeFile, []byte("late"), 0o600); err != nil {
			l.T.Fatal(err)
		}
		defer os.Remove(bmcModeFile)
	}
	journals := filepath.Join(state, "vipctl", "runs", "*", "journal.ndjson")
	before := glob(journals)
	a.run = e2etest.StartWithStdin(l.T, state, keys, "lab", "exec", "--name", l.Name, "--", "sh", "-c", line+" >&2")
	a.waitForStart(l.T, journals, before, m.at < 0)
	time.Sleep(max(0, m.at))
	if m.inject != nil {
		m.inject(l.T, a)
	}
	if m.delaysPowerOff { // the cluster appears healthy until the delayed power-off
		time.Sleep(powerOffDelay - m.at)
	}
	from := time.Now()
	recovered := false
	for healthyPolls := 0; healthyPolls < 2; time.Sleep(300 * time.Millisecond) {
		off := poweredOffNodes(l)
		doctor, doc := l.RunDoctor()
		switch healthy := off == "" && l.IsHealthy(doc); {
		case healthy:
			healthyPolls++
		case time.Since(from) > time.Minute:
			l.T.Fatalf("not recovered after a minute; powered off: %q\n%s\n%s", off, a.run.StderrText(), doctor)
		default:
			healthyPolls = 0
		}
		if m.needsRecover && off != "" && !recovered && time.Since(from) > 3*time.Second {
			recovered = true
			if r := l.Start(state, "recover").Wait(); r.Code != 0 {
				l.T.Errorf("after both were killed\n%s", r)
			}
		}
	}
	took := time.Since(from)
	a.signal("KILL", "$drill $restorer") // clean up stopped processes
	_ = typed.Close()
	l.T.Logf("recovered after %.1fs, vipctl recover: %v", took.Seconds(), recovered)
}

// waitForStart waits until the fault is about to be injected or, if early is set, until the baseline phase
// starts. It reads the new journal, because the drill's output may be closed.
func (a *drillProcess) waitForStart(t *testing.T, journals string, before []string, early bool) {
	t.Helper()
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		for _, path := range glob(journals) {
			text, _ := os.ReadFile(path)
			isInjecting := strings.Contains(string(text), `"kind":"injecting"`)
			isInBaseline := strings.Contains(string(text), `"phase":"baseline"`)
			if !slices.Contains(before, path) && (isInjecting || (early && isInBaseline)) {
				return
			}
		}
	}
	t.Fatalf("no fault after a minute: %s", a.run.StderrText())
}

func glob(pattern string) []string {
	found, _ := filepath.Glob(pattern)
	return found
}

// poweredOffNodes returns the names of the nodes that are powered off.
func poweredOffNodes(l *e2etest.Lab) string {
	l.T.Helper()
	var doc report.PowerStateList
	l.RunVipctl("power", "status", "-o", "json").Decode(l.T, &doc)
	var off []string
	for _, n := range doc.Items {
		if n.Power != "on" {
			off = append(off, n.Node)
		}
	}
	return strings.Join(off, ", ")
}
