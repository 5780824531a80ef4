//go:build linux && (integration || slow)

package roll

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// rollLab is a lab whose shell commands share a working directory and a state directory. $OWNER is the VIP owner at
// the start, and $A, $B and so on are the other nodes in the order of a roll of the healthy cluster. The file
// ADDRESS.name holds the name of a node, and "address NAME" prints its address.
type rollLab struct {
	*e2etest.Lab
	dir       string
	variables map[string]string
	since     time.Duration // the start of the first roll
}

func newRollLab(t *testing.T, spec lab.Spec) *rollLab {
	t.Helper()
	spec.LeaseTTL, spec.BootTime = 5*time.Second, cmp.Or(spec.BootTime, 500*time.Millisecond)
	return shareLab(t, e2etest.NewLabFromSpec(t, spec))
}

// shareLab waits until a running lab is healthy, and returns it with new directories.
func shareLab(t *testing.T, shared *e2etest.Lab) *rollLab {
	t.Helper()
	l := &rollLab{Lab: shared.ForSubtest(t), dir: t.TempDir()}
	l.variables = map[string]string{"PATH": e2etest.TalosctlDir(t) + ":" + l.Shell(`printf %s "$PATH"`).Stdout, "XDG_STATE_HOME": t.TempDir()}
	l.WaitForExitCode(0, "doctor")
	_, doc := l.Owner()
	names := map[string]string{} // by address
	for _, n := range doc.Nodes {
		l.writeFile(n.Address+".name", n.Node)
		names[n.Address] = n.Node
	}
	order := strings.Fields(l.WaitForExitCode(0, "can-i", "reboot", "-o", "name").Stdout)
	for i, address := range order {
		order[i] = names[address]
	}
	l.variables["OWNER"] = doc.VIPs[0].Owner
	for i, node := range slices.DeleteFunc(order, func(node string) bool { return node == doc.VIPs[0].Owner }) {
		l.variables[string(rune('A'+i))] = node
	}
	if *releaseDir != "" {
		l.prependPath(*releaseDir)
	}
	return l
}

func (l *rollLab) prependPath(dir string) { l.variables["PATH"] = dir + ":" + l.variables["PATH"] }

func (l *rollLab) writeFile(name, text string) {
	l.T.Helper()
	path := filepath.Join(l.dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		l.T.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		l.T.Fatal(err)
	}
}

// expand replaces the variables in text.
func (l *rollLab) expand(text string) string {
	return os.Expand(text, func(name string) string { return l.variables[name] })
}

// shell runs a shell command in the working directory.
func (l *rollLab) shell(line string) e2etest.Result {
	l.T.Helper()
	args := []string{"env", "-C", l.dir}
	for name, value := range l.variables {
		args = append(args, name+"="+value)
	}
	r := l.Run(append(args, "sh", "-c", `address() { basename "$(grep -lx "$1" *.name)" .name; }; `+line)...)
	r.Args = []string{line}
	return r
}

// rollResult is the output of a roll, with the JSON fields that scripts read.
type rollResult struct {
	e2etest.Result
	ended time.Duration

	RunID, Error string
	Roll         report.Roll
	Drills       []struct {
		Target, Error string
		NewOwner      string
		Caveats       []string
		FaultAt       *report.Instant
		Downtime      *report.Downtime
	}
}

// roll runs vipctl roll with arguments in shell syntax.
func (l *rollLab) roll(args string) rollResult {
	l.T.Helper()
	if l.since == 0 {
		l.since = truth.Now()
	}
	r := rollResult{Result: l.shell(fmt.Sprintf("vipctl roll --yes -o json --timeout %s --node-timeout 45s %s", e2etest.ShortTimeout, args))}
	r.ended = truth.Now()
	if r.Stdout != "" {
		r.Decode(l.T, &r)
	}
	return r
}

// eventsOf returns the events of a kind since the start of the first roll.
func (l *rollLab) eventsOf(kind truth.Kind) []truth.Event {
	l.T.Helper()
	time.Sleep(2 * truth.HoldBack)
	return slices.DeleteFunc(l.EventLog(), func(e truth.Event) bool { return e.Kind != kind || e.At < l.since })
}

// nodesWith returns the node of each event of a kind, separated by spaces.
func (l *rollLab) nodesWith(kind truth.Kind) string {
	l.T.Helper()
	var nodes []string
	for _, e := range l.eventsOf(kind) {
		nodes = append(nodes, e.Node)
	}
	return strings.Join(nodes, " ")
}
