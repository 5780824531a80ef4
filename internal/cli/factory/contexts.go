package factory

import (
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/config"
	"github.com/vipctl/vipctl/pkg/kube"
	"github.com/vipctl/vipctl/pkg/talos"
)

// MaxParallel is the number of clusters queried concurrently. Each query opens up to a dozen sockets, so 32
// queries stay far below the usual soft limit of 1,024 open files. With 128 queries on two busy CPUs,
// handshakes are so slow that healthy nodes are reported as unreachable (go run ./hack/bench fleet).
const MaxParallel = 32

// Contexts returns the names of the selected contexts and a function that creates a Factory for each name. It
// reads the talosconfig once and fails if a context does not exist.
func (f *Factory) Contexts() (names []string, open func(name string) *Factory, err error) {
	file, err := RunInterruptibly(f.Interrupts.First, func() (*talos.File, error) { return talos.Open(f.Flags.Talosconfig) })
	if err != nil {
		return nil, nil, &usererr.UsageError{Err: err}
	}
	names = f.Flags.uniqueContexts()
	if f.Flags.AllContexts {
		names = file.Contexts()
	}
	for _, name := range names {
		if err := file.Check(name); err != nil {
			return nil, nil, &usererr.UsageError{Err: err}
		}
	}
	cfg, err := f.Config()
	if err != nil {
		return nil, nil, err
	}
	sharedConfig := *cfg
	sharedConfig.VIPs = nil                        // configured VIPs apply to one cluster, so each cluster's VIPs are discovered instead
	kubeconfig := sync.OnceValue(kube.LoadDefault) // the current context of $KUBECONFIG belongs to only one cluster
	return names, func(name string) *Factory {
		one := *f
		one.Streams = &cli.Streams{
			In: f.Streams.In, Out: f.Streams.Out, Interactive: f.Streams.Interactive, Color: f.Streams.Color,
			Err: &prefixWriter{f.Streams, name},
		}
		one.Flags.Contexts, one.Flags.AllContexts, one.Flags.Context = nil, false, name
		one.Talosconfig = func() (*talos.Config, error) {
			cfg, err := file.Select(one.Flags.Options)
			if err != nil {
				return nil, classifyConfigError(err)
			}
			return cfg, nil
		}
		one.Kube = func() (*kube.Client, error) { return kube.New(kubeconfig(), one.Flags.Timeout) }
		one.Config = func() (*config.Config, error) { return &sharedConfig, nil }
		return &one
	}, nil
}

// prefixWriter writes lines to stderr with a context name as the prefix. Each write must contain complete
// lines.
type prefixWriter struct {
	to   *cli.Streams
	name string
}

// Write implements io.Writer.
func (n *prefixWriter) Write(p []byte) (int, error) {
	var lines []string
	for line := range strings.Lines(string(p)) {
		lines = append(lines, n.name+": "+strings.TrimSuffix(line, "\n"))
	}
	n.to.WriteLines(lines)
	return len(p), nil
}

// singleClusterFlags lists the flags that cannot be used with multiple contexts.
var singleClusterFlags = []string{"nodes", "endpoints", "cluster", "vip", "kubeconfig", "save", "from", "watch"}

// AnnotateSingleContextFlags appends a note to hint if hint mentions flags that require a single context.
func AnnotateSingleContextFlags(hint string) string {
	var named []string
	for _, name := range singleClusterFlags {
		if strings.Contains(hint, "--"+name) {
			named = append(named, "--"+name)
		}
	}
	if len(named) == 0 {
		return hint
	}
	return hint + " (select a single --context to use " + strings.Join(named, ", ") + ")"
}

// ValidateContextFlags rejects --all-contexts combined with --context, and single-cluster flags combined with
// multiple contexts.
func (g *Flags) ValidateContextFlags(cmd *cobra.Command) error {
	if g.AllContexts && len(g.Contexts) > 0 {
		return usererr.WithHint(usererr.Usagef("--all-contexts cannot be combined with --context"), "repeat --context to select several contexts")
	}
	if !g.HasMultipleContexts() {
		return nil
	}
	for _, name := range singleClusterFlags {
		if cmd.Flags().Changed(name) {
			return usererr.WithHint(usererr.Usagef("--%s cannot be used with multiple contexts", name), "select a single context with --context")
		}
	}
	return nil
}
