package commands

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/cobrautil"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/pkg/talos"
)

// etcdResampleDelay is the time between the two status requests to each etcd member. It spans ten heartbeats.
// A leader election takes one to two seconds.
const etcdResampleDelay = time.Second

func newEtcdCommand(f *factory.Factory) *cobra.Command {
	var snapshot snapshotFlags
	var without []string
	cmd := &cobra.Command{
		Use:   "etcd",
		Short: "Show etcd members and quorum, and save or verify backups",
		Long: `Query every control plane node for the etcd member list and member status, and
report whether etcd has quorum and how many members can fail. Talos elects the
VIP owner in etcd, so the VIP cannot fail over without quorum.

Repeated unplanned leader elections in the etcd logs make the status Unstable.
They do not change the exit code, or the verdict in JSON and YAML.

If a member is unhealthy or lagging, the status is sampled again after 1s to
detect leader elections and stalled members. JSON, YAML and --save always
include both samples.

Use --without to check whether etcd would keep quorum without certain nodes.
Specify them by node name, address, member hostname or member ID. The exit code
is 3 if etcd would lose quorum, and 7 if the result is unknown.`,
		Example: `  vipctl etcd
  vipctl etcd -o json
  vipctl etcd --without cp-2,cp-3
  vipctl etcd --save snapshot.json
  vipctl etcd --from snapshot.json`,
		SuggestFor: []string{"members", "quorum"},
		Args:       cobrautil.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := snapshot.validate(cmd); err != nil {
				return err
			}
			if err := factory.RejectEmpty(cmd.Flags(), "without"); err != nil {
				return err
			}
			return runQuery(cmd.Context(), f, report.KindEtcd, func(ctx context.Context, f *factory.Factory) (*report.EtcdReport, cli.ExitCode, error) {
				// Scripts read the raft field of the document, which compares two samples.
				needsRaft := !f.IsTableOutput() || snapshot.Save != ""
				query := observer.CollectOptions{Facts: talos.Past, NodesOnly: true, EtcdResampleDelay: etcdResampleDelay, ResampleOnlyIfNeeded: !needsRaft}
				if !needsRaft && len(without) == 0 { // --without also evaluates the next VIP owner
					query.Facts = talos.EtcdHealth
				}
				assessment, _, err := snapshot.collectOrLoad(ctx, f, query)
				if assessment == nil {
					return nil, 0, err
				}
				factory.WarnAboutEndpoints(f.Streams, assessment.Snapshot)
				doc := report.NewEtcd(assessment)
				if len(without) > 0 {
					loss, err := assessment.Without(without...)
					if err != nil {
						return nil, 0, usererr.Usagef("--without: %w", err)
					}
					doc.Without = loss
				}
				return doc, etcdExitCode(doc), err // err is set if --save failed
			})
		},
	}
	cmd.AddCommand(newEtcdBackupCommand(f), newEtcdVerifyCommand(f))
	snapshot.registerFlags(cmd)
	cmd.Flags().StringSliceVar(&without, "without", nil, "check whether etcd would keep quorum if these nodes or etcd members were down")
	_ = cmd.RegisterFlagCompletionFunc("without", cobrautil.CompleteList(f.CompleteNodeNames))
	return cmd
}

// etcdExitCode returns the exit code for a report. A failed or unknown result of --without takes precedence
// over the current health of etcd.
func etcdExitCode(doc *report.EtcdReport) cli.ExitCode {
	if doc.Without != nil && doc.Without.Quorum == checks.Fail {
		return cli.ExitProblemFound
	}
	if doc.Without != nil && doc.Without.Quorum == checks.Unknown {
		return cli.ExitInconclusive
	}
	return cli.VerdictCodes[string]{
		checks.EtcdHealthy: cli.ExitOK, checks.EtcdDegraded: cli.ExitProblemFound,
		checks.EtcdNoQuorum: cli.ExitProblemFound, checks.EtcdUnknown: cli.ExitInconclusive,
	}.Of(doc.Verdict)
}
