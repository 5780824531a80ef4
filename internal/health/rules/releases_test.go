package rules_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Talos sends a gratuitous ARP, but has no equivalent for IPv6.
func TestIPv6IsNotAnnounced(t *testing.T) {
	const note = "note"
	for _, tt := range []struct {
		name     string
		snapshot *cluster.Snapshot
		want     string
	}{
		{"IPv4", snap.Healthy(3), ""},
		{"IPv6", snap.Healthy(3, snap.IPv6VIP), note},
		{"ndisc_notify is enabled on all nodes", snap.Healthy(3, snap.IPv6VIP, snap.ForEachNode(snap.EnableNDISCNotify)), ""},
		{"ndisc_notify is enabled on two of three nodes", snap.Healthy(3, snap.IPv6VIP, snap.EnableNDISCNotify(1), snap.EnableNDISCNotify(2)), note},
		{"ndisc_notify is enabled on all reachable nodes", snap.Healthy(3, snap.IPv6VIP, snap.ForEachNode(snap.EnableNDISCNotify), snap.PoweredOff(3)), ""},
		{"a cloud API moves the VIP", snap.Healthy(1, snap.IPv6VIP, snap.EditNode(1, func(n *cluster.Node) { n.Version.Value.Platform = "hcloud" })), ""},
	} {
		got := ""
		for _, p := range problemsOf(tt.snapshot) {
			if p.ID == "vip-release" {
				got = p.Severity
			}
		}
		if got != tt.want {
			t.Errorf("%s: %q; want %q", tt.name, got, tt.want)
		}
	}
}

func TestRecommendedReleaseHasAllFixes(t *testing.T) {
	got := problemsOf(snap.Healthy(1, snap.SetTalosReleaseOnMetal(1, "v1.11.2")))[0].Do
	if want := "v1.12.11"; len(got) != 1 || !strings.Contains(got[0], want) {
		t.Errorf("for Talos v1.11.2 the fix is %q; want %q", got, want)
	}
}

func problemsOf(s *cluster.Snapshot) []checks.Problem {
	a := checks.Assess(s)
	return a.Problems(a.Run(checks.All()))
}

// The node whose upgrade failed may be upgraded again. The other nodes must wait until then.
func TestFailedUpgradeIsRetriedFirst(t *testing.T) {
	a := checks.Assess(snap.Load(t, sharedTestdata+"reported/upgrade-rolled-back.json"))
	for node, want := range map[string]string{
		"node0": "yes: ",
		"node1": "no: node0 still runs Talos v1.12.6",
	} {
		if p, err := a.CanI(checks.Actions[2], node); err != nil || !strings.HasPrefix(p.Answer+": "+p.Reason, want) {
			t.Errorf("can-i upgrade %s = %s: %s, %v; want %s", node, p.Answer, p.Reason, err, want)
		}
	}
}

var upgradeAdvice = regexp.MustCompile(`Upgrade to|can-i upgrade`)
