package drillcmd

import (
	"context"
	"os"
	"testing"

	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/cli/factory/factorytest"
	"github.com/vipctl/vipctl/internal/drill/restorer"
	"github.com/vipctl/vipctl/internal/testutil/testenv"
)

func TestMain(m *testing.M) {
	if len(os.Args) == 2 && os.Args[1] == restorer.CommandName { // a command under test started this process as its power restorer
		f := factory.New(cli.StandardStreams(), &factory.Interrupts{})
		os.Exit(int(f.Execute(context.Background(), root(f), os.Args[1:])))
	}
	os.Exit(testenv.Run(m.Run))
}

// root is vipctl with only the commands of this package.
func root(f *factory.Factory) *cobra.Command {
	return f.ConfigureRoot(&cobra.Command{Use: "vipctl"}, New(f)...)
}

func newHarness(t *testing.T) *factorytest.Harness {
	t.Helper()
	return factorytest.New(t, root)
}
