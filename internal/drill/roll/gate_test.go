package roll

import (
	"cmp"
	"context"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/drill/shim"
	"github.com/vipctl/vipctl/internal/drill/talosctl"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// script is a command for cp-2 that ignores the failures of its talosctl calls.
type script struct {
	*simulation
	ctx   context.Context
	calls chan *PendingCall
	ran   []string // the verbs of the calls that reached talosctl

	memberDownUntil  time.Time
	timeout          time.Duration // of each call
	changeTime       time.Duration // how long a configuration change runs
	isTimeoutVisible bool
}

// runCall submits a call as the shim does, and calls run if the roll allows the call.
func runCall(calls chan<- *PendingCall, call *PendingCall, run func()) {
	var end context.CancelCauseFunc
	call.ctx, end = context.WithCancelCause(call.ctx)
	defer end(nil)
	if submit(calls, call).refusal == nil && call.ctx.Err() == nil {
		run()
		end(shim.ErrFinished)
	}
}

// talosctl makes a call, and applies its effect unless the roll refuses the call.
func (s *script) talosctl(args string, effects ...func()) {
	call := talosctl.Parse(strings.Fields(args))
	ctx, cancel := context.WithTimeout(s.ctx, cmp.Or(s.timeout, forever))
	defer cancel()
	pending := newPendingCall(ctx, call, call.Nodes)
	pending.args = talosctl.Operation(strings.Fields(args))
	if s.isTimeoutVisible {
		pending.deadline, _ = ctx.Deadline()
	}
	runCall(s.calls, pending, func() {
		if call.ChangesConfig() && s.changeTime > 0 && pause.For(pending.ctx, s.changeTime) != nil {
			return
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.ran = append(s.ran, string(call.Verb))
		for _, apply := range effects {
			apply()
		}
	})
}

// applyInParts makes a call that the roll splits, and submits only the parts for the given nodes. cause ends the call.
func (s *script) applyInParts(cause error, nodes ...string) {
	args := strings.Fields("apply-config -n cp-3,cp-2")
	ctx, end := context.WithCancelCause(s.ctx)
	defer end(cause)
	pending := newPendingCall(ctx, talosctl.Parse(args), []string{"cp-3", "cp-2"})
	pending.args, pending.isDivisible = talosctl.Operation(args), true
	if submit(s.calls, pending).mustSplit {
		for _, node := range nodes {
			s.talosctl("apply-config -n " + node)
		}
	}
}

// timeOut makes a call that is killed while it is running.
func (s *script) timeOut(args string) {
	s.timeout, s.changeTime = 10*time.Second, time.Minute
	s.talosctl(args)
	s.timeout, s.changeTime = 0, 0
}

func (s *script) rebootTarget() {
	s.memberDownUntil = time.Now().Add(50 * time.Second)
	s.reboot(2)
}

func (s *script) rebootWith(args string) { s.talosctl(args, s.rebootTarget) }

func (s *script) cause(until time.Duration, change snap.Change) func() {
	return func() { s.during(0, until, change) }
}

// changeEtcd applies a configuration that restarts etcd on node i. If another member is down, etcd loses quorum.
func (s *script) changeEtcd(i int) {
	s.talosctl("apply-config -n "+snap.NodeName(i), func() {
		const stop, start = time.Second, 10 * time.Second
		if time.Now().Before(s.memberDownUntil) {
			s.ran = append(s.ran, "(quorum lost)")
		}
		s.memberDownUntil = time.Now().Add(start)
		s.during(stop, start, snap.EtcdStopped(i))
		s.during(stop, start, snap.ForEachNode(func(j int) snap.Change { return snap.SetEtcdLeader(j, snap.MemberID(i%3+1)) }))
	})
}

// patchAPIServers changes the kube-apiserver of each node, and gives up on a call after 10s.
func (s *script) patchAPIServers(nodes ...int) {
	s.timeout = 10 * time.Second
	for _, i := range nodes {
		s.talosctl("patch mc -n "+snap.NodeName(i), func() { s.patchAPIServer(i, time.Second) })
	}
}

// breakAPIServers applies a patch with which each kube-apiserver crashes after a delay. Each call has the given timeout.
func breakAPIServers(timeout, delay time.Duration) func(*script) {
	return func(s *script) {
		s.timeout, s.isTimeoutVisible = timeout, true
		for _, i := range []int{2, 3, 1} {
			s.talosctl("patch mc -n "+snap.NodeName(i), func() {
				s.patchAPIServer(i, time.Second)
				s.during(delay, forever, together(podCrashLooping(i, apiServerPod), editPod(i, apiServerPod, func(p *cluster.StaticPod) {
					p.Status.StartedAt = time.Now()
				})))
			})
		}
	}
}

func calling(args string) func(*script) { return func(s *script) { s.rebootWith(args) } }

var (
	secondAddress = snap.EditNode(3, func(n *cluster.Node) {
		n.Addresses.Value = append(n.Addresses.Value, cluster.Address{Prefix: netip.MustParsePrefix("fd00::3/64"), Link: "eth1"})
	})
	talos115      = snap.ForEachNode(release("v1.15.0"))
	goodEtcdFlags = snap.EditNode(2, func(n *cluster.Node) { n.EtcdConfig.Value.ExtraArgs = nil })
	badEtcdFlag   = snap.EditNode(2, func(n *cluster.Node) {
		n.EtcdConfig = cluster.Got(cluster.EtcdConfig{ExtraArgs: map[string]string{"election-timeuot": "5000"}})
	})
)

var gateTests = map[string]struct {
	run      func(*script)
	fault    snap.Change
	noReboot bool
	accept   []string

	wantRan, wantError, wantCaveat string
	wantFailure                    chaos.Result // the default is a stop
}{
	"bad patch under a long timeout": {
		run: breakAPIServers(30*time.Minute, 40*time.Second), noReboot: true,
		wantRan: "patch", wantError: "cp-2 has not recovered", wantFailure: chaos.ResultNotRecovered,
	},
	"bad patch that fails within a short timeout": {
		run: breakAPIServers(20*time.Second, time.Second), noReboot: true,
		wantRan: "patch", wantError: "did not finish", wantFailure: chaos.ResultNotRecovered,
	},
	"urgent change while an etcd member restarts": {
		run: func(s *script) {
			s.timeout, s.isTimeoutVisible = 13*time.Second, true
			s.talosctl("patch mc -n cp-3", func() { s.patchAPIServer(3, time.Second) })
			s.changeEtcd(3)
			s.changeEtcd(2)
		},
		fault: talos115, noReboot: true, wantRan: "patch apply-config apply-config", wantCaveat: "also changed",
	},
	"urgent etcd change while another member is down": {
		run:   func(s *script) { s.timeout, s.isTimeoutVisible = 20*time.Second, true; s.changeEtcd(3) },
		fault: together(talos115, snap.EtcdStopped(2)), noReboot: true, wantError: "did not finish",
	},
	"the caller gives up": {
		run: func(s *script) { s.patchAPIServers(2, 3) }, noReboot: true,
		wantRan: "patch", wantError: "did not finish for cp-3",
	},
	"the caller gives up, and repeats the call": {
		run: func(s *script) { s.patchAPIServers(3, 2); time.Sleep(time.Minute); s.patchAPIServers(2) }, noReboot: true,
		wantRan: "patch patch", wantCaveat: "also changed",
	},
	"running change is killed": {
		run: func(s *script) { s.timeOut("apply-config -n cp-2 -f a"); s.talosctl("apply-config -n cp-2 -f b") }, noReboot: true,
		wantRan: "apply-config", wantError: "did not finish for cp-2",
	},
	"running change is killed after an identical change": {
		run: func(s *script) { s.talosctl("apply-config -n cp-2 -f -"); s.timeOut("apply-config -n cp-2 -f -") }, noReboot: true,
		wantRan: "apply-config", wantError: "did not finish for cp-2",
	},
	"killed change is repeated through another endpoint": {
		run: func(s *script) { s.timeOut("apply-config -n cp-2"); s.talosctl("apply-config -n cp-2 -e cp-3") }, noReboot: true, wantRan: "apply-config",
	},
	"change to a worker is killed": {run: func(s *script) { s.timeOut("apply-config -n worker-1") }, noReboot: true},
	"change in the background is killed after the exit": {
		run: func(s *script) {
			s.timeout, s.changeTime = 2*time.Minute, forever
			go s.talosctl("apply-config -n cp-2")
			time.Sleep(time.Second)
		},
		noReboot: true, wantError: "did not finish for cp-2",
	},
	"split call is killed between its parts": {
		run: func(s *script) { s.applyInParts(context.Canceled, "cp-3") }, noReboot: true,
		wantRan: "apply-config", wantError: "did not finish for cp-2,", wantCaveat: "also changed",
	},
	"split call is killed, and its missing part is repeated": {
		run: func(s *script) { s.applyInParts(context.Canceled, "cp-3"); s.talosctl("apply-config -n cp-2") }, noReboot: true,
		wantRan: "apply-config apply-config", wantCaveat: "also changed",
	},
	"split call is killed, and its repetition stops at an error": {
		run: func(s *script) { s.applyInParts(context.Canceled); s.applyInParts(shim.ErrFinished, "cp-3") }, noReboot: true,
		wantRan: "apply-config", wantError: "did not finish for cp-2,", wantCaveat: "also changed",
	},
	"split call stops at an error": {
		run: func(s *script) { s.applyInParts(shim.ErrFinished, "cp-3") }, noReboot: true, wantRan: "apply-config", wantCaveat: "also changed",
	},
	"the calls have a visible deadline": {
		run: func(s *script) { s.isTimeoutVisible = true; s.patchAPIServers(1, 2, 3) }, noReboot: true,
		wantRan: "patch patch patch", wantCaveat: "also changed",
	},
	"second node":     {run: calling("-n cp-2,cp-3 reboot"), wantError: "would take down cp-3 while cp-2"},
	"another address": {run: calling("-n fd00::3 shutdown"), fault: secondAddress, wantError: "would take down cp-3"},
	"VIP":             {run: calling("-n " + snap.TestVIP.String() + " patch mc -m reboot"), wantError: "would take down cp-1"},
	"another member":  {run: calling("-n cp-2 etcd remove-member a3"), wantError: "would take down cp-3"},
	"call after a refusal": {
		run:       func(s *script) { s.talosctl("-n cp-1 etcd leave"); s.rebootWith("-n cp-2 reboot") },
		wantError: "would take down cp-1",
	},
	"unsupported image":  {run: calling("-n cp-2 upgrade -i ghcr.io/siderolabs/installer:v1.9.0"), wantError: "too new to downgrade"},
	"unsupported number": {run: calling("-n cp-2 upgrade --talos-version 1.9.0"), wantError: "too new to downgrade"},
	"malformed image with a fallback": {
		run: func(s *script) {
			s.talosctl("-n cp-2 upgrade -i registry.example/Installer:v1.13.9")
			s.rebootWith("-n cp-2 upgrade -i registry.example/installer:v1.13.9")
		},
		wantRan: "upgrade upgrade",
	},
	"upgrade that the script rolls back": {
		run: func(s *script) {
			s.talosctl("-n cp-2 upgrade -i registry.example/installer:v1.13.10")
			s.rebootWith("-n cp-2 rollback")
		},
		wantRan: "upgrade rollback",
	},
	"accepted image": {
		run: func(s *script) {
			s.talosctl("-n cp-2 upgrade -i ghcr.io/siderolabs/installer:v1.9.0", func() {
				s.reboot(2, snap.EditNode(2, func(n *cluster.Node) { n.Version.Value.Tag = "v1.9.0" }))
			})
		},
		accept: []string{"upgrade"}, wantRan: "upgrade",
	},
	"unannounced reboot of a node that would not return": {
		run: calling("-n cp-2 reboot"), fault: badEtcdFlag, noReboot: true, wantError: "add --accept return",
	},
	"reboot that applies a staged repair": {
		run: func(s *script) {
			s.talosctl("-n cp-2 patch mc -m staged")
			s.talosctl("-n cp-2 reboot", func() { s.reboot(2, goodEtcdFlags) })
		},
		fault: badEtcdFlag, noReboot: true, wantRan: "patch reboot",
	},
	"repair that reboots the node": {
		run:   func(s *script) { s.talosctl("-n cp-2 patch mc -m reboot", func() { s.reboot(2, goodEtcdFlags) }) },
		fault: badEtcdFlag, noReboot: true, wantRan: "patch",
	},
	"staged repair of the time server": {
		run: func(s *script) {
			s.talosctl("-n cp-2 patch mc -m staged")
			s.talosctl("-n cp-2 reboot", func() { s.effects = nil; s.reboot(2) })
		},
		fault: snap.ForEachNode(snap.NoTimeServer("ntp.example")), noReboot: true, wantRan: "patch reboot",
	},
	"second reboot after a patch with which the node would not return": {
		run: func(s *script) {
			s.rebootWith("-n cp-2 reboot")
			time.Sleep(2 * time.Minute)
			s.talosctl("-n cp-2 patch mc", s.cause(forever, badEtcdFlag))
			s.rebootWith("-n cp-2 reboot")
		},
		wantRan: "reboot patch", wantError: "return",
	},
	"etcd change for each node": {
		run:   func(s *script) { s.changeEtcd(1); s.changeEtcd(2); s.changeEtcd(3) },
		fault: talos115, noReboot: true, wantRan: "apply-config apply-config apply-config", wantCaveat: "also changed the configuration of cp-1 and cp-3",
	},
	"patches that restart nothing, each with a timeout": {
		run: func(s *script) {
			for i := range 3 {
				begun := time.Now()
				if s.talosctl("patch mc -n " + snap.NodeName(i+1)); time.Since(begun) >= 5*time.Second {
					return
				}
			}
			s.talosctl("etcd defrag")
		},
		noReboot: true, wantRan: "patch patch patch etcd defrag", wantCaveat: "also changed",
	},
	"parallel etcd changes": {
		run: func(s *script) {
			var calls sync.WaitGroup
			for i := range 3 {
				calls.Go(func() { s.changeEtcd(i + 1) })
			}
			calls.Wait()
		},
		fault: talos115, noReboot: true, wantRan: "apply-config apply-config apply-config", wantCaveat: "also changed",
	},
	"etcd change after a reboot without a wait": {
		run:   func(s *script) { s.rebootWith("-n cp-2 reboot --wait=false"); s.changeEtcd(3) },
		fault: talos115, wantRan: "reboot apply-config", wantCaveat: "also changed the configuration of cp-3",
	},
	"etcd change while another member is down": {
		run:   func(s *script) { s.changeEtcd(3) },
		fault: together(talos115, snap.EtcdStopped(2)), noReboot: true, wantError: "quorum",
	},
	"repair of all nodes before Talos 1.15": {
		run: func(s *script) {
			s.talosctl("-n cp-1 apply-config")
			s.talosctl("-n cp-2 apply-config", func() { s.effects = nil })
		},
		fault: snap.EtcdStopped(2), noReboot: true, wantRan: "apply-config apply-config", wantCaveat: "also changed the configuration of cp-1",
	},
	"staged change, and a patch after which the node would not return": {
		run: func(s *script) {
			s.talosctl("-n cp-2 patch mc -m staged")
			s.talosctl("-n cp-2 patch mc", s.cause(forever, badEtcdFlag))
			s.rebootWith("-n cp-2 reboot")
		},
		noReboot: true, wantRan: "patch patch", wantError: "return",
	},
	"private image with a high version of its own": {run: calling("-n cp-2 upgrade -i registry.example/node:1.30.2"), wantRan: "upgrade"},
	"patch after which the node would not return": {
		run: func(s *script) {
			s.talosctl("-n cp-2 patch mc", s.cause(forever, badEtcdFlag))
			s.rebootWith("-n cp-2 reboot")
		},
		accept: []string{"return"}, wantRan: "patch", wantError: "return (not overridable)",
	},
	"failure just before the call": {
		run: func(s *script) {
			s.talosctl("etcd defrag", s.cause(time.Minute, snap.PoweredOff(3)))
			s.rebootWith("-n cp-2 reboot")
		},
		wantRan: "etcd defrag", wantError: "cp-3",
	},
	"change while the reboot of another node awaits confirmation": {
		run: func(s *script) {
			s.rebootWith("etcd defrag") // the reboot itself bypasses the shim
			time.Sleep(2 * time.Minute)
			s.talosctl("etcd defrag", s.cause(forever, newBoot(3)))
			s.timeout, s.isTimeoutVisible = 10*time.Second, true // the safety policy alone would allow the call
			s.talosctl("-n cp-1 patch mc")
		},
		wantRan: "etcd defrag etcd defrag", wantError: "cp-3 rebooted", wantCaveat: "in advance",
	},
	"patch of all nodes": {
		run: func(s *script) {
			s.talosctl("-n cp-1,cp-2,cp-3 patch mc", func() { s.patchAPIServer(3, 0) })
			s.rebootWith("-n cp-2 reboot")
		},
		wantRan: "patch reboot", wantCaveat: "also changed the configuration of cp-1 and cp-3",
	},
	"patch that restarts the node's kube-apiserver": {
		run: func(s *script) {
			s.talosctl("-n cp-2 patch mc", func() { s.patchAPIServer(2, 0) })
			s.rebootWith("-n cp-2 reboot")
		},
		wantRan: "patch reboot",
	},
	"worker and unknown command": {
		run: func(s *script) {
			s.talosctl("-n worker-1 reboot")
			s.rebootWith("-n cp-2 hibernate")
		},
		wantRan: "reboot ", wantCaveat: "not checked in advance",
	},
	"unknown flag":   {run: calling("-n cp-2,cp-3 reboot --later"), wantError: "would take down cp-3"},
	"stray argument": {run: calling("-n cp-3 rollback v1.12.5"), wantError: "would take down cp-3"},
	"installation on a node that supports it": {
		run:     func(s *script) { s.talosctl("-n cp-3 upgrade --no-reboot"); s.rebootWith("-n cp-2 reboot") },
		wantRan: "upgrade reboot",
	},
	"installation that reboots an older node": {
		run: calling("-n cp-3 upgrade --no-reboot"), fault: snap.ForEachNode(release("v1.12.6")), wantError: "would take down cp-3",
	},
	"retries during and after the reboot": {
		run: func(s *script) {
			s.rebootWith("-n cp-2 reboot")
			for range 8 {
				begun := time.Now()
				if s.talosctl("-n cp-2 reboot"); time.Since(begun) > 2*pollInterval {
					return
				}
				time.Sleep(9 * time.Second)
			}
		},
		wantRan: "reboot" + strings.Repeat(" reboot", 8),
	},
}

func TestCallWithoutVerdictIsRefused(t *testing.T) {
	ctx, closeShim := context.WithCancel(t.Context())
	closeShim()
	call := talosctl.Parse(strings.Fields("-n cp-1,cp-2,cp-3 patch mc"))
	if v := submit(make(chan *PendingCall, 1), newPendingCall(ctx, call, call.Nodes)); v.refusal == nil {
		t.Error("a queued call may run after the shim was closed")
	}
}
