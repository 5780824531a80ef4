package remedy

import (
	"cmp"
	"encoding/csv"
	"strings"
)

// unknownKubeContext makes kubectl fail instead of using the current context, which may belong to another cluster.
const unknownKubeContext = "KUBE_CONTEXT"

// withSelection returns the call with the flags that the user passed. A change that names no node address also gets the
// context, because the selection may have come from a variable that was set for one command.
//
// The command of a roll needs no flags, because the roll gives it a talosconfig with only the selected context.
func (r Renderer) withSelection(c call) call {
	_, b := c.classify()
	context := r.Selection.Context
	namesAddress := c.program == "talosctl" && c.hasFlag("--nodes")
	if b.effect == changes && !namesAddress {
		context = cmp.Or(context, r.Context)
	}
	switch b.target {
	case talosContext:
		if !c.hasFlag("--talosconfig") { // another file has other contexts
			c = c.withFlag("--talosconfig", r.Selection.Talosconfig).withFlag("--context", context)
		}
	case talosNodes:
		c = r.withTalosFlags(c, context)
	case kubeconfigFile:
		if r.Selection.Kubeconfig != "" && len(c.subcommand()) == 1 {
			c = c.withArgs(r.Selection.Kubeconfig)
		}
		c = r.withTalosFlags(c, context)
	case kubeconfigEntry:
		c = c.withFlag("--kubeconfig", r.Selection.Kubeconfig)
	case kubernetes:
		c = r.withKubectlFlags(c, b.effect)
	case wholeCluster:
		c = r.withVipctlFlags(c, context, b.effect)
	case unfinishedRun:
		if len(c.subcommand()) == 1 {
			c = r.withVipctlFlags(c, context, b.effect)
		}
	case powerController:
		c = c.withFlag("--config", r.Selection.Config)
	case noCluster:
	}
	return c
}

func (r Renderer) withTalosFlags(c call, context string) call {
	s := r.Selection
	c = c.withFlag("--talosconfig", s.Talosconfig).withFlag("--context", context)
	c = c.withFlag("--cluster", s.Cluster).withFlag("--siderov1-keys-dir", s.KeysDir)
	return c.withFlag("--endpoints", joinList(s.Endpoints...))
}

func (r Renderer) withVipctlFlags(c call, context string, e effect) call {
	c = r.withTalosFlags(c, joinList(context)) // unlike talosctl, vipctl accepts a list of contexts
	// Without Omni, --nodes would make a change refuse all other nodes.
	if e == reads || r.IsOmni {
		c = c.withFlag("--nodes", joinList(r.Selection.Nodes...))
	}
	return c.withFlag("--kubeconfig", r.Selection.Kubeconfig).withFlag("--config", r.Selection.Config)
}

// withKubectlFlags names the kubeconfig context after any selection, because the Talos flags have no effect on kubectl.
func (r Renderer) withKubectlFlags(c call, e effect) call {
	s := r.Selection
	c = c.withFlag("--kubeconfig", s.Kubeconfig)
	hasSelection := cmp.Or(s.Talosconfig, s.Context, s.Cluster, joinList(s.Endpoints...)) != ""
	if hasSelection || s.RequiresKubeContext || e == changes {
		return c.withFlag("--context", cmp.Or(s.KubeContext, unknownKubeContext))
	}
	return c
}

// joinList returns the value of a list flag, which is parsed as CSV.
func joinList(items ...string) string {
	var value strings.Builder
	_ = csv.NewWriter(&value).WriteAll([][]string{items}) // writing to a Builder cannot fail
	return strings.TrimSuffix(value.String(), "\n")
}
