package drillcmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/cobrautil"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/failover/agentd"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
)

func newAgentCommand(f *factory.Factory) *cobra.Command {
	var options agentd.Options
	cmd := &cobra.Command{
		Use:   "agent",
		Short: "Run the fast failover agent on a control plane node",
		Long: `agent moves the VIP to the next node when the VIP owner crashes, without waiting
for that node's etcd lease to expire. A failover then takes seconds instead of
up to a minute. A failover is slower if the VIP owner is also the etcd leader,
because etcd must elect a new leader first. For measured times, see
https://github.com/vipctl/vipctl/blob/main/docs/measurements.md

Run the agent on every control plane node. Only the agent on the etcd leader
moves the VIP. The agent authenticates with the node's etcd client certificate,
which grants full access to etcd. No port is opened unless --listen is set.

With --reset-connections, the new VIP owner also resets the connections to the
former owner, so that idle watches reconnect immediately instead of after 30s.
With the NET_ADMIN capability, each agent also closes its node's connections to
a dead node's kube-apiserver, so that clients behind KubePrism reconnect.

$VIPCTL_AGENT_STOP_DELAY, such as 10s, keeps the agent running after SIGTERM.

To install the agent, see
https://github.com/vipctl/vipctl/blob/main/docs/failover.md`,
		Example: `  vipctl agent
  vipctl agent --listen :9634`,
		Args: cobrautil.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if options.Ready {
				return printAgentReadiness(cmd, f)
			}
			if err := agentd.Run(cmd.Context(), options, f.Streams.Errorf); err != nil {
				return &usererr.UsageError{Err: err}
			}
			return nil
		},
	}
	options.RegisterFlags(cmd.Flags())
	return cmd
}

func printAgentReadiness(cmd *cobra.Command, f *factory.Factory) error {
	sentence, isReady := agentd.QueryLocalReadiness(cmd.Context())
	if _, err := fmt.Fprintln(f.Streams.Out, text.Printable(sentence)); err != nil || isReady {
		return err
	}
	return cli.Exit(cli.ExitFailed)
}
