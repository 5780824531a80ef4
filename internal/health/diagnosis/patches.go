package diagnosis

import (
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// This file builds the patches that add a VIP and move the cluster endpoint. They are JSON, which fits on one line.

// vipDocumentsSince is the first minor release of Talos 1 that has Layer2VIPConfig.
const vipDocumentsSince = 12

// VIPGuide is the page that explains how to add or change a VIP.
const VIPGuide = "https://github.com/vipctl/vipctl/blob/main/docs/vip.md"

var checkAgain = []remedy.Step{remedy.Instruction("Then get the next step:"), remedy.Command("vipctl doctor")}

// AddVIPSteps returns the rolls that add a VIP to the nodes. For the zero address, they use the nodes' own subnet and the
// placeholder ADDRESS.
func (d *Diagnosis) AddVIPSteps(vip netip.Addr, nodes []*cluster.Node) (steps []remedy.Step) {
	var patches []string
	nodesByPatch := map[string][]string{}
	for _, n := range nodes {
		patch := vipPatch(n, vip)
		if patch == "" {
			return []remedy.Step{remedy.Instruction("vipctl cannot derive the patch for " + n.Name + ". See " + VIPGuide)}
		}
		patches, nodesByPatch[patch] = text.AppendUnique(patches, patch), append(nodesByPatch[patch], n.Name)
	}
	for _, patch := range patches {
		steps = append(steps, d.rollPatches(nodesByPatch[patch], patch))
	}
	return append(steps, checkAgain...)
}

// vipPatch returns the patch that adds a VIP to a node, or "" if no patch is known to be safe.
func vipPatch(n *cluster.Node, vip netip.Addr) string {
	address, link := "ADDRESS", ""
	if vip.IsValid() {
		address = vip.String()
		_, link = analysis.SegmentOf(n, vip)
	} else {
		link, _ = n.Holds(n.Addr)
	}
	if link == "" || !n.Version.Known() || analysis.IsInCloud(n) {
		return ""
	}
	if analysis.RunsTalosMinorAtLeast(n, vipDocumentsSince) {
		return fmt.Sprintf(`{"apiVersion":"v1alpha1","kind":"Layer2VIPConfig","name":%q,"link":%q}`, address, link)
	}
	// An interface has only one VIP, which the patch would replace. A VLAN's entry belongs under its parent, whose settings are unknown.
	isVLAN := slices.ContainsFunc(n.Links.Value, func(l cluster.Link) bool { return l.Name == link && l.Kind == "vlan" })
	if len(n.VIPs.Value) > 0 || isVLAN || !n.Layers.Known() || !n.Links.Known() {
		return ""
	}
	dhcp := ""
	isLeased := func(a cluster.Layered) bool { return a.Link == link && a.Layer == "operator" && a.Prefix.Addr().Is4() }
	if slices.ContainsFunc(n.Layers.Value, isLeased) { // listing an interface ends its default DHCP
		dhcp = `"dhcp":true,`
	}
	return fmt.Sprintf(`{"machine":{"network":{"interfaces":[{"interface":%q,%s"vip":{"ip":%q}}]}}}`, link, dhcp, address)
}

// MoveEndpointSteps returns the steps that change the cluster endpoint to a host and port.
//
// The certificate's name and the token issuer follow the endpoint. One call both keeps them and moves the endpoint, so that
// no failed or skipped command can invalidate the tokens.
func (d *Diagnosis) MoveEndpointSteps(host, port string) []remedy.Step {
	if strings.Contains(host, ":") {
		host = "[" + host + "]"
	}
	endpoint := "https://" + host + ":" + port
	nodes := d.Nodes.NamesMatching(func(n *cluster.Node) bool { return n.Endpoint.Value != endpoint })
	pins, isKnown := d.tokenPins()
	if !isKnown || len(nodes) == 0 {
		return []remedy.Step{
			remedy.Instruction("The cluster endpoint should be " + endpoint + ", but changing only that setting can invalidate every service account token."),
			remedy.Instruction("doctor prints a safe patch if it has the os:admin role, and all nodes are up and share one issuer. See " + VIPGuide),
		}
	}
	names := fmt.Sprintf("%q", strings.Trim(host, "[]"))
	if old, err := url.Parse(d.Nodes.Node(nodes[0]).Endpoint.Value); err == nil && old.Hostname() != "" {
		names = fmt.Sprintf("%q,%s", old.Hostname(), names)
	}
	keep := fmt.Sprintf(`{"cluster":{"apiServer":{"certSANs":[%s],"extraArgs":{%s}}}}`, names, strings.Join(pins, ","))
	move := fmt.Sprintf(`{"cluster":{"controlPlane":{"endpoint":%q}}}`, endpoint)
	steps := []remedy.Step{
		remedy.Instruction("Move the endpoint, which restarts each kube-apiserver. The first patch keeps the old name and all service account tokens valid:"),
		d.rollPatches(nodes, keep, move),
	}
	if d.Nodes.Any(func(n *cluster.Node) bool { return analysis.RunsTalosMinorAtLeast(n, documentsSince) }) {
		steps = append(steps,
			remedy.Instruction("Only if your configuration has a KubeServiceAccountConfig, as new Talos 1.14 clusters do, run this instead:"),
			d.rollPatches(nodes,
				fmt.Sprintf(`{"apiVersion":"v1alpha1","kind":"KubeAPIServerConfig","certExtraSANs":[%s]}`, names),
				fmt.Sprintf(`{"apiVersion":"v1alpha1","kind":"KubeClusterConfig","endpoint":%q}`, endpoint)))
	}
	steps = append(steps, remedy.Instruction("Apply the second patch to any workers, one at a time. Add both patches to your configuration files."))
	return append(steps, checkAgain...)
}

// RestoreIssuerSteps returns the steps that give nodes the token issuer and audience of an earlier diagnosis.
func (d *Diagnosis) RestoreIssuerSteps(earlier *Diagnosis, nodes []string) []remedy.Step {
	pins, isKnown := earlier.tokenPins()
	if !isKnown || len(pins) < 2 {
		return []remedy.Step{remedy.Instruction("Otherwise, restore service-account-issuer and api-audiences on " + text.List(nodes) + ". See " + VIPGuide)}
	}
	return append([]remedy.Step{
		remedy.Instruction("Otherwise, restore the issuer, and then restart the pods that received a token in between:"),
		d.rollPatches(nodes, fmt.Sprintf(`{"cluster":{"apiServer":{"extraArgs":{%s}}}}`, strings.Join(pins, ","))),
	}, d.documentAlternative("KubeServiceAccountConfig")...)
}

// RestoreEndpointSteps returns the steps that give nodes an earlier cluster endpoint.
func (d *Diagnosis) RestoreEndpointSteps(endpoint string, nodes []string) []remedy.Step {
	return append([]remedy.Step{
		remedy.Instruction("Unless workers and other clients can reach the new endpoint, restore the earlier one:"),
		d.rollPatches(nodes, fmt.Sprintf(`{"cluster":{"controlPlane":{"endpoint":%q}}}`, endpoint)),
	}, d.documentAlternative("KubeClusterConfig")...)
}

// documentAlternative follows a v1alpha1 patch that Talos rejects if the configuration has a document of the given kind.
func (d *Diagnosis) documentAlternative(kind string) []remedy.Step {
	if !d.Nodes.Any(func(n *cluster.Node) bool { return analysis.RunsTalosMinorAtLeast(n, documentsSince) }) {
		return nil
	}
	return []remedy.Step{remedy.Instruction("If your configuration has a " + kind + ", restore the value in that document instead.")}
}

// tokenPins returns the extra arguments that keep the current issuer and audience. Several values are already explicit.
func (d *Diagnosis) tokenPins() (pins []string, isKnown bool) {
	current := d.Nodes.Each()[0].Tokens.Value
	differs := func(n *cluster.Node) bool {
		return !n.Tokens.Known() || !slices.Equal(n.Tokens.Value.Issuers, current.Issuers) || !slices.Equal(n.Tokens.Value.Audiences, current.Audiences)
	}
	if len(current.Issuers) == 1 {
		pins = append(pins, fmt.Sprintf(`"service-account-issuer":%q`, current.Issuers[0]))
	}
	if len(current.Audiences) == 1 {
		pins = append(pins, fmt.Sprintf(`"api-audiences":%q`, current.Audiences[0]))
	}
	return pins, !d.Nodes.Any(differs)
}

// rollPatches returns the command that applies patches to one node at a time.
func (d *Diagnosis) rollPatches(nodes []string, patches ...string) remedy.Step {
	if len(nodes) == len(d.Snapshot.Nodes) {
		nodes = []string{"--all"}
	}
	args := slices.Concat(nodes, []string{"--no-reboot", "--", "talosctl", "-n", "{}", "patch", "machineconfig", "--mode", "no-reboot"})
	for _, patch := range patches {
		args = append(args, "--patch", patch)
	}
	return remedy.Command("vipctl roll").WithArgs(args)
}
