package rules_test

import (
	"slices"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestOnlyNodesWithTheWrongVIPAreEdited(t *testing.T) {
	for endpoint, want := range map[string][]string{
		"https://10.5.0.50:6443":       {"10.5.0.4"},
		"https://k8s.example.org:6443": {"10.5.0.4"},
		"https://10.5.0.36:6443":       {"10.5.0.2", "10.5.0.3"},
	} {
		s := edited(snapshot(t, "../causes/third-node-has-another-vip"), snap.SetClusterEndpoint(endpoint))
		output, problems := doctorOutput(s)
		if got := editedNodes(problems[0]); !slices.Equal(got, want) {
			t.Errorf("%s: the first fix edits %v; want %v:\n%s", endpoint, got, want, output)
		}
	}
	output, problems := doctorOutput(snapshot(t, "../causes/third-node-has-another-vip"))
	if got := formatProblems(problems); got != "fail vip-configured-alike [cp-3]" {
		t.Errorf("problems are %s; want only that of cp-3:\n%s", got, output)
	}
	extraVIP := snap.Healthy(3, snap.TwoVIPs, snap.SetConfiguredVIPs(2, snap.TestVIP), snap.SetConfiguredVIPs(3, snap.TestVIP))
	expectOutput(t, "an extra VIP", extraVIP, `Only cp-1 has 192.0.2.51.*192.0.2.1 edit.*intended address`, "instead of")
}

func TestOtherVIPBehindADNSNameMayBeANewAddress(t *testing.T) {
	const name = "../causes/third-node-has-another-vip"
	behindName := edited(snapshot(t, name), snap.EndpointResolvesTo("10.5.0.50"))
	expectOutput(t, "DNS name", behindName, `may be in progress.*vip.md#change-the-address.*Otherwise.*10.5.0.4 edit`, `10.5.0.2 edit|instead of|never`)
	expectOutput(t, "address", snapshot(t, name), `10.5.0.4 edit`, `change-the-address`)
}

func TestRecoveryAdviceAddsUpToQuorum(t *testing.T) {
	expectOutput(t, "the last node shuts down", snapshot(t, "../causes/last-node-shuts-down"), "any 2 of cp-1, cp-2 and cp-3", "either")
	oneOfFive := []snap.Change{snap.Leaderless(1)}
	for i := 2; i <= 5; i++ {
		oneOfFive = append(oneOfFive, snap.Down(i, cluster.NoConnection), snap.PoweredOff(i))
	}
	expectOutput(t, "one of five runs", snap.Healthy(5, oneOfFive...), "any 2 of cp-2, cp-3, cp-4 and cp-5", "either")
}
