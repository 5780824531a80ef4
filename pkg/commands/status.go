package commands

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/cobrautil"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/commands/drillcmd"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/pkg/talos"
)

func newStatusCommand(f *factory.Factory) *cobra.Command {
	return &cobra.Command{
		Use:   "status",
		Short: "Get a one-line health summary of one or many clusters",
		Long: `Show one row per cluster, least healthy first: the VIP, its owner, the number of
reachable nodes and healthy etcd members, and the most severe problem. The exit
code is 3 if a check fails, 7 if the result is inconclusive, and 1 if a cluster
cannot be queried.

Use "vipctl doctor" for the impact and fix of each problem, and
"vipctl dashboard" for a live view.`,
		Example: `  vipctl status
  vipctl status --all-contexts`,
		Args: cobrautil.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return showStatus(cmd.Context(), f) },
	}
}

// showStatus queries each selected cluster once and prints one row per cluster.
func showStatus(ctx context.Context, f *factory.Factory) error {
	stop := f.Streams.Waiting("Querying the cluster")
	defer stop()
	names, open := []string{""}, func(string) *factory.Factory { return f }
	if f.Flags.HasMultipleContexts() {
		var err error
		if names, open, err = f.Contexts(); err != nil {
			return err
		}
	}
	clusters := make([]report.ClusterStatus, len(names))
	failed := make([]error, len(names))
	var group errgroup.Group
	group.SetLimit(factory.MaxParallel)
	for i, name := range names {
		group.Go(func() error {
			clusters[i], failed[i] = queryStatus(ctx, open(name), name)
			return ctx.Err()
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	if len(names) == 1 && failed[0] != nil {
		if clusters[0].Nodes == 0 || shouldPrintOnlyError(f, failed[0]) {
			return failed[0]
		}
	}
	doc, code := report.NewStatus(clusters), cli.ExitOK
	for i := range clusters {
		switch {
		case failed[i] != nil:
			code = cli.WorstExitCode(code, cli.ExitFailed)
		case clusters[i].Verdict == checks.Fail:
			code = cli.WorstExitCode(code, cli.ExitProblemFound)
		case clusters[i].IsInconclusive():
			code = cli.WorstExitCode(code, cli.ExitInconclusive)
		}
	}
	stop()
	if code != cli.ExitOK { // a drill may be the cause
		drillcmd.WarnOfUnfinished(f.Streams, "")
	}
	err := f.WriteDocument(doc)
	if file, fileErr := talos.Open(f.Flags.Talosconfig); fileErr == nil && !f.Flags.HasMultipleContexts() && len(file.Contexts()) > 1 {
		f.Streams.Errorf("hint: the talosconfig has %s. Use --all-contexts to show all of them", text.Count(len(file.Contexts()), "context", "contexts"))
	}
	if len(names) == 1 {
		return cmp.Or(err, failed[0], cli.Exit(code))
	}
	printHints(f, names, open, failed)
	return cmp.Or(err, cli.Exit(code))
}

// printHints prints the hint for each context that could not be queried, because its row has only the error.
func printHints(f *factory.Factory, names []string, open func(string) *factory.Factory, failed []error) {
	for i, name := range names {
		if hint := usererr.HintOf(open(name).Flags.Renderer().Hint(failed[i])); hint != "" {
			f.Streams.Errorf("hint: context %s: %s", name, factory.AnnotateSingleContextFlags(hint))
		}
	}
}

// queryStatus returns the status row of one cluster. If the query fails, it returns the error and a row with
// an unknown verdict.
func queryStatus(ctx context.Context, f *factory.Factory, name string) (report.ClusterStatus, error) {
	o, err := f.NewObserver(observer.CollectOptions{Facts: talos.Agents, AllowUnreachable: true})
	if err != nil {
		return report.UnseenCluster(name, err), err
	}
	assessment, err := o.CollectAndConfirm(ctx)
	if assessment == nil {
		return report.UnseenCluster(name, err), err
	}
	row := report.NewClusterStatus(cmp.Or(name, o.Talosconfig.Context), assessment,
		assessment.Problems(factory.ApplySuppressions(o.Settings, assessment.Run(checks.All()))))
	if err != nil { // every Talos node is unreachable, so most facts are unknown
		row.Verdict = checks.Unknown
	}
	return row, err
}
