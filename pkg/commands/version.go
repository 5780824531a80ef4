package commands

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/cobrautil"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/pkg/report"
)

// Set by the release build through -ldflags -X.
var (
	version = ""
	commit  = ""
	date    = ""
)

func newVersionCommand(f *factory.Factory) *cobra.Command {
	return &cobra.Command{
		Use:     "version",
		Short:   "Print the vipctl version",
		Example: "  vipctl version\n  vipctl version -o json",
		Args:    cobrautil.NoArgs,
		RunE:    func(*cobra.Command, []string) error { return printVersion(f) },
	}
}

func printVersion(f *factory.Factory) error {
	format, err := f.OutputFormat(&report.VersionReport{})
	if err != nil {
		return err
	}
	v := buildVersion()
	if f.IsTableOutput() {
		_, err := fmt.Fprintf(f.Streams.Out, "vipctl %s (%s, %s)\n", v.Version, v.Go, v.Platform)
		return err
	}
	return report.Write(f.Streams.Out, format, v)
}

// buildVersion returns the version set by the release build, or else the module version recorded by the Go toolchain.
func buildVersion() *report.VersionReport {
	v := report.NewVersion(version, commit, date, runtime.Version(), runtime.GOOS+"/"+runtime.GOARCH)
	info, ok := debug.ReadBuildInfo()
	if ok && v.Version == "" {
		v.Version = info.Main.Version
	}
	if v.Version == "" {
		v.Version = "(devel)"
	}
	return v
}

// newExitCodesTopic returns the help topic "vipctl help exit-codes". Cobra treats a command without a run
// function as a help topic.
func newExitCodesTopic() *cobra.Command {
	var b strings.Builder
	b.WriteString("vipctl uses the following exit codes:\n\n")
	for _, e := range cli.ExitCodes {
		fmt.Fprintf(&b, "  %3d  %s\n", e.Code, e.Meaning)
	}
	b.WriteString("\nWith several drills or contexts, vipctl returns the most severe exit code. " +
		"The order from most to least severe is 5, 6, 130, 4, 7, 3, 1.")
	return &cobra.Command{Use: "exit-codes", Short: "Exit code reference", Long: b.String()}
}
