package commands

import (
	"fmt"
	"io"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/cobrautil"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/lint"
	"github.com/vipctl/vipctl/pkg/report"
)

// lintOptions are the flags of lint.
type lintOptions struct {
	// Patches apply to all machines, ControlPlane to control plane nodes and Worker to workers. The syntax is
	// the same as in talosctl.
	Patches, ControlPlane, Worker []string
	Skip                          []string // lint rule IDs
	Talos                         string   // the Talos version to check against
	Link                          string   // the interface name for a generated patch
	Style                         string
}

func newLintCommand(f *factory.Factory) *cobra.Command {
	opts := &lintOptions{}
	cmd := &cobra.Command{
		Use:   "lint {FILE|DIR}...",
		Short: "Check machine configuration files before you apply them",
		Long: `Find configuration mistakes that pass "talosctl validate" but break the VIP.
This command does not contact a cluster.

Files are checked against each other, so pass the files of all control plane
nodes. Use - to read from stdin. The supported inputs are:

  - Talos machine configurations and patches
  - talhelper, topf, talm, Omni and Cluster API source files
  - talosconfig and kubeconfig files

To generate a talosctl patch that configures a VIP, pass --vip and --link
instead of files. The "document" style requires Talos 1.12 or later. The
"legacy" style works with every version, and is selected by an older --talos.

The exit code is 3 if an error is found, and 2 if a file is not valid YAML.
For a description of each rule, see
https://github.com/vipctl/vipctl/blob/main/docs/lint.md`,
		Example: `  vipctl lint controlplane.yaml worker.yaml
  vipctl lint clusterconfig/ ~/.talos/config
  vipctl lint controlplane.yaml --config-patch @patch.yaml
  vipctl lint --vip 10.5.0.50 --link eth0 > patch.yaml`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := factory.RejectEmpty(cmd.Flags(), "vip", "link", "config-patch", "config-patch-control-plane", "config-patch-worker"); err != nil {
				return err
			}
			snippet := cmd.Flags().Changed("vip") || cmd.Flags().Changed("link")
			switch {
			case snippet && len(args) > 0:
				return usererr.WithHint(usererr.Usagef("--vip and --link cannot be combined with file arguments"), "omit both flags to check %s", args[0])
			case snippet:
				addrs, err := f.Flags.ParseVIPs()
				if err != nil {
					return err
				}
				if !cmd.Flags().Changed("style") && len(addrs) == 1 { // only documents can hold several VIPs
					opts.Style = lint.StyleFor(opts.Talos)
				}
				return opts.printSnippet(f.Streams, addrs)
			case len(args) == 0:
				return usererr.WithHint(usererr.Usagef("no files specified"), "pass files or a directory, or use --vip and --link to generate a patch")
			}
			return opts.run(f, args)
		},
	}
	fs := cmd.Flags()
	fs.StringArrayVar(&opts.Patches, "config-patch", nil, "patch to apply to all machine configurations before checking (inline or @FILE)")
	fs.StringArrayVar(&opts.ControlPlane, "config-patch-control-plane", nil, "like --config-patch, but only for control plane nodes")
	fs.StringArrayVar(&opts.Worker, "config-patch-worker", nil, "like --config-patch, but only for worker nodes")
	fs.StringVar(&opts.Talos, "talos", "", "Talos version to check against, such as v1.14 (default: the version in the files)")
	fs.StringSliceVar(&opts.Skip, "skip", nil, "IDs of the lint rules to skip")
	fs.StringSliceVar(&f.Flags.VIPs, "vip", nil, "print a machine configuration patch that configures this VIP")
	fs.StringVar(&opts.Link, "link", "", "network interface for the generated patch")
	fs.StringVar(&opts.Style, "style", lint.Documents, "format of the generated patch: "+lint.Documents+" or "+lint.Legacy)
	_ = cmd.RegisterFlagCompletionFunc("skip", cobrautil.CompleteList(func(*cobra.Command) (ids []string) {
		for _, r := range lint.Rules {
			ids = append(ids, r.ID+"\t"+r.Title)
		}
		return ids
	}))
	_ = cmd.RegisterFlagCompletionFunc("style", cobrautil.CompleteWord(lint.Documents, lint.Legacy))
	for _, flag := range []string{"vip", "link"} {
		_ = cmd.RegisterFlagCompletionFunc(flag, cobra.NoFileCompletions)
	}
	return cmd
}

// validate checks the values of --skip and --talos.
func (opts *lintOptions) validate() error {
	var ids []string
	for _, r := range lint.Rules {
		ids = append(ids, r.ID)
	}
	for _, id := range opts.Skip {
		if !slices.Contains(ids, id) {
			return &usererr.UsageError{Err: fmt.Errorf("--skip: %w", &checks.UnknownNameError{What: "rule", Name: id, Known: ids})}
		}
	}
	if opts.Talos != "" && !lint.IsRelease(opts.Talos) {
		return usererr.WithHint(usererr.Usagef("invalid Talos version %q", opts.Talos), "specify a 1.x version, such as --talos v1.14")
	}
	return nil
}

// run lints the files and directories in args and prints the findings.
func (opts *lintOptions) run(f *factory.Factory, args []string) error {
	if err := opts.validate(); err != nil {
		return err
	}
	input := &lintInput{streams: f.Streams, seen: make(map[string]bool)}
	if err := input.addArguments(args); err != nil {
		return err
	}
	patches, err := opts.readPatches()
	if err != nil {
		return err
	}
	result := lint.LintFor(opts.Talos, input.files, patches, readRegularFile)
	if input.err != nil {
		return input.err
	}
	warnAboutSkippedFiles(f.Streams, result.Left)
	if len(result.Judged) == 0 {
		return usererr.WithHint(usererr.Usagef("no readable Talos configuration found in %s", strings.Join(args, ", ")),
			"pass a machine configuration, such as controlplane.yaml")
	}
	has := func(is func(lint.Finding) bool) bool { return slices.ContainsFunc(result.Findings, is) }
	hasSyntaxError := has(func(found lint.Finding) bool { return found.ID == lint.Syntax && found.Severity == lint.Error })
	hasInvalidFile := has(func(found lint.Finding) bool { return found.ID == lint.Invalid && found.Severity == lint.Error })
	hasUncheckedFile := slices.ContainsFunc(result.Left, func(l lint.Left) bool { return l.Why != "" })
	mayHaveMissedVIP := hasSyntaxError || hasInvalidFile || hasUncheckedFile
	if len(result.VIPs) == 0 && !mayHaveMissedVIP {
		explainMissingVIP(f.Streams, input.findSkippedVIP(result.Left))
	}
	result.Skip(opts.Skip...)
	doc := report.NewLint(result)
	doc.Explain = lint.Describe
	if err := f.WriteDocument(doc); err != nil {
		return err
	}
	switch {
	case hasSyntaxError:
		return cli.Exit(cli.ExitUsage)
	case has(func(found lint.Finding) bool { return found.Severity == lint.Error }):
		return cli.Exit(cli.ExitProblemFound)
	}
	return nil
}

// explainMissingVIP names the skipped file that seems to set the VIP. If that is "", it explains how to add a VIP.
func explainMissingVIP(streams *cli.Streams, skippedFile string) {
	if skippedFile != "" {
		streams.Errorf("note: %s seems to set a VIP, but lint cannot check that file", skippedFile)
		streams.Errorf("hint: check the rendered machine configuration, or that of a running node:")
		streams.Errorf("  $ talosctl -n NODE get machineconfig -o yaml | vipctl lint -")
		return
	}
	streams.Errorf("note: no VIP is configured in these files")
	streams.Errorf("hint: the VIP belongs in a control plane machine configuration. To generate a patch that adds a VIP, run:")
	streams.Errorf("  $ vipctl lint --vip ADDRESS --link INTERFACE")
}

// warnAboutSkippedFiles warns about the files that were not checked. Files with the same reason share one warning, and
// unrelated files in a directory are only counted.
func warnAboutSkippedFiles(streams *cli.Streams, skipped []lint.Left) {
	var unrelated, keys []string
	groups := make(map[string][]lint.Left)
	for _, file := range skipped {
		switch {
		case file.Why != "":
			base := filepath.Base(file.Name)
			key := strings.NewReplacer(text.ShellQuote(file.Name), "FILE", text.ShellQuote(base), "FILE").Replace(file.Why)
			if groups[key] == nil {
				keys = append(keys, key)
			}
			groups[key] = append(groups[key], file)
		case file.Found:
			unrelated = append(unrelated, file.Name)
		default:
			streams.Errorf("warning: skipped %s: not a machine configuration, talosconfig or kubeconfig", file.Name)
		}
	}
	for _, key := range keys {
		first := groups[key][0]
		reason, command := first.Explanation()
		if command == "" { // the summary gives the reason
			continue
		}
		if first.IsPartial {
			first.Name = "parts of " + first.Name
		}
		streams.Errorf("warning: skipped %s: %s", first.Name, reason)
		if more := len(groups[key]) - 1; more > 0 {
			streams.Errorf("warning: skipped %s for the same reason", text.Count(more, "more file", "more files"))
		}
		streams.Errorf("hint: to get the configuration as plain YAML, run:")
		streams.Errorf("  $ %s", command)
	}
	if len(unrelated) > 0 {
		streams.Errorf("Skipped %s unrelated to Talos, such as %s.", text.Count(len(unrelated), "file", "files"), unrelated[0])
	}
}

// readPatches reads the values of the patch flags. As in talosctl, a value is @FILE, an inline patch, or a
// file name without the @.
func (opts *lintOptions) readPatches() (patches []lint.File, err error) {
	for _, flag := range []struct {
		name, only string
		args       []string
	}{
		{"--config-patch", "", opts.Patches},
		{"--config-patch-control-plane", "controlplane", opts.ControlPlane},
		{"--config-patch-worker", "worker", opts.Worker},
	} {
		for _, arg := range flag.args {
			path, isFile := strings.CutPrefix(arg, "@")
			if !isFile && (strings.ContainsAny(arg, "\n ") || strings.HasPrefix(arg, "[") || strings.HasPrefix(arg, "{")) {
				patches = append(patches, lint.File{Name: flag.name, Data: []byte(arg), Only: flag.only})
				continue
			}
			data, err := readFile(path)
			if err != nil {
				return nil, usererr.WithHint(&usererr.UsageError{Err: fmt.Errorf("%s: %w", flag.name, err)},
					"pass an inline patch or a readable file, such as %s @patch.yaml", flag.name)
			}
			patches = append(patches, lint.File{Name: path, Data: data, Only: flag.only})
		}
	}
	return patches, nil
}

// printSnippet prints a machine configuration patch that configures the VIPs.
func (opts *lintOptions) printSnippet(streams *cli.Streams, addrs []netip.Addr) error {
	switch {
	case len(addrs) == 0 || opts.Link == "":
		return usererr.WithHint(usererr.Usagef("--vip and --link must be used together"), "for example, --vip 10.5.0.50 --link eth0")
	case opts.Style != lint.Documents && opts.Style != lint.Legacy:
		return usererr.WithHint(usererr.Usagef("unknown patch style %q", opts.Style), "use --style %s or --style %s", lint.Documents, lint.Legacy)
	case opts.Style == lint.Legacy && len(addrs) > 1:
		return usererr.WithHint(usererr.Usagef("the legacy patch style supports only one VIP per interface"),
			"use --style %s for multiple VIPs, which requires Talos 1.12 or later", lint.Documents)
	case strings.ContainsAny(opts.Link, " \t\n:#'\"[]{},&*"), !text.IsStrictlyPrintable(opts.Link):
		return usererr.WithHint(usererr.Usagef("invalid interface name %q for --link", opts.Link), `run "talosctl get links" to list the interfaces`)
	}
	var snippets []string
	for _, addr := range addrs {
		if !addr.IsGlobalUnicast() {
			return usererr.WithHint(usererr.Usagef("VIP %s is not a routable unicast address", addr),
				"set --vip to an unused address in the subnet of the nodes")
		}
		snippets = append(snippets, lint.Snippet(opts.Style, addr, opts.Link))
	}
	if opts.Style == lint.Documents && slices.ContainsFunc(addrs, netip.Addr.Is6) {
		snippets = append(snippets, lint.Notice)
	}
	opts.warnAboutSnippet(streams)
	_, err := io.WriteString(streams.Out, strings.Join(snippets, "---\n"))
	return err
}

// warnAboutSnippet states the assumptions of a generated patch.
func (opts *lintOptions) warnAboutSnippet(streams *cli.Streams) {
	if opts.Talos != "" && !lint.IsRelease(opts.Talos) {
		streams.Errorf("warning: ignored the invalid Talos version %q", opts.Talos)
	}
	if opts.Style == lint.Legacy {
		streams.Errorf("note: the patch assumes that %s uses DHCP", opts.Link)
		streams.Errorf(`hint: remove "dhcp: true" from each interface or VLAN that has static addresses or needs no address`)
	} else if lint.StyleFor(opts.Talos) == lint.Legacy {
		streams.Errorf("warning: Talos %s rejects this patch", opts.Talos)
		streams.Errorf("hint: use --style %s with one VIP before Talos 1.12", lint.Legacy)
	}
}
