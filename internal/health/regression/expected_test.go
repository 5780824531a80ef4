package regression

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

const (
	oldURL  = "https://192.0.2.50:6443"
	newURL  = "https://192.0.2.60:6443"
	nodeURL = "https://192.0.2.1:6443"
)

var newVIP = snap.NodeAddr(60)

// patch is the effect of a roll's command on node i.
type patch = func(i int) snap.Change

func addsVIP(i int) snap.Change {
	return func(s *cluster.Snapshot) {
		n := &s.Nodes[i-1]
		n.VIPs.Value, n.Campaigns.Value = append(n.VIPs.Value, newVIP), []string{"eth0"}
		if s.VIP(newVIP) != nil {
			return
		}
		snap.AddAddress(i, newVIP.String()+"/32", "eth0")(s)
		response := snap.APIServerResponse(i, 200)
		response.Certificate.Addresses = append(response.Certificate.Addresses, newVIP)
		s.VIPs = append(s.VIPs, cluster.VIP{Addr: newVIP, APIServer: cluster.Got(response)})
	}
}

// removesVIP removes the first VIP. Its owner cp-1 must go last.
func removesVIP(i int) snap.Change {
	return func(s *cluster.Snapshot) {
		n := &s.Nodes[i-1]
		n.VIPs.Value, n.Campaigns.Value = nil, nil
		if i == 1 {
			snap.ReleaseVIP()(s)
			s.VIPs = s.VIPs[1:]
		}
	}
}

func blocksNewVIP(int) snap.Change {
	return func(s *cluster.Snapshot) {
		s.VIP(newVIP).APIServer = cluster.Got(cluster.APIServer{Reason: cluster.NoConnection, Error: "no route to host"})
	}
}

func setsEndpoint(url string) patch {
	return func(i int) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) { n.Endpoint = cluster.Got(url) })
	}
}

func setsTokens(audience string, issuers ...string) patch {
	return func(i int) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) {
			n.Tokens = cluster.Got(cluster.TokenSettings{Issuers: issuers, Audiences: []string{audience}})
		})
	}
}

func setsIssuer(url string) patch { return setsTokens(url, url) }

func hidesEndpoint(i int) snap.Change {
	return snap.EditNode(i, func(n *cluster.Node) { n.Endpoint = cluster.Fact[string]{} })
}

func hidesTokensOf(node int) patch {
	return func(int) snap.Change {
		return snap.EditNode(node, func(n *cluster.Node) { n.Tokens = cluster.Fact[cluster.TokenSettings]{} })
	}
}

func hidesVIPsOf(node int) patch {
	return func(int) snap.Change {
		return snap.EditNode(node, func(n *cluster.Node) { n.VIPs = cluster.Fact[[]netip.Addr]{} })
	}
}

func hidesNewVIPResponse(int) snap.Change {
	return func(s *cluster.Snapshot) { s.VIP(newVIP).APIServer = cluster.Fact[cluster.APIServer]{} }
}

type rollCase struct {
	name string
	// before adjusts a healthy cluster whose endpoint and token issuer are its VIP.
	before  []snap.Change
	patches []patch
	// patched are the nodes that have the patches, and unpatched are the roll's other nodes.
	patched, unpatched []int
	keepsVIP           bool // the user has not accepted the loss of the VIP
	// wantValues are the addresses and flags that the result must name.
	wantValues []string
}

func (tc rollCase) problems(t *testing.T) []Problem {
	t.Helper()
	changes := append([]snap.Change{snap.ForEachNode(setsIssuer(oldURL))}, tc.before...)
	c := Comparison{Before: rules.Diagnose(snap.Healthy(3, changes...)), RequiredVIPs: []netip.Addr{snap.TestVIP}}
	for _, i := range tc.patched {
		for _, p := range tc.patches {
			changes = append(changes, p(i))
		}
	}
	for _, i := range slices.Concat(tc.patched, tc.unpatched) {
		c.RolledNodes = append(c.RolledNodes, fmt.Sprint("cp-", i))
	}
	c.After = rules.Diagnose(snap.Healthy(3, changes...))
	if !tc.keepsVIP {
		c.RemovedVIPs = LostVIPs(c.Before.Snapshot, c.After.Snapshot)
	}
	problems := c.Problems()
	if len(problems) == 0 {
		t.Fatal("no problems; want a qualified pass")
	}
	return problems
}

var (
	allNodes        = []int{2, 3, 1}
	replacesVIP     = []patch{removesVIP, addsVIP}
	changesAddress  = []patch{removesVIP, addsVIP, setsEndpoint(newURL)}
	endpointIsName  = []snap.Change{snap.EndpointResolvesTo("192.0.2.50")}
	hasPinnedIssuer = []snap.Change{snap.ForEachNode(setsIssuer(nodeURL))}
)

func TestExpectedStateNamesTheNextStepAndNoCommand(t *testing.T) {
	for _, tc := range []rollCase{
		{
			name: "first node of a new address", patches: changesAddress, patched: []int{3},
			wantValues: []string{"192.0.2.50", "cp-1 and cp-2", "--vip 192.0.2.60"},
		},
		{
			name: "first node of a new address behind a DNS name", before: endpointIsName, patches: replacesVIP, patched: []int{3},
			wantValues: []string{"DNS", "cp-1 and cp-2", "--vip 192.0.2.60"},
		},
		{
			name: "repaired issuer", patches: []patch{setsIssuer(nodeURL)}, patched: allNodes,
			wantValues: []string{oldURL, nodeURL, "401"},
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var result string
			for _, p := range tc.problems(t) {
				result += fmt.Sprintln(p.Message(), p.Advice())
				if p.Expected == nil || p.NodesToUndo() != nil || slices.ContainsFunc(p.Advice(), remedy.Step.IsCommand) {
					t.Fatalf("want an expected state without a command:\n%s", result)
				}
			}
			for _, value := range tc.wantValues {
				if !strings.Contains(result, value) {
					t.Errorf("the result does not name %s:\n%s", value, result)
				}
			}
		})
	}
}

func TestPossibleMistakeKeepsItsRepair(t *testing.T) {
	for _, tc := range []rollCase{
		{name: "issuer on the first node", patches: []patch{setsIssuer(nodeURL)}, patched: []int{3}},
		{name: "issuer of a stopped roll", patches: []patch{setsIssuer(nodeURL)}, patched: []int{2, 3}, unpatched: []int{1}},
		{name: "issuer that follows the endpoint", patches: []patch{setsEndpoint(nodeURL), setsIssuer(nodeURL)}, patched: allNodes},
		{name: "wrong issuer in an endpoint patch", patches: []patch{setsEndpoint(nodeURL), setsIssuer(newURL)}, patched: allNodes},
		{name: "forgotten issuer patch", before: hasPinnedIssuer, patches: []patch{setsIssuer(oldURL)}, patched: allNodes},
		{name: "only a new audience", patches: []patch{setsTokens(nodeURL, oldURL)}, patched: allNodes},
		{name: "new address with a new issuer", patches: append([]patch{setsIssuer(newURL)}, changesAddress...), patched: []int{3}},
		{name: "new address without consent", patches: changesAddress, patched: []int{3}, keepsVIP: true},
		{name: "new address without the endpoint", patches: replacesVIP, patched: []int{3}},
		{name: "removed VIP behind a DNS name", before: endpointIsName, patches: []patch{removesVIP}, patched: []int{3}},
		{name: "unreachable new address", patches: slices.Concat(changesAddress, []patch{blocksNewVIP}), patched: []int{3}},
		{name: "patch without an effect on one node", patches: changesAddress, patched: []int{2, 3}, unpatched: []int{1}},
		{name: "new address beside the old address", patches: []patch{addsVIP}, patched: []int{3}},
		{name: "second issuer that signs on one node", patches: []patch{setsTokens(oldURL, nodeURL, oldURL)}, patched: []int{3}},
		{name: "unknown issuer on one node", patches: []patch{setsIssuer(nodeURL), hidesTokensOf(1)}, patched: allNodes},
		{name: "unknown endpoint with a new issuer", patches: []patch{setsIssuer(nodeURL), hidesEndpoint}, patched: allNodes},
		{name: "unknown endpoint with a new address", patches: []patch{removesVIP, addsVIP, hidesEndpoint}, patched: []int{3}},
		{
			name: "unknown issuer behind a DNS name", before: endpointIsName,
			patches: []patch{removesVIP, addsVIP, hidesTokensOf(3)}, patched: []int{3},
		},
		{name: "unknown VIPs on another node", patches: slices.Concat(changesAddress, []patch{hidesVIPsOf(2)}), patched: []int{3}},
		{name: "new address without a probe", patches: slices.Concat(changesAddress, []patch{hidesNewVIPResponse}), patched: []int{3}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			for _, p := range tc.problems(t) {
				if p.Expected != nil || (p.NodesToUndo() == nil && !slices.ContainsFunc(append(p.Advice(), p.Repair...), remedy.Step.IsCommand)) {
					t.Errorf("%s %v; want a problem with an undo or a command", p.Message(), p.Advice())
				}
			}
		})
	}
}
