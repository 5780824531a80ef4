// Package drillcmd implements the commands that disrupt a cluster, recover it, and show past runs. Locking, undo and
// recovery are in the packages below internal/drill.
package drillcmd

import (
	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/pkg/report"
)

// New returns the commands of this package.
func New(f *factory.Factory) []*cobra.Command {
	drill := f.WithClusterFlags(newFailoverTestCommand(f, nil))
	factory.ListFlagsFirst(drill, "mode", "dry-run", "yes", "target", "rounds", "max-outage")
	return []*cobra.Command{
		f.WithOutputFormats(&report.FailoverReport{}, f.WithClusterFlags(newFailoverCommand(f))),
		f.WithOutputFormats(&report.DrillReport{}, drill),
		f.WithOutputFormats(&report.DrillReport{}, f.WithClusterFlags(newRollCommand(f))),
		f.WithClusterFlags(newRecoverCommand(f)),
		newAgentCommand(f),
		newRestorerCommand(f),
		newPowerCommand(f),
		newRunsCommand(f),
		f.WithOutputFormats(&report.Selftest{}, newSelftestCommand(f)),
	}
}
