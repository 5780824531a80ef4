package regression

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/health/rules/vips"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Expectation describes a problem as the normal state after a step of docs/vip.md.
type Expectation struct {
	// State replaces the description of the symptom. It starts in lower case, and has no period.
	State string
	// Next has the steps that continue the procedure.
	Next []remedy.Step
}

// markExpected sets Expected on all problems or on none. Beside an unexpected problem, the advice to continue could spread a mistake.
func (c Comparison) markExpected(problems []Problem) {
	if !c.hasAllSettings() {
		return
	}
	var expectations []*Expectation
	for _, p := range problems {
		e := c.expectationFor(p.Symptom)
		if e == nil {
			return
		}
		expectations = append(expectations, e)
	}
	for i, e := range expectations {
		problems[i].Expected = e
	}
}

// hasAllSettings reports whether the settings of every node are known before and after the change. An unknown setting could hide
// a mistake.
func (c Comparison) hasAllSettings() bool {
	isKnown := func(n *cluster.Node) bool {
		return n.VIPs.Known() && n.Endpoint.Known() && len(n.Tokens.Value.Issuers) > 0
	}
	known := c.After.Nodes.Count(func(n *cluster.Node) bool { return isKnown(n) && isKnown(c.earlierStateOf(n)) })
	return known == len(c.After.Nodes.Each()) && known == len(c.Before.Nodes.Each())
}

// expectationFor returns nil if the symptom may be a mistake.
func (c Comparison) expectationFor(s *diagnosis.Symptom) *Expectation {
	if s.Is(&tokensRejected) {
		return c.expectReplacedIssuer()
	}
	change, ok := c.findAddressChange()
	if !ok {
		return nil
	}
	if vips.IsNotConfigured(s) {
		return change.expectRemainingNodes()
	}
	// The same patch should have changed an endpoint that has a literal address.
	hasLiteralAddress := func(n *cluster.Node) bool { return analysis.AddrFromURL(n.Endpoint.Value).IsValid() }
	if s.Is(&endpointRemoved) && !c.After.Nodes.Any(hasLiteralAddress) {
		return change.expectOldDNSRecord()
	}
	return nil
}

// addressChange is the unfinished replacement of one VIP with another.
type addressChange struct {
	from, to netip.Addr
	// changed are the nodes with only the new address, and remaining are the nodes with only the old address.
	changed, remaining []string
}

// findAddressChange detects a working VIP that has replaced a removed VIP on every node of the roll, but not on all other nodes.
func (c Comparison) findAddressChange() (addressChange, bool) {
	added := slices.DeleteFunc(slices.Clone(c.After.VIPs), func(v analysis.VIP) bool { return !c.isAdded(v.Addr) })
	if len(c.RemovedVIPs) != 1 || len(added) != 1 || added[0].API.State() != analysis.APIServing {
		return addressChange{}, false
	}
	change := addressChange{from: c.RemovedVIPs[0], to: added[0].Addr}
	isAlsoMissing := func(v analysis.VIP) bool { // one symptom can cover several VIPs
		return v.Addr != change.from && v.Addr != change.to && len(nodesWithVIP(c.After, v.Addr)) < len(c.After.Nodes.Each())
	}
	if slices.ContainsFunc(c.After.VIPs, isAlsoMissing) {
		return addressChange{}, false
	}
	for _, n := range c.After.Nodes.Each() {
		hasOld, hasNew := slices.Contains(n.VIPs.Value, change.from), slices.Contains(n.VIPs.Value, change.to)
		switch {
		case hasNew && !hasOld:
			change.changed = append(change.changed, n.Name)
		case hasOld && !hasNew && !slices.Contains(c.RolledNodes, n.Name):
			change.remaining = append(change.remaining, n.Name)
		default:
			return addressChange{}, false
		}
	}
	return change, len(change.remaining) > 0
}

func (a addressChange) expectRemainingNodes() *Expectation {
	remaining := text.List(a.remaining)
	return &Expectation{
		State: fmt.Sprintf("%s has replaced %s on %s, but not yet on %s", a.to, a.from, text.List(a.changed), remaining),
		Next: []remedy.Step{
			remedy.Instruction(fmt.Sprintf("Next, move every client to %s, including the workers.", a.to)),
			remedy.Instruction(fmt.Sprintf("Then repeat this roll for only %s, with --vip %s.", remaining, a.to)),
			remedy.Instruction("See " + diagnosis.VIPGuide + "#change-the-address"),
		},
	}
}

func (a addressChange) expectOldDNSRecord() *Expectation {
	return &Expectation{
		State: fmt.Sprintf("the cluster endpoint still resolves to %s", a.from),
		Next:  []remedy.Step{remedy.Instruction(fmt.Sprintf("Point its DNS record at %s before you change %s.", a.to, text.List(a.remaining)))},
	}
}

// expectReplacedIssuer explains an explicit issuer that has replaced the default on every node. The default is the endpoint, so
// while the endpoint stays the same, only a patch that names an issuer has this effect.
func (c Comparison) expectReplacedIssuer() *Expectation {
	groups := c.After.Nodes.TokenGroups()
	if len(groups) != 1 {
		return nil
	}
	issuers := groups[0].Tokens.Issuers
	var replaced []string
	for _, n := range c.After.Nodes.Each() {
		was, endpoint := c.earlierStateOf(n), n.Endpoint.Value
		hadDefault := slices.Equal(was.Tokens.Value.Issuers, []string{endpoint})
		if was.Endpoint.Value != endpoint || !hadDefault || slices.Contains(issuers, endpoint) {
			return nil
		}
		replaced = text.AppendUnique(replaced, endpoint)
	}
	return &Expectation{
		State: fmt.Sprintf("every node now has the token issuer %s, and rejects tokens from the earlier issuer %s",
			issuers[0], text.List(replaced)),
		Next: []remedy.Step{remedy.Instruction("Next, restart the pods that get HTTP 401. Start with the CNI.")},
	}
}
