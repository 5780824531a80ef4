package factory

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/pkg/config"
	"github.com/vipctl/vipctl/pkg/kube"
	"github.com/vipctl/vipctl/pkg/talos"
)

// MaxParallel is how many clusters are asked at once. Each takes up to a dozen sockets, so 32 of them stay far below 1,024
// open files, the usual soft limit. With 128, two busy processors are so late with the handshakes that responding nodes
// count as silent (go run ./hack/bench fleet).
const MaxParallel = 32

// Contexts returns the names of the selected contexts, and what returns the Factory for one of them. It reads the
// talosconfig once, and fails if that lacks one of the names.
func (f *Factory) Contexts() (names []string, open func(name string) *Factory, err error) {
	file, err := Interruptible(f.Interrupts.First, func() (*talos.File, error) { return talos.Open(f.Flags.Talosconfig) })
	if err != nil {
		return nil, nil, &cli.UsageError{Err: err}
	}
	names = f.Flags.contexts()
	if f.Flags.AllContexts {
		names = file.Contexts()
	}
	for _, name := range names {
		if err := file.Check(name); err != nil {
			return nil, nil, &cli.UsageError{Err: err}
		}
	}
	cfg, err := f.Config()
	if err != nil {
		return nil, nil, err
	}
	alike := *cfg
	alike.VIPs = nil // they belong to one cluster; each is asked for its own
	return names, func(name string) *Factory {
		one := *f
		one.Streams = &cli.Streams{
			In: f.Streams.In, Out: f.Streams.Out, Interactive: f.Streams.Interactive, Color: f.Streams.Color,
			Err: &named{f.Streams, name},
		}
		one.Flags.Contexts, one.Flags.AllContexts, one.Flags.Context = nil, false, name
		one.Talosconfig = func() (*talos.Config, error) {
			cfg, err := file.Select(one.Flags.Options)
			if err != nil {
				return nil, configError(err)
			}
			return cfg, nil
		}
		one.Kube = func() (*kube.Client, error) { return kube.New(&kube.Config{}, one.Flags.Timeout) } // a kubeconfig belongs to one cluster
		one.Config = func() (*config.Config, error) { return &alike, nil }
		return &one
	}, nil
}

// named writes each line to stderr with a name before it. Each write must end with a line.
type named struct {
	to   *cli.Streams
	name string
}

// Write implements io.Writer.
func (n *named) Write(p []byte) (int, error) {
	var lines []string
	for line := range strings.Lines(string(p)) {
		lines = append(lines, n.name+": "+strings.TrimSuffix(line, "\n"))
	}
	n.to.WriteLines(lines)
	return len(p), nil
}

// ofOneCluster are the flags that work only with one cluster.
var ofOneCluster = []string{"nodes", "endpoints", "cluster", "vip", "kubeconfig", "save", "from", "watch"}

// HintForOne adds to a hint which of its flags work only with one context.
func HintForOne(hint string) string {
	var named []string
	for _, name := range ofOneCluster {
		if strings.Contains(hint, "--"+name) {
			named = append(named, "--"+name)
		}
	}
	if len(named) == 0 {
		return hint
	}
	return hint + " (select a single --context to use " + strings.Join(named, ", ") + ")"
}

// CheckContexts rejects flags that contradict each other about the clusters to look at.
func (g *Flags) CheckContexts(cmd *cobra.Command) error {
	if g.AllContexts && len(g.Contexts) > 0 {
		return cli.WithHint(cli.Usagef("--all-contexts cannot be combined with --context"), "repeat --context to select several contexts")
	}
	if !g.SeveralContexts() {
		return nil
	}
	for _, name := range ofOneCluster {
		if flag := cmd.Flags().Lookup(name); flag != nil && flag.Changed {
			return cli.WithHint(cli.Usagef("--%s cannot be used with multiple contexts", name), "select a single context with --context")
		}
	}
	return nil
}
