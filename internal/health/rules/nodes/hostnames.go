package nodes

import (
	"regexp"
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// HostnamesID is the ID of HostnamesCheck.
const HostnamesID = "hostnames-differ"

// HostnamesCheck verifies that every control plane node has a unique hostname.
var HostnamesCheck = diagnosis.Check{
	ID:       HostnamesID,
	Category: diagnosis.CategoryNodes,
	Title:    "every control plane node has a unique hostname",
	Impact:   "Nodes with the same hostname evict each other from the VIP election.",
	Evidence: []diagnosis.Evidence{
		diagnosis.FromEachNode("hostname", func(n *cluster.Node) cluster.Fact[string] { return n.Hostname }).Required(),
	},
	Rules: []diagnosis.Rule{checkUniqueHostnames, checkGeneratedHostnames},
	Details: []string{
		"Two nodes with the same hostname usually have the same machine configuration.",
		"A node can also lose a hostname that came from the platform or DHCP, often during an upgrade. Talos " +
			"then generates a hostname such as `talos-u4e-prh`, and Kubernetes treats the node as a new node. The " +
			"check warns about generated hostnames if most nodes have an assigned hostname, or if only upgraded " +
			"nodes have a generated one.",
	},
}

var (
	duplicateHostname = diagnosis.Type{
		Check: HostnamesID, Severity: diagnosis.Fail, Breaks: diagnosis.UniqueHostnames,
		Summary: "{first} and {addresses} have the same hostname, {hostname}",
		Fix:     []string{"Set a unique hostname in {hostnameSetting}. The node then registers as a new Node:", diagnosis.EditConfig},
	}
	generatedHostname = diagnosis.Type{
		Check: HostnamesID, Severity: diagnosis.Warn, IsLatent: true,
		Summary:  "{hosts} {has a generated hostname|have generated hostnames}",
		Evidence: "Talos generates a hostname if none is configured. The other nodes have assigned hostnames.",
		Impact:   "If a node's hostname changed, Kubernetes lists the node twice. The other nodes can also lose their hostnames during an upgrade.",
		Fix: []string{
			"Check whether Kubernetes also lists {nodes} under a previous hostname:",
			"$ kubectl get nodes -o wide",
			"Before upgrading another node, set {hostnameSetting} on every node to the hostname that it should keep. " +
				"A node whose hostname changes registers as another Node:",
			diagnosis.EditAllConfigs,
			"Afterward, delete only the Node whose name no machine uses. Its labels, taints and pods are deleted with it.",
		},
	}
)

// generatedHostnamePattern matches the hostnames that Talos derives from a node's identity or
// address (v1.13.9 internal/app/machined/pkg/controllers/network/hostname_config.go).
var generatedHostnamePattern = regexp.MustCompile(`^talos(-[0-9a-z]{3}-[0-9a-z]{3}|(-\d{1,3}){4})(\.|$)`)

func checkUniqueHostnames(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	// An etcd member keeps its name until etcd restarts, so that name shows which node had the hostname first.
	hasMemberName := func(n *cluster.Node) bool {
		m := d.Etcd.MemberOn(n)
		return m != nil && m.Hostname == n.Hostname.Value
	}
	byHostname := map[string]*cluster.Node{}
	for _, n := range d.Nodes.Each() {
		if first := byHostname[n.Hostname.Value]; first == nil || (hasMemberName(n) && !hasMemberName(first)) {
			byHostname[n.Hostname.Value] = n
		}
	}
	for _, n := range d.Nodes.Each() {
		if first := byHostname[n.Hostname.Value]; first != n && n.Hostname.Value != "" {
			found.Add(&duplicateHostname, n.Name).With("first", first.At()).With("hostname", n.Hostname.Value)
		}
	}
}

// checkGeneratedHostnames reports nodes with a generated hostname if most nodes have an assigned one, or if only
// upgraded nodes have a generated one.
func checkGeneratedHostnames(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	isGenerated := func(n *cluster.Node) bool { return generatedHostnamePattern.MatchString(n.Hostname.Value) }
	assigned := d.Nodes.NamesMatching(func(n *cluster.Node) bool { return n.Hostname.Value != "" && !isGenerated(n) })
	generated := d.Nodes.NamesMatching(isGenerated)
	if len(generated) == 0 || len(assigned) == 0 {
		return
	}
	isNotUpgraded := func(n *cluster.Node) bool {
		return slices.ContainsFunc(d.Nodes.FilterByNames(assigned), func(other *cluster.Node) bool { return !analysis.RunsNewerTalos(n, other) })
	}
	if len(assigned) > len(generated) || !slices.ContainsFunc(d.Nodes.FilterByNames(generated), isNotUpgraded) {
		found.Add(&generatedHostname, generated...)
	}
}
