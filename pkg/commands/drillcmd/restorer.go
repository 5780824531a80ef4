package drillcmd

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/cobrautil"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/drill/restorer"
)

// newRestorerCommand returns the hidden command that the power restorer's process runs.
func newRestorerCommand(f *factory.Factory) *cobra.Command {
	return &cobra.Command{
		Use:    restorer.CommandName,
		Short:  "Restore a node's power if vipctl exits early (started by failover-test)",
		Hidden: true,
		Args:   cobrautil.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			err := restorer.Main(f.Streams.In, f.Streams.Out)
			if errors.Is(err, restorer.ErrNotReady) {
				return cli.Exit(cli.ExitFailed)
			}
			return err
		},
	}
}
