//go:build linux && (integration || slow)

package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/pkg/lab/labtest"
	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/pkg/report"
)

const (
	exitStopped      = 3
	exitRefused      = 4
	exitNotRecovered = 5
)

// Machine configuration patches. The lab rejects a flag whose name starts with "no-such-".
const (
	apiServerFlagPatch    = `{"cluster": {"apiServer": {"extraArgs": {"event-ttl": "2h"}}}}`
	badAPIServerFlagPatch = `{"cluster": {"apiServer": {"extraArgs": {"no-such-flag": "1"}}}}`
	badKubeletFlagPatch   = `{"machine": {"kubelet": {"extraArgs": {"no-such-flag": "1"}}}}`
	badEtcdFlagPatch      = `{"cluster": {"etcd": {"extraArgs": {"election-timeuot": "5000"}}}}`
)

// otherSchematicImage differs from the image of a new lab only in its schematic.
var otherSchematicImage = "factory.talos.dev/metal-installer/" + strings.Repeat("5c", 32) + ":" + lab.DefaultTalosVersion

var suggestionPattern = regexp.MustCompile(`add --accept ([a-z,-]+)`)

// patchCommand returns a roll's shell command that applies a patch without a reboot.
func patchCommand(patch string) string {
	return "talosctl -n {} patch machineconfig --mode no-reboot --patch '" + patch + "'"
}

// newLabFromSpec is like newLab, for settings that have no flag.
func newLabFromSpec(t *testing.T, spec lab.Spec) *testLab {
	t.Helper()
	labtest.RequireLab(t)
	spec.Name = fmt.Sprintf("test-%d-%d", os.Getpid(), labs.Add(1))
	started, err := lab.Up(t.Context(), spec.Default(), lab.Options{Bound: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := started.Down(context.WithoutCancel(t.Context())); err != nil {
			t.Error(err)
		}
	})
	return &testLab{t: t, Lab: started}
}

// rollLab is a lab whose shell commands share a working directory and a state directory. $OWNER is the VIP owner at
// the start, and $A, $B and so on are the other nodes in the order of a roll of the healthy cluster. The file
// ADDRESS.name holds the name of a node.
type rollLab struct {
	*testLab
	dir       string
	variables map[string]string
	since     time.Duration // the start of the first roll
}

func newRollLab(t *testing.T, spec lab.Spec) *rollLab {
	t.Helper()
	spec.LeaseTTL, spec.BootTime = 5*time.Second, 500*time.Millisecond
	l := &rollLab{testLab: newLabFromSpec(t, spec), dir: t.TempDir()}
	l.variables = map[string]string{"PATH": withTalosctl(t) + ":" + l.sh(`printf %s "$PATH"`).stdout, "XDG_STATE_HOME": t.TempDir()}
	l.waitForExitCode(0, "doctor")
	_, doc := l.owner()
	names := map[string]string{} // by address
	for _, n := range doc.Nodes {
		l.writeFile(n.Address+".name", n.Node)
		names[n.Address] = n.Node
	}
	order := strings.Fields(l.waitForExitCode(0, "can-i", "reboot", "-o", "name").stdout)
	for i, address := range order {
		order[i] = names[address]
	}
	l.variables["OWNER"] = doc.VIPs[0].Owner
	for i, node := range slices.DeleteFunc(order, func(node string) bool { return node == doc.VIPs[0].Owner }) {
		l.variables[string(rune('A'+i))] = node
	}
	return l
}

func (l *rollLab) writeFile(name, text string) {
	l.t.Helper()
	path := filepath.Join(l.dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		l.t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		l.t.Fatal(err)
	}
}

// expand replaces the variables in text.
func (l *rollLab) expand(text string) string {
	return os.Expand(text, func(name string) string { return l.variables[name] })
}

// shell runs a shell command in the working directory.
func (l *rollLab) shell(line string) result {
	l.t.Helper()
	args := []string{"env", "-C", l.dir}
	for name, value := range l.variables {
		args = append(args, name+"="+value)
	}
	r := l.run(append(args, "sh", "-c", line)...)
	r.args = []string{line}
	return r
}

// rollResult is the output of a roll, with the JSON fields that scripts read.
type rollResult struct {
	result
	ended time.Duration

	RunID, Error string
	Roll         struct{ Done, Left []string }
	Drills       []struct {
		Target, Error string
		Caveats       []string
		FaultAt       *report.Instant
		Probes        []report.Probe
	}
}

// roll runs vipctl roll with arguments in shell syntax.
func (l *rollLab) roll(args string) rollResult {
	l.t.Helper()
	if l.since == 0 {
		l.since = truth.Now()
	}
	r := rollResult{result: l.shell("vipctl roll --yes -o json --timeout 2s --node-timeout 45s " + args)}
	r.ended = truth.Now()
	if r.stdout != "" {
		r.decode(l.t, &r)
	}
	return r
}

// eventsOf returns the events of a kind since the start of the first roll.
func (l *rollLab) eventsOf(kind truth.Kind) []truth.Event {
	l.t.Helper()
	time.Sleep(2 * truth.HoldBack)
	return slices.DeleteFunc(l.events(), func(e truth.Event) bool { return e.Kind != kind || e.At < l.since })
}

// nodesWith returns the node of each event of a kind, separated by spaces.
func (l *rollLab) nodesWith(kind truth.Kind) string {
	l.t.Helper()
	var nodes []string
	for _, e := range l.eventsOf(kind) {
		nodes = append(nodes, e.Node)
	}
	return strings.Join(nodes, " ")
}
