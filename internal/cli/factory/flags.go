package factory

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/vipctl/vipctl/internal/cli/cobrautil"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/pkg/talos"
)

// Flags are the flags that commands share.
type Flags struct {
	// Options holds the flags shared with talosctl. They use the same names, shorthands, environment
	// variables and search path.
	talos.Options
	// Contexts holds the values of --context. The flag does not set Options.Context.
	Contexts    []string
	AllContexts bool
	Kubeconfig  string
	Config      string
	Output      string
	NoColor     bool
	VIPs        []string
}

// WithOutputFormats makes cmd reject an output format that doc does not support before the command runs. If
// doc supports additional formats, the help of cmd lists them.
func (f *Factory) WithOutputFormats(doc any, cmd *cobra.Command) *cobra.Command {
	if len(report.Formats(doc)) > len(report.Formats(nil)) {
		f.Flags.bindFormat(cmd, cmd.Flags(), doc)
	}
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if _, err := f.OutputFormat(doc); err != nil {
			return err
		}
		return run(cmd, args)
	}
	return cmd
}

func (g *Flags) bindFormat(cmd *cobra.Command, fs *pflag.FlagSet, doc any) {
	formats := report.Formats(doc)
	fs.StringVarP(&g.Output, "output", "o", report.Table, "output format: "+strings.Join(formats, ", ")+", jsonpath=TEMPLATE")
	_ = cmd.RegisterFlagCompletionFunc("output", cobrautil.CompleteWord(formats...))
}

// bindCluster adds the flags of commands that query a cluster.
func (g *Flags) bindCluster(fs *pflag.FlagSet) {
	fs.StringVar(&g.Talosconfig, "talosconfig", "", "path to the talosconfig (default $TALOSCONFIG, then ~/.talos/config)")
	fs.StringSliceVar(&g.Contexts, "context", nil, "talosconfig context to use (default: current context)")
	fs.StringSliceVarP(&g.Nodes, "nodes", "n", nil, "addresses of all control plane nodes (required only with a proxy such as Omni)")
	fs.StringSliceVarP(&g.Endpoints, "endpoints", "e", nil, "override the Talos API endpoints in the talosconfig")
	fs.StringVarP(&g.Cluster, "cluster", "c", "", "cluster to connect to through a proxy such as Omni")
	fs.StringVar(&g.KeysDir, "siderov1-keys-dir", "", "path to the SideroV1 keys directory (default $SIDEROV1_KEYS_DIR, then ~/.talos/keys)")
	fs.StringVar(&g.Kubeconfig, "kubeconfig", "", "path to the kubeconfig (default $KUBECONFIG, then the matching context in ~/.kube/config)")
	g.BindConfig(fs)
	fs.DurationVar(&g.Timeout, "timeout", talos.DefaultTimeout, "timeout for requests to each node")
	fs.StringSliceVar(&g.VIPs, "vip", nil, "virtual IPs to use (default: all VIPs configured on the nodes)")
}

// BindConfig adds the --config flag.
func (g *Flags) BindConfig(fs *pflag.FlagSet) {
	fs.StringVar(&g.Config, "config", "", "path to the vipctl configuration file (default $VIPCTL_CONFIG, then $XDG_CONFIG_HOME/vipctl/config.yaml)")
}

// ParseVIPs parses --vip.
func (g *Flags) ParseVIPs() ([]netip.Addr, error) {
	var list []netip.Addr
	for _, s := range g.VIPs {
		addr, err := netip.ParseAddr(strings.TrimSpace(s))
		if err != nil {
			return nil, usererr.WithHint(usererr.Usagef("--vip: %q is not an IP address", s),
				"specify an address without a prefix length or port, such as 10.5.0.50")
		}
		list = append(list, addr.Unmap().WithZone("")) // match the form that nodes report
	}
	return list, nil
}

// ResolveNodes checks that each entry in --nodes is a control plane node, and replaces DNS names and
// secondary addresses with the node name. DNS is not used for a saved snapshot. Behind a proxy, ResolveNodes
// does nothing, because the proxy has already resolved the names.
func (g *Flags) ResolveNodes(ctx context.Context, snap *cluster.Snapshot, saved bool) error {
	if snap.Forwarded {
		return nil
	}
	nodes, known := slices.Clone(g.Nodes), []string{}
	for _, n := range snap.Nodes {
		known = append(known, n.Name)
	}
	for i, name := range nodes {
		hasName := func(n cluster.Node) bool { return name == n.Name || name == n.Hostname.Value || name == n.At() }
		if slices.ContainsFunc(snap.Nodes, hasName) {
			continue
		}
		var addrs []netip.Addr
		if addr, err := netip.ParseAddr(name); err == nil {
			addrs = []netip.Addr{addr}
		} else if !saved {
			addrs, _ = net.DefaultResolver.LookupNetIP(ctx, "ip", name)
		}
		at := slices.IndexFunc(snap.Nodes, func(n cluster.Node) bool {
			return slices.ContainsFunc(addrs, func(a netip.Addr) bool { _, holds := n.Holds(a.Unmap()); return holds || n.Addr == a.Unmap() })
		})
		// The hostname of an unreachable node is unknown, so any name could refer to that node.
		isNameless := func(n cluster.Node) bool { return n.Name == n.Addr.String() }
		switch {
		case at >= 0:
			nodes[i] = snap.Nodes[at].Name
		case !slices.ContainsFunc(snap.Nodes, isNameless):
			return usererr.Usagef("--nodes: %w", checks.NameWorker(snap, &checks.UnknownNameError{What: "control plane node", Name: name, Known: known}))
		}
	}
	g.Nodes = nodes
	return nil
}

// OutputFormat returns the output format. It returns a usage error if doc does not support the format or --timeout
// is not positive.
func (f *Factory) OutputFormat(doc any) (string, error) {
	if err := report.CheckFormat(f.Flags.Output, doc); err != nil {
		return "", usererr.Usagef("--output: %w", err)
	}
	if f.Flags.Timeout <= 0 {
		return "", usererr.WithHint(usererr.Usagef("--timeout: %s is not a positive duration", f.Flags.Timeout), "for example: --timeout 5s")
	}
	return f.Flags.Output, nil
}

// RejectEmpty returns a usage error if one of the named flags is set to an empty value, for example by an
// unset shell variable. The command would otherwise silently use the default.
func RejectEmpty(fs *pflag.FlagSet, names ...string) error {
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
			return usererr.WithHint(usererr.Usagef("--%s has no value", name), "check for an unset shell variable, or omit --%s", name)
		}
	}
	return nil
}

// HasMultipleContexts reports whether the output is a list with one item for each context.
func (g *Flags) HasMultipleContexts() bool { return g.AllContexts || len(g.uniqueContexts()) > 1 }

// uniqueContexts returns the names in --context, without duplicates.
func (g *Flags) uniqueContexts() []string { return text.AppendUnique(nil, g.Contexts...) }

// singleContextOptions returns the Talos options for the selected context. It returns a usage error if several
// contexts are selected.
func (g *Flags) singleContextOptions() (talos.Options, error) {
	opts, names := g.Options, g.uniqueContexts()
	if len(names) > 1 {
		return opts, usererr.WithHint(usererr.Usagef("this command supports only one context, got %d", len(names)), "select a single context with --context")
	}
	if len(names) == 1 {
		opts.Context = names[0]
	}
	return opts, nil
}

// Selection returns the flags that printed commands repeat.
func (g *Flags) Selection() cluster.Selection {
	opts, _ := g.singleContextOptions() // with several contexts, each has its own Flags
	return cluster.Selection{
		Talosconfig: opts.Talosconfig, Context: opts.Context, Cluster: opts.Cluster, KeysDir: opts.KeysDir,
		Endpoints: opts.Endpoints, Nodes: opts.Nodes, Kubeconfig: g.Kubeconfig, Config: g.Config,
	}
}

// Renderer renders commands where no snapshot of the cluster is available.
func (g *Flags) Renderer() remedy.Renderer { return remedy.Renderer{Selection: g.Selection()} }

// WithClusterFlags adds the flags that select one cluster. Help lists them after the flags of the command
// itself.
func (f *Factory) WithClusterFlags(cmd *cobra.Command) *cobra.Command {
	var own []string
	cmd.Flags().VisitAll(func(flag *pflag.Flag) { own = append(own, flag.Name) })
	ListFlagsFirst(cmd, own...)
	f.Flags.bindCluster(cmd.Flags())
	if cmd.ValidArgsFunction == nil {
		cmd.ValidArgsFunction = cobra.NoFileCompletions
	}
	for flag, complete := range map[string]cobra.CompletionFunc{
		"context": cobrautil.CompleteList(func(*cobra.Command) []string {
			names, _ := talos.Contexts(f.Flags.Talosconfig)
			return names
		}),
		"nodes":     cobrautil.CompleteList(f.completeNodeAddresses),
		"endpoints": cobrautil.CompleteList(f.completeNodeAddresses),
		"vip":       cobrautil.CompleteList(f.completeVIPs),
		"cluster":   cobra.NoFileCompletions,
		"timeout":   cobra.NoFileCompletions,
	} {
		_ = cmd.RegisterFlagCompletionFunc(flag, complete) // it only fails for an unknown flag; a test covers each
	}
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error {
		_, err := f.Flags.singleContextOptions()
		return cmp.Or(RejectEmpty(cmd.Flags(), "vip"), err)
	}
	return cmd
}

// WithMultiClusterFlags adds the flags that select one or more clusters.
func (f *Factory) WithMultiClusterFlags(cmd *cobra.Command) *cobra.Command {
	f.WithClusterFlags(cmd)
	cmd.Flags().BoolVar(&f.Flags.AllContexts, "all-contexts", false, "query the clusters of all talosconfig contexts")
	cmd.Flag("context").Usage = "talosconfig contexts to query, separated by commas (default: current context)"
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error {
		return cmp.Or(RejectEmpty(cmd.Flags(), "vip"), f.Flags.ValidateContextFlags(cmd))
	}
	return cmd
}

// ParseAge parses the value of a duration flag. It also accepts a number of days, such as 90d.
func ParseAge(flag, value string) (time.Duration, error) {
	age, err := time.ParseDuration(value)
	if days, found := strings.CutSuffix(value, "d"); found {
		var n uint64
		n, err = strconv.ParseUint(days, 10, 16) // a 16-bit number of days cannot overflow a Duration
		age = time.Duration(n) * 24 * time.Hour
	}
	if err != nil || age < 0 {
		return 0, usererr.WithHint(usererr.Usagef("--%s: %q is not a valid duration", flag, value), "use a value such as 90d or 12h")
	}
	return age, nil
}

// collectForCompletion queries the cluster for shell completion. The assessment is empty if the query fails or times out.
func (f *Factory) collectForCompletion(cmd *cobra.Command) *checks.Assessment {
	ctx, cancel := context.WithTimeout(cmd.Context(), cobrautil.CompletionTimeout)
	defer cancel()
	f.Flags.Timeout = min(f.Flags.Timeout, cobrautil.CompletionTimeout)
	assessment, err := f.Collect(ctx, observer.CollectOptions{Facts: talos.Ownership, NodesOnly: true, MembersOnly: true})
	if err != nil {
		return &checks.Assessment{Snapshot: &cluster.Snapshot{}}
	}
	return assessment
}

// CompleteNodeNames returns the node names of the cluster as shell completions.
func (f *Factory) CompleteNodeNames(cmd *cobra.Command) (words []string) {
	for _, n := range f.collectForCompletion(cmd).Snapshot.Nodes {
		words = append(words, n.Name+"\t"+n.At())
	}
	return words
}

func (f *Factory) completeNodeAddresses(cmd *cobra.Command) (words []string) {
	for _, n := range f.collectForCompletion(cmd).Snapshot.Nodes {
		words = append(words, n.At()+"\t"+n.Name)
	}
	return words
}

func (f *Factory) completeVIPs(cmd *cobra.Command) (words []string) {
	for _, v := range f.collectForCompletion(cmd).VIPs {
		words = append(words, v.Addr.String())
	}
	return words
}
