package factory

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/cobrautil"
	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/pkg/talos"
)

// Flags are the flags that commands share.
type Flags struct {
	// Options are those of talosctl: the same names, shorthands, environment variables and search path.
	talos.Options
	// Contexts are those in --context. Options.Context stays empty.
	Contexts    []string
	AllContexts bool
	Kubeconfig  string
	Config      string
	Output      string
	NoColor     bool
	VIPs        []string
}

// bindOutput adds the output flags to a command and its subcommands.
func (g *Flags) bindOutput(cmd *cobra.Command) {
	g.bindFormat(cmd, cmd.PersistentFlags(), nil)
	cmd.PersistentFlags().BoolVar(&g.NoColor, "no-color", false, "disable colored output (same as setting NO_COLOR)")
}

// Printing makes a command that prints the document reject an unsupported -o before it does anything. If the document has
// formats that others lack, the command's help lists them.
func (f *Factory) Printing(doc any, cmd *cobra.Command) *cobra.Command {
	if len(report.Formats(doc)) > len(report.Formats(nil)) {
		f.Flags.bindFormat(cmd, cmd.Flags(), doc)
	}
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if _, err := f.Format(doc); err != nil {
			return err
		}
		return run(cmd, args)
	}
	return cmd
}

func (g *Flags) bindFormat(cmd *cobra.Command, fs *pflag.FlagSet, doc any) {
	formats := report.Formats(doc)
	fs.StringVarP(&g.Output, "output", "o", report.Table, "output format: "+strings.Join(formats, ", "))
	_ = cmd.RegisterFlagCompletionFunc("output", cobrautil.CompleteWord(formats...))
}

// bindCluster adds the flags of every command that looks at a cluster.
func (g *Flags) bindCluster(fs *pflag.FlagSet) {
	fs.StringVar(&g.Talosconfig, "talosconfig", "", "path to the talosconfig (default $TALOSCONFIG, then ~/.talos/config)")
	fs.StringSliceVar(&g.Contexts, "context", nil, "talosconfig context to use (default: current context)")
	fs.StringSliceVarP(&g.Nodes, "nodes", "n", nil, "addresses of all control plane nodes (required only with a proxy such as Omni)")
	fs.StringSliceVarP(&g.Endpoints, "endpoints", "e", nil, "override the Talos API endpoints in the talosconfig")
	fs.StringVarP(&g.Cluster, "cluster", "c", "", "cluster to connect to through a proxy such as Omni")
	fs.StringVar(&g.KeysDir, "siderov1-keys-dir", "", "path to the SideroV1 keys directory (default $SIDEROV1_KEYS_DIR, then ~/.talos/keys)")
	fs.StringVar(&g.Kubeconfig, "kubeconfig", "", "path to a kubeconfig, used only if Kubernetes credentials are needed (default $KUBECONFIG)")
	g.BindConfig(fs)
	fs.DurationVar(&g.Timeout, "timeout", talos.DefaultTimeout, "timeout for requests to each node")
	fs.StringSliceVar(&g.VIPs, "vip", nil, "virtual IPs to use (default: all VIPs configured on the nodes)")
}

// BindConfig adds the flag of every command that reads the configuration file.
func (g *Flags) BindConfig(fs *pflag.FlagSet) {
	fs.StringVar(&g.Config, "config", "", "path to the vipctl configuration file (default $VIPCTL_CONFIG, then $XDG_CONFIG_HOME/vipctl/config.yaml)")
}

// bindContexts adds the flags of every command that can look at several clusters.
func (g *Flags) bindContexts(fs *pflag.FlagSet) {
	fs.BoolVar(&g.AllContexts, "all-contexts", false, "query the clusters of all talosconfig contexts")
	fs.Lookup("context").Usage = "talosconfig contexts to query, separated by commas (default: current context)"
}

// ParseVIPs parses --vip.
func (g *Flags) ParseVIPs() ([]netip.Addr, error) {
	var list []netip.Addr
	for _, s := range g.VIPs {
		addr, err := netip.ParseAddr(strings.TrimSpace(s))
		if err != nil {
			return nil, cli.WithHint(cli.Usagef("--vip: %q is not an IP address", s), "specify an address without a prefix length or port, such as 10.5.0.50")
		}
		list = append(list, addr.Unmap().WithZone("")) // as nodes report theirs
	}
	return list, nil
}

// FindNodes checks that each name in --nodes is a control-plane node, and replaces a name that only DNS knows with the
// node's own. A saved snapshot is judged without DNS. Behind a proxy, the proxy has already resolved the names.
func (g *Flags) FindNodes(ctx context.Context, snap *cluster.Snapshot, saved bool) error {
	if snap.Forwarded {
		return nil
	}
	nodes, known := slices.Clone(g.Nodes), []string{}
	for _, n := range snap.Nodes {
		known = append(known, n.Name)
	}
	for i, asked := range nodes {
		isCalled := func(n cluster.Node) bool { return asked == n.Name || asked == n.Hostname.Value || asked == n.At() }
		if slices.ContainsFunc(snap.Nodes, isCalled) {
			continue
		}
		var addrs []netip.Addr
		if addr, err := netip.ParseAddr(asked); err == nil {
			addrs = []netip.Addr{addr}
		} else if !saved {
			addrs, _ = net.DefaultResolver.LookupNetIP(ctx, "ip", asked)
		}
		at := slices.IndexFunc(snap.Nodes, func(n cluster.Node) bool {
			return slices.ContainsFunc(addrs, func(a netip.Addr) bool { _, holds := n.Holds(a.Unmap()); return holds || n.Addr == a.Unmap() })
		})
		isNameless := func(n cluster.Node) bool { return n.Name == n.Addr.String() } // it does not respond, so it can be the one
		switch {
		case at >= 0:
			nodes[i] = snap.Nodes[at].Name
		case !slices.ContainsFunc(snap.Nodes, isNameless):
			return &cli.UsageError{Err: fmt.Errorf("--nodes: %w", &checks.UnknownNameError{What: "control plane node", Name: asked, Known: known})}
		}
	}
	g.Nodes = nodes
	return nil
}

// Format returns the output format if the document supports it.
func (f *Factory) Format(doc any) (string, error) {
	if err := report.CheckFormat(f.Flags.Output, doc); err != nil {
		return "", &cli.UsageError{Err: fmt.Errorf("--output: %w", err)}
	}
	if f.Flags.Timeout <= 0 {
		return "", cli.WithHint(cli.Usagef("--timeout: %s is not a positive duration", f.Flags.Timeout), "for example: --timeout 5s")
	}
	return f.Flags.Output, nil
}

// RefuseEmpty rejects flags with an empty value, such as that of an unset shell variable. Otherwise the command would
// silently use a default.
func RefuseEmpty(fs *pflag.FlagSet, names ...string) error {
	for _, name := range names {
		flag := fs.Lookup(name)
		if flag == nil || !flag.Changed {
			continue
		}
		values := []string{flag.Value.String()}
		if list, ok := flag.Value.(pflag.SliceValue); ok {
			values = list.GetSlice()
		}
		if !slices.ContainsFunc(values, func(v string) bool { return strings.TrimSpace(v) != "" }) {
			return cli.WithHint(cli.Usagef("--%s has no value", name), "check for an unset shell variable, or omit --%s", name)
		}
	}
	return nil
}

// SeveralContexts reports whether the output is a list with one item for each context.
func (g *Flags) SeveralContexts() bool { return g.AllContexts || len(g.contexts()) > 1 }

// contexts returns the names in --context, without duplicates.
func (g *Flags) contexts() []string {
	var names []string
	for _, name := range g.Contexts {
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// singleContext returns the options for the selected context. It refuses several.
func (g *Flags) singleContext() (talos.Options, error) {
	opts, names := g.Options, g.contexts()
	if len(names) > 1 {
		return opts, cli.WithHint(cli.Usagef("this command supports only one context, got %d", len(names)), "select a single context with --context")
	}
	if len(names) == 1 {
		opts.Context = names[0]
	}
	return opts, nil
}

// OnCluster adds the flags that select a cluster. Help shows them after the command's own.
func (f *Factory) OnCluster(cmd *cobra.Command) *cobra.Command {
	var own []string
	cmd.Flags().VisitAll(func(flag *pflag.Flag) { own = append(own, flag.Name) })
	UsedMost(cmd, own...)
	f.Flags.bindCluster(cmd.Flags())
	if cmd.ValidArgsFunction == nil {
		cmd.ValidArgsFunction = cobra.NoFileCompletions
	}
	for flag, complete := range map[string]cobra.CompletionFunc{
		"context": cobrautil.CompleteList(func(*cobra.Command) []string {
			names, _ := talos.Contexts(f.Flags.Talosconfig)
			return names
		}),
		"nodes":     cobrautil.CompleteList(f.completeFromCluster(nodeAddresses)),
		"endpoints": cobrautil.CompleteList(f.completeFromCluster(nodeAddresses)),
		"vip":       cobrautil.CompleteList(f.completeFromCluster(vipAddresses)),
		"cluster":   cobra.NoFileCompletions,
		"timeout":   cobra.NoFileCompletions,
	} {
		_ = cmd.RegisterFlagCompletionFunc(flag, complete) // it only fails for an unknown flag; a test covers each
	}
	cmd.PreRunE = withVIP(func(*cobra.Command) error {
		_, err := f.Flags.singleContext()
		return err
	})
	return cmd
}

// OnClusters adds the flags that select one or more clusters.
func (f *Factory) OnClusters(cmd *cobra.Command) *cobra.Command {
	f.OnCluster(cmd)
	f.Flags.bindContexts(cmd.Flags())
	cmd.PreRunE = withVIP(f.Flags.CheckContexts)
	return cmd
}

// withVIP adds a check that --vip is not empty.
func withVIP(check func(*cobra.Command) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, _ []string) error {
		return cmp.Or(RefuseEmpty(cmd.Flags(), "vip"), check(cmd))
	}
}

// ParseAge parses the duration in a flag, which can be in days.
func ParseAge(flag, value string) (time.Duration, error) {
	age, err := time.ParseDuration(value)
	if days, found := strings.CutSuffix(value, "d"); found {
		var n uint64
		n, err = strconv.ParseUint(days, 10, 16) // more would overflow a Duration
		age = time.Duration(n) * 24 * time.Hour
	}
	if err != nil || age < 0 {
		return 0, cli.WithHint(cli.Usagef("--%s: %q is not a valid duration", flag, value), "use a value such as 90d or 12h")
	}
	return age, nil
}

// completeFromCluster returns a completion that looks at the cluster and offers words for what it sees, or none if that takes too long.
func (f *Factory) completeFromCluster(words func(*checks.Assessment) []string) func(*cobra.Command) []string {
	return func(cmd *cobra.Command) []string {
		ctx, cancel := context.WithTimeout(cmd.Context(), cobrautil.CompletionLimit)
		defer cancel()
		f.Flags.Timeout = min(f.Flags.Timeout, cobrautil.CompletionLimit)
		assessment, err := f.Collect(ctx, observer.CollectOptions{Facts: talos.Ownership, NodesOnly: true})
		if err != nil {
			return nil
		}
		return words(assessment)
	}
}

// NodeNames offers the nodes of the cluster.
func (f *Factory) NodeNames(cmd *cobra.Command) []string {
	return f.completeFromCluster(func(a *checks.Assessment) (words []string) {
		for _, n := range a.Snapshot.Nodes {
			words = append(words, n.Name+"\t"+n.At())
		}
		return words
	})(cmd)
}

func nodeAddresses(a *checks.Assessment) (words []string) {
	for _, n := range a.Snapshot.Nodes {
		words = append(words, n.At()+"\t"+n.Name)
	}
	return words
}

func vipAddresses(a *checks.Assessment) (words []string) {
	for _, v := range a.VIPs {
		words = append(words, v.Addr.String())
	}
	return words
}
