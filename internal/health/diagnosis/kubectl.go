package diagnosis

import (
	"net/netip"
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// This file keeps kubectl commands from relying on a Kubernetes API that the same diagnosis reports as down.

// WorkingServer returns the address and port of a kube-apiserver that works from this machine, or "" if there is none. It
// prefers a VIP other than the excluded one to a node. With two etcd clusters, only the operator can tell which one works.
func (d *Diagnosis) WorkingServer(excluded netip.Addr) string {
	if d.Nodes.Any(d.Etcd.MayHaveForeignData) {
		return ""
	}
	for i, v := range d.Snapshot.VIPs {
		if v.Addr != excluded && d.VIPs[i].API.State() == analysis.APIServing && !analysis.IsForeignServer(v.APIServer.Value) {
			return d.APIServerAddress(v.Addr)
		}
	}
	if d.Etcd.Quorum.CurrentStatus() != quorum.Won {
		return ""
	}
	for _, n := range d.Nodes.Each() {
		if analysis.IsServingStatus(n.APIServer.Value.Status) && d.Nodes.APIServers.IsServing(n) && !analysis.LosesPackets(n) {
			return d.APIServerAddress(n.Addr)
		}
	}
	return ""
}

// withWorkingAPI points the kubectl commands at a working kube-apiserver if their VIP is down. If no kube-apiserver works, it
// states that the commands must follow the repair.
func (d *Diagnosis) withWorkingAPI(steps []remedy.Step) []remedy.Step {
	first := slices.IndexFunc(steps, remedy.Step.UsesKubeconfigServer)
	if first < 0 || d.Snapshot.Forwarded {
		return steps
	}
	isDown := func(n *cluster.Node) bool { return d.Nodes.APIServers.HasFailed(n) || d.Etcd.Liveness.IsDown(n) }
	if d.Nodes.Count(isDown) == len(d.Snapshot.Nodes) {
		return insertBefore(steps, first, remedy.Instruction("Continue once a kube-apiserver is serving, because kubectl needs one."))
	}
	failed := d.failedKubeconfigVIP()
	server := d.WorkingServer(failed)
	for i, step := range steps {
		if failed.IsValid() && server != "" && step.UsesKubeconfigServer() {
			steps[i] = step.WithArgs([]string{"--server", "https://" + server})
		}
	}
	return steps
}

// failedKubeconfigVIP returns a VIP that is down and may be the server of the kubeconfig, or the zero address.
func (d *Diagnosis) failedKubeconfigVIP() netip.Addr {
	for _, v := range d.VIPs {
		mayBeServer := d.Snapshot.Kubeconfig == nil || slices.Contains(d.Snapshot.Kubeconfig.Addresses, v.Addr)
		if mayBeServer && v.API.State() == analysis.APIFailing {
			return v.Addr
		}
	}
	return netip.Addr{}
}
