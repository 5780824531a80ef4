package commands

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/cobrautil"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/drill/clusterlock"
	"github.com/vipctl/vipctl/internal/drill/settle"
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/health/safety"
	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/pkg/talos"
)

func newCanICommand(f *factory.Factory) *cobra.Command {
	var snapshot snapshotFlags
	var wait time.Duration
	var image string
	cmd := &cobra.Command{
		Use:   "can-i ACTION [NODE]",
		Short: "Check whether it is safe to take a control plane node down",
		Long: `Check whether etcd keeps quorum and the VIP stays available if a control plane
node goes down now. ACTION is reboot, shutdown, upgrade, reset or remove. This
command changes nothing.

The answer is yes (exit code 0), no (3) or cannot tell (7). The output lists
every blocker, or shows where the VIP will move.

Without NODE, all control plane nodes are listed in the recommended order, with
the VIP owner last. To reboot or upgrade them in that order, use "vipctl roll".`,
		Example: `  vipctl can-i reboot cp-2
  vipctl can-i reboot cp-2 --wait 10m
  vipctl can-i upgrade --image factory.talos.dev/metal-installer/ID:v1.14.1`,
		ValidArgsFunction: func(cmd *cobra.Command, args []string, _ string) (offers []cobra.Completion, _ cobra.ShellCompDirective) {
			switch len(args) {
			case 0:
				for _, a := range checks.Actions {
					offers = append(offers, a.Name+"\t"+a.Does)
				}
			case 1:
				offers = f.CompleteNodeNames(cmd)
			}
			return offers, cobra.ShellCompDirectiveNoFileComp
		},
		Args: cobrautil.RangeArgs(1, 2, "ACTION and an optional NODE", "reboot cp-2"),
		RunE: func(cmd *cobra.Command, args []string) error {
			action, err := parseAction(args[0], image)
			if err := cmp.Or(snapshot.validate(cmd), factory.RejectEmpty(cmd.Flags(), "image"), err); err != nil {
				return err
			}
			return runCanI(cmd.Context(), f, &snapshot, action, args[1:], time.Now().Add(wait))
		},
	}
	snapshot.registerFlags(cmd)
	cmd.Flags().DurationVar(&wait, "wait", 0, "how long to wait for the action to become safe")
	cmd.Flags().StringVar(&image, "image", "", "installer image of the upgrade, to also check its version and the talosconfig's role")
	_ = cmd.RegisterFlagCompletionFunc("image", cobra.NoFileCompletions)
	return cmd
}

// runCanI checks whether the action is safe for the named node, or for every node. It repeats the check until
// the answer is yes or the deadline has passed.
func runCanI(ctx context.Context, f *factory.Factory, snapshot *snapshotFlags, action checks.Action, node []string, deadline time.Time) error {
	if warning := safety.UpgradeWarning(action.Image); warning != "" {
		f.Streams.Errorf("warning: %s.", warning)
	}
	stop := f.Streams.Waiting("Querying the cluster")
	defer stop()
	lastReason, settleDeadline := "", time.Now().Add(min(time.Until(deadline), settle.Limit))
	for {
		assessment, live, saveErr := collectSettled(ctx, f, snapshot, settleDeadline)
		if waitForNodes(ctx, f.Streams, deadline, saveErr, &lastReason) {
			settleDeadline = time.Now().Add(min(time.Until(deadline), settle.Limit))
			continue
		}
		if assessment == nil {
			return saveErr
		}
		if action.Image != "" && live != nil {
			action.Roles = strings.Join(live.Talosconfig.Roles(), ",")
		}
		doc, err := evaluatePermissions(f, assessment, action, node)
		if err != nil {
			return &usererr.UsageError{Err: err}
		}
		running := refuseDuringDrill(ctx, live, assessment.Snapshot, doc.Items)
		i := slices.IndexFunc(doc.Items, func(p checks.Permission) bool { return p.Answer != checks.Yes })
		mayBecomeYes := i >= 0 && !doc.Items[i].Never && saveErr == nil
		if mayBecomeYes && waitForRetry(ctx, f.Streams, deadline, doc.Items[i].Node+": "+doc.Items[i].Reason, &lastReason) {
			continue
		}
		var budgetErr error
		if action.Name == safety.Upgrade.Name && live != nil { // live is nil with --from
			doc.Blocking, budgetErr = live.BlockingBudgets(ctx, assessment.Snapshot, nodeNamesOf(doc.Items))
		}
		stop()
		if budgetErr != nil {
			f.Streams.Errorf("warning: %v", budgetErr)
		}
		writeErr := f.WriteDocument(doc)
		printCanIHints(f, live, assessment.Snapshot, action, doc.Items, running)
		return cmp.Or(writeErr, saveErr, cli.Exit(canIExitCode(doc.Items)))
	}
}

// printCanIHints prints the warnings and hints that follow the answer. running identifies a drill or roll in progress, if any.
func printCanIHints(
	f *factory.Factory, live *observer.Observer, snapshot *cluster.Snapshot, action checks.Action, items []checks.Permission, running error,
) {
	if f.Flags.Output == report.Name {
		printUnsafeNodes(f.Streams, items)
	}
	isUpgrade := action.Name == safety.Upgrade.Name
	if isUpgrade {
		printUpgradeHints(f.Streams, snapshot, action.Image, items)
	}
	if running != nil {
		f.Streams.Errorf("hint: %s", usererr.HintOf(remedy.For(snapshot).Hint(running)))
	} else if isUpgrade && live != nil {
		f.Streams.WriteLines(live.KubeconfigHint(snapshot, "check PodDisruptionBudgets"))
	}
}

// printUnsafeNodes warns about the nodes whose answer is not yes, because a pipeline discards the exit code.
func printUnsafeNodes(streams *cli.Streams, items []checks.Permission) {
	for _, p := range items {
		switch p.Answer {
		case checks.No:
			streams.Errorf("warning: %s is not safe for %s (%s): %s", p.Action, p.Node, p.Address, text.OneLine(p.Reason))
		case checks.CannotSay:
			streams.Errorf("warning: %s may not be safe for %s (%s): %s", p.Action, p.Node, p.Address, text.OneLine(p.Reason))
		}
	}
}

// printUpgradeHints prints the fixes of the upgrade blockers, and the image for each schematic unless the user's image is usable.
func printUpgradeHints(streams *cli.Streams, snapshot *cluster.Snapshot, image string, items []checks.Permission) {
	var hints []string
	nodes := map[string][]string{}
	for _, p := range items {
		var fixes []string
		for _, b := range p.Blockers {
			if b.ID == safety.Upgrade.Name || safety.ConcernsImage(b) {
				fixes = append(fixes, b.Fix())
			}
		}
		if n := snapshot.Node(p.Node); n != nil && n.Version.Known() {
			fixes = append(fixes, safety.SuggestImage(image, n))
		}
		for _, fix := range text.Without(fixes, "") {
			hints, nodes[fix] = text.AppendUnique(hints, fix), text.AppendUnique(nodes[fix], p.Node)
		}
	}
	for _, hint := range hints {
		if len(nodes[hint]) < len(items) {
			hint = text.List(nodes[hint]) + ": " + hint
		}
		streams.Errorf("hint: %s", hint)
	}
}

// withoutPossiblyRetiredNodes omits a yes for a node that is still powering off after its reset. Other answers decide the exit code.
func withoutPossiblyRetiredNodes(snapshot *cluster.Snapshot, items []checks.Permission) []checks.Permission {
	etcd := analysis.Analyze(snapshot)
	return slices.DeleteFunc(items, func(p checks.Permission) bool {
		n := snapshot.Node(p.Node)
		return p.Answer == checks.Yes && n != nil && etcd.MayBeRetired(n)
	})
}

func nodeNamesOf(items []checks.Permission) (names []string) {
	for _, p := range items {
		names = append(names, p.Node)
	}
	return names
}

func canIExitCode(items []checks.Permission) (worst cli.ExitCode) {
	codes := cli.VerdictCodes[string]{checks.Yes: cli.ExitOK, checks.No: cli.ExitProblemFound, checks.CannotSay: cli.ExitInconclusive}
	for _, p := range items {
		worst = cli.WorstExitCode(worst, codes.Of(p.Answer))
	}
	return worst
}

// refuseDuringDrill adds a blocker to every item if a drill or roll is running. The returned error identifies the run. The check is skipped if no item is
// allowed or if live is nil, as it is with --from.
func refuseDuringDrill(ctx context.Context, live *observer.Observer, snapshot *cluster.Snapshot, items []checks.Permission) error {
	isYes := func(p checks.Permission) bool { return p.Answer == checks.Yes }
	if live == nil || !slices.ContainsFunc(items, isYes) {
		return nil
	}
	return clusterlock.Restrict(ctx, live.Kube, snapshot, items)
}

// evaluatePermissions evaluates the action for the given node. Without a node, it evaluates the nodes in
// --nodes, or all nodes.
func evaluatePermissions(f *factory.Factory, assessment *checks.Assessment, action checks.Action, node []string) (*report.Permissions, error) {
	doc, err := report.NewPermissions(assessment, action, node...)
	if err != nil {
		return doc, err
	}
	if len(node) == 0 {
		doc.Items = withoutPossiblyRetiredNodes(assessment.Snapshot, doc.Items)
	}
	// Behind a proxy, --nodes lists the nodes to connect to and is not a filter.
	if len(node) > 0 || len(f.Flags.Nodes) == 0 || assessment.Snapshot.Forwarded {
		return doc, nil
	}
	var named []string
	for _, name := range f.Flags.Nodes {
		p, err := assessment.CanI(action, name)
		if err != nil {
			return nil, err
		}
		named = append(named, p.Node)
		if !slices.ContainsFunc(doc.Items, func(listed checks.Permission) bool { return listed.Node == p.Node }) {
			doc.Items = slices.Insert(doc.Items, 0, p) // a retired node is listed only on request
		}
	}
	doc.Items = slices.DeleteFunc(doc.Items, func(p checks.Permission) bool { return !slices.Contains(named, p.Node) })
	return doc, nil
}

func parseAction(name, image string) (checks.Action, error) {
	if image != "" && name != safety.Upgrade.Name {
		return checks.Action{}, usererr.WithCommandHint(usererr.Usagef("--image applies only to an upgrade"), "run", "vipctl can-i upgrade --image IMAGE")
	}
	var names []string
	for _, a := range checks.Actions {
		if a.Name == name {
			a.Image = image
			return a, nil
		}
		names = append(names, a.Name)
	}
	return checks.Action{}, &usererr.UsageError{Err: &checks.UnknownNameError{What: "action", Name: name, Known: names}}
}

// collectSettled is like snapshotFlags.collectOrLoad, but first waits for restarts until the deadline, as drills and rolls do.
func collectSettled(
	ctx context.Context, f *factory.Factory, snapshot *snapshotFlags, deadline time.Time,
) (assessment *checks.Assessment, live *observer.Observer, err error) {
	query := func() (*analysis.Nodes, error) {
		assessment, live, err = snapshot.collectOrLoad(ctx, f, observer.CollectOptions{Facts: talos.Past, QueueIfAdmin: true, EtcdProbes: true})
		if err != nil {
			return nil, err
		}
		return analysis.Analyze(assessment.Snapshot).Nodes, nil
	}
	waitErr := settle.Wait(ctx, deadline, query, func(message string) { f.Streams.Errorf("%s", message) })
	if err == nil && waitErr != nil {
		return nil, nil, waitErr
	}
	return assessment, live, err
}
