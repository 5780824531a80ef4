package roll

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

var (
	oldSchematic = strings.Repeat("a", 64)
	newSchematic = strings.Repeat("b", 64)
)

const (
	patch    = "talosctl -n {} patch machineconfig"
	reboot   = "talosctl -n {} reboot"
	upgrade  = "talosctl -n {} upgrade --image registry.example/installer"
	allNodes = "cp-2 cp-3 cp-1"
)

// causes returns a command whose effect on its node is immediate and permanent.
func causes(change func(i int) snap.Change) func(*simulation, int) error {
	return func(c *simulation, i int) error {
		c.during(0, forever, change(i))
		return nil
	}
}

// rebootsInto returns a command that reboots its node. The change applies from the new boot.
func rebootsInto(change func(i int) snap.Change) func(*simulation, int) error {
	return func(c *simulation, i int) error {
		c.reboot(i, change(i))
		return nil
	}
}

func noChange(int) snap.Change { return func(*cluster.Snapshot) {} }

func release(tag string) func(int) snap.Change {
	return func(i int) snap.Change { return snap.SetTalosReleaseOnMetal(i, tag) }
}

func misspelledEtcdFlag(i int) snap.Change { return snap.SetEtcdArgument(i, "electoin-timeout") }

// rejectedSetting makes a controller that the next boot needs fail on node i.
func rejectedSetting(i int) snap.Change {
	return snap.EditNode(i, func(n *cluster.Node) {
		n.FailingControllers = cluster.Got([]cluster.ControllerFailure{{
			Controller: "k8s.ControlPlaneStaticPodController", Error: `unknown field "maxPod"`, Count: 5, First: time.Now().Add(-time.Minute), Last: time.Now(),
		}})
	})
}

func newMemberID(i int) snap.Change {
	return func(s *cluster.Snapshot) {
		s.Nodes[i-1].Etcd.Value.MemberID = "b" + snap.MemberID(i)
		for _, n := range s.Each() {
			if n.Members.Known() {
				n.Members.Value[i-1].ID = "b" + snap.MemberID(i)
			}
		}
	}
}

// from returns a set-up that applies a change after a delay.
func from(delay time.Duration, change snap.Change) func(*simulation) {
	return func(c *simulation) { c.during(delay, forever, change) }
}

type rollCase struct {
	setUp   func(*simulation)
	command string
	effect  func(*simulation, int) error
	accept  []string

	want        chaos.Result
	wantActed   string
	wantErr     string
	wantCaveat  string // "" for no caveats
	wantTimeout bool   // the roll waits for the whole node timeout
}

func runCases(t *testing.T, cases map[string]rollCase) {
	for name, tt := range cases {
		simulate(t, name, func(t *testing.T, c *simulation) {
			c.command = tt.effect
			if tt.setUp != nil {
				tt.setUp(c)
			}
			result, err := c.run(t.Context(), c.newRoll(tt.command, tt.accept...))
			if result != tt.want || !strings.Contains(fmt.Sprint(err), cmp.Or(tt.wantErr, "<nil>")) {
				t.Errorf("result = %s, %v; want %s, %q", result, err, tt.want, tt.wantErr)
			}
			if acted := strings.Join(c.acted, " "); acted != tt.wantActed {
				t.Errorf("acted on %q; want %q", acted, tt.wantActed)
			}
			if caveats := strings.Join(c.caveats, " "); !strings.Contains(caveats, tt.wantCaveat) || (tt.wantCaveat == "") != (caveats == "") {
				t.Errorf("caveats = %q; want %q", caveats, tt.wantCaveat)
			}
			if took := time.Since(snap.TestTime); (took >= nodeTimeout) != tt.wantTimeout {
				t.Errorf("the roll took %s; want a timeout: %t", took, tt.wantTimeout)
			}
		})
	}
}

// No restart may be pending or in progress when the roll acts on the next node, or ends.
func TestRollWaitsForTheKubelet(t *testing.T) {
	testenv.RaceOnlyNightly(t)
	for name, tt := range map[string]struct {
		delay        time.Duration
		isUnreadable bool
	}{
		"early poll":      {delay: 2 * time.Second},
		"late poll":       {delay: 22 * time.Second},
		"slow kubelet":    {delay: 3 * time.Minute},
		"unreadable pods": {delay: 22 * time.Second, isUnreadable: true},
	} {
		simulate(t, name, func(t *testing.T, c *simulation) {
			if tt.isUnreadable {
				c.during(0, forever, snap.ForEachNode(func(i int) snap.Change {
					return snap.EditNode(i, func(n *cluster.Node) { n.StaticPods = snap.Missing[[]cluster.StaticPod](cluster.Unauthorized) })
				}))
			}
			var readyAt time.Time
			requireReady := func() {
				if early := time.Until(readyAt); early > 0 {
					t.Errorf("the roll proceeded %s before the kube-apiserver was ready", early)
				}
			}
			c.command = func(c *simulation, i int) error {
				requireReady()
				c.patchAPIServer(i, tt.delay)
				readyAt = time.Now().Add(tt.delay + 42*time.Second)
				return nil
			}
			if result, err := c.run(t.Context(), c.newRoll(patch)); result != chaos.ResultPass || (len(c.caveats) > 0) != tt.isUnreadable {
				t.Errorf("result = %s, %v, %q; want a pass, with caveats only for unreadable pods", result, err, c.caveats)
			}
			requireReady()
		})
	}
}

func TestRollProgress(t *testing.T) {
	simulate(t, "reboot stages", func(t *testing.T, c *simulation) {
		r := c.newRoll("")
		r.All = false
		r.SetLeft("cp-3", "192.0.2.3")
		c.run(t.Context(), r)
		want := []string{"Rebooting cp-3", "cp-3 is shutting down", "cp-3 is rebooting", "etcd is starting on cp-3", "kube-apiserver is starting on cp-3"}
		if !slices.Equal(c.progress, want) || !slices.Equal(r.Done(), []string{"cp-3"}) {
			t.Errorf("progress = %q, done = %q; want %q", c.progress, r.Done(), want)
		}
	})
	simulate(t, "unknown node", func(t *testing.T, c *simulation) {
		r := c.newRoll("")
		r.All = false
		r.SetLeft("cp-9")
		if _, err := c.run(t.Context(), r); !errors.As(err, new(*checks.UnknownNameError)) {
			t.Errorf("error = %v; want an UnknownNameError", err)
		}
	})
	simulate(t, "dry run", func(t *testing.T, c *simulation) {
		r := c.newRoll("")
		r.DryRun = true
		if result, _ := c.run(t.Context(), r); result != chaos.ResultPass || len(c.acted)+len(c.saved) > 0 || len(r.Left()) != 3 {
			t.Errorf("result = %s, acted on %q, saved %q; want a pass that changes nothing", result, c.acted, c.saved)
		}
	})
	simulate(t, "Ctrl-C", func(t *testing.T, c *simulation) {
		ctx, interrupt := context.WithCancel(t.Context())
		time.AfterFunc(10*time.Second, interrupt)
		r := c.newRoll("")
		if _, err := c.run(ctx, r); !errors.Is(err, context.Canceled) || !slices.Equal(r.Done(), []string{"cp-2"}) {
			t.Errorf("error = %v, done = %q; want an interrupt after cp-2", err, r.Done())
		}
	})
}

func TestAcceptedQuorumLossPredictsNoFailover(t *testing.T) {
	for name, size := range map[string]int{"one node": 1, "two nodes": 2, "three nodes": 3} {
		simulate(t, name, func(t *testing.T, c *simulation) {
			c.size = size
			c.command = func(c *simulation, i int) error {
				c.during(0, forever, snap.EditNode(i, func(n *cluster.Node) { n.BootID = cluster.Got("second") }))
				return nil
			}
			if result, err := c.run(t.Context(), c.newRoll("talosctl -n {} reboot", "quorum")); result != chaos.ResultPass {
				t.Fatalf("result = %s, %v; want a pass", result, err)
			}
			keepsQuorum := size == 3
			for _, out := range c.outcomes {
				if (out.Predicted.Basis != "") != keepsQuorum {
					t.Errorf("%s: predicted %+v; want a prediction: %t", out.Target, out.Predicted, keepsQuorum)
				}
			}
			if strings.Contains(strings.Join(c.caveats, " "), "--accept quorum") == keepsQuorum {
				t.Errorf("caveats = %q; want the accepted downtime only below three nodes", c.caveats)
			}
		})
	}
}
