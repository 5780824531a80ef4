package rules

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// message is the text of a symptom. Only Summary is required.
type message struct {
	// Summary states the problem in one short clause, in lower case and without a period.
	Summary string
	// Evidence is what was observed, in full sentences.
	Evidence string
	// Impact is the consequence, in full sentences. It defaults to the impact of the check.
	Impact string
	// Fix is what to do about the symptom.
	Fix []remedy.Step

	// Effect is what users notice, in full sentences. It is shown under the root cause if this
	// symptom is a consequence of another.
	Effect string
	// Fallback is what to do if the root cause cannot be fixed. It is shown under the root cause.
	Fallback []remedy.Step

	// BlockReason is the reason that can-i gives if the symptom blocks an action. It has the form of
	// Summary, and defaults to the summary and the evidence.
	BlockReason string
	// Warning tells doctor's readers what the symptom blocks, in full sentences.
	Warning string
}

// scope is where a symptom was found. Equal symptoms on several nodes are merged, so a message is
// only built once its scope is complete.
type scope struct {
	d     *Diagnosis
	nodes []string   // empty for a cluster-wide symptom
	vip   netip.Addr // invalid unless the symptom concerns exactly one VIP
}

// names lists the nodes: "cp-1 and cp-2".
func (s scope) names() string { return text.List(s.nodes) }

// labels lists the nodes with their addresses: "cp-1 (10.5.0.2)".
func (s scope) labels() string { return text.List(s.d.labels(s.nodes)) }

// plural returns many if the scope has several nodes, and one otherwise.
func (s scope) plural(one, many string) string {
	if len(s.nodes) > 1 {
		return many
	}
	return one
}

// addresses returns the addresses of the nodes.
func (s scope) addresses() []string { return s.d.addressesOf(s.nodes) }

// firstAddress returns the address of the first node, or nothing if there are no nodes.
func (s scope) firstAddress() []string {
	addresses := s.addresses()
	return addresses[:min(1, len(addresses))]
}

// otherAddress returns the address of a reachable node outside the scope, for a command that any
// node can run. If there is no such node, it returns the address of the cluster's first node.
func (s scope) otherAddress() []string {
	if address := anyNode(s.d, s.nodes); address != "" {
		return []string{address}
	}
	return nil
}

// reachableAddresses returns the addresses of the cluster's reachable nodes, or of all nodes if
// none is reachable.
func (s scope) reachableAddresses() []string { return s.d.addressesOf(responding(s.d)) }

// vips returns the VIP of the scope, or lists all VIPs if it has none.
func (s scope) vips() string {
	if s.vip.IsValid() {
		return s.vip.String()
	}
	return addrs(s.d)
}

// server returns the address and port of the kube-apiserver behind the VIP.
func (s scope) server() string {
	if !s.vip.IsValid() && len(s.d.VIPs) > 0 {
		return s.d.APIServerAt(s.d.VIPs[0].Addr)
	}
	return s.d.APIServerAt(s.vip)
}

// port returns the kube-apiserver port of the first node.
func (s scope) port() int {
	if len(s.nodes) == 0 || s.d.Snapshot.Node(s.nodes[0]) == nil {
		return int(cluster.DefaultAPIServerPort)
	}
	return int(cluster.APIServerPort(s.d.Snapshot.Nodes, s.d.Snapshot.Node(s.nodes[0]).Addr))
}

// fix joins steps.
func fix(steps ...[]remedy.Step) []remedy.Step { return slices.Concat(steps...) }

// advise returns an instruction in full sentences. One that introduces a command ends with a colon.
func advise(format string, args ...any) []remedy.Step {
	return []remedy.Step{remedy.Say("%s", fmt.Sprintf(format, args...))}
}

// command returns a command to paste. Each %s in the format is replaced by a shell-quoted word.
func command(format string, words ...string) []remedy.Step {
	return []remedy.Step{remedy.Run(format, words...)}
}

// talosctl returns one talosctl command for all of the addresses. Without addresses it returns
// nothing, because talosctl would take the subcommand for a node.
func talosctl(addresses []string, format string, words ...string) []remedy.Step {
	if len(addresses) == 0 {
		return nil
	}
	return command("talosctl -n %s "+format, append([]string{strings.Join(addresses, ",")}, words...)...)
}

// talosctlEach returns a separate talosctl command for each address.
func talosctlEach(addresses []string, format string, words ...string) (steps []remedy.Step) {
	for _, address := range addresses {
		steps = append(steps, talosctl([]string{address}, format, words...)...)
	}
	return steps
}

// withIntro puts an instruction before commands. Without commands it returns nothing, so that the
// instruction is never left dangling.
func withIntro(commands []remedy.Step, format string, args ...any) []remedy.Step {
	if len(commands) == 0 {
		return nil
	}
	return fix(advise(format, args...), commands)
}

// editNodes returns an instruction followed by the command that edits each node's machine configuration.
func editNodes(addresses []string, format string, args ...any) []remedy.Step {
	return withIntro(talosctlEach(addresses, "edit machineconfig"), format, args...)
}
