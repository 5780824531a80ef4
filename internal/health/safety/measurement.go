package safety

import (
	"net/netip"
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/pkg/vip"
)

// checkDirectPaths blocks a drill that could cut its own path to the nodes: through the VIP, or through another node.
func (p *Policy) checkDirectPaths() []Blocker {
	var blockers []Blocker
	for _, symptom := range p.diagnosis.Symptoms() {
		if symptom.Check == rules.Endpoints && symptom.Severity == rules.Fail { // an endpoint is the VIP
			blockers = append(blockers, certainBlocker(rules.Endpoints, "%s", p.diagnosis.Describe(symptom)).withFix(p.diagnosis.FixText(symptom)...))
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
func (p *Policy) checkElections(vips []netip.Addr) []Blocker {
	var blockers []Blocker
	for i := range p.diagnosis.VIPs {
		v := &p.diagnosis.VIPs[i]
		for _, f := range v.Findings {
			if f.Kind == vip.GhostKey && slices.Contains(vips, v.Addr) {
				fix := p.diagnosis.FixText(p.diagnosis.SymptomOfFinding(v, f))
				blockers = append(blockers, certainBlocker(BlockerElection, "%s", f.Text).causedBy(f.Node).withFix(fix...))
			}
		}
	}
	return blockers
}

// checkVIPsRespond requires that each VIP responds to probes from this machine.
func (p *Policy) checkVIPsRespond(vips []netip.Addr) []Blocker {
	var blockers []Blocker
	for _, addr := range vips {
		v := p.snapshot.VIP(addr)
		if v == nil || !v.APIServer.Known() || analysis.KubeAPILayerReached(v.APIServer) >= analysis.CertificateReceived {
			continue
		}
		at := p.diagnosis.APIServerAddress(addr)
		b := certainBlocker(rules.VIPAnswers, "cannot measure downtime because %s is unreachable from this machine: %s", at, v.APIServer.Value.Error)
		blockers = append(blockers, b.withFix("run the command from a machine that can reach "+at))
	}
	return blockers
}
