package safety

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/rules/etcd"
	"github.com/vipctl/vipctl/internal/health/rules/kubernetes"
	"github.com/vipctl/vipctl/internal/health/rules/nodes"
	"github.com/vipctl/vipctl/internal/health/rules/vips"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// WithoutVIPs returns a policy for a roll that is removing the given VIPs on purpose, or is still adding them.
func (p *Policy) WithoutVIPs(removed []netip.Addr) *Policy {
	without := NewPolicy(p.diagnosis)
	without.removedVIPs = removed
	return without
}

func (p *Policy) remainingVIPs(addrs []netip.Addr) []netip.Addr {
	return slices.DeleteFunc(slices.Clone(addrs), func(addr netip.Addr) bool { return slices.Contains(p.removedVIPs, addr) })
}

// checkRoll returns the blockers of a roll. A roll can be a repair, so the target's own services and the VIPs may be down.
func (p *Policy) checkRoll(r Request) []Blocker {
	r.VIPs = p.remainingVIPs(r.VIPs)
	blockers := p.WithoutOldExtensionFailures(p, p.requiredCheckBlockers())
	var repairable []string
	for _, b := range blockers {
		if b.Certain && slices.Contains([]string{nodes.ReadyID, etcd.VotersID, kubernetes.APIServerID}, b.ID) {
			repairable = append(repairable, b.ID)
		}
	}
	blockers = slices.DeleteFunc(blockers, func(b Blocker) bool {
		return slices.Equal(b.Nodes(), []string{r.Node}) && slices.Contains(repairable, cmp.Or(b.Restates(), b.ID))
	})
	for _, addr := range r.VIPs {
		if v := p.findVIP(addr); v == nil || v.Ownership == vip.SplitBrain {
			blockers = append(blockers, p.checkOwner(addr, "")...)
		}
	}
	return p.addTargetBlockers(blockers, r)
}

// checkReconfiguration returns the blockers of a change without a reboot. The change can restart the kube-apiserver, and a
// kubelet restart moves the VIP. Quorum counts too, because only the user can rule out that the command stops etcd.
func (p *Policy) checkReconfiguration(r Request) []Blocker {
	relevant := []string{BlockerSuccessor, BlockerQuorum, BlockerRestart}
	blockers := slices.DeleteFunc(p.checkDisruption(r), func(b Blocker) bool { return !slices.Contains(relevant, b.ID) })
	if !analysis.RestartsEtcdOnChange(p.snapshot.Node(r.Node)) {
		return blockers
	}
	for i := range blockers {
		if blockers[i].ID == BlockerQuorum {
			blockers[i].Reason += ". Since Talos 1.15, a change to the etcd configuration restarts etcd even without a reboot"
		}
	}
	return blockers
}

// Failures returns everything that is not known to work now, causes first. Each kubelet, extension and static pod has its
// own entry, because the machine status can lag behind them.
func (p *Policy) Failures(addrs []netip.Addr) []Blocker {
	failures := p.WithoutOldExtensionFailures(p, p.requiredCheckBlockers())
	for _, n := range p.nodes.Each() {
		if n.Services.Known() && !analysis.IsKubeletHealthy(n) {
			failures = append(failures, certainBlocker(kubernetes.KubeletID, "the kubelet on %s is not healthy", n.Name).causedBy(n.Name))
		}
		for _, service := range n.Services.Value {
			if strings.HasPrefix(service.ID, "ext-") && p.nodes.KeepsExiting(n, service) {
				b := certainBlocker(nodes.ReadyID, "%s on %s keeps exiting", service.ID, n.Name)
				failures = append(failures, b.causedBy(n.Name).withFaults(service.ID))
			}
		}
		if !p.nodes.APIServers.AreAllPodsUnreported() {
			failures = append(failures, p.checkStaticPods(n)...)
		}
	}
	addrs = p.remainingVIPs(addrs)
	for _, addr := range addrs {
		if v := p.findVIP(addr); v == nil || v.Ownership != vip.Owned {
			failures = append(failures, p.checkOwner(addr, "")...)
		}
	}
	return append(failures, p.checkVIPsRespond(addrs)...)
}

// checkStaticPods returns a blocker for each control plane pod that the node's kubelet has not reported as ready.
func (p *Policy) checkStaticPods(n *cluster.Node) (blockers []Blocker) {
	for _, pod := range n.StaticPods.Value {
		if pod.Status.Ready {
			continue
		}
		b := certainBlocker(pod.Name, "the %s pod on %s is not ready", pod.Name, n.Name).causedBy(n.Name)
		if !p.nodes.APIServers.IsServing(n) {
			b = b.Restating(kubernetes.APIServerID)
		}
		blockers = append(blockers, b)
	}
	return blockers
}

// Risks returns the problems of a node that need not affect the cluster now: the node would not survive its next boot,
// cannot acquire one of the VIPs, or fails a check that Failures omits.
func (p *Policy) Risks(node string, addrs []netip.Addr) []Blocker {
	var risks []Blocker
	for _, s := range p.diagnosis.Symptoms() {
		isInFailures := slices.Contains(vips.RequiredChecks, s.Check) || s.Check == vips.ResponseID
		isOfOtherVIP := s.IsOfOtherVIPs(node, p.remainingVIPs(addrs))
		if isInFailures || isOfOtherVIP || s.Severity == diagnosis.Note || !slices.Contains(s.Nodes, node) {
			continue
		}
		risk := certainBlocker(s.Check, "%s", s.Describe()).causedBy(node).identifiedBy(s)
		if s.Prevents(Reboot.Name) && slices.Contains(s.BlockedNodes, node) {
			risks = append(risks, risk.Restating(BlockerReturn))
		} else if s.Severity == diagnosis.Fail || s.Breaks&diagnosis.Candidacy != 0 || s.Check == nodes.ControllersID {
			risks = append(risks, risk)
		}
	}
	return risks
}
