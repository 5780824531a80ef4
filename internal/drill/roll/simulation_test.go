package roll

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vipctl/vipctl/internal/drill/clusterlock"
	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/health/regression"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// simulation is a cluster whose state is a function of time, for use in a synctest bubble. At first, cp-1 owns the VIP and
// is the etcd leader.
type simulation struct {
	size    int
	effects []effect
	// applyProfile, if set, changes each snapshot after the effects.
	applyProfile snap.Change
	// command is the roll's command for node i. It runs after commandTime, unless the roll terminates it first.
	command     func(c *simulation, i int) error
	commandTime time.Duration
	roles       []string // of the talosconfig
	noReboot    bool
	// offline and unrenewable are the periods in which queries and Lease renewals fail, relative to the start.
	offline, unrenewable [2]time.Duration

	// queryTimeout is how long a query takes while a node is unreachable.
	queryTimeout time.Duration

	isSuspended atomic.Bool
	mu          sync.Mutex // serializes the command with the queries
	acted       []string   // the nodes for which a reboot or the command took effect
	saved       []byte
	progress    []string
	outcomes    []chaos.Outcome
	caveats     []string
	prompts     []string // the nodes before which the roll required a confirmation
}

// effect is a change that applies for a period.
type effect struct {
	from, until time.Time
	change      snap.Change
}

const forever = 1000 * time.Hour

// during applies a change for a period that is relative to now.
func (c *simulation) during(from, until time.Duration, change snap.Change) {
	c.effects = append(c.effects, effect{from: time.Now().Add(from), until: time.Now().Add(until), change: change})
}

func (c *simulation) snapshot() *cluster.Snapshot {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := snap.Healthy(c.size)
	s.TakenAt = time.Now()
	for i := range s.LeaderLeases {
		s.LeaderLeases[i].RenewedAt = s.TakenAt
	}
	for _, n := range s.Each() {
		n.ID, n.BootID, n.Schematic = "id-"+n.Name, cluster.Got("first"), cluster.Got(oldSchematic)
		running := cluster.APIServerPod{Phase: "Running", Ready: true, StartedAt: snap.TestTime.Add(-time.Hour)}
		n.StaticPods = cluster.Got([]cluster.StaticPod{{Name: "kube-apiserver", Status: running}, {Name: "kube-scheduler", Status: running}})
	}
	for _, e := range c.effects {
		if !s.TakenAt.Before(e.from) && s.TakenAt.Before(e.until) {
			e.change(s)
		}
	}
	if c.applyProfile != nil {
		c.applyProfile(s)
	}
	return s
}

// reboot reboots node i. The changes apply from the new boot.
func (c *simulation) reboot(i int, changes ...snap.Change) {
	const down, booted = 5 * time.Second, 40 * time.Second
	bootedAt := time.Now().Add(booted)
	if i == 1 {
		c.during(0, forever, snap.MoveVIP(2))
		c.during(0, forever, snap.ForEachNode(func(j int) snap.Change { return snap.SetEtcdLeader(j, "a2") }))
	}
	c.during(0, down, snap.SetStage(i, cluster.Stage{Stage: "rebooting"}))
	c.during(down, booted, snap.PoweredOff(i))
	c.during(booted, forever, snap.EditNode(i, func(n *cluster.Node) {
		if n.Reachable.Known() {
			n.BootID, n.BootTime = cluster.Got(bootedAt.String()), cluster.Got(bootedAt)
			n.Kernel = cluster.Got(cluster.Kernel{BootedAt: bootedAt, Uptime: time.Since(bootedAt).Seconds()})
		}
	}))
	c.during(booted, booted+10*time.Second, snap.EtcdStopped(i))
	c.during(booted, booted+20*time.Second, portClosed(i))
	for _, change := range changes {
		c.during(booted, forever, change)
	}
}

// The indexes of the static pods.
const (
	apiServerPod = iota
	schedulerPod
)

// patchAPIServer changes the kube-apiserver manifest of node i. The kubelet acts after delay.
func (c *simulation) patchAPIServer(i int, delay time.Duration) {
	changedAt := time.Now()
	started := delay + 30*time.Second
	c.during(0, forever, editPod(i, apiServerPod, func(p *cluster.StaticPod) { p.ChangedAt = changedAt }))
	c.during(delay, started+12*time.Second, portClosed(i))
	c.during(started, forever, editPod(i, apiServerPod, func(p *cluster.StaticPod) { p.Status.StartedAt = changedAt.Add(started) }))
}

// failUntilRepaired applies a change until the roll has acted on node i.
func (c *simulation) failUntilRepaired(i int, change snap.Change) {
	c.during(0, forever, func(s *cluster.Snapshot) {
		if !slices.Contains(c.acted, snap.NodeName(i)) {
			change(s)
		}
	})
}

func editPod(i, pod int, edit func(*cluster.StaticPod)) snap.Change {
	return snap.EditNode(i, func(n *cluster.Node) {
		if n.StaticPods.Known() {
			edit(&n.StaticPods.Value[pod])
			n.StaticPod.Value = n.StaticPods.Value[apiServerPod].Status
		}
	})
}

// portClosed makes the kube-apiserver of node i refuse connections, also on the VIP.
func portClosed(i int) snap.Change {
	refused := cluster.APIServer{Reason: cluster.Refused, Error: "connection refused"}
	return func(s *cluster.Snapshot) {
		snap.SetNodeResponse(i, refused)(s)
		if _, isOwner := s.Nodes[i-1].Holds(snap.TestVIP); isOwner {
			snap.SetVIPResponse(refused)(s)
		}
	}
}

func podCrashLooping(i, pod int) snap.Change {
	return func(s *cluster.Snapshot) {
		ended := cluster.ContainerEnd{Reason: "Error", ExitCode: 1, StartedAt: s.TakenAt, At: s.TakenAt}
		editPod(i, pod, func(p *cluster.StaticPod) {
			p.Status = cluster.APIServerPod{Phase: "Running", Restarts: 2, Ended: ended}
		})(s)
		if pod == apiServerPod {
			portClosed(i)(s)
		}
	}
}

func kubeletCrashLooping(i int) snap.Change {
	return snap.EditNode(i, func(n *cluster.Node) {
		now := time.Now()
		n.Services.Value[1] = cluster.Service{ID: "kubelet", State: "Running", Since: now, EndedAt: cluster.TimesOf(now, now, now)}
	})
}

// simulatedNode is the Talos API of node i.
type simulatedNode struct {
	chaos.TalosAPI
	c *simulation
	i int
}

func (n simulatedNode) Reboot(context.Context, string) error {
	n.c.acted = append(n.c.acted, snap.NodeName(n.i))
	n.c.reboot(n.i)
	return nil
}

func numberOf(n cluster.Node) int { return int(n.Addr.As4()[3]) }

func (c *simulation) startCommand(ctx context.Context, n cluster.Node) (<-chan error, error) {
	exited := make(chan error, 1)
	go func() {
		err := pause.For(ctx, c.commandTime)
		for err == nil && c.isSuspended.Load() {
			err = pause.For(ctx, 100*time.Millisecond)
		}
		err = cmp.Or(err, ctx.Err())
		if err == nil {
			c.mu.Lock()
			c.acted = append(c.acted, snap.NodeName(numberOf(n)))
			err = c.command(c, numberOf(n))
			c.mu.Unlock()
		}
		exited <- err
	}()
	return exited, nil
}

// configReader reads the configuration of a node that has staged none.
type configReader func(cluster.Node) ([]byte, error)

func (read configReader) MachineConfig(_ context.Context, n cluster.Node) ([]byte, error) {
	return read(n)
}

func (read configReader) PersistentMachineConfig(_ context.Context, n cluster.Node) ([]byte, error) {
	return read(n)
}

func isNow(period [2]time.Duration) bool {
	now := time.Since(snap.TestTime)
	return period[0] <= now && now < period[1]
}

func (c *simulation) env() Env {
	return Env{
		World: chaos.World{
			Start: time.Now(),
			Talos: func(n cluster.Node) chaos.TalosAPI { return simulatedNode{c: c, i: numberOf(n)} },
			ArmRecovery: func(context.Context, chaos.Drill, chaos.State, cluster.Node) (func(), error) {
				if isNow(c.unrenewable) {
					return func() {}, clusterlock.ErrNotRenewed
				}
				return func() {}, nil
			},
			Observe: func(context.Context, chaos.State, string) chaos.Observation {
				return chaos.Observation{Moments: func() []chaos.Moment { return nil }}
			},
			Journal: func(e chaos.Event) error {
				if e.Detail != "" {
					c.progress = append(c.progress, e.Detail)
				}
				return nil
			},
		},
		VIPs:  []netip.Addr{snap.TestVIP},
		Roles: c.roles,
		Collect: func(ctx context.Context) (chaos.State, error) {
			if isNow(c.offline) {
				return chaos.State{}, errors.New("network is unreachable")
			}
			a := checks.Assess(c.snapshot())
			if slices.ContainsFunc(a.Snapshot.Nodes, func(n cluster.Node) bool { return !n.Reachable.Known() }) {
				time.Sleep(c.queryTimeout)
			}
			if len(a.VIPs) == 0 {
				return chaos.State{Snapshot: a.Snapshot}, nil
			}
			if len(a.VIPs[0].Owners) > 1 {
				return chaos.State{Snapshot: a.Snapshot}, chaos.ErrSplitBrain
			}
			return chaos.State{Snapshot: a.Snapshot, Owner: a.VIPs[0].Owner}, ctx.Err()
		},
		Configs: configReader(func(cluster.Node) ([]byte, error) { return nil, errors.New("permission denied") }),
		ReadLayout: func(context.Context, cluster.Node) (cluster.ConfigLayout, error) {
			return cluster.ConfigLayout{}, errors.New("permission denied")
		},
		MoveVIP: func(context.Context, *cluster.Snapshot, Resignation) error {
			return errors.New("etcd is unreachable")
		},
		ProbeEndpoint: func(_ context.Context, _ *cluster.Snapshot, endpoint string) regression.EndpointProbe {
			if endpoint == loadBalancer {
				return regression.EndpointProbe{Server: cluster.Got(cluster.APIServer{Answered: true, Status: 200})}
			}
			return regression.EndpointProbe{Server: cluster.Got(noRoute)}
		},
		Confirm: func(_ context.Context, next string, _ []regression.Problem) error {
			c.prompts = append(c.prompts, next)
			return nil
		},
		ProtectCommand: func() {},
		StartCommand:   c.startCommand,
		SuspendCommand: func(isSuspended bool) bool {
			c.isSuspended.Store(isSuspended)
			return true
		},
		Save: func(p runstate.Progress) (err error) {
			c.saved, err = json.Marshal(p)
			return err
		},
		OnOutcome: func(out chaos.Outcome, caveats []string) {
			c.outcomes, c.caveats = append(c.outcomes, out), append(c.caveats, caveats...)
		},
	}
}

const nodeTimeout = 10 * time.Minute

// newRoll returns a roll of all nodes. A command that contains "patch" does not reboot. The text after "sh -c" is one
// argument.
func (c *simulation) newRoll(command string, accept ...string) *Roll {
	r := &Roll{Env: c.env(), All: true, NodeTimeout: nodeTimeout}
	r.Command, r.NoReboot, r.Accept = strings.Fields(command), c.noReboot || strings.Contains(command, "patch"), accept
	if wrapper, script, isScript := strings.Cut(command, "sh -c "); isScript {
		r.Command = append(strings.Fields(wrapper), "sh", "-c", script)
	}
	return r
}

// continuedRoll returns the roll that --continue would load.
func (c *simulation) continuedRoll(t *testing.T) *Roll {
	t.Helper()
	r := &Roll{Env: c.env(), NodeTimeout: nodeTimeout, Continue: true}
	if err := json.Unmarshal(c.saved, &r.Progress); err != nil {
		t.Fatal(err)
	}
	return r
}

// run plans and runs a roll, and returns the result and error of its last node.
func (c *simulation) run(ctx context.Context, r *Roll) (chaos.Result, error) {
	if _, _, err := r.Plan(ctx); err != nil {
		return chaos.ResultRefused, err
	}
	if err := r.Run(ctx); err != nil {
		return chaos.ResultInterrupted, err
	}
	last := c.outcomes[len(c.outcomes)-1]
	return last.Result, last.Err
}

// simulate runs a subtest with a cluster of three nodes, at the time of the test snapshots.
func simulate(t *testing.T, name string, test func(*testing.T, *simulation)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(time.Until(snap.TestTime))
			test(t, &simulation{size: 3, commandTime: 100 * time.Millisecond})
		})
	})
}
