package commands

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/cobrautil"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/commands/drillcmd"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/pkg/talos"
)

func newCanICommand(f *factory.Factory) *cobra.Command {
	var snapshot snapshotFlags
	var wait time.Duration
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
  vipctl can-i upgrade`,
		ValidArgsFunction: func(cmd *cobra.Command, args []string, _ string) (offers []cobra.Completion, _ cobra.ShellCompDirective) {
			switch len(args) {
			case 0:
				for _, a := range checks.Actions {
					offers = append(offers, a.Name+"\t"+a.Does)
				}
			case 1:
				offers = f.NodeNames(cmd)
			}
			return offers, cobra.ShellCompDirectiveNoFileComp
		},
		Args: cobrautil.Args(1, 2, "ACTION and an optional NODE", "reboot cp-2"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := snapshot.check(cmd); err != nil {
				return err
			}
			return canI(cmd.Context(), f, &snapshot, args, time.Now().Add(wait))
		},
	}
	snapshot.bind(cmd)
	cmd.Flags().DurationVar(&wait, "wait", 0, "how long to wait for the action to become safe")
	return cmd
}

// canI checks whether the named node, or every node, can take the action now. With --wait, it does so until the answer is
// yes.
func canI(ctx context.Context, f *factory.Factory, snapshot *snapshotFlags, args []string, until time.Time) error {
	action, err := actionOf(args[0])
	if err != nil {
		return err
	}
	stop := f.Streams.Waiting("Querying the cluster")
	defer stop()
	said := ""
	for {
		assessment, live, saveErr := snapshot.lookOrLoad(ctx, f, observer.CollectOptions{Facts: talos.Agents, QueueIfAdmin: true})
		if assessment == nil {
			return saveErr
		}
		doc, err := permissions(f, assessment, action, args[1:])
		if err != nil {
			return &cli.UsageError{Err: err}
		}
		running := refuseDuringDrill(ctx, live, assessment.Snapshot, doc.Items)
		i := slices.IndexFunc(doc.Items, func(p checks.Permission) bool { return p.Answer != checks.Yes })
		mayBecomeYes := i >= 0 && !doc.Items[i].Never && saveErr == nil
		if mayBecomeYes && again(ctx, f.Streams, until, doc.Items[i].Node+": "+doc.Items[i].Reason, &said) {
			continue
		}
		doc.Blocking = map[string][]string{}
		var (
			unknown error
			codes   []cli.ExitCode
		)
		for _, p := range doc.Items {
			codes = append(codes, map[string]cli.ExitCode{checks.Yes: cli.ExitOK, checks.No: cli.ExitBad, checks.CannotSay: cli.ExitInconclusive}[p.Answer])
			n := assessment.Snapshot.Node(p.Node)                    // nil if only etcd knows it
			if action.Name == "upgrade" && n != nil && live != nil { // nil with a saved snapshot
				names, err := live.Kube.Blocking(ctx, observer.APIServers(assessment.Snapshot), n.InKubernetes())
				doc.Blocking[p.Node], unknown = names, cmp.Or(unknown, err)
			}
		}
		stop()
		if unknown != nil {
			f.Streams.Errorf("warning: cannot check whether PodDisruptionBudgets would block a drain: %v", unknown)
		}
		writeErr := f.Write(doc)
		if running != nil {
			f.Streams.Errorf("hint: %s", cli.HintOf(running))
		}
		return cmp.Or(writeErr, saveErr, cli.Exit(cli.Worst(codes...)))
	}
}

// refuseDuringDrill turns each yes into a no if a drill or a roll is running, which can take another node down at any time.
// It returns an error that names it. With a saved snapshot, live is nil.
func refuseDuringDrill(ctx context.Context, live *observer.Observer, snapshot *cluster.Snapshot, items []checks.Permission) error {
	isYes := func(p checks.Permission) bool { return p.Answer == checks.Yes }
	if live == nil || !slices.ContainsFunc(items, isYes) {
		return nil
	}
	running := drillcmd.Running(ctx, live, snapshot)
	if running == nil {
		return nil
	}
	for i := range items {
		items[i].Block(checks.Blocker{ID: checks.BlockerDrill, Reason: running.Error(), Certain: true})
	}
	return running
}

// permissions answers for one node, or for every node that --nodes names.
func permissions(f *factory.Factory, assessment *checks.Assessment, action checks.Action, node []string) (*report.Permissions, error) {
	doc, err := report.NewPermissions(assessment, action, node...)
	if err != nil || len(node) > 0 || len(f.Flags.Nodes) == 0 || assessment.Snapshot.Forwarded { // a proxy needs --nodes to connect
		return doc, err
	}
	var named []string
	for _, name := range f.Flags.Nodes {
		p, err := assessment.CanI(action, name)
		if err != nil {
			return nil, err
		}
		named = append(named, p.Node)
	}
	doc.Items = slices.DeleteFunc(doc.Items, func(p checks.Permission) bool { return !slices.Contains(named, p.Node) })
	return doc, nil
}

func actionOf(name string) (checks.Action, error) {
	var names []string
	for _, a := range checks.Actions {
		if a.Name == name {
			return a, nil
		}
		names = append(names, a.Name)
	}
	return checks.Action{}, &cli.UsageError{Err: &checks.UnknownNameError{What: "action", Name: name, Known: names}}
}
