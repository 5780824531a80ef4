package drillcmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/agentlog"
	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/factory"
	"github.com/vipctl/vipctl/internal/pause"
	"github.com/vipctl/vipctl/internal/typo"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/config"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/pkg/vip"
)

// failoverOptions are the flags of failover-test.
type failoverOptions struct {
	disturbOptions
	ModeNames  []string
	Modes      []chaos.Mode // by ModeNames
	Rounds     int
	MaxOutages []string
	Objectives map[string]time.Duration // from MaxOutages, by mode; "" is for all others
	Target     string
	Leader     string        // chaos.LeaderOwner, chaos.LeaderOther or "any"
	Cooldown   time.Duration // between two faults; 0 is the lease
}

const anyLeader = "any"

func newFailoverTestCommand(f *factory.Factory, runF func(context.Context, *failoverOptions) error) *cobra.Command {
	opts := &failoverOptions{}
	var modes strings.Builder
	for _, m := range chaos.Modes {
		fmt.Fprintf(&modes, "  %-10s  %s\n", m.Name, m.Does)
	}
	cmd := &cobra.Command{
		Use:   "failover-test --mode MODE[,MODE...]",
		Short: "Trigger a failover and measure how long the VIP is gone",
		Long: `failover-test takes the VIP from its owner, measures how long the address is gone,
and waits for the cluster to recover. The modes:

` + modes.String() + `
The cluster must be healthy before the drill, and is checked again right before the
fault. vipctl names the node and asks you to confirm. Ctrl-C before the fault leaves
everything as it was. After the fault, the first Ctrl-C undoes it and waits for the
cluster to recover; a second one exits at once.

The modes shutdown and hard need the node's power switch in the configuration file. If
vipctl dies, another process switches the node back on. docs/safety.md describes the
other safety measures.`,
		Example: `  # try it on this machine, without a cluster
  vipctl lab run --lease-ttl 5s -- vipctl failover-test --mode graceful,hard --yes

  # see what would happen
  vipctl failover-test --mode graceful --dry-run

  # cut the power three times; each time the VIP must be back within 65 seconds
  vipctl failover-test --mode hard --rounds 3 --max-outage 65s`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := cmp.Or(opts.complete(), factory.RefuseEmpty(cmd.Flags(), choosing...)); err != nil {
				return err
			}
			if runF != nil {
				return runF(cmd.Context(), opts)
			}
			return runFailoverTest(cmd.Context(), f, opts)
		},
	}
	fs := cmd.Flags()
	fs.StringSliceVarP(&opts.ModeNames, "mode", "m", nil, "drills to run, in the order given: "+strings.Join(chaos.ModeNames(), ", "))
	fs.IntVar(&opts.Rounds, "rounds", 1, "how many times to run each mode")
	fs.DurationVar(&opts.Interval, "interval", 20*time.Millisecond, "time between two probes")
	fs.DurationVar(&opts.Timeout, "probe-timeout", 200*time.Millisecond, "how long a probe waits before it counts as failed")
	fs.DurationVar(&opts.Baseline, "baseline", 5*time.Second, "how long the VIP must answer before the fault")
	fs.DurationVar(&opts.Settle, "settle", 15*time.Second, "how long the VIP must answer after the last outage")
	fs.DurationVar(&opts.Outage, "drill-timeout", 150*time.Second, "how long to wait for the VIP to come back")
	fs.DurationVar(&opts.Recovery, "recovery-timeout", 30*time.Minute, "how long to wait for the cluster to recover")
	fs.StringSliceVar(&opts.MaxOutages, "max-outage", nil, "longest outage allowed, for all modes (such as 2s) or for one (such as hard=65s)")
	fs.BoolVar(&opts.DryRun, "dry-run", false, "run every step up to the fault, then stop")
	fs.BoolVarP(&opts.Yes, "yes", "y", false, "do not ask for confirmation")
	fs.StringVar(&opts.Target, "target", "", "node to disturb (default the VIP's owner)")
	fs.StringVar(&opts.Leader, "leader", anyLeader, "which node must lead etcd when the fault is triggered: owner, other or any; needs the role os:admin")
	fs.DurationVar(&opts.Cooldown, "cooldown", 0, "time between two faults (default the lease of the VIP's owner)")
	fs.StringSliceVar(&opts.Accept, "accept", nil, "IDs of the blockers to override, as listed in a refusal")
	_ = cmd.RegisterFlagCompletionFunc("mode", cli.CompleteList(drillModes))
	_ = cmd.RegisterFlagCompletionFunc("target", cli.CompleteList(f.NodeNames))
	_ = cmd.RegisterFlagCompletionFunc("leader", cli.CompleteWord(chaos.LeaderOwner, chaos.LeaderOther, anyLeader))
	_ = cmd.RegisterFlagCompletionFunc("accept", cli.CompleteList(func(*cobra.Command) []string { return checks.Acceptable() }))
	return cmd
}

// choosing are the flags that choose what is disturbed, and which outage is too long. To other commands an empty one is as
// good as none, as with talosctl, but a drill must not fall back on another cluster.
var choosing = []string{"talosconfig", "context", "nodes", "endpoints", "cluster", "siderov1-keys-dir", "kubeconfig", "config", "max-outage", "target"}

// complete validates the flags and fills in the fields that follow from them.
func (o *failoverOptions) complete() error {
	if len(o.ModeNames) == 0 {
		return cli.WithHint(cli.Usagef("--mode is required"), "such as --mode graceful, which reboots the VIP's owner; --help lists all modes")
	}
	for _, name := range o.ModeNames {
		mode, isKnown := chaos.ModeNamed(name)
		if !isKnown {
			return unknownMode("mode", name)
		}
		o.Modes = append(o.Modes, mode)
	}
	if o.Rounds < 1 {
		return cli.WithHint(cli.Usagef("--rounds: %d is less than one round", o.Rounds), "such as --rounds 3")
	}
	for _, d := range []struct {
		flag         string
		value, least time.Duration
	}{
		{"interval", o.Interval, time.Millisecond}, {"probe-timeout", o.Timeout, time.Millisecond},
		{"baseline", o.Baseline, o.Interval}, {"settle", o.Settle, o.Interval},
		{"drill-timeout", o.Outage, time.Second}, {"recovery-timeout", o.Recovery, time.Second},
	} {
		if d.value < d.least {
			return cli.WithHint(cli.Usagef("--%s: %s is too short", d.flag, d.value), "at least %s", d.least)
		}
	}
	if err := checkAccept(o.Accept, checks.Acceptable()); err != nil {
		return err
	}
	switch o.Leader {
	case anyLeader:
		o.Leader = ""
	case chaos.LeaderOwner, chaos.LeaderOther:
	default:
		return cli.WithHint(cli.Usagef("--leader: %q is not owner, other or any", o.Leader), "such as --leader other")
	}
	o.Objectives = map[string]time.Duration{}
	for _, text := range o.MaxOutages {
		mode, value, found := strings.Cut(text, "=")
		if !found {
			mode, value = "", text
		}
		d, err := time.ParseDuration(value)
		if err != nil || d <= 0 {
			return cli.WithHint(cli.Usagef("--max-outage: %q is not a positive duration", text), "such as 2s, or hard=65s")
		}
		if mode != "" && !slices.Contains(chaos.ModeNames(), mode) {
			return unknownMode("max-outage", mode)
		}
		o.Objectives[mode] = d
	}
	return nil
}

// checkAccept rejects IDs that --accept cannot override.
func checkAccept(names, acceptable []string) error {
	for _, name := range names {
		if !slices.Contains(acceptable, name) {
			return cli.WithHint(cli.Usagef("--accept: %q is not an overridable blocker", name), "one or more of %s", strings.Join(acceptable, ", "))
		}
	}
	return nil
}

func unknownMode(flag, name string) error {
	return cli.WithHint(cli.Usagef("--%s: unknown mode %q", flag, name), "%s", typo.Hint(name, chaos.ModeNames()))
}

// runFailoverTest runs one drill after the other until one ends the run. Between two faults it waits for the cooldown: by
// then, the lease of a crashed node has expired and no longer delays the election.
func runFailoverTest(ctx context.Context, f *factory.Factory, opts *failoverOptions) error {
	if err := opts.canConfirm(f.Streams); err != nil {
		return err
	}
	if slices.ContainsFunc(opts.Modes, func(m chaos.Mode) bool { return m.CutsPower }) {
		opts.outlives = chaos.CutLimit
	}
	return disturb(ctx, f, opts.disturbOptions, false, func(ctx context.Context, d *disturbance) error {
		drills := opts.drills(d.Settings)
		if err := d.announce(ctx, drills, report.Plan(d.doc.VIP, d.first, drills)); err != nil {
			return err
		}
		cooldown := cmp.Or(opts.Cooldown, d.first.Timing.Lease, vip.DefaultLease)
		for i, drill := range drills {
			if len(drills) > 1 {
				d.streams.Errorf("")
				d.streams.Errorf("Drill %d of %d: %s", i+1, len(drills), drill.Mode.Name)
			}
			if err := d.prepare(ctx, &drill); err != nil {
				return err
			}
			out := drill.Run(ctx)
			out.Agent = d.agentMove(ctx, out)
			d.add(out)
			if isLast := i == len(drills)-1; isLast || out.Result.Stops() {
				return nil
			}
			if drill.DryRun {
				continue
			}
			stop := d.streams.Waiting("waiting for the lease to expire before the next drill")
			err := pause.For(ctx, time.Until(d.clock.Start.Add(out.FaultAt+cooldown)))
			stop()
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// drills returns the selected drills in order. They have no World yet.
func (o *failoverOptions) drills(cfg *config.Config) (drills []chaos.Drill) {
	for _, mode := range o.Modes {
		for round := range o.Rounds {
			drills = append(drills, chaos.Drill{
				Mode: mode, Round: round + 1, Limits: o.Limits, DryRun: o.DryRun,
				Target: o.Target, Leader: o.Leader,
				Objective: cmp.Or(o.Objectives[mode.Name], o.Objectives[""], time.Duration(cfg.Objectives[mode.Name])),
			})
		}
	}
	return drills
}

// agentMove finds the move of the VIP in the logs of the agents, nil if none moved it or if the logs cannot be read.
func (d *disturbance) agentMove(ctx context.Context, out chaos.Outcome) *chaos.AgentMove {
	if out.FaultAt == 0 || out.NewOwner == out.Owner {
		return nil
	}
	// A move that was logged before the fault belongs to an earlier drill. The margin covers clock skew.
	const margin = 2 * time.Second
	faultAt := d.clock.Start.Add(out.FaultAt + checks.Assess(d.first.Snapshot).ClockAhead())
	for _, n := range d.first.Snapshot.Nodes {
		if !n.Agent.Value {
			continue
		}
		moves, _ := d.Talos.AgentMoves(ctx, n)
		if m, ok := agentlog.Find(agentlog.Since(moves, faultAt.Add(-margin)), d.vip, out.Owner, faultAt); ok {
			return &chaos.AgentMove{Node: n.Name, Gone: m.Gone, Reason: m.Reason}
		}
	}
	return nil
}

func drillModes(*cobra.Command) (words []string) {
	for _, m := range chaos.Modes {
		words = append(words, m.Name+"\t"+m.Does)
	}
	return words
}
