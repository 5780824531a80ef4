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
	drill := f.OnCluster(newFailoverTestCommand(f, nil))
	factory.UsedMost(drill, "mode", "dry-run", "yes", "target", "rounds", "max-outage")
	return []*cobra.Command{
		f.Printing(&report.FailoverReport{}, f.OnCluster(newFailoverCommand(f))),
		f.Printing(&report.DrillReport{}, drill),
		f.Printing(&report.DrillReport{}, f.OnCluster(newRollCommand(f))),
		f.OnCluster(newRecoverCommand(f)),
		newAgentCommand(f),
		newRestorerCommand(f),
		newPowerCommand(f),
		newRunsCommand(f),
		f.Printing(&report.Selftest{}, newSelftestCommand(f)),
	}
}
