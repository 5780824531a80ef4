package drillcmd

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/cobrautil"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/drill/clusterlock"
	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/util/statefile"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/pkg/runs"
)

func newRunsCommand(f *factory.Factory) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "runs",
		Short: "List, show and compare past drills and rolls",
		Long: `runs shows the drills and rolls recorded on this host. Without a subcommand,
it lists them. RUN is a run ID, the path of a run directory, or "last": the
newest run, even if it was refused or could not connect. "last" skips dry runs.`,
		Example: `  vipctl runs list
  vipctl runs show last -o markdown
  vipctl runs compare 01KTE2TTB1M9WZKXWGD4FDF6VN last`,
		SuggestionsMinimumDistance: 2,
		Args:                       cobrautil.RejectUnknownCommand,
		RunE:                       func(*cobra.Command, []string) error { return listRuns(f) },
	}
	f.WithOutputFormats(&report.RunList{}, f.MakeInterruptible(cmd))
	cmd.AddCommand(
		f.WithOutputFormats(&report.RunList{}, f.MakeInterruptible(newRunsListCommand(f))),
		f.WithOutputFormats(&report.DrillReport{}, f.MakeInterruptible(newRunsShowCommand(f))),
		f.WithOutputFormats(&report.Comparison{}, f.MakeInterruptible(newRunsCompareCommand(f))),
		f.WithOutputFormats(&report.Analysis{}, f.MakeInterruptible(newRunsAnalyzeCommand(f))),
		newRunsPruneCommand(f),
	)
	return cmd
}

func newRunsListCommand(f *factory.Factory) *cobra.Command {
	return &cobra.Command{
		Use:     "list",
		Short:   "List the runs on this host, newest first",
		Example: "  vipctl runs list\n  vipctl runs list -o json",
		Args:    cobrautil.NoArgs,
		RunE:    func(*cobra.Command, []string) error { return listRuns(f) },
	}
}

func listRuns(f *factory.Factory) error {
	list, unreadable := report.NewRunList(), runs.Unreadable()
	var refused error // the error of the newest run with a refused file
	for _, id := range slices.Backward(runs.All()) {
		run, doc, err := readRun(id)
		if run == nil || errors.Is(err, fs.ErrPermission) {
			continue
		}
		if err == nil || errors.Is(err, fs.ErrNotExist) {
			list.Add(run.ID, run.Began(), run.Unfinished(), doc)
			list.Items[len(list.Items)-1].Running = isRunning(run)
			err = nil
		}
		err = cmp.Or(run.Check(), err)
		if statefile.IsRefused(err) && cmp.Or(unreadable, refused) == nil {
			refused = err
		} else if err != nil {
			f.Streams.Report(err)
		}
	}
	err := cmp.Or(unreadable, refused)
	if err != nil && len(list.Items) == 0 { // an empty list would wrongly suggest that there are no runs
		return err
	}
	return cmp.Or(f.WriteDocument(list), err)
}

// isRunning reports whether a run is disrupting a node now.
func isRunning(run *runs.Run) bool {
	var u runstate.Undo
	return run.Undo(&u) == nil && clusterlock.IsRunning(u)
}

func newRunsShowCommand(f *factory.Factory) *cobra.Command {
	return &cobra.Command{
		Use:   "show RUN",
		Short: "Show the report of a run",
		Long: `show prints the report of a past run. Use -o markdown for a ticket, -o junit
for CI, or -o html for a page with timelines.

If a roll has left a configuration change on a node, show queries that node,
and prints the undo only while the node still has the change.`,
		Example:           "  vipctl runs show last -o wide\n  vipctl runs show last -o markdown",
		Args:              cobrautil.RangeArgs(1, 1, "one run", "last"),
		ValidArgsFunction: completeRuns(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			run, doc, err := readRun(args[0])
			if run != nil && errors.Is(err, fs.ErrNotExist) && !isRunning(run) {
				printUndoOfKilledRoll(cmd.Context(), f, run)
			}
			if err != nil {
				return explainRunError(args[0], run, err)
			}
			if len(doc.Drills) == 0 && f.IsTableOutput() { // the report can be a single error
				f.Streams.Errorf("Run %s disrupted no node. Its result was:", run.ID)
			}
			refreshRoll(cmd.Context(), f, run, doc.Roll)
			return f.WriteDocument(doc)
		},
	}
}

// readRun finds a run and reads its report. If the run has no report, the error wraps fs.ErrNotExist.
func readRun(name string) (*runs.Run, *report.DrillReport, error) {
	run, err := runs.Find(name)
	if err != nil {
		return nil, nil, err
	}
	doc := &report.DrillReport{}
	if err := run.ReadReport(doc); err != nil {
		return run, nil, err
	}
	return run, doc, nil
}

// explainRunError adds a hint to an error from readRun. name is the argument that the user gave, and run is
// nil if the run was not found.
func explainRunError(name string, run *runs.Run, err error) error {
	switch {
	case errors.Is(err, fs.ErrPermission), statefile.IsRefused(err):
		return err
	case run == nil || !errors.Is(err, fs.ErrNotExist):
		return usererr.WithCommandHint(&usererr.UsageError{Err: err}, "to list the runs, run", "vipctl runs list")
	}
	if isRunning(run) {
		return usererr.WithHint(fmt.Errorf("run %s has no report because it is still running", run.ID), "wait for the run to finish")
	}
	err = fmt.Errorf("run %s has no report because the run is still in progress or was interrupted", run.ID)
	if !run.Unfinished() {
		return usererr.WithHint(err, "the journal and samples are in %s", run.Path)
	}
	if name == runs.Last {
		name = run.ID
	}
	return usererr.WithCommandHint(err, "to restore the cluster, run", "vipctl recover "+text.ShellQuote(name))
}

func completeRuns(n int) cobra.CompletionFunc {
	return cobrautil.CompleteArgs(n, func(*cobra.Command) []string { return append(runs.All(), runs.Last) })
}

func newRunsAnalyzeCommand(f *factory.Factory) *cobra.Command {
	return &cobra.Command{
		Use:   "analyze RUN",
		Short: "Recalculate a run's downtime from its stored samples",
		Long: `analyze recalculates a run's downtime from its stored probe samples and lists
any differences from the original report. The run is not modified.`,
		Example:           "  vipctl runs analyze last",
		Args:              cobrautil.RangeArgs(1, 1, "one run", "last"),
		ValidArgsFunction: completeRuns(1),
		RunE: func(_ *cobra.Command, args []string) error {
			run, doc, err := readRun(args[0])
			if err != nil {
				return explainRunError(args[0], run, err)
			}
			stored := &sampleReader{doc: doc}
			var stop func()
			stored.next, stop = iter.Pull2(run.Samples())
			defer stop()
			done := f.Streams.Waiting("Analyzing samples")
			a := report.NewAnalysis(doc, stored.samplesFor)
			done()
			if stored.err != nil && !errors.Is(stored.err, fs.ErrNotExist) { // a refused run has no samples
				return stored.err
			}
			if err := f.WriteDocument(a); err != nil {
				return err
			}
			switch {
			case a.Unknown != "":
				return cli.Exit(cli.ExitInconclusive)
			case len(a.Differences) > 0:
				return cli.Exit(cli.ExitProblemFound)
			}
			return nil
		},
	}
}

// sampleReader reads the stored samples of a run one drill at a time, which limits memory use.
type sampleReader struct {
	doc   *report.DrillReport
	next  func() (runs.Sample, error, bool)
	ahead runs.Sample // the lookahead: the first sample of a later drill
	err   error

	drill  int // the drill that series belongs to
	series *report.Series
}

// samplesFor returns the samples of one prober in one drill. Drills must be requested in ascending order.
func (s *sampleReader) samplesFor(drill int, probe string) []outage.Sample {
	if s.series == nil || drill != s.drill {
		s.drill, s.series = drill, report.NewSeries(s.doc, drill)
		for more := true; more && s.err == nil && s.ahead.Drill <= drill; {
			if s.ahead.Drill == drill {
				s.series.Add(s.ahead.Probe, s.ahead.Judgeable())
			}
			s.ahead, s.err, more = s.next()
		}
	}
	return s.series.Of(probe)
}

func newRunsCompareCommand(f *factory.Factory) *cobra.Command {
	maxRegression := ""
	cmd := &cobra.Command{
		Use:   "compare RUN RUN",
		Short: "Compare the downtime of two runs",
		Long: `compare shows the downtime of each mode in two runs. Downtime varies randomly
within the expected range, so a single round rarely shows a change. With six or
more rounds, compare evaluates the median.`,
		Example: `  vipctl runs compare 01KTE2TTB1M9WZKXWGD4FDF6VN last
  vipctl runs compare before/ after/ --max-regression 20%`,
		Args:              cobrautil.RangeArgs(2, 2, "two runs", "RUN last"),
		ValidArgsFunction: completeRuns(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			percent, err := strconv.ParseFloat(strings.TrimSuffix(maxRegression, "%"), 64)
			if cmd.Flags().Changed("max-regression") && (err != nil || !(percent >= 0)) {
				return usererr.WithHint(usererr.Usagef("--max-regression: %q is not a percentage", maxRegression), "for example, --max-regression 20%%")
			}
			var docs [2]*report.DrillReport
			for i, name := range args {
				var run *runs.Run
				if run, docs[i], err = readRun(name); err != nil {
					return explainRunError(name, run, err)
				}
			}
			c := report.NewComparison(docs[0], docs[1])
			if maxRegression != "" {
				c.ApplyLimit(percent)
			}
			if err := f.WriteDocument(c); err != nil {
				return err
			}
			switch {
			case maxRegression != "" && c.WorseBy(percent):
				return cli.Exit(cli.ExitProblemFound)
			case maxRegression != "" && c.Unclear():
				f.Streams.Errorf("hint: the comparison is inconclusive. Measure the same modes in both runs, with more rounds.")
				return cli.Exit(cli.ExitInconclusive)
			default:
				return nil
			}
		},
	}
	cmd.Flags().StringVar(&maxRegression, "max-regression", "",
		"exit with code 3 if downtime grew by more than this percentage, or with code 7 if the result is inconclusive")
	return cmd
}

func newRunsPruneCommand(f *factory.Factory) *cobra.Command {
	var (
		keep   int
		older  string
		dryRun bool
	)
	cmd := &cobra.Command{
		Use:   "prune --keep N | --older-than AGE",
		Short: "Delete old runs",
		Long: `prune deletes all runs except the newest N, or all runs older than AGE. It keeps
runs that are in progress or that "vipctl recover" may still need.`,
		Example: "  vipctl runs prune --keep 20\n  vipctl runs prune --older-than 90d --dry-run",
		Args:    cobrautil.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var before time.Time
			switch {
			case cmd.Flags().Changed("keep") == cmd.Flags().Changed("older-than"):
				return usererr.WithHint(usererr.Usagef("specify exactly one of --keep and --older-than"), "for example, --keep 20")
			case !cmd.Flags().Changed("keep"):
				age, err := factory.ParseAge("older-than", older)
				if err != nil {
					return err
				}
				keep, before = -1, time.Now().Add(-age)
			case keep < 0:
				return usererr.WithHint(usererr.Usagef("--keep must not be negative, got %d", keep), "for example, --keep 20")
			}
			old := runs.Outdated(keep, before)
			done := "Deleted"
			if dryRun {
				done = "Would delete"
			}
			for _, run := range old {
				if !dryRun {
					if err := run.Remove(); err != nil {
						return err
					}
				}
				f.Streams.Errorf("%s %s (started %s)", done, run.ID, run.Began().Local().Format("2006-01-02 15:04"))
			}
			f.Streams.Errorf("%s %s", done, text.Count(len(old), "run", "runs"))
			return nil
		},
	}
	cmd.Flags().IntVar(&keep, "keep", 0, "number of recent runs to keep")
	cmd.Flags().StringVar(&older, "older-than", "", "delete runs older than this age, such as 90d or 12h")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "list the runs without deleting them")
	return cmd
}
