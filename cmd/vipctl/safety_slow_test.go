//go:build linux && slow

package main

import (
	"cmp"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/report"
)

// mishap is something that happens to a drill.
type mishap struct {
	mode string
	what string
	// line is the shell line that runs the drill, DRILL; "" is the drill by itself.
	line string
	// at is when it happens, counted from the fault. Before 0 the drill still probes the VIP.
	at time.Duration
	// do makes it happen, and undoes it where that is needed.
	do func(*testing.T, *accident)
	// byHand says that vipctl recover may be needed.
	byHand bool
	// late says that the BMC takes cutLate to cut the power.
	late bool
}

// group is the row of pkg/lab/README.md that counts it.
func (m mishap) group() string {
	if strings.HasPrefix(m.what, "a signal ") {
		return m.what
	}
	return "another mishap"
}

// accident is a drill to which a mishap happens.
type accident struct {
	lab   *testLab
	run   *run
	pid   string    // the file with the drill's process ID
	typed io.Writer // what is typed at its terminal
	ails  string    // the file that has the BMCs ail
	state string    // the drill's XDG_STATE_HOME
}

// signal sends a signal to the drill, to its guardian, or to both: the words of a shell line.
func (a *accident) signal(name, victims string) {
	a.lab.sh("drill=$(cat " + a.pid + "); guardian=$(cat /proc/$drill/task/*/children 2>/dev/null); kill -" + name + " " + victims + " 2>/dev/null")
}

// press types a key at the drill's terminal.
func (a *accident) press(t *testing.T, key string) {
	if _, err := io.WriteString(a.typed, key); err != nil {
		t.Error(err)
	}
}

// atATerminal runs the drill at a terminal of its own, and fed with what is typed.
const atATerminal = `script -qefc 'DRILL' /dev/null`

// deaths draws when which process gets which signal.
func deaths(seed uint64) (list []mishap) {
	draw := rand.New(rand.NewPCG(seed, 0))
	names := map[string]string{"$drill": "vipctl", "$guardian": "the process that stands by", "$drill $guardian": "both"}
	for _, mode := range chaos.ModeNames() {
		points := 1
		switch power := mode == "hard" || mode == "shutdown"; {
		case power && *update:
			points = 40
		case power:
			points = 6
		case *update:
			points = 3
		}
		for i := range points {
			victims := []string{"$drill", "$guardian", "$drill $guardian"}[draw.IntN(3)]
			name := []string{"KILL", "KILL", "TERM", "HUP", "INT", "QUIT", "SEGV", "STOP"}[draw.IntN(8)]
			if name == "STOP" && victims == "$drill $guardian" {
				name = "KILL"
			}
			at := time.Duration(float64(i)/float64(points)*9000-500) * time.Millisecond // from before the fault until the node is back
			list = append(list, mishap{
				mode: mode, what: "a signal ends or stops " + names[victims], at: at, byHand: victims == "$drill $guardian" && (name == "KILL" || name == "SEGV"),
				do: func(t *testing.T, a *accident) {
					t.Logf("SIG%s to %s %v after the fault", name, victims, at)
					a.signal(name, victims)
				},
			})
		}
	}
	return list
}

// everyday are mishaps that need no ill will.
var everyday = []mishap{
	{what: "the terminal is closed", line: atATerminal, do: func(_ *testing.T, a *accident) { a.lab.sh("kill -9 $(cut -d' ' -f4 /proc/$(cat " + a.pid + ")/stat)") }},
	{what: "Ctrl-C", line: atATerminal, do: func(t *testing.T, a *accident) { a.press(t, "\x03") }},
	{what: "Ctrl-S: the terminal takes no more output", line: atATerminal, do: func(t *testing.T, a *accident) { a.press(t, "\x13") }},
	{what: "Ctrl-Z", line: atATerminal, do: func(t *testing.T, a *accident) { a.press(t, "\x1a") }},
	{what: "`\\| tee log`, and Ctrl-C", line: "timeout -s INT 5 sh -c 'DRILL 2>&1 | tee /dev/stderr'"},
	{what: "`\\| head -1`", line: "{ DRILL; } 2>&1 | head -1 >&2"},
	{what: "`timeout 5`", line: "timeout 5 DRILL"},
	{what: "it gets no more memory", do: func(_ *testing.T, a *accident) { a.lab.sh("prlimit --as=1 --pid $(cat " + a.pid + ")") }},
	{what: "its state directory is deleted", do: func(t *testing.T, a *accident) {
		if err := os.RemoveAll(a.state); err != nil {
			t.Error(err)
		}
	}},
	{what: "the network of its machine is gone for 15s", do: func(_ *testing.T, a *accident) {
		a.lab.sh("link=$(ip -o route show 10.5.0.0/24 | sed 's/.*dev //; s/ .*//'); ip link set $link down; sleep 15; ip link set $link up")
	}},
}

// TestWholeWhateverHappens ends, stops and hinders vipctl and the process that stands by in the
// middle of drills. The node must have power and the cluster be whole within a minute after
// that; only where both were ended may it take vipctl recover. pkg/lab/README.md has the table, of
// many more drills than are done without -update.
func TestWholeWhateverHappens(t *testing.T) {
	seed := uint64(time.Now().UnixNano())
	t.Logf("seed %d", seed)
	all := deaths(seed)
	for _, m := range everyday {
		m.mode = "hard"
		all = append(all, m)
	}
	for _, m := range slices.Concat(ailingBMC, lateCuts) {
		m.mode = "hard"
		all = append(all, m)
	}
	var mu sync.Mutex
	rows := map[string][]time.Duration{}
	const labs = 3
	t.Run("labs", func(t *testing.T) {
		for n := range labs {
			t.Run(fmt.Sprint(n), func(t *testing.T) {
				t.Parallel()
				lab := newLab(t, "--lease-ttl", "2s")
				config, ails := lab.ailingBMCs()
				state := t.TempDir()
				for i := n; i < len(all); i += labs {
					m := all[i]
					t.Run(m.mode+" and "+m.what, func(t *testing.T) {
						took := lab.in(t).survives(m, state, config, ails)
						mu.Lock()
						defer mu.Unlock()
						rows[m.group()] = append(rows[m.group()], took)
					})
				}
			})
		}
	})
	if !*update || t.Failed() {
		return
	}
	var table strings.Builder
	for _, m := range all {
		if took := rows[m.group()]; len(took) > 0 {
			fmt.Fprintf(&table, "| %s | %d | %.0fs |\n", m.group(), len(took), slices.Max(took).Seconds())
			delete(rows, m.group())
		}
	}
	writeTable(t, "../../pkg/lab/README.md", "recovered within |\n|---|---|---|\n", table.String())
}

// survives does a drill to which the mishap happens, and returns how long after that all was
// well.
func (l *testLab) survives(m mishap, state, config, ails string) time.Duration {
	l.t.Helper()
	l.untilSound()
	pid := filepath.Join(l.t.TempDir(), "pid")
	drill := write(l.t, "drill", "echo $$ >"+pid+"\n"+
		"exec vipctl failover-test --yes --config "+config+
		" --baseline 1s --settle 1s --interval 100ms --probe-timeout 500ms --mode "+m.mode+"\n")
	line := strings.ReplaceAll(cmp.Or(m.line, "DRILL"), "DRILL", "sh "+drill)
	keys, typed, err := os.Pipe()
	if err != nil {
		l.t.Fatal(err)
	}
	defer typed.Close()
	defer keys.Close()
	a := &accident{lab: l, pid: pid, typed: typed, ails: ails, state: state}
	if m.late {
		if err := os.WriteFile(ails, []byte("late"), 0o600); err != nil {
			l.t.Fatal(err)
		}
		defer os.Remove(ails)
	}
	journals := filepath.Join(state, "vipctl", "runs", "*", "journal.ndjson")
	before := glob(journals)
	a.run = startWith(l.t, state, keys, "lab", "exec", "--name", l.Name, "--", "sh", "-c", line+" >&2")
	a.begins(l.t, journals, before, m.at < 0)
	time.Sleep(max(0, m.at))
	if m.do != nil {
		m.do(l.t, a)
	}
	if m.late { // until the cut has come, all looks well
		time.Sleep(cutLate - m.at)
	}
	from := time.Now()
	recovered := false
	for good := 0; good < 2; time.Sleep(300 * time.Millisecond) {
		off := l.withoutPower()
		_, doc := l.looks()
		switch well := off == "" && isWell(doc); {
		case well:
			good++
		case time.Since(from) > time.Minute:
			l.t.Fatalf("not whole after a minute: %q has no power\n%s", off, a.run.said())
		default:
			good = 0
		}
		if m.byHand && off != "" && !recovered && time.Since(from) > 3*time.Second {
			recovered = true
			if r := l.start(state, "recover").end(); r.code != 0 {
				l.t.Errorf("after both were killed\n%s", r)
			}
		}
	}
	took := time.Since(from)
	a.signal("KILL", "$drill $guardian") // what was stopped
	_ = typed.Close()
	l.t.Logf("whole after %.1fs, vipctl recover: %v", took.Seconds(), recovered)
	return took
}

// begins waits until the fault is about to be sent, or the VIP is probed. It reads that in a new
// journal, for the drill's output may be gone.
func (a *accident) begins(t *testing.T, journals string, before []string, early bool) {
	t.Helper()
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		for _, path := range glob(journals) {
			text, _ := os.ReadFile(path)
			if !slices.Contains(before, path) && (strings.Contains(string(text), `"kind":"injecting"`) || (early && strings.Contains(string(text), `"phase":"baseline"`))) {
				return
			}
		}
	}
	t.Fatalf("no fault after a minute: %s", a.run.said())
}

func glob(pattern string) []string {
	found, _ := filepath.Glob(pattern)
	return found
}

// withoutPower names the nodes that are off.
func (l *testLab) withoutPower() string {
	l.t.Helper()
	var doc report.PowerStateList
	l.on("power", "status", "-o", "json").decode(l.t, &doc)
	var off []string
	for _, n := range doc.Items {
		if n.Power != "on" {
			off = append(off, n.Node)
		}
	}
	return strings.Join(off, ", ")
}
