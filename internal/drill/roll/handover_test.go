package roll

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// election passes the VIP to the next node at each request, starting from cp-1.
type election struct {
	*simulation
	moves int
	// rejecting are the nodes on which the VIP is unreachable after a move, and delay is how long it is on the other nodes.
	rejecting []int
	delay     time.Duration
	err       error // the result of each request, although it takes effect
	firstMove time.Time
	// isOwnerOut keeps cp-1 from rejoining the election.
	isOwnerOut bool
}

func (e *election) owner() int {
	if e.isOwnerOut && e.moves > 0 {
		return (e.moves-1)%(e.size-1) + 2
	}
	return e.moves%e.size + 1
}

func (e *election) move(context.Context, *cluster.Snapshot, Resignation) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.acted = append(e.acted, "move")
	if e.moves++; e.moves == 1 {
		e.firstMove = time.Now()
	}
	return e.err
}

func (e *election) apply(s *cluster.Snapshot) {
	snap.MoveVIP(e.owner())(s)
	if e.isVIPDown() {
		snap.VIPUnreachable(s)
	}
}

func (e *election) isVIPDown() bool {
	return e.moves > 0 && (slices.Contains(e.rejecting, e.owner()) || time.Since(e.firstMove) < e.delay)
}

// newRestartingRoll returns a roll that restarts each kube-apiserver.
func (e *election) newRestartingRoll(c *simulation) *Roll {
	e.simulation = c
	c.during(0, forever, e.apply)
	c.command = func(c *simulation, i int) error {
		c.patchAPIServer(i, 10*time.Second)
		return nil
	}
	r := c.newRoll(patch)
	r.Env.MoveVIP = e.move
	return r
}

func TestHandover(t *testing.T) {
	onlyOwner := func(r *Roll) {
		r.All = false
		r.SetLeft("cp-1")
	}
	for name, tt := range map[string]struct {
		election              election
		setUp                 func(*Roll)
		want                  chaos.Result // the default is a pass
		wantActed, wantCaveat string
	}{
		"an earlier node has restarted": {wantActed: "cp-2 cp-3 move cp-1"},
		"the owner is the only node":    {setUp: onlyOwner, wantActed: "cp-1 move"},
		"the new owner is slow":         {election: election{delay: 13 * time.Second}, wantActed: "cp-2 cp-3 move cp-1"},
		"only the former owner serves": {
			election: election{rejecting: []int{2, 3}}, wantActed: "cp-2 cp-3 move move move cp-1", wantCaveat: "did not respond on cp-2 and cp-3",
		},
		"the request fails, but takes effect": {
			election: election{rejecting: []int{2}, err: errInjected}, wantActed: "cp-2 cp-3 move move cp-1", wantCaveat: "did not respond on cp-2,",
		},
		"undo after the command": {
			election: election{rejecting: []int{2, 3}}, setUp: onlyOwner, wantActed: "cp-1 move move move", wantCaveat: "did not respond",
		},
		"the undo fails": {
			election: election{rejecting: []int{1, 2, 3}}, want: chaos.ResultNotRecovered, wantActed: "cp-2 cp-3 move move move",
		},
		"no candidate serves, and the former owner is out": {
			election: election{rejecting: []int{2, 3}, isOwnerOut: true}, want: chaos.ResultNotRecovered, wantActed: "cp-2 cp-3 move move move",
		},
		"no time for an undo": {
			setUp: func(r *Roll) { onlyOwner(r); r.NodeTimeout = 5 * time.Second }, want: chaos.ResultStopped, wantActed: "cp-1",
		},
	} {
		simulate(t, name, func(t *testing.T, c *simulation) {
			r := tt.election.newRestartingRoll(c)
			if tt.setUp != nil {
				tt.setUp(r)
			}
			want := cmp.Or(tt.want, chaos.ResultPass)
			if result, err := c.run(t.Context(), r); result != want || strings.Join(c.acted, " ") != tt.wantActed {
				t.Errorf("result = %s, %v after %q; want %s after %s", result, err, c.acted, want, tt.wantActed)
			}
			if caveats := strings.Join(c.caveats, " "); !strings.Contains(caveats, tt.wantCaveat) || (caveats == "") != (tt.wantCaveat == "") {
				t.Errorf("caveats = %q; want %q", caveats, tt.wantCaveat)
			}
			out := c.outcomes[len(c.outcomes)-1]
			if measuredFrom := r.Env.World.Start.Add(out.FaultAt); tt.election.moves > 0 && measuredFrom.After(tt.election.firstMove) {
				t.Errorf("the measurement began %s after the handover", measuredFrom.Sub(tt.election.firstMove))
			}
			if out.Owner != "cp-1" {
				t.Errorf("old owner = %q; want the owner before the handover", out.Owner)
			}
		})
	}
}

func TestNoHandoverWithoutARestart(t *testing.T) {
	simulate(t, "patch", func(t *testing.T, c *simulation) {
		r := new(election).newRestartingRoll(c)
		c.command = causes(noChange)
		if result, err := c.run(t.Context(), r); result != chaos.ResultPass || strings.Join(c.acted, " ") != allNodes {
			t.Errorf("result = %s, %v after %q; want a pass without a move", result, err, c.acted)
		}
	})
}

func TestInterruptDuringHandover(t *testing.T) {
	simulate(t, "one Ctrl-C lets the undo finish, and spares the node", func(t *testing.T, c *simulation) {
		e := &election{rejecting: []int{2, 3}}
		r := e.newRestartingRoll(c)
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		r.Env.MoveVIP = func(ctx context.Context, s *cluster.Snapshot, m Resignation) error {
			interrupt()
			return e.move(ctx, s, m)
		}
		if result, err := c.run(ctx, r); result != chaos.ResultInterrupted || strings.Join(c.acted, " ") != "cp-2 cp-3 move move move" {
			t.Errorf("result = %s, %v after %q; want an interrupt after the undo", result, err, c.acted)
		}
	})
	simulate(t, "both Ctrl-C arrive during a slow query", func(t *testing.T, c *simulation) {
		e := &election{rejecting: []int{2, 3}}
		r, abandon := e.newRestartingRoll(c), make(chan struct{})
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		collect, slowQueries := r.Env.Collect, 0
		r.Env.Abandon = abandon
		r.Env.Collect = func(ctx context.Context) (chaos.State, error) {
			if e.moves > 0 {
				slowQueries++
			}
			if slowQueries == 2 {
				time.AfterFunc(time.Second, interrupt)
				time.AfterFunc(2*time.Second, func() { close(abandon) })
				<-ctx.Done()
			}
			return collect(ctx)
		}
		_, err := c.run(ctx, r)
		if !strings.Contains(strings.Join(c.progress, "\n"), "Interrupted") {
			t.Errorf("progress = %q; want the first Ctrl-C acknowledged", c.progress)
		}
		owner, hint := c.outcomes[2].NewOwner, usererr.HintOf(err)
		if owner != "cp-2" || !strings.Contains(err.Error(), "cp-2") || !strings.Contains(hint, "vipctl failover") {
			t.Errorf("owner = %q, error = %v, hint = %q; want the dead VIP on cp-2, and its repair", owner, err, hint)
		}
	})
	simulate(t, "a second Ctrl-C does not wait for the request", func(t *testing.T, c *simulation) {
		r, abandon := new(election).newRestartingRoll(c), make(chan struct{})
		r.Env.Abandon = abandon
		r.Env.MoveVIP = func(ctx context.Context, _ *cluster.Snapshot, _ Resignation) error {
			close(abandon)
			<-ctx.Done()
			return ctx.Err()
		}
		if result, err := c.run(t.Context(), r); result != chaos.ResultNotRecovered || !errors.Is(err, errAbandoned) {
			t.Errorf("result = %s, %v; want an abandoned roll", result, err)
		}
		if owner := c.outcomes[2].NewOwner; owner != "" {
			t.Errorf("owner = %q; want none, because no query has followed the request", owner)
		}
	})
}

func TestFaultDuringHandoverEndsTheRoll(t *testing.T) {
	splitBrain := snap.AddAddress(3, "192.0.2.50/32", "eth0")
	for name, tt := range map[string]struct {
		fault    snap.Change
		duration time.Duration
		want     chaos.Result
	}{
		"brief split brain":   {fault: splitBrain, duration: 8 * time.Second, want: chaos.ResultSplitBrain},
		"lasting split brain": {fault: splitBrain, duration: forever, want: chaos.ResultSplitBrain},
		"loss of quorum": {
			fault: together(snap.EtcdStopped(2), snap.EtcdStopped(3), snap.Leaderless(1)), duration: 8 * time.Second, want: chaos.ResultStopped,
		},
		"reboot of another node": {fault: newBoot(3), duration: forever, want: chaos.ResultStopped},
	} {
		simulate(t, name, func(t *testing.T, c *simulation) {
			e := &election{delay: 13 * time.Second}
			r := e.newRestartingRoll(c)
			r.Env.MoveVIP = func(ctx context.Context, s *cluster.Snapshot, m Resignation) error {
				c.mu.Lock()
				c.during(0, tt.duration, tt.fault)
				c.mu.Unlock()
				return e.move(ctx, s, m)
			}
			if result, err := c.run(t.Context(), r); result != tt.want || strings.Join(c.acted, " ") != "cp-2 cp-3 move" {
				t.Errorf("result = %s, %v after %q; want %s before the command for cp-1", result, err, c.acted, tt.want)
			}
			if out := c.outcomes[2]; out.SplitBrain != (tt.want == chaos.ResultSplitBrain) {
				t.Errorf("split brain in the outcome = %t", out.SplitBrain)
			}
		})
	}
}

func TestPlanPromisesOnlyAPossibleHandover(t *testing.T) {
	for name, tt := range map[string]struct {
		command      string
		nodes, roles []string
		want         string
	}{
		"owner follows another node": {command: "./patch {}", nodes: []string{"cp-2", "cp-1"}, want: "first moves"},
		"talosctl on the owner":      {command: patch, nodes: []string{"cp-1"}, want: "first moves"},
		"script on the owner":        {command: "./patch {}", nodes: []string{"cp-1"}, want: "only after the command has exited"},
		"role without etcd access":   {command: "./patch {}", nodes: []string{"cp-2", "cp-1"}, roles: []string{"os:operator"}, want: "os:admin"},
	} {
		simulate(t, name, func(t *testing.T, c *simulation) {
			c.roles = tt.roles
			r := c.newRoll(tt.command)
			r.SetLeft(tt.nodes...)
			if lines := r.DescribeHandovers(c.snapshot()); len(lines) != 1 || !strings.Contains(lines[0], tt.want) {
				t.Errorf("plan = %q; want %q", lines, tt.want)
			}
		})
	}
}
