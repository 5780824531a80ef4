package drillcmd

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/cobrautil"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/drill/vipmove"
	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/pkg/talos"
)

func newFailoverCommand(f *factory.Factory) *cobra.Command {
	var yes, dryRun bool
	cmd := &cobra.Command{
		Use:   "failover",
		Short: "Move the VIP to the next node now",
		Long: `failover moves the VIP to the next node in the election and reports the
downtime. Use it before maintenance on the VIP owner, or during an outage.
failover refuses if no other node can serve the VIP.

With the os:admin role, failover revokes the VIP owner's etcd lease, which takes
milliseconds. With os:operator, or through a proxy such as Omni, failover
restarts the kubelet on the VIP owner instead, which requires that node to be
up.

To fail over automatically after a crash, see "vipctl agent --help".
To measure the downtime of a reboot or crash, use "vipctl failover-test".`,
		Example: `  vipctl failover --dry-run
  vipctl failover
  vipctl failover --vip 10.5.0.50 --yes`,
		Args: validateFailoverArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !cmd.Flags().Changed("timeout") { // an unreachable node must not prolong the outage
				f.Flags.Timeout = 2 * time.Second
			}
			return moveVIPs(cmd.Context(), f, yes, dryRun)
		},
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "run the checks and show the move without making it")
	cmd.SetFlagErrorFunc(failoverFlagError)
	return cmd
}

// suggestFailoverTest is the hint for a command line that confuses failover with failover-test.
const suggestFailoverTest = `did you mean "vipctl failover-test"?`

// validateFailoverArgs rejects all arguments, and suggests failover-test for "failover test".
func validateFailoverArgs(cmd *cobra.Command, args []string) error {
	if len(args) > 0 && args[0] == "test" {
		return usererr.WithHint(usererr.Usagef("unknown command %q for %q", args[0], cmd.CommandPath()), suggestFailoverTest)
	}
	return cobrautil.NoArgs(cmd, args)
}

// failoverFlagError suggests failover-test for an unknown flag that belongs to that command.
func failoverFlagError(cmd *cobra.Command, err error) error {
	unknown, isUnknown := errors.AsType[*pflag.NotExistError](err)
	if isUnknown && slices.Contains([]string{"mode", "m", "rounds", "max-outage"}, unknown.GetSpecifiedName()) {
		return usererr.WithHint(&usererr.UsageError{Err: err}, suggestFailoverTest)
	}
	return cmd.Parent().FlagErrorFunc()(cmd, err)
}

// moveVIPs moves the VIPs selected by --vip. Without the flag, it moves all VIPs, which must have the same
// owner.
func moveVIPs(ctx context.Context, f *factory.Factory, yes, dryRun bool) error {
	if !yes && !dryRun && !f.Streams.Interactive {
		return missingYesError("move the VIP without a prompt, or --dry-run to preview the move")
	}
	if err := checkFailoverRole(f); err != nil {
		return err
	}
	stop := f.Streams.Waiting("Checking the cluster")
	defer stop()
	o, err := f.NewObserver(observer.CollectOptions{Facts: talos.Everything, QueueIfAdmin: true})
	if err != nil {
		return err
	}
	assessment, err := o.Collect(ctx)
	if err != nil {
		return err
	}
	moves, err := vipmove.Plan(o, assessment)
	if err != nil {
		return err
	}
	stop()
	if len(moves) == 0 {
		return usererr.Refusef("no node has a VIP configured")
	}
	preview, will := report.NewFailover(), "will"
	if dryRun {
		preview.DryRun, will = true, "would"
	}
	for _, m := range moves {
		to := cmp.Or(m.To, "another node")
		f.Streams.Errorf("This %s move %s from %s to %s. Open connections to the VIP %[1]s be dropped.", will, m.VIP.Addr(), m.From, to)
		preview.Moves = append(preview.Moves, report.Move{VIP: m.VIP.Addr().String(), From: m.From, To: m.To})
		if len(m.AlsoOn) > 0 {
			f.Streams.Errorf("warning: the VIP is also assigned to %s and will not be removed from there. Run \"%s\" for details.",
				text.List(m.AlsoOn), o.Renderer().Command("vipctl doctor"))
		}
	}
	if dryRun {
		return f.WriteDocument(preview)
	}
	return executeMoves(ctx, f, moves, yes)
}

// executeMoves prompts for confirmation unless yes is set, and then moves each VIP.
func executeMoves(ctx context.Context, f *factory.Factory, moves []*vipmove.PlannedMove, yes bool) (err error) {
	if !yes {
		answer, err := promptLine(ctx, f.Streams, "Continue? [y/N] ")
		if err != nil {
			return err
		}
		if !slices.Contains([]string{"y", "yes"}, strings.ToLower(answer)) {
			return usererr.WithHint(usererr.Refusef("not confirmed"), "no changes were made. To move the VIP, run the command again and type yes")
		}
	}
	flush := f.Streams.Detach() // a closed output pipe must not end vipctl halfway
	defer flush()
	doc, opts := report.NewFailover(), vipmove.Options{Logf: f.Streams.Errorf, Abandon: f.Interrupts.Abandon}
	for i, m := range moves {
		stop := f.Streams.Waiting("Moving " + m.VIP.Addr().String())
		var done vipmove.Result
		if isFresh := yes && i == 0; isFresh {
			done, err = m.Execute(ctx, opts)
		} else {
			done, err = m.RecheckAndExecute(ctx, opts, i > 0)
		}
		stop()
		if errors.Is(err, talos.ErrServiceMayBeStopped) {
			return &cli.CodeError{Code: cli.ExitNotRecovered, Err: err}
		}
		if err != nil {
			return cmp.Or(ctx.Err(), err)
		}
		doc.Moves = append(doc.Moves, report.Move(done))
		if ctx.Err() != nil { // scripts expect an error document after an interrupt
			f.Streams.Errorf("%s moved from %s to %s.", done.VIP, done.From, done.To)
			return ctx.Err()
		}
	}
	flush()
	return f.WriteDocument(doc)
}

// checkFailoverRole returns an error if the talosconfig permits neither revoking a lease nor restarting a
// kubelet.
func checkFailoverRole(f *factory.Factory) error {
	cfg, err := f.Talosconfig()
	if err != nil {
		return err
	}
	if !observer.HasRole(cfg, "os:admin") && !observer.HasRole(cfg, "os:operator") {
		return usererr.WithHint(usererr.Refusef("failover requires the os:admin or os:operator role, but context %s has %s",
			cfg.Context, strings.Join(cfg.Roles(), ", ")),
			"select a different talosconfig with --talosconfig FILE")
	}
	return nil
}
