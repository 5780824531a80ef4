package drillcmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli/cobrautil"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/drill/drillenv"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/timeout"
	"github.com/vipctl/vipctl/internal/util/typo"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/internal/util/wrap"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/config"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/pkg/vip"
)

// failoverOptions are the flags of failover-test.
type failoverOptions struct {
	Session    drillenv.Options // the flags that roll has too
	ModeNames  []string
	Modes      []chaos.Mode // parsed from ModeNames
	Rounds     int
	MaxOutages []string
	Objectives map[string]time.Duration // parsed from MaxOutages, by mode; the key "" is the default
	Target     string
	Leader     string        // chaos.LeaderOwner, chaos.LeaderOther or "any"
	Cooldown   time.Duration // minimum time between faults; 0 means the lease TTL
}

const anyLeader = "any"

func newFailoverTestCommand(f *factory.Factory, runF func(context.Context, *failoverOptions) error) *cobra.Command {
	opts := &failoverOptions{}
	var modes strings.Builder
	for _, m := range chaos.Modes {
		fmt.Fprintf(&modes, "  %-10s  %s\n", m.Name, wrap.Text(m.Does, 80, 14))
	}
	cmd := &cobra.Command{
		Use:        "failover-test [--mode MODE[,MODE...]]",
		Short:      "Trigger a failover and measure the downtime",
		SuggestFor: []string{"drill"},
		Long: `failover-test runs a drill: it disrupts the VIP owner, measures how long the
VIP is down, and waits for the cluster to recover.

Modes:
` + modes.String() + `
The cluster must pass preflight checks at the start and again just before the
fault. vipctl shows the target node and asks for confirmation.

Before the fault, Ctrl-C exits without disrupting a node. After the fault, the
first Ctrl-C reverts the fault and waits for the cluster to recover. A second
Ctrl-C exits immediately.

The shutdown and hard modes use the node's power controller in the config file.
If vipctl crashes, a background process powers the node back on. Without a
controller, the hard mode tells you when to cut and restore the power, which
requires a terminal and no --yes. For the other safeguards, see
https://github.com/vipctl/vipctl/blob/main/docs/safety.md`,
		Example: `  # Try it in a local lab, without a cluster
  vipctl lab run --lease-ttl 5s -- vipctl failover-test -m graceful,hard --yes

  # Preview a graceful drill
  vipctl failover-test --dry-run

  # Compare a reboot with a power cut
  vipctl failover-test --mode graceful,hard

  # Repeat a mode: reboot twice, and then cut power once
  vipctl failover-test --mode graceful,graceful,hard

  # Cut power three times, and fail if any downtime exceeds 65s
  vipctl failover-test --mode hard --rounds 3 --max-outage 65s`,
		Args: cobrautil.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			opts.Session.HasOperator = f.Streams.Interactive && !opts.Session.Yes
			showsPlanFirst := !opts.Session.Yes && (f.Streams.Interactive || opts.Session.DryRun)
			if showsPlanFirst && !cmd.Flags().Changed("mode") {
				opts.ModeNames = []string{"graceful"}
			}
			if err := cmp.Or(opts.validateAndDerive(), factory.RejectEmpty(cmd.Flags(), nonEmptyFlags...)); err != nil {
				return err
			}
			if runF != nil {
				return runF(cmd.Context(), opts)
			}
			opts.Session.HasProbeFlags = cmd.Flags().Changed("interval") || cmd.Flags().Changed("probe-timeout")
			return runFailoverTest(cmd.Context(), f, opts)
		},
	}
	opts.registerFlags(cmd, f)
	return cmd
}

func (o *failoverOptions) registerFlags(cmd *cobra.Command, f *factory.Factory) {
	fs, limits := cmd.Flags(), &o.Session.Limits
	fs.StringSliceVarP(&o.ModeNames, "mode", "m", nil,
		"modes to run, in the order given: "+strings.Join(chaos.ModeNames(), ", ")+
			". A mode can be repeated (default: graceful, but required with --yes)")
	fs.IntVar(&o.Rounds, "rounds", 1, "number of times to run each mode")
	fs.DurationVar(&limits.Interval, "interval", 20*time.Millisecond, "interval between probes")
	fs.DurationVar(&limits.Timeout, "probe-timeout", timeout.Connect, "timeout for each TCP probe")
	fs.DurationVar(&limits.Baseline, "baseline", 5*time.Second, "how long the VIP must be reachable before the fault")
	fs.DurationVar(&limits.Settle, "settle", 15*time.Second,
		"how long the VIP must stay reachable after the last outage. Use 50s to wait until idle watches recover")
	fs.DurationVar(&limits.Outage, "drill-timeout", 150*time.Second, "how long to wait for the VIP to become reachable again, and for a manual power cut")
	fs.DurationVar(&limits.Recovery, "recovery-timeout", 30*time.Minute, "how long to wait for the cluster to recover")
	fs.StringSliceVar(&o.MaxOutages, "max-outage", nil,
		"maximum allowed downtime, as DURATION for all modes or MODE=DURATION for one mode (default: the objectives in the config file, if any)")
	fs.BoolVar(&o.Session.DryRun, "dry-run", false, "run the checks without injecting a fault")
	fs.BoolVarP(&o.Session.Yes, "yes", "y", false, "skip the confirmation prompt")
	fs.StringVar(&o.Target, "target", "", "node to disrupt (default: the VIP owner)")
	fs.StringVar(&o.Leader, "leader", anyLeader,
		"move etcd leadership before the fault to the VIP owner (owner), to another node (other), or not at all (any). Moving requires the os:admin role")
	fs.DurationVar(&o.Cooldown, "cooldown", 0, "minimum time between faults (default: the TTL of the VIP owner's etcd lease)")
	fs.StringSliceVar(&o.Session.Accept, "accept", nil, "IDs of the blockers to override, as listed in a refusal")
	_ = cmd.RegisterFlagCompletionFunc("mode", cobrautil.CompleteSequence(modeCompletions))
	_ = cmd.RegisterFlagCompletionFunc("target", cobrautil.CompleteList(f.CompleteNodeNames))
	_ = cmd.RegisterFlagCompletionFunc("leader", cobrautil.CompleteWord(chaos.LeaderOwner, chaos.LeaderOther, anyLeader))
	_ = cmd.RegisterFlagCompletionFunc("accept", cobrautil.CompleteList(func(*cobra.Command) []string { return checks.Acceptable() }))
}

// nonEmptyFlags are the flags that select what to disrupt and how much downtime to accept. Like talosctl,
// other commands treat an empty value as unset. A drill rejects an empty value, because it must not fall back
// to a different cluster.
var nonEmptyFlags = []string{"talosconfig", "context", "nodes", "endpoints", "cluster", "siderov1-keys-dir", "kubeconfig", "config", "max-outage", "target"}

// validateAndDerive validates the flags and sets the fields that are derived from them.
func (o *failoverOptions) validateAndDerive() error {
	if len(o.ModeNames) == 0 {
		return usererr.WithHint(usererr.Usagef("--mode is required with --yes or without a terminal"),
			"for example, --mode graceful reboots the VIP owner. See --help for all modes")
	}
	for _, name := range o.ModeNames {
		mode, isKnown := chaos.ModeNamed(name)
		if !isKnown {
			return unknownModeError("mode", name)
		}
		o.Modes = append(o.Modes, mode)
	}
	if o.Rounds < 1 {
		return usererr.WithHint(usererr.Usagef("--rounds must be at least 1, got %d", o.Rounds), "for example, --rounds 3")
	}
	limits := o.Session.Limits
	for _, d := range []struct {
		flag         string
		value, least time.Duration
	}{
		{"interval", limits.Interval, time.Millisecond}, {"probe-timeout", limits.Timeout, time.Millisecond},
		{"baseline", limits.Baseline, limits.Interval}, {"settle", limits.Settle, limits.Interval},
		{"drill-timeout", limits.Outage, time.Second}, {"recovery-timeout", limits.Recovery, time.Second},
	} {
		if d.value < d.least {
			return usererr.WithHint(usererr.Usagef("--%s: %s is too short", d.flag, text.ExactDuration(d.value)),
				"the minimum is %s", text.ExactDuration(d.least))
		}
	}
	if err := validateAcceptFlag(o.Session.Accept, checks.Acceptable()); err != nil {
		return err
	}
	switch o.Leader {
	case anyLeader:
		o.Leader = ""
	case chaos.LeaderOwner, chaos.LeaderOther:
	default:
		return usererr.WithHint(usererr.Usagef("--leader must be owner, other or any, got %q", o.Leader), "for example, --leader other")
	}
	o.Objectives = map[string]time.Duration{}
	for _, limit := range o.MaxOutages {
		mode, value, found := strings.Cut(limit, "=")
		if !found {
			mode, value = "", limit
		}
		d, err := time.ParseDuration(value)
		if err != nil || d <= 0 {
			return usererr.WithHint(usererr.Usagef("--max-outage: %q is not a positive duration", limit), "for example, 2s or hard=65s")
		}
		if mode != "" && !slices.Contains(chaos.ModeNames(), mode) {
			return unknownModeError("max-outage", mode)
		}
		o.Objectives[mode] = d
	}
	return nil
}

// validateAcceptFlag rejects IDs that --accept cannot override.
func validateAcceptFlag(names, acceptable []string) error {
	for _, name := range names {
		if !slices.Contains(acceptable, name) {
			return usererr.WithHint(usererr.Usagef("--accept: %q is not an overridable blocker", name), "valid values are %s", strings.Join(acceptable, ", "))
		}
	}
	return nil
}

func unknownModeError(flag, name string) error {
	return usererr.WithHint(usererr.Usagef("--%s: unknown mode %q", flag, name), "%s", typo.Hint(name, chaos.ModeNames()))
}

// runFailoverTest runs the drills in sequence until all are done or a result stops the run. Between faults it
// waits for the cooldown, so that the lease of a crashed node expires and cannot delay the next election.
func runFailoverTest(ctx context.Context, f *factory.Factory, opts *failoverOptions) error {
	if err := requireTerminalOrYesFlag(opts.Session, f.Streams); err != nil {
		return err
	}
	if slices.ContainsFunc(opts.Modes, func(m chaos.Mode) bool { return m.CutsPower }) {
		opts.Session.LeaseDuration = chaos.CutLimit
	}
	return runSession(ctx, f, opts.Session, func(ctx context.Context, d *session) error {
		opts.Session.Limits = d.env.Options.Limits
		drills := opts.buildDrills(d.env.Observer.Settings)
		if err := d.confirmDrills(ctx, drills); err != nil {
			return err
		}
		cooldown := cmp.Or(opts.Cooldown, d.initial.Timing.Lease, vip.DefaultLease)
		for i, drill := range drills {
			if len(drills) > 1 {
				d.streams.Errorf("")
				d.streams.Errorf("Drill %d of %d: %s", i+1, len(drills), drill.Mode.Name)
			}
			if err := d.prepare(ctx); err != nil {
				return err
			}
			drill.World, drill.Abandon = d.newWorld(), d.abandon
			out := drill.Run(ctx)
			out.Agent = d.env.FindAgentMove(ctx, d.initial.Snapshot, out)
			d.recordOutcome(ctx, out)
			if isLast := i == len(drills)-1; isLast || out.Result.Stops() {
				return nil
			}
			if drill.DryRun {
				continue
			}
			if err := d.coolDown(ctx, out.FaultAt+cooldown-d.env.Clock.Now()); err != nil {
				return err
			}
		}
		return nil
	})
}

// confirmDrills runs the preflight checks, and has the user confirm the plan.
func (d *session) confirmDrills(ctx context.Context, drills []chaos.Drill) error {
	stop := d.streams.Waiting("Running preflight checks")
	accepted, err := d.env.CheckDrills(ctx, d.initial, drills)
	stop()
	if err != nil {
		return err
	}
	target, _ := chaos.SelectTarget(drills[0], d.initial) // CheckDrills has found the target
	if !d.env.Options.Yes && !d.env.Options.DryRun {
		drills[0].Confirmed = target.Name
	}
	plan := report.Plan(d.doc.VIP, d.initial, drills)
	cutsPower := slices.ContainsFunc(drills, func(drill chaos.Drill) bool { return drill.Mode.CutsPower })
	if cutsPower && slices.ContainsFunc(d.initial.Snapshot.Nodes, d.env.IsManual) {
		plan = append(plan, "You cut and restore the power of a node that has no power controller. Wait for the prompt.")
	}
	return d.confirmPlan(ctx, target.Name, plan, accepted)
}

// coolDown prints the remaining cooldown and waits until the next drill may start.
func (d *session) coolDown(ctx context.Context, remaining time.Duration) error {
	if rounded := remaining.Round(time.Second); rounded > 0 {
		d.progress.print(time.Now(), fmt.Sprintf("Waiting %s before the next drill (--cooldown)", text.Seconds(rounded)))
		defer d.streams.Clock(time.Now(), clockIndent+"Cooling down ", " of "+text.Seconds(rounded))()
	}
	return pause.For(ctx, remaining)
}

// buildDrills returns the requested drills in order. The caller must still set their World.
func (o *failoverOptions) buildDrills(cfg *config.Config) (drills []chaos.Drill) {
	for _, mode := range o.Modes {
		for round := range o.Rounds {
			drills = append(drills, chaos.Drill{
				Mode: mode, Round: round + 1, Limits: o.Session.Limits, DryRun: o.Session.DryRun,
				Target: o.Target, Leader: o.Leader,
				Objective: cmp.Or(o.Objectives[mode.Name], o.Objectives[""], time.Duration(cfg.Objectives[mode.Name])),
			})
		}
	}
	return drills
}

func modeCompletions(*cobra.Command) (words []string) {
	for _, m := range chaos.Modes {
		words = append(words, m.Name+"\t"+m.Does)
	}
	return words
}
