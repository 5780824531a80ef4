package diagnosis

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
)

// dropSuperseded removes each symptom from the nodes on which a more specific symptom supersedes it. A cluster-wide
// symptom is removed if it is superseded on any node.
func (all analyzedSymptoms) dropSuperseded() (kept analyzedSymptoms) {
	supersededOn := map[*Type][]string{}
	for _, s := range all {
		for _, t := range s.Supersedes {
			supersededOn[t] = append(supersededOn[t], s.Nodes...)
		}
	}
	for _, s := range all {
		if nodes, isSuperseded := supersededOn[s.origin]; isSuperseded {
			s.Nodes = slices.DeleteFunc(s.Nodes, func(node string) bool { return slices.Contains(nodes, node) })
			if len(s.Nodes) == 0 {
				continue
			}
		}
		kept = append(kept, s)
	}
	return kept
}

// mergeKey is equal for the symptoms that describe the same problem on different nodes.
type mergeKey struct {
	origin        *Type
	severity      Status
	isClusterWide bool
	text          string
}

// merge combines the symptoms that would read the same on the same nodes.
func (all analyzedSymptoms) merge() (merged analyzedSymptoms) {
	byKey := map[mergeKey]*AnalyzedSymptom{}
	for _, s := range all {
		key := s.mergeKey()
		first := byKey[key]
		if first == nil {
			byKey[key], s.vipsByNode = s, map[string][]netip.Addr{}
			s.addVIPOf(s)
			merged = append(merged, s)
			continue
		}
		first.addVIPOf(s)
		first.Nodes = text.AppendUnique(first.Nodes, s.Nodes...)
		first.Affected = text.AppendUnique(first.Affected, s.Affected...)
		first.BlockedNodes = text.AppendUnique(first.BlockedNodes, s.BlockedNodes...)
		first.Blocks = text.AppendUnique(slices.Clone(first.Blocks), s.Blocks...) // the lists are shared with the type
		first.MayBlock = text.AppendUnique(slices.Clone(first.MayBlock), s.MayBlock...)
		first.lastEvents = append(first.lastEvents, s.lastEvents...)
		first.Past = append(first.Past, s.Past...)
		first.Impair(first.impairs|s.impairs, s.impairedNodes...)
		first.Wait.Elapsed = max(first.Wait.Elapsed, s.Wait.Elapsed)
		first.Breaks |= s.Breaks
		first.Needs |= s.Needs
		if len(first.Steps) == 0 {
			first.Steps = s.Steps
		}
		if first.VIP != s.VIP {
			first.VIP = netip.Addr{}
		}
	}
	return merged
}

func (s *AnalyzedSymptom) addVIPOf(part *AnalyzedSymptom) {
	for _, node := range part.Nodes {
		s.vipsByNode[node] = append(s.vipsByNode[node], part.VIP)
	}
}

// IsOfOtherVIPs reports whether a node has the symptom only for other VIPs than the given ones. A merged symptom can concern
// a different VIP on each node.
func (s *AnalyzedSymptom) IsOfOtherVIPs(node string, addrs []netip.Addr) bool {
	concerned, isMerged := s.vipsByNode[node]
	if !isMerged {
		concerned = []netip.Addr{s.VIP}
	}
	return !slices.ContainsFunc(concerned, func(addr netip.Addr) bool { return !addr.IsValid() || slices.Contains(addrs, addr) })
}

func (s *Symptom) mergeKey() mergeKey {
	compared := s.Summary
	if !strings.Contains(s.Evidence, "{node}") {
		compared += s.Evidence
	}
	withoutNodes := *s
	withoutNodes.Nodes = nil
	return mergeKey{
		origin:        s.origin,
		severity:      s.Severity,
		isClusterWide: len(s.Nodes) == 0,
		text:          withoutNodes.Expand(compared) + s.Error + s.Variant + strings.Join(s.args["faults"], "\n"),
	}
}
