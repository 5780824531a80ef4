package commands

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/docs"
	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/cobrautil"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/commands/drillcmd"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/pkg/talos"
	"github.com/vipctl/vipctl/pkg/vip"
)

// doctorOptions are the flags of doctor.
type doctorOptions struct {
	checks.Choice
	selected []checks.Check // the checks that Choice selects
	snapshotFlags
	FailOn string // warn or fail
	All    bool
	Wait   time.Duration
	Since  string
	period time.Duration // the parsed value of Since, or 0 without --since
	// warnsOfRuns is true until the first query of a single cluster, which shows whether a stopped roll has left a change.
	warnsOfRuns bool
}

func newDoctorCommand(f *factory.Factory) *cobra.Command {
	opts := &doctorOptions{}
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Diagnose problems, or check the cluster before maintenance",
		Long: `Check the control plane nodes, the VIP, the Kubernetes API servers and etcd. Each
problem is reported with its check ID, its impact and a fix, root causes first.
A check never passes if its data could not be read.

Use --all to list every check, and "vipctl doctor explain ID" to read about one.

Use --since to find out what happened earlier. It adds a timeline of reboots,
restarts, etcd elections, VIP moves, and the warnings and errors in the node
logs, and states the period that each log covers.

Use --save to write the collected data to a file (a vipctl snapshot), and --from
to analyze that file later without contacting the cluster.

To suppress a check, add it to the configuration file with a reason and an
expiry date.`,
		Example: `  vipctl doctor
  vipctl doctor --all
  vipctl doctor explain etcd-learners
  vipctl doctor --since 24h
  vipctl doctor --wait 5m
  vipctl doctor --only vip-one-owner,etcd-quorum
  vipctl doctor -o json --save snapshot.json
  vipctl doctor --from snapshot.json`,
		SuggestFor: []string{"check", "health"},
		Args:       cobrautil.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := opts.parse(cmd); err != nil {
				return err
			}
			isLive := !cmd.Flags().Changed("from")
			if opts.warnsOfRuns = isLive && !f.Flags.HasMultipleContexts(); isLive && !opts.warnsOfRuns {
				drillcmd.WarnOfUnfinished(f.Streams, "")
			}
			return runQuery(cmd.Context(), f, report.KindDoctor, opts.run)
		},
	}
	fs := cmd.Flags()
	fs.StringSliceVar(&opts.Only, "only", nil, "run only the checks with these IDs")
	fs.StringSliceVar(&opts.Skip, "skip", nil, "skip the checks with these IDs")
	fs.StringSliceVar(&opts.Categories, "category", nil, "run only the checks in these categories")
	fs.StringVar(&opts.FailOn, "fail-on", "fail", "lowest severity that causes exit code 3: warn or fail")
	fs.BoolVar(&opts.All, "all", false, "list the result of every check")
	fs.DurationVar(&opts.Wait, "wait", 0, "how long to wait for the checks to pass")
	fs.StringVar(&opts.Since, "since", "", "also print a timeline of this period, such as 30m, 24h or 7d")
	opts.registerFlags(cmd)
	for flag, complete := range map[string]cobra.CompletionFunc{
		"only": cobrautil.CompleteList(completeCheckIDs), "skip": cobrautil.CompleteList(completeCheckIDs),
		"category": cobrautil.CompleteList(completeCheckCategories), "wait": cobra.NoFileCompletions,
		"fail-on": cobrautil.CompleteWord("warn", "fail"), "since": cobrautil.CompleteWord("1h", "24h", "7d"),
	} {
		_ = cmd.RegisterFlagCompletionFunc(flag, complete)
	}
	cmd.AddCommand(newExplainCommand(f))
	return cmd
}

// parse validates the flags and sets the fields that derive from them.
func (opts *doctorOptions) parse(cmd *cobra.Command) (err error) {
	opts.FailOn = strings.ToLower(opts.FailOn) // accept FAIL and WARN, as the output spells them
	if opts.FailOn != "warn" && opts.FailOn != "fail" {
		return usererr.WithHint(usererr.Usagef("--fail-on: unknown status %q", opts.FailOn), "use warn or fail")
	}
	if err := opts.validate(cmd); err != nil {
		return err
	}
	if opts.selected, err = checks.Choose(opts.Choice); err != nil {
		if areCategories(opts.Only...) {
			return usererr.WithHint(&usererr.UsageError{Err: err}, "to select a category of checks, use --category")
		}
		return &usererr.UsageError{Err: err}
	}
	if !cmd.Flags().Changed("since") {
		return nil
	}
	if opts.period, err = factory.ParseAge("since", opts.Since); err == nil && opts.period == 0 {
		return usererr.WithHint(usererr.Usagef("--since: the period must be longer than zero"), "use a value such as 30m, 24h or 7d")
	}
	return err
}

func areCategories(names ...string) bool {
	_, err := checks.Choose(checks.Choice{Categories: names})
	return len(names) > 0 && err == nil
}

// newExplainCommand returns the command that prints the documentation of a check. The command works offline.
func newExplainCommand(f *factory.Factory) *cobra.Command {
	return &cobra.Command{
		Use:   "explain ID",
		Short: "Describe a check and the impact of its failure",
		Example: `  vipctl doctor explain etcd-learners
  vipctl doctor explain vip-segment`,
		Args:              cobrautil.RangeArgs(1, 1, "one check ID", "vip-segment"),
		ValidArgsFunction: cobrautil.CompleteArgs(1, completeCheckIDs),
		RunE: func(_ *cobra.Command, args []string) error {
			if _, err := checks.Choose(checks.Choice{Only: args}); err != nil {
				return suggestExplanation(&usererr.UsageError{Err: err}, args[0])
			}
			for i, id := range checks.ResolveID(args[0]) {
				if i > 0 {
					fmt.Fprintln(f.Streams.Out)
				}
				if err := writeMarkdownAsText(f.Streams.Out, f.Streams.Width(), checkDocumentation(id)); err != nil {
					return err
				}
			}
			return nil
		},
	}
}

// checkDocumentation returns the documentation of a check as Markdown. A section starts with the check's title, which
// on its own would read like a result.
func checkDocumentation(id string) string {
	all := checks.All()
	title := all[slices.IndexFunc(all, func(c checks.Check) bool { return c.ID == id })].Title
	return "The `" + id + "` check verifies that " + title + docs.CheckSection(id)[len(title):]
}

// run checks one cluster. With --wait, it repeats the checks until they pass.
func (opts *doctorOptions) run(ctx context.Context, f *factory.Factory) (*report.DoctorReport, cli.ExitCode, error) {
	settings, err := f.Config()
	if err != nil {
		return nil, 0, err
	}
	// A saved snapshot includes the VIP history, because it may be read with --since later.
	query := observer.CollectOptions{Facts: talos.Past, AllowUnreachable: true, EtcdProbes: true, VIPHistory: opts.period > 0 || opts.Save != ""}
	lastReason := ""
	for deadline := time.Now().Add(opts.Wait); ; {
		assessment, live, err := opts.collectOrLoad(ctx, f, query)
		if opts.warnsOfRuns {
			opts.warnsOfRuns = false
			var snapshot *cluster.Snapshot
			if assessment != nil {
				snapshot = assessment.Snapshot
			}
			drillcmd.WarnOfRuns(ctx, f.Streams, live, snapshot)
		}
		if waitForNodes(ctx, f.Streams, deadline, err, &lastReason) {
			continue
		}
		if assessment == nil {
			return nil, 0, err
		}
		results := factory.ApplySuppressions(settings, assessment.Run(opts.selected))
		doc := report.NewDoctor(assessment, results, opts.All)
		if opts.period > 0 {
			doc.Timeline = assessment.Timeline(opts.period)
		}
		code := opts.exitCode(assessment, doc.Verdict, doc.Problems)
		reason := "none of the checks could be evaluated"
		if len(doc.Problems) > 0 {
			reason = doc.Problems[0].What
		}
		if code == cli.ExitOK || err != nil || !waitForRetry(ctx, f.Streams, deadline, reason, &lastReason) {
			if live != nil && slices.ContainsFunc(assessment.Snapshot.Nodes, requiresCredentials) {
				doc.Hint = live.KubeconfigHint(assessment.Snapshot, "verify that the kube-apiservers are ready")
			}
			deferToRunningDrill(ctx, live, assessment.Snapshot, doc)
			return doc, code, err // err is set if --save failed or every Talos node is unreachable
		}
	}
}

func (opts *doctorOptions) exitCode(assessment *checks.Assessment, verdict checks.Status, problems []checks.Problem) cli.ExitCode {
	isSplitBrain := func(v checks.VIP) bool { return v.Verdict == vip.SplitBrain }
	switch {
	case verdict == checks.Fail && slices.ContainsFunc(assessment.VIPs, isSplitBrain):
		return cli.ExitSplitBrain
	case verdict == checks.Fail, verdict == checks.Warn && opts.FailOn == "warn":
		return cli.ExitProblemFound
	case slices.ContainsFunc(problems, checks.Problem.IsInconclusive):
		return cli.ExitInconclusive
	}
	return cli.ExitOK
}

// deferToRunningDrill replaces the fixes while a drill or roll is running, because a repair would interfere with the run.
// live is nil with --from.
func deferToRunningDrill(ctx context.Context, live *observer.Observer, snapshot *cluster.Snapshot, doc *report.DoctorReport) {
	if live == nil || doc.Verdict == checks.Pass {
		return
	}
	running := drillcmd.Running(ctx, live, snapshot)
	if running == nil {
		return
	}
	for i := range doc.Problems {
		if p := &doc.Problems[i]; p.Severity != string(checks.Note) {
			p.Do = []string{"Make no repair now, because " + running.Error() + ".", "Let that run finish, or stop it with Ctrl-C. Then run doctor again."}
			p.Commands, p.Alternatives = []string{}, nil
		}
	}
}

// requiresCredentials reports whether a node's kube-apiserver rejected the request for /readyz.
func requiresCredentials(n cluster.Node) bool {
	return n.APIServer.Value.Status == http.StatusUnauthorized
}

// waitForRetry sleeps for one poll interval and prints reason if it differs from *lastReason. It returns
// false without sleeping if the next poll would start after the deadline. If ctx is canceled, waitForRetry
// returns true early, and the next poll reports the cancellation.
func waitForRetry(ctx context.Context, streams *cli.Streams, deadline time.Time, reason string, lastReason *string) bool {
	if time.Now().Add(observer.PollInterval).After(deadline) {
		return false
	}
	if !text.EqualExceptDurations(reason, *lastReason) {
		streams.Errorf("Waiting: %s", reason)
		*lastReason = reason
	}
	_ = pause.For(ctx, observer.PollInterval)
	return true
}

// waitForNodes calls waitForRetry if err means that no node responds yet. Otherwise it returns false.
func waitForNodes(ctx context.Context, streams *cli.Streams, deadline time.Time, err error, lastReason *string) bool {
	reason := observer.DescribeOutage(err)
	return reason != "" && waitForRetry(ctx, streams, deadline, reason, lastReason)
}

func completeCheckIDs(*cobra.Command) (words []string) {
	for _, c := range checks.All() {
		words = append(words, c.ID+"\t"+c.Title)
	}
	return words
}

func completeCheckCategories(*cobra.Command) (words []string) {
	for _, c := range checks.All() {
		words = append(words, string(c.Category))
	}
	return slices.Compact(words)
}
