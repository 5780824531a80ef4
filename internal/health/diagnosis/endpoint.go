package diagnosis

import (
	"cmp"
	"net/netip"
	"net/url"
	"slices"

	"github.com/vipctl/vipctl/internal/configpatch"
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// This file has the steps that change the cluster endpoint and the token issuer.

// maxWorkerCommands is the number of workers up to which each worker gets its own command.
const maxWorkerCommands = 5

// MoveEndpointSteps returns the steps that change the cluster endpoint to a URL that already works.
//
// The change restarts each kube-apiserver, so the nodes that clients use are patched after the clients have moved. The other nodes
// are patched before, because until then they serve a VIP that they acquire with a certificate that clients reject at first.
//
// The certificate's name and the token issuer follow the endpoint. One call both pins them and moves the endpoint, so that no
// failed or skipped command can invalidate the tokens.
func (d *Diagnosis) MoveEndpointSteps(endpoint string) []remedy.Step {
	nodes := d.Nodes.FilterByNames(d.Nodes.NamesMatching(func(n *cluster.Node) bool { return n.Endpoint.Value != endpoint }))
	tokens, isKnown := d.sharedTokens()
	if !isKnown || len(nodes) == 0 {
		return []remedy.Step{
			remedy.Instruction("The cluster endpoint should be " + endpoint + ", but changing only that setting can invalidate every service account token."),
			remedy.Instruction("doctor prints a safe patch if it has the os:admin role, and all nodes are up and share one issuer. See " + VIPGuide),
		}
	}
	unused, used := d.splitByClients(nodes, endpoint)
	steps := stepsForLayout(nodes, func(layoutOf layoutFunc) (steps []remedy.Step) {
		patchesFor := func(n *cluster.Node) []configpatch.Patch {
			pin := configpatch.APIServerChange{Hosts: []string{hostOf(n.Endpoint.Value), hostOf(endpoint)}, From: tokens, To: tokens}
			return append(pin.Patches(layoutOf(n)), configpatch.Endpoint(layoutOf(n), endpoint))
		}
		const guarantee = " The patches keep the old name and all service account tokens valid:"
		last := "Move the control plane's endpoint." + guarantee
		if len(unused) > 0 {
			steps = append(steps, remedy.Instruction("Start with the nodes that clients do not use, which adds the VIP to their certificates."+guarantee))
			steps, last = append(steps, d.rollPatches(unused, patchesFor)...), "Patch the rest of the control plane:"
		}
		return slices.Concat(steps, d.moveClientSteps(endpoint), patchWorkerSteps(nodes[0], configpatch.Endpoint(layoutOf(nodes[0]), endpoint)),
			[]remedy.Step{remedy.Instruction(last)}, d.rollPatches(used, patchesFor))
	})
	save := []remedy.Step{remedy.Instruction("Add the patches to your configuration files, so that a replacement node gets the same issuer.")}
	return slices.Concat(steps, save, checkAgain)
}

// splitByClients separates the nodes that the old cluster endpoint or the kubeconfig points at. If either already points at a VIP,
// every node may have clients. One roll then patches them all, and hands the VIP over only after the other nodes are done.
func (d *Diagnosis) splitByClients(nodes []*cluster.Node, endpoint string) (unused, used []*cluster.Node) {
	addresses := d.addressesOf(d.Snapshot.Selection.KubeServer)
	for _, n := range nodes {
		addresses = append(addresses, d.addressesOf(n.Endpoint.Value)...)
	}
	if slices.Contains(addresses, analysis.AddrFromURL(endpoint)) {
		return nil, nodes
	}
	for _, n := range nodes {
		if slices.ContainsFunc(addresses, func(addr netip.Addr) bool { return analysis.HasAddress(n, addr) }) {
			used = append(used, n)
		} else {
			unused = append(unused, n)
		}
	}
	if len(used) == 0 {
		return nil, nodes
	}
	return unused, used
}

// addressesOf returns the known addresses of a URL's host.
func (d *Diagnosis) addressesOf(server string) []netip.Addr {
	for _, resolved := range []*cluster.Endpoint{d.Snapshot.Kubeconfig, d.Snapshot.ClusterEndpoint} {
		if resolved != nil && resolved.Name == server {
			return slices.Clone(resolved.Addresses)
		}
	}
	if addr := analysis.AddrFromURL(server); addr.IsValid() {
		return []netip.Addr{addr}
	}
	return nil
}

// moveClientSteps edits the kubeconfig, because a new kubeconfig from Talos would still have the old endpoint.
func (d *Diagnosis) moveClientSteps(endpoint string) []remedy.Step {
	steps := []remedy.Step{remedy.Instruction("Point all clients at " + endpoint +
		", including hard-coded addresses such as Cilium's, because the patch restarts the kube-apiserver that they use.")}
	name, server := d.Snapshot.Selection.KubeCluster, d.Snapshot.Selection.KubeServer
	if name == "" {
		steps = append(steps, remedy.Instruction("CLUSTER is the name of this cluster in your kubeconfig:"))
	} else if server == endpoint || !d.isDirectServer(server) {
		return steps
	}
	return append(steps, remedy.Command("kubectl config set-cluster %s --server %s", cmp.Or(name, "CLUSTER"), endpoint))
}

// isDirectServer reports whether a URL is the cluster endpoint or an address of the cluster, rather than a tunnel or a proxy.
func (d *Diagnosis) isDirectServer(server string) bool {
	isDirect := func(addr netip.Addr) bool {
		return addr.IsGlobalUnicast() && d.Nodes.ClientEndpoints.IsClusterAddress(addr)
	}
	return server == d.Nodes.ClientEndpoints.ClusterEndpoint() || slices.ContainsFunc(d.addressesOf(server), isDirect)
}

// patchWorkerSteps returns the steps that patch the workers that a node has discovered. vipctl does not query workers.
func patchWorkerSteps(n *cluster.Node, patch configpatch.Patch) []remedy.Step {
	workers := workerAddresses(n)
	isWorker := func(peer cluster.PeerAddress) bool { return !peer.ControlPlane }
	if len(n.Discovery.Value) > 1 && !slices.ContainsFunc(n.Discovery.Value, isWorker) { // discovery works, and lists no worker
		return nil
	}
	if len(workers) == 0 || len(workers) > maxWorkerCommands {
		return remedy.AsAlternatives([]remedy.Step{
			remedy.Instruction("If the cluster has workers, patch each WORKER, one at a time:"),
			remedy.Command("talosctl").WithArgs(patchArgs("WORKER", patch)),
		})
	}
	steps := []remedy.Step{remedy.Instruction("Patch the workers, one at a time:")}
	for _, worker := range workers {
		steps = append(steps, remedy.Command("talosctl").WithArgs(patchArgs(worker, patch)))
	}
	return steps
}

// workerAddresses returns an address of each worker that a node has discovered, if possible in the node's subnet.
func workerAddresses(n *cluster.Node) (addresses []string) {
	link, _ := n.Holds(n.Addr)
	for _, peer := range n.Discovery.Value {
		if peer.ControlPlane || len(peer.Addresses) == 0 {
			continue
		}
		i := slices.IndexFunc(peer.Addresses, func(addr netip.Addr) bool {
			_, via := analysis.SegmentOf(n, addr)
			return via == link
		})
		addresses = text.AppendUnique(addresses, peer.Addresses[max(i, 0)].String())
	}
	return addresses
}

// RestoreEndpointSteps returns the steps that give nodes an earlier cluster endpoint.
func (d *Diagnosis) RestoreEndpointSteps(endpoint string, names []string) []remedy.Step {
	nodes := d.Nodes.FilterByNames(names)
	steps := stepsForLayout(nodes, func(layoutOf layoutFunc) []remedy.Step {
		return d.rollPatches(nodes, func(n *cluster.Node) []configpatch.Patch {
			return []configpatch.Patch{configpatch.Endpoint(layoutOf(n), endpoint)}
		})
	})
	return slices.Insert(steps, 0, remedy.Instruction("Otherwise, restore the earlier endpoint."))
}

// RestoreIssuerSteps returns the steps that give nodes the token settings of an earlier diagnosis.
func (d *Diagnosis) RestoreIssuerSteps(earlier *Diagnosis, names []string) []remedy.Step {
	tokens, isKnown := earlier.sharedTokens()
	if !isKnown {
		return []remedy.Step{remedy.Instruction("Otherwise, restore service-account-issuer and api-audiences on " + text.List(names) + ". See " + VIPGuide)}
	}
	return slices.Insert(d.SetTokensSteps(tokens, names), 0,
		remedy.Instruction("Otherwise, restore the issuer, and then restart the pods that received a token in between."))
}

// SetTokensSteps returns the steps that give nodes the token settings.
func (d *Diagnosis) SetTokensSteps(tokens cluster.TokenSettings, names []string) []remedy.Step {
	nodes := d.Nodes.FilterByNames(names)
	return stepsForLayout(nodes, func(layoutOf layoutFunc) []remedy.Step {
		return d.rollPatches(nodes, func(n *cluster.Node) []configpatch.Patch {
			return configpatch.APIServerChange{From: n.Tokens.Value, To: tokens}.Patches(layoutOf(n))
		})
	})
}

// sharedTokens returns the token settings if every node is known to have the same settings.
func (d *Diagnosis) sharedTokens() (tokens cluster.TokenSettings, isKnown bool) {
	groups := d.Nodes.TokenGroups()
	if len(groups) == 0 {
		return tokens, false
	}
	return groups[0].Tokens, len(groups[0].Nodes) == len(d.Nodes.Each())
}

func hostOf(endpoint string) string {
	u, err := url.Parse(endpoint)
	if err != nil {
		return ""
	}
	return u.Hostname()
}
