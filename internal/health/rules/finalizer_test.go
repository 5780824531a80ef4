package rules_test

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// changedVIPsOn makes node i's VIPs newer than its boot.
func changedVIPsOn(i int) snap.Change {
	return snap.EditNode(i, func(n *cluster.Node) {
		n.Services.Value[0].Since, n.EtcdConfig.Value.ChangedAt = snap.TestTime.Add(-time.Hour), snap.TestTime.Add(-time.Minute)
	})
}

// configuredOn sets the interfaces that node i's configuration selects for the first VIP.
func configuredOn(i int, links ...string) snap.Change {
	return snap.EditNode(i, func(n *cluster.Node) {
		var campaigns []cluster.Campaign
		for _, link := range links {
			campaigns = append(campaigns, cluster.Campaign{VIP: snap.TestVIP, Link: link})
		}
		n.ConfiguredCampaigns = cluster.Got(campaigns)
	})
}

// cp-1 owns the VIP, and cp-2 is the only other node that has it configured.
func TestMissingFinalizer(t *testing.T) {
	logShows := func(campaigns ...cluster.Campaign) snap.Change {
		return snap.EditNode(2, func(n *cluster.Node) { n.LostFinalizers = cluster.Got(campaigns) })
	}
	changedVIPs := changedVIPsOn(2)
	hasOtherVIP := snap.EditNode(2, func(n *cluster.Node) {
		n.VIPs.Value, n.Campaigns.Value = append(n.VIPs.Value, snap.NodeAddr(60)), []string{"eth0"}
	})
	campaign := cluster.Campaign{VIP: snap.TestVIP, Link: "eth0"}
	withKey, withoutKey := snap.AddElectionView(9, "cp-1", "cp-2"), snap.AddElectionView(9, "cp-1")
	for name, tt := range map[string]struct {
		evidence   []snap.Change
		wantStatus checks.Status
		wantAnswer string
	}{
		"the log shows the removal of a second VIP":   {[]snap.Change{changedVIPs, logShows(campaign)}, checks.Warn, "yes"},
		"the queue has the node's key":                {[]snap.Change{changedVIPs, withKey}, checks.Warn, "yes"},
		"the VIPs have changed, and nothing is known": {[]snap.Change{changedVIPs}, checks.Unknown, "unknown"},
		"the configured interface is up":              {[]snap.Change{changedVIPs, configuredOn(2, "eth0")}, checks.Warn, "yes"},
		"the configured interface is missing":         {[]snap.Change{changedVIPs, configuredOn(2, "eth9")}, checks.Fail, "no"},
		"a key remains from the earlier interface":    {[]snap.Change{changedVIPs, configuredOn(2, "eth9"), withKey}, checks.Fail, "no"},
		"the selector matches no interface":           {[]snap.Change{changedVIPs, configuredOn(2)}, checks.Fail, "no"},
		"the only finalizer is that of another VIP":   {[]snap.Change{hasOtherVIP, configuredOn(2, "eth9")}, checks.Fail, "no"},
		"another VIP shares the finalizer":            {[]snap.Change{hasOtherVIP, configuredOn(2, "eth0")}, checks.Pass, "yes"},
		"the log shows no operator":                   {[]snap.Change{changedVIPs, logShows()}, checks.Fail, "no"},
		"a stopped operator has left its key":         {[]snap.Change{changedVIPs, logShows(), withKey}, checks.Fail, "no"},
		"the queue lacks the node's key":              {[]snap.Change{changedVIPs, withoutKey}, checks.Fail, "no"},
		"the VIPs have not changed since the boot":    {nil, checks.Fail, "no"},
	} {
		t.Run(name, func(t *testing.T) {
			s := snap.Healthy(3, snap.SetCampaigningLinks(2), snap.SetCampaigningLinks(3), snap.SetConfiguredVIPs(3))
			assessment := checks.Assess(edited(s, tt.evidence...))
			if got := electionStatus(assessment); got != tt.wantStatus {
				t.Errorf("vip-campaigns = %s; want %s", got, tt.wantStatus)
			}
			if got, err := assessment.CanI(checks.Reboot, "cp-1"); err != nil || got.Answer != tt.wantAnswer {
				t.Errorf("can-i reboot cp-1 = %s (%s), %v; want %s", got.Answer, got.Reason, err, tt.wantAnswer)
			}
		})
	}
}

func TestOwnerWithoutFinalizerIsAWarning(t *testing.T) {
	isElected := snap.EditNode(1, func(n *cluster.Node) {
		n.Layers = cluster.Got([]cluster.Layered{{Prefix: netip.PrefixFrom(snap.TestVIP, 32), Link: "eth0", Layer: "operator"}})
	})
	if got := electionStatus(checks.Assess(snap.Healthy(3, isElected, snap.SetCampaigningLinks(1)))); got != checks.Warn {
		t.Errorf("vip-campaigns = %s; want a warning", got)
	}
}

func TestClientsMoveOnlyToAVIPWithConfirmedCandidates(t *testing.T) {
	const moves, stays = "kubectl config set-cluster", "Keep the current address"
	endpointIsVIP := snap.SetClusterEndpoint(vipURL)
	expectAdvice(t, map[string]adviceCase{
		"no evidence":           {want: stays, reject: moves},
		"only the kubeconfig":   {changes: []snap.Change{endpointIsVIP}, want: "Keep this kubeconfig", reject: "fetch a new kubeconfig"},
		"a missing interface":   {changes: []snap.Change{configuredOn(3, "eth9")}, want: "configured on eth9.*" + stays, reject: moves},
		"only a lost finalizer": {changes: []snap.Change{configuredOn(3, "eth0")}, want: moves, reject: stays},
	}, snap.SetCampaigningLinks(3), changedVIPsOn(3))
}

func electionStatus(a *checks.Assessment) checks.Status {
	results := a.Run(checks.All())
	return results[slices.IndexFunc(results, func(r checks.Result) bool { return r.ID == "vip-campaigns" })].Status
}
