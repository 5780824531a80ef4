//go:build !linux

package labcmd

import (
	"fmt"
	"runtime"

	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/util/usererr"
)

// New returns the `vipctl lab` command. On this platform, the command only reports that the lab requires
// Linux.
func New(*cli.Streams) *cobra.Command {
	return &cobra.Command{
		Use:                "lab",
		Short:              "Run an emulated control plane on this host (Linux only)",
		Example:            "  vipctl lab demo",
		DisableFlagParsing: true,
		RunE:               reportLinuxRequired,
	}
}

// Exec returns the command prefix that runs commands in a running lab, or "" if there is none.
func Exec() string { return "" }

// NewProcess returns the hidden command that runs one process of the lab.
func NewProcess() *cobra.Command {
	return &cobra.Command{Use: "lab-process ROLE ARG", Short: "Run an internal lab process", Hidden: true, DisableFlagParsing: true, RunE: reportLinuxRequired}
}

func reportLinuxRequired(*cobra.Command, []string) error {
	return usererr.WithHint(fmt.Errorf("the lab requires Linux and cannot run on %s", runtime.GOOS),
		"run vipctl in a Linux virtual machine or a privileged Linux container")
}
