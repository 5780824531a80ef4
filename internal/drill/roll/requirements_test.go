package roll

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// stateWith returns the current state of the cluster with the changes that are not nil.
func (c *simulation) stateWith(changes ...snap.Change) *state {
	s := c.snapshot()
	together(changes...)(s)
	return newState(chaos.State{Snapshot: s})
}

// stepAfter returns a step for cp-2 whose command has just exited. existing applies before and after the command, and
// change only afterwards. Both may be nil.
func (c *simulation) stepAfter(command string, existing, change snap.Change) *step {
	s := c.newRoll(command).newStep("cp-2", 1)
	t := &s.turn
	t.latest = c.stateWith(existing)
	t.before, t.node = t.latest, t.latest.Snapshot.Node("cp-2")
	t.known = t.knownProblems(t.node)
	s.SetAttempt("cp-2", &runstate.Attempt{Node: t.node, Problems: t.known})
	s.Record("cp-2").Change, s.out.Phase = &runstate.Change{}, chaos.Verifying
	s.latest = c.stateWith(existing, change)
	t.earlier, t.latest, t.phase, t.exitedAt = s.Attempt(), s.latest, converging, time.Now()
	return s
}

// turnAfter returns the turn of stepAfter.
func (c *simulation) turnAfter(command string, existing, change snap.Change) *turn {
	return &c.stepAfter(command, existing, change).turn
}

func together(changes ...snap.Change) snap.Change {
	return func(s *cluster.Snapshot) {
		for _, change := range changes {
			if change != nil {
				change(s)
			}
		}
	}
}

func newBoot(i int) snap.Change {
	return snap.EditNode(i, func(n *cluster.Node) { n.BootID = cluster.Got("second") })
}

func shuttingDown(i int) snap.Change { return snap.SetStage(i, cluster.Stage{Stage: "rebooting"}) }

func unlisted(i int) snap.Change {
	return func(s *cluster.Snapshot) { s.Nodes = slices.Delete(s.Nodes, i-1, i) }
}

func TestFirstUnmetCondition(t *testing.T) {
	portFiltered := snap.SetNodeResponse(2, cluster.APIServer{Reason: cluster.NoConnection, Error: "timed out"})
	podUnready := snap.SetAPIServerPodPhase(2, "Running")
	versionUnknown := snap.EditNode(2, func(n *cluster.Node) { n.Version = snap.Missing[cluster.Version](cluster.Silent) })
	podsUnknown := snap.EditNode(2, func(n *cluster.Node) { n.StaticPods = snap.Missing[[]cluster.StaticPod](cluster.Unauthorized) })
	podsUnreported := snap.ForEachNode(func(i int) snap.Change { return snap.APIServerPodUnknown(i, cluster.Absent) })
	podReplaced := editPod(2, apiServerPod, func(p *cluster.StaticPod) { p.ChangedAt, p.Status.StartedAt = snap.TestTime, snap.TestTime })
	for name, tt := range map[string]struct {
		command          string
		existing, change snap.Change
		isRunning        bool
		wantMessage      string // part of the message, or "" if all conditions are met
		wantLimit        time.Duration
	}{
		"node is not listed": {
			command: reboot, change: unlisted(2),
			wantMessage: "rebooting",
		},
		"node is off after a patch": {
			command: patch, change: snap.PoweredOff(2),
			wantMessage: "unreachable",
		},
		"etcd restarts after a patch": {
			command: patch, change: snap.EtcdStopped(2),
			wantMessage: "etcd is starting", wantLimit: chaos.RebootLimit,
		},
		"etcd stops before the reboot": {
			command: reboot, change: snap.EtcdStopped(2),
			wantMessage: awaitingChecks, wantLimit: chaos.RebootLimit,
		},
		"another node fails": {
			command: patch, change: snap.EtcdStopped(3),
			wantMessage: awaitingChecks, wantLimit: chaos.RebootLimit,
		},
		"crash loop after a patch": {
			command: patch, change: kubeletCrashLooping(2),
			wantMessage: "crash-looping", wantLimit: restartLimit,
		},
		"crash loop after a reboot": {
			command: reboot, change: together(newBoot(2), kubeletCrashLooping(2)),
			wantMessage: "crash-looping", wantLimit: chaos.RebootLimit,
		},
		"crash loop that the command may still repair": {
			command: patch, change: kubeletCrashLooping(2), isRunning: true,
			wantMessage: "kubelet is starting",
		},
		"version is unknown": {
			command: reboot, change: together(newBoot(2), versionUnknown),
			wantMessage: awaitingChecks, wantLimit: chaos.RebootLimit,
		},
		"port is filtered": {
			command: patch, existing: portFiltered,
		},
		"port is filtered, and the pod is unready": {
			command: patch, existing: together(portFiltered, podUnready),
			wantMessage: "kube-apiserver", wantLimit: restartLimit,
		},
		"port is filtered, and etcd is still down": {
			command: patch, existing: together(portFiltered, snap.EtcdStopped(2)),
			wantMessage: "etcd", wantLimit: restartLimit,
		},
		"port is still closed": {
			command: patch, existing: portClosed(2),
			wantMessage: "kube-apiserver", wantLimit: restartLimit,
		},
		"pods are unknown after a reboot": {
			command: reboot, existing: podsUnknown, change: newBoot(2),
		},
		"no node reports its pods": {
			command: patch, existing: podsUnreported,
			wantMessage: "static pods", wantLimit: chaos.RebootLimit,
		},
		"new pod may be from an earlier change": {
			command: patch, change: podReplaced,
			wantMessage: "static pods", wantLimit: chaos.RebootLimit,
		},
		"known problem of a renamed node": {
			command: patch, existing: snap.SetCampaigningLinks(2), change: snap.EditNode(2, func(n *cluster.Node) { n.Name = "renamed" }),
		},
	} {
		simulate(t, name, func(t *testing.T, c *simulation) {
			s := c.turnAfter(tt.command, tt.existing, tt.change)
			if tt.isRunning {
				s.phase = acting
			}
			got := s.evaluate(nil)
			if (got == nil) != (tt.wantMessage == "") {
				t.Fatalf("unmet condition = %+v; want the message %q", got, tt.wantMessage)
			}
			if got != nil && (!strings.Contains(got.message, tt.wantMessage) || got.limit != tt.wantLimit) {
				t.Errorf("unmet condition = %+v; want the message %q and the limit %s", got, tt.wantMessage, tt.wantLimit)
			}
		})
	}
}

func TestOnlyNewFailuresOfOtherNodesAreHazards(t *testing.T) {
	for name, tt := range map[string]struct {
		existing, change snap.Change
		want             bool
	}{
		"kube-apiserver fails":            {change: portClosed(3), want: true},
		"node shuts down":                 {change: shuttingDown(3), want: true},
		"etcd is partitioned":             {change: snap.Partitioned(1, 3), want: true},
		"target fails":                    {change: snap.EtcdStopped(2)},
		"target is not listed":            {change: unlisted(2)},
		"target is off":                   {change: together(snap.PoweredOff(2), portClosed(3))},
		"target is shutting down":         {change: together(shuttingDown(2), portClosed(3))},
		"target has rebooted":             {change: together(newBoot(2), portClosed(3))},
		"target joins a known failure":    {existing: portClosed(3), change: portClosed(2)},
		"failed node loses its scheduler": {existing: snap.EtcdStopped(3), change: podCrashLooping(3, schedulerPod)},
	} {
		simulate(t, name, func(t *testing.T, c *simulation) {
			if err := c.turnAfter(reboot, tt.existing, tt.change).findHazard(); (err != nil) != tt.want {
				t.Errorf("hazard = %v; want one: %t", err, tt.want)
			}
		})
	}
	simulate(t, "a patch has hazards only while it runs", func(t *testing.T, c *simulation) {
		s := c.turnAfter(patch, nil, portClosed(3))
		if err := s.findHazard(); err != nil {
			t.Errorf("hazard after the command = %v; want none", err)
		}
		s.phase = acting
		if s.findHazard() == nil {
			t.Error("no hazard while the command runs")
		}
	})
}

func TestCommandKeepsRunningOnceTheTargetIsGoingDown(t *testing.T) {
	simulate(t, "another node reboots", func(t *testing.T, c *simulation) {
		s := *c.turnAfter(reboot, nil, nil)
		s.phase = acting
		query := queried{state: c.stateWith(shuttingDown(2), newBoot(3))}
		s, _ = s.next(time.Now(), query)
		s, fx := s.next(time.Now(), query)
		if s.failure == nil || s.phase != acting || fx.terminate {
			t.Errorf("failure = %v, phase = %d, effects = %+v; want a failure, and a running command", s.failure, s.phase, fx)
		}
	})
}

func TestFailedStepDoesNotRequireAReboot(t *testing.T) {
	simulate(t, "node is undisrupted", func(t *testing.T, c *simulation) {
		s := c.turnAfter(reboot, nil, nil)
		s.failure = errInjected
		if unmet := s.evaluate(nil); unmet != nil {
			t.Errorf("unmet condition = %+v; want none", unmet)
		}
	})
}
