package watch

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/failover"
	"github.com/vipctl/vipctl/internal/failover/watchdog"
	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/collect"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/talos"
	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

// localAPIServerPort can differ from 6443 and can change.
func TestVIPIsProbedOnConfiguredPort(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ignore := func(monitor.Event) {}
	w := New(Cluster{Store: ignore, Publish: ignore, SuspectedOutages: new(atomic.Int32)})
	vip := netip.MustParseAddr("127.0.0.2") // 127.0.0.1 is assigned to this host
	for range 2 {
		server, err := net.Listen("tcp", "127.0.0.2:0")
		if err != nil {
			t.Fatal(err)
		}
		port := netip.MustParseAddrPort(server.Addr().String()).Port()
		w.processInput(pollResult{Assessment: checks.Assess(&cluster.Snapshot{
			VIPs: []cluster.VIP{{Addr: vip}}, Nodes: []cluster.Node{{Name: "cp-1", APIServerPort: cluster.Got(port)}},
		})})
		w.syncProbes(ctx)
		conn, err := server.Accept() // blocks until a probe connects
		if err != nil {
			t.Fatal(err)
		}
		_, _ = conn.Close(), server.Close()
	}
}

// The first poll waits for unreachable nodes, and the VIP may already be down.
func TestVIPIsWatchedBeforeFirstPoll(t *testing.T) {
	network := talostest.New(t)
	cfg, err := talos.Load(talos.Options{Talosconfig: network.WriteTalosconfig(time.Hour, "10.5.0.2")})
	if err != nil {
		t.Fatal(err)
	}
	cfg.Dial = network.Dial
	client, err := talos.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	server, err := net.Listen("tcp", "127.0.0.3:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = server.Close() }()
	at := netip.MustParseAddrPort(server.Addr().String())
	ctx, cancel := context.WithCancel(t.Context())
	ended, ignore := make(chan struct{}), func(monitor.Event) {}
	w := New(Cluster{
		Store: ignore, Publish: ignore, SuspectedOutages: new(atomic.Int32), PollInterval: time.Minute, FastFailover: true, Warn: t.Logf,
		Discover: func(context.Context) (Observation, error) {
			return Observation{Nodes: client, Assessment: checks.Assess(&cluster.Snapshot{
				VIPs: []cluster.VIP{{Addr: at.Addr()}},
				Nodes: []cluster.Node{
					{Name: "cp-1", Addr: netip.MustParseAddr("127.0.0.4"), APIServerPort: cluster.Got(at.Port())},
				},
			})}, nil
		},
		Poll: func(ctx context.Context, _ talos.Facts) (Observation, error) {
			<-ctx.Done()
			return Observation{}, ctx.Err()
		},
	})
	go func() {
		defer close(ended)
		w.Run(ctx)
	}()
	conn, err := server.Accept() // blocks until a probe connects
	if err != nil {
		t.Fatal(err)
	}
	_ = conn.Close()
	cancel()
	<-ended
}

// The owner releases the VIP itself, but only because this monitor restarted its kubelet.
func TestKubeletRestartIsAttributedToFastFailover(t *testing.T) {
	w := New(Cluster{SuspectedOutages: new(atomic.Int32)})
	v := &watchedVIP{addr: theVIP}
	w.tracker.vips[theVIP] = v
	w.tracker.lastPoll.Assessment = checks.Assess(&cluster.Snapshot{})
	w.tracker.nextPoll = time.Now().Add(time.Hour)
	act := watchdog.Action{VIP: theVIP, Host: "cp-1", Restart: true, Fault: failover.NotServing, At: start}
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		defer cancel()
		w.handleFailoverAction(ctx, act)
		w.loop.Send(ctx, nil) // accepted once the action has been handled
	}()
	w.Run(ctx)
	if !slices.Equal(v.revoked, []watchdog.Action{act}) {
		t.Errorf("the tracker has the actions %+v; want %+v", v.revoked, act)
	}
}

// The talosconfig expires and is then renewed.
func TestFastFailoverUnavailableWithExpiredTalosconfig(t *testing.T) {
	var logged []string
	w := New(Cluster{
		Context:          "prod",
		SuspectedOutages: new(atomic.Int32),
		Warn:             func(format string, args ...any) { logged = append(logged, fmt.Sprintf(format, args...)) },
	})
	w.fastFailover = watchdog.New(w.clock, nil, nil)
	for _, l := range []pollResult{
		{err: &talos.CertificateError{Path: "talosconfig", Context: "prod", NotAfter: start, Now: start.Add(time.Hour)}},
		{Assessment: checks.Assess(&cluster.Snapshot{VIPs: []cluster.VIP{{Addr: theVIP}}})},
	} {
		w.storePoll(l)
		w.updateState()
	}
	isWarning := func(s string) bool { return strings.HasPrefix(s, "warning: ") }
	if len(logged) != 2 {
		t.Fatalf("logged %q; want two lines", logged)
	}
	if !isWarning(logged[0]) || !strings.Contains(logged[0], "2026-03-02") {
		t.Errorf("first line = %q; want a warning with the expiry date", logged[0])
	}
	if isWarning(logged[1]) || !strings.Contains(logged[1], "prod") {
		t.Errorf("second line = %q; want the recovery of prod", logged[1])
	}
}

func TestFirstFailedPollPrintsTheHint(t *testing.T) {
	var logged []string
	w := New(Cluster{Context: "prod", Warn: func(format string, args ...any) { logged = append(logged, fmt.Sprintf(format, args...)) }})
	err := &collect.NoNodeAvailableError{}
	w.storePoll(pollResult{err: err})
	w.storePoll(pollResult{err: err})
	if len(logged) != 1 || !strings.HasSuffix(logged[0], err.Hint()) {
		t.Errorf("logged %q; want the hint once", logged)
	}
}

// The last successful request is the only evidence of when an API that still accepts connections began to
// hang.
func TestLastSuccessfulRequestIsKept(t *testing.T) {
	tracker := newTracker("prod", new(atomic.Int32), whyUntestable)
	v := &watchedVIP{addr: theVIP, lastCert: "a certificate"}
	tracker.vips[v.addr] = v
	for second := range 30 {
		at := time.Duration(second) * time.Second
		s := outage.Sample{Sent: at, Done: at, Result: outage.OK}
		tracker.handle(at, start.Add(at), probeResult{vip: v.addr, sample: s})
		if s.By = "a certificate"; second%10 == 0 {
			tracker.handle(at, start.Add(at), probeResult{vip: v.addr, sample: s})
		}
	}
	requests := slices.DeleteFunc(slices.Clone(v.samples), func(s outage.Sample) bool { return s.By == "" })
	if len(requests) < 2 { // one of them can be suspect
		t.Errorf("%d request samples are kept; want 2", len(requests))
	}
}

// This machine keeps sending to the foreign host for a while, although polls no longer find the host.
func TestForeignHostIsBlamedOnlyIfRecentlyDetected(t *testing.T) {
	for began, want := range map[time.Duration]monitor.Cause{20 * time.Second: monitor.ForeignHost, 10 * time.Minute: monitor.NotAnnounced} {
		tracker := newTracker("prod", new(atomic.Int32), whyUntestable)
		tracker.lastPoll.Assessment = checks.Assess(&cluster.Snapshot{})
		tracker.vips[theVIP] = &watchedVIP{addr: theVIP, foreign: finding{10 * time.Second, monitor.ForeignHost, "another host has it"}}
		x := &explanation{addr: theVIP,
			VIP: theVIP.String(), StartedAt: new(start.Add(began)),
			downtime: monitor.Downtime{Window: outage.Window{Start: began}},
		}
		tracker.explainer.reportCause(x, monitor.Owner{Name: "cp-1", Reachable: true, NodesReachable: true})
		if reported := tracker.records[0]; reported.Cause != want {
			t.Errorf("%v after the start the cause is %s, %s; want %s", began, reported.Cause, reported.Reason, want)
		}
		x.reported, tracker.explainer.unexplained = false, []*explanation{x}
		if reported := tracker.handle(began, start.Add(time.Hour), shutdown{})[0]; (reported.Cause == monitor.ForeignHost) != (want == monitor.ForeignHost) {
			t.Errorf("%v after the start the cause reported at shutdown is %s", began, reported.Cause)
		}
	}
}

func TestPrivateVIPIsProbedOnlyAfterItHasResponded(t *testing.T) {
	tracker := newTracker("prod", new(atomic.Int32), alwaysTestable)
	poll := func(s *cluster.Snapshot) *watchedVIP {
		tracker.handle(0, start, pollResult{Assessment: checks.Assess(s)})
		return tracker.vips[snap.PrivateVIP]
	}
	if v := poll(snap.Healthy(3, snap.PrivateSecondVIP)); v.isProbed || v.untestable == "" || !tracker.vips[snap.TestVIP].isProbed {
		t.Errorf("private VIP: probed %t, untestable %q; want a reason, and probes only for the other VIP", v.isProbed, v.untestable)
	}
	connected := snap.Healthy(3, snap.PrivateSecondVIP)
	connected.VIPs[1].APIServer = connected.VIPs[0].APIServer
	poll(connected)
	if v := poll(snap.Healthy(3, snap.PrivateSecondVIP)); !v.isProbed {
		t.Errorf("a VIP that has responded is untestable: %s", v.untestable)
	}
}

func TestLoggedEventNeverReplacesTheObservedCause(t *testing.T) {
	const hang = "kube-apiserver on cp-1 was not serving requests"
	for name, tt := range map[string]struct {
		exitedBefore map[string]time.Duration
		want         string
	}{
		"standby, earlier": {map[string]time.Duration{"cp-2": 45 * time.Second}, hang},
		"standby":          {map[string]time.Duration{"cp-2": 0}, hang},
		"owner, earlier":   {map[string]time.Duration{"cp-1": 45 * time.Second, "cp-2": 0}, hang},
		"owner":            {map[string]time.Duration{"cp-1": 0}, hang + "; etcd on cp-1 exited and restarted"},
		"both standbys":    {map[string]time.Duration{"cp-2": 0, "cp-3": 0}, hang + "; etcd on cp-2 and cp-3 exited and restarted"},
	} {
		s, began := snap.Healthy(3), snap.TestTime.Add(-time.Minute)
		for node, lead := range tt.exitedBefore {
			s.Node(node).BootTime = cluster.Got(began.Add(-100 * time.Hour))
			s.Node(node).Past = cluster.Got([]cluster.Event{{What: cluster.EtcdEnded, From: began.Add(-lead), To: began.Add(-lead)}})
		}
		tracker := newTracker("prod", new(atomic.Int32), whyUntestable)
		tracker.lastPoll.Assessment = checks.Assess(s)
		x := &explanation{addr: theVIP, OldOwner: "cp-1", NewOwner: "cp-1", StartedAt: &began}
		tracker.explainer.reportCause(x, monitor.Owner{Name: "cp-1", Reachable: true, NotServing: true})
		if got := tracker.records[0].Reason; got != tt.want {
			t.Errorf("%s: reason = %q; want %q", name, got, tt.want)
		}
	}
}

func TestBootAfterTheRecoveryIsNotTheCause(t *testing.T) {
	s := snap.Healthy(3)
	booted := s.Node("cp-1").BootTime.Value
	tracker := newTracker("prod", new(atomic.Int32), whyUntestable)
	tracker.lastPoll.Assessment = checks.Assess(s)
	tracker.syncNodes()
	for endedAfterBoot, want := range map[time.Duration]bool{-time.Minute: false, time.Minute: true} {
		x := &explanation{
			OldOwner: "cp-1", NewOwner: "cp-1", StartedAt: new(booted.Add(-2 * time.Minute)),
			ended: booted.Add(endedAfterBoot),
		}
		if got := tracker.explainer.previousOwnerState(x).Booted; got != want {
			t.Errorf("the outage ended %s after the boot: Booted = %t; want %t", endedAfterBoot, got, want)
		}
	}
}

// A poll that began before this machine lost its network can finish afterward. The probes that failed without a route must not
// confirm an outage when another probe is lost, even if their results arrive after that poll.
func TestProbesWithoutARouteConfirmNoOutage(t *testing.T) {
	w := newSimulation()
	w.tracker.untestable = func(netip.Addr) string {
		if w.isDisconnected {
			return "this machine has no route to the VIP"
		}
		return ""
	}
	loseProbe := func() {
		w.send(probeResult{vip: theVIP, sample: outage.Sample{Sent: w.now - monitor.Timeout, Done: w.now, Result: outage.Timeout}})
	}
	w.run(30 * time.Second)
	slowPoll := w.poll()
	w.isDisconnected = true
	w.run(34 * time.Second)
	w.send(slowPoll)
	for range 10 {
		w.run(w.now + monitor.FastInterval)
		loseProbe()
	}
	w.run(35 * time.Second)
	w.isDisconnected = false
	w.run(38 * time.Second)
	w.send(w.poll())
	w.run(42 * time.Second)
	loseProbe()
	w.run(time.Minute)

	if len(w.outages()) > 0 {
		t.Errorf("the monitor recorded an outage:\n%s", strings.Join(w.messages, "\n"))
	}
}
