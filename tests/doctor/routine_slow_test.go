//go:build linux && slow

package doctor

import (
	"slices"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// routineLab is a lab on which an operator performs routine operations from one workstation.
type routineLab struct {
	*e2etest.Lab
	talosctlDir string
	stateDir    string // where vipctl records its rolls
}

// TestRoutineOperationsCauseNoFindings expects no warning and no note from doctor after each routine operation. The
// operations that reboot nodes come last, because a reboot erases the etcd log that doctor reads.
func TestRoutineOperationsCauseNoFindings(t *testing.T) {
	t.Parallel()
	l := routineLab{
		Lab:         e2etest.NewLab(t, "--no-bootstrap", "--agent", "--boot-time", "3s"),
		talosctlDir: e2etest.TalosctlDir(t),
		stateDir:    t.TempDir(),
	}
	operations := []struct {
		name    string
		perform func()
	}{
		{name: "the bootstrap", perform: l.bootstrap},
		{name: "a leadership transfer", perform: l.transferLeadership},
		{name: "a defragmentation", perform: l.defragment},
		{name: "an agent update", perform: l.replaceAgents},
		{name: "adding a node", perform: l.rejoinAsNewMember},
		{name: "a planned reboot", perform: l.rebootLeader},
		{name: "a roll", perform: l.roll},
	}
	for _, operation := range operations {
		operation.perform()
		// A note about a past event stays for a day, so waiting for the cluster to recover cannot hide one.
		e2etest.Eventually(t, "no findings after "+operation.name, func() (e2etest.Result, bool) {
			r := l.vipctl("doctor", "-o", "json")
			var doc report.DoctorReport
			r.Decode(t, &doc)
			return r, r.Code == 0 && len(doc.Problems) == 0
		})
		t.Logf("no findings after %s", operation.name)
	}
}

func (l routineLab) vipctl(args ...string) e2etest.Result {
	l.T.Helper()
	return l.Run(slices.Concat([]string{"env", "XDG_STATE_HOME=" + l.stateDir, "vipctl"}, args)...)
}

// bootstrap starts etcd once the nodes have been up for so long that doctor cannot attribute the joins to their boots.
func (l routineLab) bootstrap() {
	const minUptime = 35 * time.Second
	file := l.stateDir + "/snapshot.json"
	e2etest.Eventually(l.T, "all nodes to be up for "+minUptime.String(), func() (e2etest.Result, bool) {
		time.Sleep(time.Second) // a check of the whole cluster is expensive
		r := l.RunVipctl("doctor", "--save", file)
		var snapshot cluster.Snapshot
		l.Run("cat", file).Decode(l.T, &snapshot)
		justBooted := func(n cluster.Node) bool { return n.Kernel.Value.Uptime < minUptime.Seconds() }
		return r, len(snapshot.Nodes) > 0 && !slices.ContainsFunc(snapshot.Nodes, justBooted)
	})
	l.Talosctl(l.talosctlDir, "-n 10.5.0.2 bootstrap")
}

func (l routineLab) transferLeadership() {
	_, leader, _ := l.Roles()
	l.Talosctl(l.talosctlDir, "-n "+l.Address(leader)+" etcd forfeit-leadership")
	e2etest.Eventually(l.T, "another leader than "+leader, func() (string, bool) {
		_, current, _ := l.Roles()
		return current, current != "" && current != leader
	})
}

func (l routineLab) defragment() {
	for _, node := range []string{"cp-1", "cp-2", "cp-3"} {
		l.Talosctl(l.talosctlDir, "-n "+l.Address(node)+" etcd defrag")
	}
}

// replaceAgents replaces the agent processes one at a time, like a rolling update of their DaemonSet.
func (l routineLab) replaceAgents() {
	for _, node := range []string{"cp-1", "cp-2", "cp-3"} {
		l.Fault("inject", "agent-kill", node)
		l.Fault("undo", "agent-kill", node)
		l.WaitForNoProblems()
	}
}

// rejoinAsNewMember removes the leader gracefully and wipes it, so that it is added to etcd as a new node.
func (l routineLab) rejoinAsNewMember() {
	_, leader, _ := l.Roles()
	l.restart(leader, "reset --system-labels-to-wipe EPHEMERAL --reboot")
}

func (l routineLab) rebootLeader() {
	_, leader, _ := l.Roles()
	l.restart(leader, "reboot")
}

// restart runs a talosctl command that reboots the node, and waits until its etcd is ready again.
func (l routineLab) restart(node, command string) {
	before := len(l.EventLog())
	l.Talosctl(l.talosctlDir, "-n "+l.Address(node)+" "+command)
	e2etest.Eventually(l.T, "etcd on "+node+" to be ready again", func() ([]truth.Event, bool) {
		events := l.EventLog()[before:]
		return events, slices.ContainsFunc(events, func(e truth.Event) bool { return e.Node == node && e.Kind == "etcd-ready" })
	})
}

func (l routineLab) roll() {
	if r := l.vipctl("roll", "--all", "--yes"); r.Code != 0 {
		l.T.Fatal(r)
	}
}
