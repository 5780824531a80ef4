package drillcmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/agentd"
	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/factory"
	"github.com/vipctl/vipctl/internal/text"
)

func newAgentCommand(f *factory.Factory) *cobra.Command {
	var options agentd.Options
	cmd := &cobra.Command{
		Use:   "agent",
		Short: "Move the VIP within a second after a crash; runs on the control-plane nodes",
		Long: `agent moves the VIP to the next node if its owner dies, within a second instead of a minute.
It must run on every control-plane node, where it finds the certificates of etcd. It needs
no other credential and opens no port. Install it in the cluster:

  kubectl apply -f https://github.com/vipctl/vipctl/releases/latest/download/agent.yaml

Of all agents, only the one beside etcd's leader acts.`,
		Example: `  vipctl agent
  vipctl agent --listen :9634`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if options.Ready {
				return printReady(cmd, f)
			}
			if err := agentd.Run(cmd.Context(), options, f.Streams.Errorf); err != nil {
				return &cli.UsageError{Err: err}
			}
			return nil
		},
	}
	options.AddTo(cmd.Flags())
	return cmd
}

func printReady(cmd *cobra.Command, f *factory.Factory) error {
	sentence, isReady := agentd.Ready(cmd.Context())
	if _, err := fmt.Fprintln(f.Streams.Out, text.Printable(sentence)); err != nil || isReady {
		return err
	}
	return cli.Exit(cli.ExitFailed)
}
