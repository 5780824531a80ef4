package commands

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli/cobrautil"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/pkg/commands/drillcmd"
	"github.com/vipctl/vipctl/pkg/commands/labcmd"
	"github.com/vipctl/vipctl/pkg/commands/monitorcmd"
	"github.com/vipctl/vipctl/pkg/report"
)

// helpGroups lists the sections of "vipctl --help" and their commands, in display order.
var helpGroups = []struct {
	id, title string
	commands  []string
}{
	{id: "core", title: "Core Commands:", commands: []string{"owner", "etcd", "doctor", "failover-test", "completion"}},
	{id: "monitoring", title: "Monitoring Commands:", commands: []string{"status", "dashboard", "monitor"}},
	{id: "maintenance", title: "Maintenance Commands:", commands: []string{"can-i", "lint", "roll", "power"}},
	{id: "failover", title: "Fast Failover Commands:", commands: []string{"failover", "agent"}},
	{id: "testing", title: "Testing Commands:", commands: []string{"runs", "recover", "selftest", "lab"}},
	{id: "other", title: "Other Commands:", commands: []string{"version", "help"}},
}

// disruptiveCommands are never suggested for a typo. Commands with a --yes flag need not be listed.
var disruptiveCommands = []string{"agent", "runs prune", "lab down", "lab power", "lab fault inject"}

// Help lists commands in the order in which they are added. Cobra only has a global setting for this.
func init() { cobra.EnableCommandSorting = false }

func newRootCommand(f *factory.Factory) *cobra.Command {
	showVersion := false
	root := &cobra.Command{
		Use:   "vipctl",
		Short: "Inspect, check and test the virtual IP of a Talos control plane",
		Long: `vipctl shows which Talos Linux control plane node owns the virtual IP (VIP),
checks etcd and the VIP configuration, and measures failover time. To try it
without a cluster, use "vipctl lab" on any Linux machine.`,
		Example: `  # Show which node owns the VIP
  vipctl owner

  # Show etcd members and quorum
  vipctl etcd

  # Check the control plane for problems
  vipctl doctor

  # Back up etcd
  vipctl etcd backup

  # Reboot the VIP owner and measure the failover time
  vipctl failover-test --mode graceful

  # Run a command against a temporary emulated cluster
  vipctl lab run -- vipctl owner`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if showVersion {
				return printVersion(f)
			}
			return cmd.Help()
		},
	}
	root.Flags().BoolVar(&showVersion, "version", false, "print the vipctl version")
	f.ConfigureRoot(root, allCommands(f)...)
	groupCommands(root)
	addCorrections(root)
	for _, path := range disruptiveCommands {
		if cmd, rest, err := root.Find(strings.Fields(path)); err == nil && len(rest) == 0 { // lab has subcommands only on Linux
			cobrautil.MarkDisruptive(cmd)
		}
	}
	return root
}

// groupCommands groups and orders the subcommands of root as helpGroups specifies.
func groupCommands(root *cobra.Command) {
	for _, group := range helpGroups {
		root.AddGroup(&cobra.Group{ID: group.id, Title: group.title})
		for _, name := range group.commands {
			commands := root.Commands()
			cmd := commands[slices.IndexFunc(commands, func(c *cobra.Command) bool { return c.Name() == name })]
			cmd.GroupID = group.id
			root.RemoveCommand(cmd)
			root.AddCommand(cmd)
		}
	}
}

func allCommands(f *factory.Factory) []*cobra.Command {
	all := slices.Concat([]*cobra.Command{
		f.WithOutputFormats(&report.StatusReport{}, f.WithMultiClusterFlags(newStatusCommand(f))),
		f.WithOutputFormats(&report.Ownership{}, f.WithMultiClusterFlags(newOwnerCommand(f))),
		f.WithMultiClusterFlags(newEtcdCommand(f)),
		f.WithOutputFormats(&report.DoctorReport{}, f.WithMultiClusterFlags(newDoctorCommand(f))),
		f.WithOutputFormats(&report.Permissions{}, f.WithClusterFlags(newCanICommand(f))),
		f.WithOutputFormats(&report.LintReport{}, f.MakeInterruptible(newLintCommand(f))),
	}, monitorcmd.New(f, showStatus), drillcmd.New(f), []*cobra.Command{
		labcmd.New(f.Streams),
		newCompletionCommand(f),
		newVersionCommand(f),
		newExitCodesTopic(),
		labcmd.NewProcess(),
		newVerifyDatabaseCommand(f),
	})
	const proxyNote = " (with a proxy such as Omni, list all control plane nodes)"
	for _, cmd := range all {
		switch cmd.Name() {
		case "owner", "can-i":
			cmd.Flag("nodes").Usage = "show only these nodes" + proxyNote
		case "failover-test", "roll":
			cmd.Flag("nodes").Usage = "refuse to disrupt any other node, without selecting the target" + proxyNote
		}
	}
	return all
}
