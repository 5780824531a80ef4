//go:build linux && (integration || slow)

package failover

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// These labs use the 60s lease of Talos. Without a monitor, the VIP moves at least 40s after its owner fails,
// and never moves while the owner is running.
const beforeLeaseExpires = 30 * time.Second

// TestFastFailoverOfADeadOwner cuts power to nodes and expects a monitor to move the VIP.
func TestFastFailoverOfADeadOwner(t *testing.T) {
	t.Parallel()
	lab := e2etest.NewLab(t)
	monitorRun := startFastFailover(lab, t.TempDir())
	owner, _, bystander := lab.Roles()

	began := truth.Now()
	lab.Fault("inject", "partition", owner, "--from", "workstation")
	monitorRun.WaitForStderr(`"notRevoked":"` + owner + " is still reachable")
	lab.Fault("undo", "partition")
	lab.WaitForRecovery(owner)
	if moved := lab.Acquirers(began); len(moved) > 0 {
		t.Errorf("the VIP has moved to %v; want it on %s, which only the monitor could not reach", moved, owner)
	}

	lab.Fault("inject", "power-off", bystander) // leaves a stale key ahead of the node's new key
	lab.Fault("undo", "power-off", bystander)
	lab.WaitForRecovery(owner)
	began = truth.Now()
	lab.Fault("inject", "power-off", owner)
	waitForFastFailover(lab, began)
	lab.Fault("undo", "power-off", owner)
	monitorRun.WaitForStderr(`"cause":"crashed"`)
	if moved := lab.Acquirers(began); len(moved) != 1 {
		t.Errorf("the VIP went to %v; want one move after a power cut", moved)
	}

	monitorRun.Signal(syscall.SIGINT)
	monitorRun.Wait()
	outages := e2etest.MonitorRecord(t, filepath.Join(monitorRun.StateDir, "vipctl", "monitor")).Outages
	crash := slices.IndexFunc(outages, func(e monitor.Event) bool { return e.Cause == monitor.Crashed })
	if crash < 0 || outages[crash].OldOwner != owner || !outages[crash].Moved() || outages[crash].RevokedAfterSeconds == nil {
		t.Errorf("outages = %+v; want a crash of %s with a fast failover", outages, owner)
	}
}

// TestFastFailoverOfALiveOwner expects two monitors to move the VIP away from nodes that are still running.
func TestFastFailoverOfALiveOwner(t *testing.T) {
	t.Parallel()
	lab := e2etest.NewLab(t, "--workers", "1")
	states := []string{t.TempDir(), t.TempDir()}
	monitors := []*e2etest.Process{startFastFailover(lab, states[0]), startFastFailover(lab, states[1])}
	owner, _, _ := lab.Roles()

	t.Run("owner and a client are briefly partitioned", func(t *testing.T) {
		lab := lab.ForSubtest(t)
		rest := slices.DeleteFunc([]string{"workstation", "cp-1", "cp-2", "cp-3"}, func(host string) bool { return host == owner })
		if r := runOnNode(lab, "worker-1", "exec 3<>/dev/tcp/10.5.0.50/6443"); r.Code != 0 {
			t.Fatal(r)
		}
		began := truth.Now()
		lab.Fault("inject", "partition", "worker-1", "--from", strings.Join(rest, ","))
		lab.Fault("inject", "partition", owner, "--from", strings.Join(rest, ","))
		waitForFastFailover(lab, began)
		killMonitor(lab, monitors[0])
		monitors[0] = startFastFailover(lab, states[0])
		lab.Fault("undo", "partition", owner)
		lab.Fault("undo", "partition", "worker-1")
		next := waitForAcquisitions(lab, began, 2)
		for len(electionQueue(lab, "10.5.0.50")) < 3 {
			time.Sleep(100 * time.Millisecond)
		}
		time.Sleep(time.Second) // gives the other monitor time to cause a second move
		if moved := lab.Acquirers(began); len(moved) != 2 {
			t.Errorf("the VIP went to %v; want one move away from %s, and one more when that was back", moved, owner)
		}
		if r := runOnNode(lab, "worker-1", "ip neigh show 10.5.0.50; ip neigh show; exec 3<>/dev/tcp/10.5.0.50/6443"); r.Code != 0 {
			t.Errorf("a client that was cut off with %s does not find %s\n%s", owner, next, r)
		}
	})
	t.Run("owner kube-apiserver stays down", func(t *testing.T) {
		lab := lab.ForSubtest(t)
		owner, _, _ := lab.Roles()
		lab.WaitForRecovery(owner)
		began := truth.Now()
		lab.Fault("inject", "apiserver-kill", owner)
		next := waitForAcquisitions(lab, began, 1)
		lab.Fault("undo", "apiserver-kill", owner)
		lab.WaitForRecovery(next)
		assertSingleOwner(lab, began)
	})
}

// startFastFailover starts a monitor with fast failover, and waits until the monitor can move the VIP.
func startFastFailover(l *e2etest.Lab, state string) *e2etest.Process {
	l.T.Helper()
	script := "echo $$ >" + state + "/pid; exec vipctl monitor --fast-failover -o json --look-every 5s --listen 127.0.0.1:0 >&2"
	r := e2etest.Start(l.T, state, "lab", "exec", "--name", l.Name, "--", "sh", "-c", script)
	l.T.Cleanup(func() {
		if l.T.Failed() {
			l.T.Logf("monitor output:\n%s", r.StderrText())
		}
	})
	waitUntilFailoverReady(l, r)
	return r
}

// waitUntilFailoverReady waits until a monitor's metrics report that fast failover is ready.
func waitUntilFailoverReady(l *e2etest.Lab, monitorRun *e2etest.Process) {
	l.T.Helper()
	const (
		banner = "Serving on http://127.0.0.1:"
		scrape = `exec 3<>/dev/tcp/127.0.0.1/$0; printf 'GET /metrics HTTP/1.0\r\nHost: localhost\r\n\r\n' >&3; cat <&3`
	)
	monitorRun.WaitForStderr(banner)
	_, afterBanner, _ := strings.Cut(monitorRun.StderrText(), banner)
	port, _, _ := strings.Cut(afterBanner, "\n")
	want := fmt.Sprintf("vipctl_fast_failover_ready{context=%q} 1", l.Name)
	e2etest.Eventually(l.T, want, func() (e2etest.Result, bool) {
		r := l.Run("bash", "-c", scrape, port)
		return r, strings.Contains(r.Stdout, want)
	})
}

// killMonitor sends SIGKILL to a monitor.
func killMonitor(l *e2etest.Lab, monitorRun *e2etest.Process) {
	l.T.Helper()
	if r := l.Shell("kill -9 $(cat " + monitorRun.StateDir + "/pid)"); r.Code != 0 {
		l.T.Fatal(r)
	}
	monitorRun.Wait()
}

// waitForAcquisitions waits until the VIP has been acquired the given number of times after since, and
// returns the last owner.
func waitForAcquisitions(l *e2etest.Lab, since time.Duration, times int) (node string) {
	l.T.Helper()
	return e2etest.Eventually(l.T, fmt.Sprintf("%d moves of the VIP", times), func() ([]string, bool) {
		nodes := l.Acquirers(since)
		return nodes, len(nodes) >= times
	})[times-1]
}

// waitForFastFailover waits until a node acquires the VIP after since, which must happen well before a lease
// can expire.
func waitForFastFailover(l *e2etest.Lab, since time.Duration) (node string) {
	l.T.Helper()
	node = waitForAcquisitions(l, since, 1)
	for _, e := range l.EventLog() {
		if e.At > since && e.Kind == truth.AddressAdded {
			if after := e.At - since; after > beforeLeaseExpires {
				l.T.Errorf("%s acquired the VIP after %v; want well before lease expiry", node, after)
			}
			break
		}
	}
	return node
}

// assertSingleOwner checks that no other node had the VIP shortly after each acquisition. A running owner is
// notified of its loss at the same time as the next owner is elected.
func assertSingleOwner(l *e2etest.Lab, since time.Duration) {
	l.T.Helper()
	events := l.EventLog()
	for _, taken := range events {
		if taken.At < since || taken.Kind != truth.AddressAdded {
			continue
		}
		owners := map[string]bool{}
		for _, e := range events {
			switch {
			case e.At > taken.At+e2etest.LateTolerance:
			case e.Kind == truth.AddressAdded:
				owners[e.Node] = true
			case e.Kind == truth.AddressRemoved:
				delete(owners, e.Node)
			}
		}
		if len(owners) != 1 {
			testenv.TimingErrorf(l.T, "%v after %s had taken the VIP, it was on %v: %v", e2etest.LateTolerance, taken.Node, owners, events)
		}
	}
}

// runOnNode runs a bash command in the network namespace of a node.
func runOnNode(l *e2etest.Lab, node, line string) e2etest.Result {
	l.T.Helper()
	return l.Run("bash", "-c",
		`exec nsenter --net="$(grep -lz "nodes/$0/config.jso[n]" /proc/[0-9]*/cmdline | head -n 1 | sed s/cmdline/ns\\/net/)" bash -c "$1"`, node, line)
}
