//go:build linux

package main

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// The labs here have Talos's lease of 60 s. A VIP whose owner dies moves after 40 s at the earliest if no monitor acts, and
// one whose owner lives never does.
const beforeLeaseExpires = 30 * time.Second

// TestFastFailoverOfADeadOwner cuts the power of nodes while a monitor moves the VIP.
func TestFastFailoverOfADeadOwner(t *testing.T) {
	t.Parallel()
	lab := newLab(t)
	guard := lab.guard(t.TempDir())
	owner, _, bystander := lab.parts()

	began := truth.Now()
	lab.fault("inject", "partition", owner, "--from", "workstation")
	guard.until(`"notRevoked":"` + owner + " is still reachable")
	lab.fault("undo", "partition")
	lab.untilWhole(owner)
	if moved := lab.takers(began); len(moved) > 0 {
		t.Errorf("the VIP has moved to %v; want it on %s, which only the monitor could not reach", moved, owner)
	}

	lab.fault("inject", "power-off", bystander) // it leaves its key behind, in front of its new one
	lab.fault("undo", "power-off", bystander)
	lab.untilWhole(owner)
	began = truth.Now()
	lab.fault("inject", "power-off", owner)
	lab.takenEarly(began)
	lab.fault("undo", "power-off", owner)
	guard.until(`"cause":"crashed"`)
	if moved := lab.takers(began); len(moved) != 1 {
		t.Errorf("the VIP went to %v; want one move after a power cut", moved)
	}

	guard.signal(syscall.SIGINT)
	guard.end()
	outages := recorded(t, filepath.Join(guard.state, "vipctl", "monitor")).Outages
	crash := slices.IndexFunc(outages, func(e monitor.Event) bool { return e.Cause == monitor.Crashed })
	if crash < 0 || outages[crash].OldOwner != owner || !outages[crash].Moved() || outages[crash].RevokedAfterSeconds == nil {
		t.Errorf("recorded is %+v; want that %s crashed, and that the monitor had another node take the VIP", outages, owner)
	}
}

// TestFastFailoverOfALiveOwner has two monitors move the VIP from nodes that live.
func TestFastFailoverOfALiveOwner(t *testing.T) {
	t.Parallel()
	lab := newLab(t, "--workers", "1")
	states := []string{t.TempDir(), t.TempDir()}
	guards := []*run{lab.guard(states[0]), lab.guard(states[1])}
	owner, _, _ := lab.parts()

	t.Run("it is cut off for some seconds, with a client", func(t *testing.T) {
		lab := lab.in(t)
		rest := slices.DeleteFunc([]string{"workstation", "cp-1", "cp-2", "cp-3"}, func(host string) bool { return host == owner })
		if r := lab.inside("worker-1", "exec 3<>/dev/tcp/10.5.0.50/6443"); r.code != 0 {
			t.Fatal(r)
		}
		began := truth.Now()
		lab.fault("inject", "partition", "worker-1", "--from", strings.Join(rest, ","))
		lab.fault("inject", "partition", owner, "--from", strings.Join(rest, ","))
		lab.takenEarly(began)
		lab.kill9(guards[0])
		guards[0] = lab.guard(states[0])
		lab.fault("undo", "partition", owner)
		lab.fault("undo", "partition", "worker-1")
		next := lab.untilTaken(began, 2)
		for len(lab.queue("10.5.0.50")) < 3 {
			time.Sleep(100 * time.Millisecond)
		}
		time.Sleep(time.Second) // in which the other monitor could move it as well
		if moved := lab.takers(began); len(moved) != 2 {
			t.Errorf("the VIP went to %v; want one move away from %s, and one more when that was back\n%s\n%s", moved, owner, guards[0].said(), guards[1].said())
		}
		if r := lab.inside("worker-1", "ip neigh show 10.5.0.50; ip neigh show; exec 3<>/dev/tcp/10.5.0.50/6443"); r.code != 0 {
			t.Errorf("a client that was cut off with %s does not find %s\n%s", owner, next, r)
		}
	})
	t.Run("its kube-apiserver stays dead", func(t *testing.T) {
		lab := lab.in(t)
		owner, _, _ := lab.parts()
		lab.untilWhole(owner)
		began := truth.Now()
		lab.fault("inject", "apiserver-kill", owner)
		next := lab.untilTaken(began, 1)
		lab.fault("undo", "apiserver-kill", owner)
		lab.untilWhole(next)
		lab.neverTwoOwners(began)
	})
}

// guard starts a monitor that moves the VIP. It says that it watches the VIP before it is connected to every node, so
// a test must not break anything at once.
func (l *testLab) guard(state string) *run {
	l.t.Helper()
	r := start(l.t, state, "lab", "exec", "--name", l.Name, "--", "sh", "-c", "echo $$ >"+state+"/pid; exec vipctl monitor --fast-failover -o json --look-every 5s >&2")
	r.until(`"type":"watching"`)
	return r
}

// kill9 kills a guard at once.
func (l *testLab) kill9(guard *run) {
	l.t.Helper()
	if r := l.sh("kill -9 $(cat " + guard.state + "/pid)"); r.code != 0 {
		l.t.Fatal(r)
	}
	guard.end()
}

// takers are the nodes that have taken the VIP since then.
func (l *testLab) takers(since time.Duration) (nodes []string) {
	l.t.Helper()
	for _, e := range l.events() {
		if e.At > since && e.Kind == truth.AddressAdded {
			nodes = append(nodes, e.Node)
		}
	}
	return nodes
}

// untilTaken waits until the VIP has been taken so many times since then, and returns the node that took it last.
func (l *testLab) untilTaken(since time.Duration, times int) (node string) {
	l.t.Helper()
	return eventually(l.t, fmt.Sprintf("%d moves of the VIP", times), func() ([]string, bool) {
		nodes := l.takers(since)
		return nodes, len(nodes) >= times
	})[times-1]
}

// takenEarly waits until a node has taken the VIP since then, which must be long before a lease can expire.
func (l *testLab) takenEarly(since time.Duration) (node string) {
	l.t.Helper()
	node = l.untilTaken(since, 1)
	for _, e := range l.events() {
		if e.At > since && e.Kind == truth.AddressAdded {
			if after := e.At - since; after > beforeLeaseExpires {
				l.t.Errorf("%s took the VIP after %v; want that long before the lease could expire", node, after)
			}
			break
		}
	}
	return node
}

// neverTwoOwners checks that nobody else had the VIP a moment after a node had taken it. A live owner learns that it has lost
// when the next one learns that it has won.
func (l *testLab) neverTwoOwners(since time.Duration) {
	l.t.Helper()
	events := l.events()
	for _, taken := range events {
		if taken.At < since || taken.Kind != truth.AddressAdded {
			continue
		}
		owners := map[string]bool{}
		for _, e := range events {
			switch {
			case e.At > taken.At+late:
			case e.Kind == truth.AddressAdded:
				owners[e.Node] = true
			case e.Kind == truth.AddressRemoved:
				delete(owners, e.Node)
			}
		}
		if len(owners) != 1 {
			l.t.Errorf("%v after %s had taken the VIP, it was on %v: %v", late, taken.Node, owners, events)
		}
	}
}

// inside runs a line of bash in the network of a node.
func (l *testLab) inside(node, line string) result {
	l.t.Helper()
	return l.run("bash", "-c",
		`exec nsenter --net="$(grep -lz "nodes/$0/config.jso[n]" /proc/[0-9]*/cmdline | head -n 1 | sed s/cmdline/ns\\/net/)" bash -c "$1"`, node, line)
}
