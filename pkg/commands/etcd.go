package commands

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/factory"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/pkg/talos"
)

// secondSample is the time between the two status requests to each etcd: ten heartbeats. An election takes one to two
// seconds.
const secondSample = time.Second

func newEtcdCommand(f *factory.Factory) *cobra.Command {
	var snapshot snapshotFlags
	var without []string
	cmd := &cobra.Command{
		Use:   "etcd",
		Short: "Show etcd's members and how many more it can afford to lose",
		Long: `etcd asks every control-plane node for etcd's members, compares the answers, and says
whether there is a quorum and how many voters can fail before it is lost. The VIP's
election runs in etcd: without a quorum, no node can win it.

Every node reports its etcd's status twice, a second apart: if the term grew in between,
there was an election. --without shows what happens if some nodes or members are gone.
Name them by node name or address, or by the member's host name or ID. The exit code is
3 if the quorum would be lost, and 7 if that is unknown.`,
		Example: `  vipctl etcd
  vipctl etcd -o json
  vipctl etcd --without cp-2,cp-3
  vipctl etcd --save snapshot.json
  vipctl etcd --from snapshot.json`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := snapshot.check(cmd); err != nil {
				return err
			}
			if err := factory.RefuseEmpty(cmd.Flags(), "without"); err != nil {
				return err
			}
			return answer(cmd.Context(), f, report.KindEtcd, func(ctx context.Context, f *factory.Factory) (*report.EtcdReport, cli.ExitCode, error) {
				assessment, _, err := snapshot.lookOrLoad(ctx, f, factory.Question{Facts: talos.Agents, NodesOnly: true, Again: secondSample})
				if assessment == nil {
					return nil, 0, err
				}
				warnOfEndpoints(f.Streams, assessment.Snapshot)
				doc := report.NewEtcd(assessment)
				if len(without) > 0 {
					loss, err := assessment.Without(without...)
					if err != nil {
						return nil, 0, &cli.UsageError{Err: fmt.Errorf("--without: %w", err)}
					}
					doc.Without = loss
				}
				return doc, etcdCode(doc), err // of --save
			})
		},
	}
	snapshot.bind(cmd)
	cmd.Flags().StringSliceVar(&without, "without", nil, "show whether etcd keeps its quorum without these nodes or members")
	_ = cmd.RegisterFlagCompletionFunc("without", cli.CompleteList(f.NodeNames))
	return cmd
}

// etcdCode is the exit code of a report. A bad answer to --without takes precedence.
func etcdCode(doc *report.EtcdReport) cli.ExitCode {
	if doc.Without != nil && doc.Without.Quorum == checks.Fail {
		return cli.ExitBad
	}
	if doc.Without != nil && doc.Without.Quorum == checks.Unknown {
		return cli.ExitInconclusive
	}
	return map[string]cli.ExitCode{
		checks.EtcdHealthy: cli.ExitOK, checks.EtcdDegraded: cli.ExitBad, checks.EtcdNoQuorum: cli.ExitBad, checks.EtcdUnknown: cli.ExitInconclusive,
	}[doc.Verdict]
}
