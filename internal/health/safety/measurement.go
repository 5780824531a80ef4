package safety

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/rules/nodes"
	"github.com/vipctl/vipctl/internal/health/rules/vips"
	"github.com/vipctl/vipctl/pkg/vip"
)

// checkDirectPaths blocks a drill that could cut its own path to the nodes: through the VIP, or through another node.
func (p *Policy) checkDirectPaths() []Blocker {
	var blockers []Blocker
	for _, symptom := range p.diagnosis.Symptoms() {
		if symptom.Check == nodes.EndpointsID && symptom.Severity == diagnosis.Fail { // an endpoint is the VIP
			blockers = append(blockers, certainBlocker(nodes.EndpointsID, "%s", symptom.Describe()).WithFix(p.runDoctor()))
		}
	}
	for _, n := range p.snapshot.Each() {
		if n.Via != "" && !p.snapshot.Forwarded {
			b := certainBlocker(BlockerReachable, "%s is not directly reachable from this machine: %s", n.Name, n.ViaReason)
			blockers = append(blockers, b.causedBy(n.Name))
		}
	}
	return blockers
}

// checkElections reports stale election keys. An unreadable election is not a blocker, because reading it requires the
// os:admin role.
func (p *Policy) checkElections(addrs []netip.Addr) []Blocker {
	var blockers []Blocker
	for i := range p.diagnosis.VIPs {
		v := &p.diagnosis.VIPs[i]
		for _, f := range v.Findings {
			if f.Kind == vip.GhostKey && slices.Contains(addrs, v.Addr) {
				fix := vips.SymptomOfFinding(p.diagnosis, v, f).AsProblem().FixText() // doctor does not read the election
				blockers = append(blockers, certainBlocker(BlockerElection, "%s", f.Text).causedBy(f.Node).WithFix(strings.Join(fix, " ")))
			}
		}
	}
	return blockers
}

// checkVIPsRespond requires that each VIP responds to probes from this machine.
func (p *Policy) checkVIPsRespond(addrs []netip.Addr) []Blocker {
	var blockers []Blocker
	for _, addr := range addrs {
		v := p.findVIP(addr)
		if v == nil || v.API.IsMeasurable || !p.snapshot.VIP(addr).APIServer.Known() {
			continue
		}
		at := p.diagnosis.APIServerAddress(addr)
		b := certainBlocker(vips.ResponseID, "%s is unreachable from this machine: %s", at, v.API.Reason)
		if v.API.LacksPath() {
			b.Reason = "the downtime of " + at + " cannot be measured: " + v.API.Reason
		}
		b.faults = addr.String() // a VIP that was never reachable must not excuse the failure of another VIP
		blockers = append(blockers, b.WithFix("to measure the downtime, run the command from a machine that can reach "+at))
	}
	return blockers
}
