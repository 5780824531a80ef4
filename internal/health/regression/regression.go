// Package regression finds the problems that a cluster did not have before a change. They are the new failures of "vipctl
// doctor", and the harm that only a comparison reveals, such as a changed token issuer. Each symptom declares its own
// diagnosis.Harm.
package regression

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Comparison is a cluster before and after a change.
type Comparison struct {
	Before, After *diagnosis.Diagnosis
	// RequiredVIPs are the VIPs that no node may lose, and RemovedVIPs are those that the user is removing on purpose.
	RequiredVIPs, RemovedVIPs []netip.Addr
	// Endpoints has the probe of each of ChangedEndpoints. An endpoint without a probe is not known to work.
	Endpoints map[string]EndpointProbe
	// ResumeArgs are the arguments with which "vipctl roll --continue" resumes the change.
	ResumeArgs []string
	// RolledNodes are the nodes that the roll has changed or will change.
	RolledNodes []string
}

// Problem is a symptom that the change has caused.
type Problem struct {
	*diagnosis.AnalyzedSymptom
	// Harm overrides that of the symptom.
	Harm diagnosis.Harm
	// IsDueToSetting is true if a changed setting is known to cause the problem.
	IsDueToSetting bool
	// Repair restores only that setting, for when no exact undo exists. Most problems have none.
	Repair []remedy.Step
	// changedNodes are the nodes that have that setting. It is nil if the user should keep the rest of the change.
	changedNodes []string
	fix          []remedy.Step
	// Expected is nil unless the problem is a normal result of a deliberate change.
	Expected *Expectation
}

// Message describes the problem for the result of a roll.
func (p Problem) Message() string {
	if p.Expected != nil {
		return p.Expected.State
	}
	return p.Describe()
}

// NodesToUndo returns the nodes on which the user should undo the change. That is never the advice for an expected problem.
func (p Problem) NodesToUndo() []string {
	if p.Expected != nil {
		return nil
	}
	return p.changedNodes
}

// Advice returns the steps that follow the message, apart from the undo and the repair.
func (p Problem) Advice() []remedy.Step {
	switch {
	case p.Expected != nil:
		return p.Expected.Next
	case p.IsDueToSetting:
		return p.fix
	default: // doctor also reads the logs, and relates the problem to the older ones
		return []remedy.Step{remedy.Instruction("To see how to fix the problem, run:"), remedy.Command("vipctl doctor")}
	}
}

// IsSameAs reports whether two problems differ only in their nodes and evidence.
func (p Problem) IsSameAs(other Problem) bool { return isSameFault(p.Symptom, other.Symptom) }

// IsEndpointRemoved reports whether the problem is that the cluster endpoint points at a removed VIP.
func (p Problem) IsEndpointRemoved() bool { return p.Is(&endpointRemoved) }

func isSameFault(a, b *diagnosis.Symptom) bool {
	return a.Check == b.Check && a.VIP == b.VIP && slices.Equal(a.Faults(), b.Faults())
}

// Problems returns the new problems, the most harmful first.
func (c Comparison) Problems() (problems []Problem) {
	compared := diagnosis.NewReport(c.After)
	c.checkLostVIPs(compared)
	c.checkAddedVIPs(compared)
	c.checkElections(compared)
	c.checkVIPResponses(compared)
	c.checkIssuers(compared)
	c.checkEndpoints(compared)
	for _, s := range compared.Symptoms {
		p := Problem{
			AnalyzedSymptom: &diagnosis.AnalyzedSymptom{Symptom: s}, Harm: s.Harm,
			IsDueToSetting: true, changedNodes: s.Nodes, fix: slices.Concat(s.ExpandSteps(s.Fix...), s.Steps),
		}
		switch {
		case c.isAdded(s.VIP):
			p.changedNodes = nodesWithVIP(c.After, s.VIP)
		case s.Is(&tokensRejected), s.Is(&tokensUnverified):
			c.repairTokens(&p)
		case s.Is(&endpointNotServing):
			p.Repair = c.After.RestoreEndpointSteps(earlierEndpoint(c.Before.Snapshot, s.FirstNode()), s.Nodes)
		}
		problems = append(problems, p)
	}
	problems = append(problems, c.findNewFailures()...)
	slices.SortStableFunc(problems, func(a, b Problem) int { return cmp.Compare(b.Harm, a.Harm) })
	c.markExpected(problems) // a repetition can be the only sign of a mistake
	return withoutRepetitions(problems)
}

// withoutRepetitions keeps only the first problem of each VIP, and drops what a problem with a known setting already covers.
func withoutRepetitions(problems []Problem) (kept []Problem) {
	for _, p := range problems {
		covers := func(earlier Problem) bool {
			if p.VIP.IsValid() {
				return earlier.VIP == p.VIP
			}
			return earlier.Check == p.Check && earlier.IsDueToSetting && !p.IsDueToSetting
		}
		if !slices.ContainsFunc(kept, covers) {
			kept = append(kept, p)
		}
	}
	return kept
}

// findNewFailures returns the failures that doctor did not report before the change, and the new warnings that declare their harm.
func (c Comparison) findNewFailures() (problems []Problem) {
	lost := LostVIPs(c.Before.Snapshot, c.After.Snapshot)
	for _, s := range c.After.Symptoms() {
		isClassifiedWarning := s.Severity == diagnosis.Warn && s.Harm != diagnosis.PossiblyIntended
		if (s.Severity != diagnosis.Fail && !isClassifiedWarning) || c.existedBefore(s.Symptom) {
			continue
		}
		p := Problem{AnalyzedSymptom: s, Harm: s.Harm}
		switch {
		case slices.Contains(lost, s.VIP): // checkLostVIPs reports the cause
			p.Harm = diagnosis.Harmless
		case c.isAdded(s.VIP) && s.Harm != diagnosis.Harmless:
			p.IsDueToSetting, p.changedNodes = true, nodesWithVIP(c.After, s.VIP)
		}
		problems = append(problems, p)
	}
	return problems
}

// existedBefore reports whether the cluster had the symptom before the change.
func (c Comparison) existedBefore(s *diagnosis.Symptom) bool {
	if c.isAdded(s.VIP) { // another user of the address has become a conflict only now
		return false
	}
	var nodes []string
	for _, earlier := range c.Before.Symptoms() {
		if earlier.Severity != diagnosis.Fail && earlier.Severity != s.Severity {
			continue
		}
		if c.isClusterWide(s) && isSameFault(earlier.Symptom, s) {
			return true
		}
		if earlier.Check == s.Check && earlier.VIP == s.VIP { // a crash loop cycles through the symptoms of its check
			nodes = append(nodes, earlier.Nodes...)
		}
	}
	isNewOn := func(name string) bool {
		if n := c.After.Nodes.Node(name); n != nil {
			name = c.earlierStateOf(n).Name
		}
		return !slices.Contains(nodes, name)
	}
	return !c.isClusterWide(s) && !slices.ContainsFunc(s.Nodes, isNewOn)
}

// isClusterWide reports whether a symptom belongs to no node, or moves with the owner of its VIP.
func (c Comparison) isClusterWide(s *diagnosis.Symptom) bool {
	return len(s.Nodes) == 0 || slices.Equal(s.Nodes, c.After.VIP(s.VIP).Owners)
}

// earlierStateOf returns a node as it was before the change. A new node has no known facts.
func (c Comparison) earlierStateOf(n *cluster.Node) *cluster.Node {
	return cmp.Or(analysis.FindSameNode(c.Before.Snapshot, n), &cluster.Node{})
}
