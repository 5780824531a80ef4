package commands

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/cobrautil"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/pkg/talos"
	"github.com/vipctl/vipctl/pkg/vip"
)

// ownerOptions are the flags of owner.
type ownerOptions struct {
	snapshotFlags
	Election bool
	Watch    bool
	History  bool
}

func newOwnerCommand(f *factory.Factory) *cobra.Command {
	opts := &ownerOptions{}
	cmd := &cobra.Command{
		Use:   "owner",
		Short: "Find out which node owns the VIP, now or in the past",
		Long: `Query every control plane node to find the owner of the virtual IP (VIP), and
check that the VIP is reachable. The verdict always covers all nodes. --nodes
only selects the rows of the node table.

The result is compared with the certificate served on the VIP, this host's
neighbor table, and ARP replies (which require CAP_NET_RAW and the same network
segment). A failover can briefly cause two owners, no owner or conflicting
results. In these cases, vipctl checks again after 2s.

-o name prints only the address of the owner, and fails unless there is exactly
one owner.

--election reads the election queue from etcd. It shows the next owner, the time
left on each etcd lease, and the expected downtime if the owner crashed now. It
requires the os:admin role and changes nothing.

--watch prints a row whenever the owner changes, or the VIP or a node becomes
unreachable or recovers. Add -o wide for full timestamps. Press Ctrl-C to stop
(exit code 130).

--history lists past owner changes and the time without an owner from the node
logs, oldest first. Logs from earlier boots require the os:admin role and Talos
1.12 or later. An owner that no log confirms is marked with a question mark.`,
		Example: `  vipctl owner
  vipctl owner -o wide
  vipctl owner -o name
  vipctl owner -o jsonpath='{.vips[0].owner}'
  vipctl owner -o json --vip 10.5.0.50
  vipctl owner --election
  vipctl owner --save snapshot.json
  vipctl owner --from snapshot.json -o wide
  vipctl owner --all-contexts
  vipctl owner --history
  vipctl owner --watch
  vipctl owner --watch -o json | jq -c 'select(.type == "change")'`,
		Args: cobrautil.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := opts.validate(cmd); err != nil {
				return err
			}
			switch {
			case opts.History:
				return runQuery(cmd.Context(), f, report.KindHistory, queryOwnerHistory)
			case opts.Watch:
				return watchOwner(cmd.Context(), f)
			default:
				return runQuery(cmd.Context(), f, report.KindOwnership, opts.run)
			}
		},
	}
	opts.registerFlags(cmd)
	cmd.Flags().BoolVar(&opts.Election, "election", false, "also show the VIP election queue (requires the os:admin role)")
	cmd.Flags().BoolVarP(&opts.Watch, "watch", "w", false, "watch for changes in VIP ownership and reachability")
	cmd.Flags().BoolVar(&opts.History, "history", false, "list past VIP owner changes from the node logs")
	return cmd
}

// validate rejects mutually exclusive flags.
func (opts *ownerOptions) validate(cmd *cobra.Command) error {
	if err := opts.snapshotFlags.validate(cmd); err != nil {
		return err
	}
	for _, name := range []string{"watch", "election", "save"} {
		if opts.History && cmd.Flags().Changed(name) {
			return usererr.WithHint(usererr.Usagef("--history cannot be combined with --%s", name), "remove one of the two flags")
		}
	}
	for _, name := range []string{"from", "save", "all-contexts", "election"} {
		if opts.Watch && cmd.Flags().Changed(name) {
			return usererr.WithHint(usererr.Usagef("--watch cannot be combined with --%s", name), "remove --watch or --%s", name)
		}
	}
	return nil
}

// run determines the VIP owners of one cluster.
func (opts *ownerOptions) run(ctx context.Context, f *factory.Factory) (*report.Ownership, cli.ExitCode, error) {
	query := observer.CollectOptions{Facts: talos.Elections, StopEarly: opts.Save == ""}
	if opts.Election {
		// The predicted downtime depends on the agents. The queue is required even if all other sources agree.
		query = observer.CollectOptions{Facts: talos.Forecast, Queue: true}
	}
	assessment, _, err := opts.collectOrLoad(ctx, f, query)
	if assessment == nil {
		return nil, 0, err
	}
	factory.WarnAboutEndpoints(f.Streams, assessment.Snapshot)
	chosen, filterErr := filterVIPs(&f.Flags, assessment)
	if filterErr != nil {
		return nil, 0, filterErr
	}
	doc := report.NewOwnership(chosen)
	if f.Flags.Output == report.Name {
		return doc, ownerExitCode(chosen), cmp.Or(err, requireSingleOwner(doc, ownerExitCode(chosen)))
	}
	doc.Nodes = filterNodes(&f.Flags, doc.Nodes)
	return doc, ownerExitCode(chosen), err // err is set if --save failed
}

// requireSingleOwner explains why -o name has no address to print, or fails with that address. code is the exit code of the
// other formats.
func requireSingleOwner(doc *report.Ownership, code cli.ExitCode) error {
	if code == cli.ExitOK && len(doc.Names()) > 0 {
		return nil
	}
	if code == cli.ExitOK {
		return usererr.WithHint(usererr.Usagef("the VIPs have different owners"), "select a VIP, as in --vip %s", doc.VIPs[0].Addr)
	}
	reason := "no VIP found"
	for _, v := range slices.Backward(doc.VIPs) {
		if v.Verdict != vip.Owned {
			reason = fmt.Sprintf("%s has no single owner: %s", v.Addr, v.Reason)
		} else if len(doc.Names()) > 0 {
			reason = fmt.Sprintf("%s owns %s, but the Kubernetes API is not known to work there", v.Owner, v.Addr)
		}
	}
	return usererr.WithCommandHint(cli.Exitf(code, "%s", reason), "to find the cause, run", "vipctl doctor")
}

// queryOwnerHistory reconstructs the owner changes of each VIP in one cluster from the node logs.
func queryOwnerHistory(ctx context.Context, f *factory.Factory) (*report.OwnershipHistory, cli.ExitCode, error) {
	o, err := f.NewObserver(observer.CollectOptions{Facts: talos.OwnerHistory, NodesOnly: true})
	if err != nil {
		return nil, 0, err
	}
	assessment, err := o.CollectAndConfirm(ctx)
	if err == nil {
		err = f.Flags.ResolveNodes(ctx, assessment.Snapshot, false)
	}
	if err != nil {
		return nil, 0, err
	}
	logs := o.ReadVIPLogs(ctx, assessment.Snapshot.Nodes)
	if ctx.Err() != nil {
		return nil, 0, ctx.Err()
	}
	factory.WarnAboutEndpoints(f.Streams, assessment.Snapshot)
	if assessment, err = filterVIPs(&f.Flags, assessment); err != nil {
		return nil, 0, err
	}
	if !observer.HasRole(o.Talosconfig, "os:admin") {
		f.Streams.Errorf("warning: the list may be incomplete. Logs from before a node's last reboot require the os:admin role.")
	}
	doc := report.NewHistory(assessment, logs)
	doc.Nodes = filterNodes(&f.Flags, doc.Nodes)
	if !slices.ContainsFunc(logs, func(l vip.Log) bool { return l.Error == "" }) {
		return doc, cli.ExitInconclusive, nil
	}
	return doc, cli.ExitOK, nil
}

// filterVIPs limits an assessment to the VIPs in --vip. Without the flag, it returns the assessment
// unchanged.
func filterVIPs(g *factory.Flags, a *checks.Assessment) (*checks.Assessment, error) {
	requested, err := g.ParseVIPs()
	if err != nil || len(requested) == 0 {
		return a, err
	}
	var have []string
	for _, v := range a.VIPs {
		have = append(have, v.Addr.String())
	}
	for _, addr := range requested {
		if !slices.Contains(have, addr.String()) { // only with --from: live collection has already rejected the address
			return nil, usererr.WithHint(usererr.Usagef("--vip: VIP %s is not in the vipctl snapshot", addr),
				"VIPs in the snapshot: %s", strings.Join(have, ", "))
		}
	}
	chosen := *a.Snapshot
	chosen.VIPs = slices.DeleteFunc(slices.Clone(chosen.VIPs), func(v cluster.VIP) bool { return !slices.Contains(requested, v.Addr) })
	return checks.Assess(&chosen), nil
}

// filterNodes returns the rows of the nodes in --nodes, in flag order, or all rows if the flag is not set. A
// name that is not a control plane node gets a row with an error.
func filterNodes(g *factory.Flags, rows []report.Node) []report.Node {
	if len(g.Nodes) == 0 {
		return rows
	}
	shown := []report.Node{}
	for _, name := range g.Nodes {
		i := slices.IndexFunc(rows, func(n report.Node) bool { return name == n.Node || name == n.Hostname || name == n.Address })
		if i >= 0 {
			shown = append(shown, rows[i])
		} else {
			shown = append(shown, report.Node{Node: name, Holds: []string{}, Configured: []string{}, Error: "not a control plane node"})
		}
	}
	return shown
}

// ownerExitCode returns the exit code for the most severe verdict. A VIP whose API is failing counts as unowned. The
// lack of a path to the API does not affect the exit code, because the owner is still known. A cluster without a VIP
// is also a problem, but the result is inconclusive if the VIP configuration of any node is unknown.
func ownerExitCode(a *checks.Assessment) cli.ExitCode {
	codes := []cli.ExitCode{}
	for _, v := range a.VIPs {
		code := cli.VerdictCodes[vip.Ownership]{
			vip.Owned: cli.ExitOK, vip.Unowned: cli.ExitProblemFound, vip.Disputed: cli.ExitProblemFound,
			vip.SplitBrain: cli.ExitSplitBrain, vip.Unknown: cli.ExitInconclusive,
		}.Of(v.Verdict)
		if code == cli.ExitOK && v.IsDown() {
			code = cli.ExitProblemFound
		}
		if code == cli.ExitOK && analysis.APIAt(a.Snapshot, v.Addr).Cause == analysis.APIOverloaded {
			code = cli.ExitInconclusive
		}
		codes = append(codes, code)
	}
	switch {
	case len(codes) > 0:
		return cli.WorstExitCode(codes...)
	case slices.ContainsFunc(a.Snapshot.Nodes, func(n cluster.Node) bool { return !n.VIPs.Known() }):
		return cli.ExitInconclusive
	default:
		return cli.ExitProblemFound
	}
}
