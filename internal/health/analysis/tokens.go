package analysis

import (
	"slices"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// TokenGroup is a set of nodes whose kube-apiservers have the same token settings.
type TokenGroup struct {
	Tokens cluster.TokenSettings
	Nodes  []string
}

// TokenGroups groups the nodes whose token settings are known. The largest group is first.
func (s *Nodes) TokenGroups() (groups []TokenGroup) {
	for _, n := range s.nodes {
		if len(n.Tokens.Value.Issuers) == 0 {
			continue
		}
		if i := slices.IndexFunc(groups, func(g TokenGroup) bool { return g.Tokens.Equal(n.Tokens.Value) }); i >= 0 {
			groups[i].Nodes = append(groups[i].Nodes, n.Name)
		} else {
			groups = append(groups, TokenGroup{Tokens: n.Tokens.Value, Nodes: []string{n.Name}})
		}
	}
	slices.SortStableFunc(groups, func(a, b TokenGroup) int { return len(b.Nodes) - len(a.Nodes) })
	return groups
}

// OriginalTokenGroups returns the groups that may have the cluster's original token settings. A majority alone is no proof,
// because a mistake can have reached most nodes.
func (s *Nodes) OriginalTokenGroups() []TokenGroup {
	groups := s.TokenGroups()
	if len(groups) == 0 || 2*len(groups[0].Nodes) <= len(s.nodes) {
		return groups
	}
	majority := s.FilterByNames(groups[0].Nodes)
	if slices.ContainsFunc(majority, s.hasOldestAPIServer) {
		return groups[:1]
	}
	if s.Any(s.hasOldestAPIServer) {
		return groups
	}
	// A pinned issuer was kept on purpose, whereas the default can change by accident.
	mayBePinned := func(n *cluster.Node) bool { return !slices.Equal(n.Tokens.Value.Audiences, []string{n.Endpoint.Value}) }
	if majority[0].Endpoint.Known() && slices.Equal(s.NamesMatching(mayBePinned), groups[0].Nodes) {
		return groups[:1]
	}
	return groups
}

// OriginalTokens returns the settings of the only group that may be original, or else those of the oldest kube-apiserver.
func (s *Nodes) OriginalTokens() (tokens cluster.TokenSettings, isKnown bool) {
	candidates := s.OriginalTokenGroups()
	for _, g := range candidates {
		if len(candidates) == 1 || slices.ContainsFunc(s.FilterByNames(g.Nodes), s.hasOldestAPIServer) {
			return g.Tokens, true
		}
	}
	return tokens, false
}

// hasOldestAPIServer reports whether a kube-apiserver is known to have started before all others. New arguments restart it.
func (s *Nodes) hasOldestAPIServer(n *cluster.Node) bool {
	started := n.StaticPod.Value.StartedAt
	mayBeOlder := func(other *cluster.Node) bool { return other != n && !other.StaticPod.Value.StartedAt.After(started) }
	return !started.IsZero() && !s.Any(mayBeOlder)
}
