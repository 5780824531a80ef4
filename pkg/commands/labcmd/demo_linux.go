package labcmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/cobrautil"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/pkg/report"
)

// demoStep is one vipctl command of the demo.
type demoStep struct {
	comment string   // printed above the command
	args    []string // arguments of vipctl
	drill   string   // label in the final table, or empty if the command is not a drill
}

// drillArgs returns the arguments of a drill. The settle time is shorter than the default, which keeps the demo
// under 150s even if the hard failover takes the maximum of 66s.
func drillArgs(mode string) []string {
	return []string{"failover-test", "--mode", mode, "--settle", "5s", "--yes"}
}

var (
	stepsWithoutAgent = []demoStep{
		{comment: "Show which node owns the VIP.", args: []string{"owner"}},
		{comment: "Show etcd membership and quorum.", args: []string{"etcd"}},
		{comment: "Run the preflight checks.", args: []string{"doctor"}},
		{
			comment: "Reboot the VIP owner. The node releases the VIP before shutting down.",
			args:    drillArgs("graceful"),
			drill:   "graceful (reboot)",
		},
		{
			comment: "Cut power to the VIP owner. The VIP is down until its etcd lease expires.",
			args:    drillArgs("hard"),
			drill:   "hard (power cut)",
		},
	}
	stepsWithAgent = []demoStep{
		{
			comment: "Cut power to the VIP owner again. The agent now revokes the etcd lease.",
			args:    drillArgs("hard"),
			drill:   "hard with the agent",
		},
	}
)

func newDemoCommand(s *session) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Run the main commands in a temporary lab and compare failover times",
		Long: `Start a lab with three control plane nodes and run owner, etcd, doctor, and a
graceful and a hard failover-test. Then repeat the hard failover-test in a
second lab that runs the fast failover agent, and compare the three downtimes.

The demo prints each command before running it, needs no input, and takes about
two minutes. It does not use your talosconfig or change the host's network.
The labs and their run records are removed on exit, including after Ctrl-C.`,
		Example: `  vipctl lab demo

  # Shorten the wait for the hard failover
  vipctl lab demo --lease-ttl 5s`,
		Args:              cobrautil.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	spec := lab.Spec{}.Default()
	cmd.Flags().DurationVar(&spec.LeaseTTL, "lease-ttl", spec.LeaseTTL, leaseTTLUsage)
	completeFlags(cmd, nil)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		spec.Name = temporaryLabName(cmd, *s.name)
		if err := spec.Validate(); err != nil {
			return usererr.WithHint(&usererr.UsageError{Err: err}, "run `vipctl lab demo --help` for the valid values")
		}
		ctx, stop := signal.NotifyContext(cmd.Context(), terminalSignals...)
		defer stop()
		return s.runDemo(ctx, spec)
	}
	return cmd
}

// runDemo runs the steps in two labs, without and with the agent, and prints the comparison.
func (s *session) runDemo(ctx context.Context, spec lab.Spec) error {
	s.streams.Errorf("Starting a lab with %d control plane nodes and a %s etcd lease TTL...",
		spec.ControlPlanes, text.Seconds(spec.LeaseTTL))
	withoutAgent, err := s.runSteps(ctx, spec, stepsWithoutAgent)
	if err != nil {
		return err
	}

	s.streams.Errorf("")
	s.streams.Errorf("Starting a second lab with the fast failover agent on every node...")
	spec.Agent = lab.Self
	withAgent, err := s.runSteps(ctx, spec, stepsWithAgent)
	if err != nil {
		return err
	}

	summary := demoSummary{lease: spec.LeaseTTL, drills: append(withoutAgent, withAgent...)}
	fmt.Fprintln(s.streams.Out)
	if err := s.print(report.Table, summary); err != nil {
		return err
	}
	s.printDeletedRunsNotice()
	return cli.Exit(summary.exitCode())
}

// printDeletedRunsNotice explains that the "vipctl runs show" commands that the drills suggested no longer work.
func (s *session) printDeletedRunsNotice() {
	s.streams.Errorf("")
	s.streams.Errorf(`The demo deleted its run records, so "vipctl runs show" cannot open these runs.`)
	s.streams.Errorf("To run a drill and keep its record:")
	s.streams.Errorf("  $ vipctl lab run -- vipctl failover-test --mode graceful --yes")
}

// runSteps starts a lab, runs the steps in it, and removes the lab. It returns the results of the drills.
func (s *session) runSteps(ctx context.Context, spec lab.Spec, steps []demoStep) (drills []demoDrill, err error) {
	var l *demoLab
	startedDrill := false
	defer func() {
		if ctx.Err() != nil {
			err = cli.Exitf(cli.ExitInterrupted, "the demo was interrupted")
		}
		if l != nil {
			s.streams.Status("Stopping the lab")
			err = errors.Join(err, l.remove(context.WithoutCancel(ctx)))
			s.streams.Clear()
		}
		if err != nil && startedDrill {
			s.printDeletedRunsNotice()
		}
	}()

	stopWaiting := s.streams.Waiting("Waiting for the cluster to become healthy")
	l, err = startDemoLab(ctx, spec, s.streams.Color)
	if err == nil {
		err = l.waitUntilHealthy(ctx)
	}
	stopWaiting()
	if err != nil {
		return nil, err
	}

	for _, step := range steps {
		startedDrill = startedDrill || step.drill != ""
		if err := s.runStep(ctx, l, step); err != nil {
			return nil, err
		}
		if step.drill == "" {
			continue
		}
		drill, err := l.lastDrill(ctx)
		if err != nil {
			return nil, err
		}
		drills = append(drills, demoDrill{label: step.drill, Drill: drill})
	}
	return drills, nil
}

// runStep prints the step's command and runs it. An inconclusive drill is not an error, because a busy machine can
// cause one and the remaining steps are still worth running.
func (s *session) runStep(ctx context.Context, l *demoLab, step demoStep) error {
	line := "vipctl " + strings.Join(step.args, " ")
	fmt.Fprintf(s.streams.Out, "\n# %s\n$ %s\n", step.comment, line)
	code, err := l.exec(ctx, step.args, os.Stdout, os.Stderr)
	if err != nil {
		return err
	}
	inconclusiveDrill := step.drill != "" && code == cli.ExitInconclusive
	if code == cli.ExitOK || inconclusiveDrill {
		return nil
	}
	return usererr.WithHint(fmt.Errorf("the demo stopped because `%s` exited with code %d", line, code), busyHint)
}

const busyHint = "if this host is under heavy load, retry when the load is lower"

// demoDrill is a row of the final table.
type demoDrill struct {
	label string
	report.Drill
}

// demoSummary compares the drills of the demo.
type demoSummary struct {
	lease  time.Duration
	drills []demoDrill
}

// Grids implements report.Tabular.
func (s demoSummary) Grids(bool) []report.Grid {
	grid := report.Grid{
		Title:  fmt.Sprintf("Measured failover times with a %s lease:", text.Seconds(s.lease)),
		Header: []string{"DRILL", "FAILOVER", "DOWNTIME", "RESULT"},
	}
	for _, d := range s.drills {
		failover := "-"
		if d.NewOwner != "" {
			failover = d.OldOwner + " -> " + d.NewOwner
		}
		grid.Rows = append(grid.Rows, []string{d.label, failover, d.Downtime.String(), strings.ToUpper(string(d.Result))})
	}
	return []report.Grid{grid}
}

func (s demoSummary) exitCode() cli.ExitCode {
	for _, d := range s.drills {
		if d.Result != chaos.ResultPass {
			return cli.ExitInconclusive
		}
	}
	return cli.ExitOK
}
