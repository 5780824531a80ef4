package roll

import (
	"cmp"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/drill/shim"
	"github.com/vipctl/vipctl/internal/drill/talosctl"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// rejectOtherTargets refuses a command that is certain to take down a control plane node other than the node in progress. A
// plain talosctl patch or apply-config must not change another node either. Earlier releases accepted every other way to
// do so, including the aliases of those commands, which therefore cause only a warning.
func (r *Roll) rejectOtherTargets() error {
	others := r.plannedOtherTargets(func(call talosctl.Call) bool {
		isPlainChange := r.RunsOnlyTalosctl() && call.Does(talosctl.Patch, talosctl.ApplyConfig) && slices.Contains(r.Command, string(call.Verb))
		if isPlainChange && (len(call.Nodes) > 0 || len(r.Left()) > 1) {
			return true
		}
		return call.TakesNodeDown() && call.Verb != talosctl.EtcdRemoveMember
	})
	if len(others) == 0 {
		return nil
	}
	return usererr.WithHint(usererr.Refusef("the command would change %s, not only the node in progress", text.List(others)), "use talosctl -n {}")
}

// plannedOtherTargets returns the control plane nodes that a matching call targets while another node is in progress. A call
// in a script may name one node, because the script can select the call, and may be for another cluster.
func (r *Roll) plannedOtherTargets(matches func(talosctl.Call) bool) (others []string) {
	for _, name := range r.Left() {
		var command []string
		for _, arg := range r.Command {
			command = append(command, strings.ReplaceAll(arg, "{}", r.latest.Snapshot.Node(name).At()))
		}
		for _, call := range talosctl.Find(command) {
			if !matches(call) {
				continue
			}
			targets := r.plannedTargets(call)
			if r.RunsOnlyTalosctl() || (len(targets) > 1 && call.Context == "" && call.Cluster == "") {
				others = text.AppendUnique(others, text.Without(targets, name)...)
			}
		}
	}
	slices.Sort(others)
	return others
}

// plannedTargets returns the control plane nodes of a call. It does not read the talosconfig of a call in a script, which can
// change the file or the working directory.
func (r *Roll) plannedTargets(call talosctl.Call) []string {
	hosts := call.Nodes
	if len(hosts) == 0 && call.Talosconfig != "" && r.RunsOnlyTalosctl() {
		hosts = readTalosContext(call, shim.Invocation{Directory: cmp.Or(r.Directory, ".")}).Nodes
	}
	return r.latest.nodes.NamesMatching(func(n *cluster.Node) bool {
		return slices.ContainsFunc(hosts, func(host string) bool { return isSelectedBy(n, host) })
	})
}
