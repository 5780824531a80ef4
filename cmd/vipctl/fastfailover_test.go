//go:build linux && (integration || slow)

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

// These labs use the 60s lease of Talos. Without a monitor, the VIP moves at least 40s after its owner fails,
// and never moves while the owner is running.
const beforeLeaseExpires = 30 * time.Second

// TestFastFailoverOfADeadOwner cuts power to nodes and expects a monitor to move the VIP.
func TestFastFailoverOfADeadOwner(t *testing.T) {
	t.Parallel()
	lab := newLab(t)
	monitorRun := lab.startFastFailover(t.TempDir())
	owner, _, bystander := lab.roles()

	began := truth.Now()
	lab.fault("inject", "partition", owner, "--from", "workstation")
	monitorRun.waitForStderr(`"notRevoked":"` + owner + " is still reachable")
	lab.fault("undo", "partition")
	lab.waitForRecovery(owner)
	if moved := lab.acquirers(began); len(moved) > 0 {
		t.Errorf("the VIP has moved to %v; want it on %s, which only the monitor could not reach", moved, owner)
	}

	lab.fault("inject", "power-off", bystander) // leaves a stale key ahead of the node's new key
	lab.fault("undo", "power-off", bystander)
	lab.waitForRecovery(owner)
	began = truth.Now()
	lab.fault("inject", "power-off", owner)
	lab.waitForFastFailover(began)
	lab.fault("undo", "power-off", owner)
	monitorRun.waitForStderr(`"cause":"crashed"`)
	if moved := lab.acquirers(began); len(moved) != 1 {
		t.Errorf("the VIP went to %v; want one move after a power cut", moved)
	}

	monitorRun.signal(syscall.SIGINT)
	monitorRun.wait()
	outages := monitorRecord(t, filepath.Join(monitorRun.state, "vipctl", "monitor")).Outages
	crash := slices.IndexFunc(outages, func(e monitor.Event) bool { return e.Cause == monitor.Crashed })
	if crash < 0 || outages[crash].OldOwner != owner || !outages[crash].Moved() || outages[crash].RevokedAfterSeconds == nil {
		t.Errorf("outages = %+v; want a crash of %s with a fast failover", outages, owner)
	}
}

// TestFastFailoverOfALiveOwner expects two monitors to move the VIP away from nodes that are still running.
func TestFastFailoverOfALiveOwner(t *testing.T) {
	t.Parallel()
	lab := newLab(t, "--workers", "1")
	states := []string{t.TempDir(), t.TempDir()}
	monitors := []*run{lab.startFastFailover(states[0]), lab.startFastFailover(states[1])}
	owner, _, _ := lab.roles()

	t.Run("owner and a client are briefly partitioned", func(t *testing.T) {
		lab := lab.forSubtest(t)
		rest := slices.DeleteFunc([]string{"workstation", "cp-1", "cp-2", "cp-3"}, func(host string) bool { return host == owner })
		if r := lab.runOnNode("worker-1", "exec 3<>/dev/tcp/10.5.0.50/6443"); r.code != 0 {
			t.Fatal(r)
		}
		began := truth.Now()
		lab.fault("inject", "partition", "worker-1", "--from", strings.Join(rest, ","))
		lab.fault("inject", "partition", owner, "--from", strings.Join(rest, ","))
		lab.waitForFastFailover(began)
		lab.killMonitor(monitors[0])
		monitors[0] = lab.startFastFailover(states[0])
		lab.fault("undo", "partition", owner)
		lab.fault("undo", "partition", "worker-1")
		next := lab.waitForAcquisitions(began, 2)
		for len(lab.electionQueue("10.5.0.50")) < 3 {
			time.Sleep(100 * time.Millisecond)
		}
		time.Sleep(time.Second) // gives the other monitor time to cause a second move
		if moved := lab.acquirers(began); len(moved) != 2 {
			t.Errorf("the VIP went to %v; want one move away from %s, and one more when that was back", moved, owner)
		}
		if r := lab.runOnNode("worker-1", "ip neigh show 10.5.0.50; ip neigh show; exec 3<>/dev/tcp/10.5.0.50/6443"); r.code != 0 {
			t.Errorf("a client that was cut off with %s does not find %s\n%s", owner, next, r)
		}
	})
	t.Run("owner kube-apiserver stays down", func(t *testing.T) {
		lab := lab.forSubtest(t)
		owner, _, _ := lab.roles()
		lab.waitForRecovery(owner)
		began := truth.Now()
		lab.fault("inject", "apiserver-kill", owner)
		next := lab.waitForAcquisitions(began, 1)
		lab.fault("undo", "apiserver-kill", owner)
		lab.waitForRecovery(next)
		lab.assertSingleOwner(began)
	})
}

// startFastFailover starts a monitor with fast failover, and waits until the monitor can move the VIP.
func (l *testLab) startFastFailover(state string) *run {
	l.t.Helper()
	script := "echo $$ >" + state + "/pid; exec vipctl monitor --fast-failover -o json --look-every 5s --listen 127.0.0.1:0 >&2"
	r := start(l.t, state, "lab", "exec", "--name", l.Name, "--", "sh", "-c", script)
	l.t.Cleanup(func() {
		if l.t.Failed() {
			l.t.Logf("monitor output:\n%s", r.stderrText())
		}
	})
	l.waitUntilFailoverReady(r)
	return r
}

// waitUntilFailoverReady waits until a monitor's metrics report that fast failover is ready.
func (l *testLab) waitUntilFailoverReady(monitorRun *run) {
	l.t.Helper()
	const (
		banner = "Serving on http://127.0.0.1:"
		scrape = `exec 3<>/dev/tcp/127.0.0.1/$0; printf 'GET /metrics HTTP/1.0\r\nHost: localhost\r\n\r\n' >&3; cat <&3`
	)
	monitorRun.waitForStderr(banner)
	_, afterBanner, _ := strings.Cut(monitorRun.stderrText(), banner)
	port, _, _ := strings.Cut(afterBanner, "\n")
	want := fmt.Sprintf("vipctl_fast_failover_ready{context=%q} 1", l.Name)
	eventually(l.t, want, func() (result, bool) {
		r := l.run("bash", "-c", scrape, port)
		return r, strings.Contains(r.stdout, want)
	})
}

// killMonitor sends SIGKILL to a monitor.
func (l *testLab) killMonitor(monitorRun *run) {
	l.t.Helper()
	if r := l.sh("kill -9 $(cat " + monitorRun.state + "/pid)"); r.code != 0 {
		l.t.Fatal(r)
	}
	monitorRun.wait()
}

// acquirers returns the nodes that acquired the VIP after since.
func (l *testLab) acquirers(since time.Duration) (nodes []string) {
	l.t.Helper()
	for _, e := range l.events() {
		if e.At > since && e.Kind == truth.AddressAdded {
			nodes = append(nodes, e.Node)
		}
	}
	return nodes
}

// waitForAcquisitions waits until the VIP has been acquired the given number of times after since, and
// returns the last owner.
func (l *testLab) waitForAcquisitions(since time.Duration, times int) (node string) {
	l.t.Helper()
	return eventually(l.t, fmt.Sprintf("%d moves of the VIP", times), func() ([]string, bool) {
		nodes := l.acquirers(since)
		return nodes, len(nodes) >= times
	})[times-1]
}

// waitForFastFailover waits until a node acquires the VIP after since, which must happen well before a lease
// can expire.
func (l *testLab) waitForFastFailover(since time.Duration) (node string) {
	l.t.Helper()
	node = l.waitForAcquisitions(since, 1)
	for _, e := range l.events() {
		if e.At > since && e.Kind == truth.AddressAdded {
			if after := e.At - since; after > beforeLeaseExpires {
				l.t.Errorf("%s acquired the VIP after %v; want well before lease expiry", node, after)
			}
			break
		}
	}
	return node
}

// assertSingleOwner checks that no other node had the VIP shortly after each acquisition. A running owner is
// notified of its loss at the same time as the next owner is elected.
func (l *testLab) assertSingleOwner(since time.Duration) {
	l.t.Helper()
	events := l.events()
	for _, taken := range events {
		if taken.At < since || taken.Kind != truth.AddressAdded {
			continue
		}
		owners := map[string]bool{}
		for _, e := range events {
			switch {
			case e.At > taken.At+lateTolerance:
			case e.Kind == truth.AddressAdded:
				owners[e.Node] = true
			case e.Kind == truth.AddressRemoved:
				delete(owners, e.Node)
			}
		}
		if len(owners) != 1 {
			l.t.Errorf("%v after %s had taken the VIP, it was on %v: %v", lateTolerance, taken.Node, owners, events)
		}
	}
}

// runOnNode runs a bash command in the network namespace of a node.
func (l *testLab) runOnNode(node, line string) result {
	l.t.Helper()
	return l.run("bash", "-c",
		`exec nsenter --net="$(grep -lz "nodes/$0/config.jso[n]" /proc/[0-9]*/cmdline | head -n 1 | sed s/cmdline/ns\\/net/)" bash -c "$1"`, node, line)
}
