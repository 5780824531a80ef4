package roll

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// describeEndpointRisks returns the harm that a new endpoint or token issuer on the target n does to clients. It stops no
// roll, because a deliberate migration can pass through these states.
func (t *turn) describeEndpointRisks(n *cluster.Node) (risks []string) {
	if n == nil {
		return nil
	}
	hasSameIssuers := func(other *cluster.Node) bool {
		return slices.Equal(other.Tokens.Value.Issuers, n.Tokens.Value.Issuers)
	}
	if isFirst := t.latest.nodes.Count(hasSameIssuers) == 1; isFirst && analysis.RejectsTokensOf(n, t.node) {
		risks = append(risks, fmt.Sprintf("%s now rejects the existing service account tokens, whose issuer is %s. See %s",
			n.Name, t.node.Tokens.Value.Issuers[0], diagnosis.VIPGuide))
	} else if others := t.latest.nodes.NamesMatching(func(other *cluster.Node) bool { return analysis.RejectsTokensOf(other, n) }); len(others) > 0 {
		risks = append(risks, fmt.Sprintf("The service account tokens that %s issues are rejected by %s.", n.Name, text.List(others)))
	}
	endpoint := n.Endpoint.Value
	hasChanged := n.Endpoint.Known() && t.node.Endpoint.Known() && endpoint != t.node.Endpoint.Value
	if hasChanged && !t.latest.servesEndpoint(endpoint) {
		risks = append(risks, fmt.Sprintf("The new cluster endpoint %s is not the address of a VIP or node, and is not known to respond.", endpoint))
	}
	return risks
}

// servesEndpoint reports whether a node has the endpoint's address, or the endpoint has responded to this machine.
func (s *state) servesEndpoint(endpoint string) bool {
	addrs := []netip.Addr{analysis.AddrFromURL(endpoint)}
	if resolved := s.Snapshot.ClusterEndpoint; resolved != nil && resolved.Name == endpoint {
		if s.Snapshot.EndpointServer.Value.Answered {
			return true
		}
		addrs = append(addrs, resolved.Addresses...)
	}
	return slices.ContainsFunc(addrs, func(addr netip.Addr) bool {
		return s.nodes.Any(func(n *cluster.Node) bool { return analysis.HasAddress(n, addr) || slices.Contains(n.VIPs.Value, addr) })
	})
}
