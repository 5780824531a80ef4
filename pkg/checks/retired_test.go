package checks

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestRetiredNodeIsNoBlocker(t *testing.T) {
	a := Assess(snap.Healthy(4, snap.Retired(4)))
	for _, r := range []Request{{}, {Procedure: Drill}, {Procedure: Roll}} {
		r.Action, r.Node, r.VIPs = Reboot, "cp-1", []netip.Addr{snap.TestVIP}
		if blockers := a.Blockers(r); len(blockers) > 0 {
			t.Errorf("procedure %v: blockers = %+v; want none", r.Procedure, blockers)
		}
	}
	drill := DrillTarget{VIP: snap.TestVIP, Target: "cp-1"}
	if err := a.Recovered(a.Snapshot, drill, false); err != nil {
		t.Errorf("Recovered() = %v; want nil", err)
	}
	if a.Recovered(snap.Healthy(4), drill, false) == nil {
		t.Error("Recovered() = nil, although cp-4 left during the drill")
	}
}

func TestRetiredNodeIsNoTarget(t *testing.T) {
	a := Assess(snap.Healthy(4, snap.Retired(4)))
	if order, err := a.InOrder(Reboot); err != nil || len(order) != 3 {
		t.Errorf("InOrder() = %+v, %v; want three nodes", order, err)
	}
	if p, err := a.CanI(Reboot, "cp-4"); err != nil || p.Answer != Yes {
		t.Errorf("CanI(cp-4) = %+v, %v; want the released answer, yes", p, err)
	}
}

func TestQuorumBlockerBesideARetiredNodeIsOverridableButNotPermanent(t *testing.T) {
	p, err := Assess(snap.Healthy(3, snap.Retired(3))).CanI(Reboot, "cp-2")
	if err != nil || p.Answer != No || p.Never || !p.Blockers[0].Overridable {
		t.Errorf("CanI() = %+v, %v; want an overridable blocker that may clear", p, err)
	}
}

func TestNodeBlocksWithoutEvidenceOfRetirement(t *testing.T) {
	retired := snap.Retired(4)
	noList := func(i int) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) { n.Members = snap.Missing[[]cluster.Member](cluster.Silent) })
	}
	addMember := func(peerURL string) func([]cluster.Member) []cluster.Member {
		return func(l []cluster.Member) []cluster.Member {
			return append(l, cluster.Member{ID: "b4", Learner: true, PeerURLs: []string{peerURL}})
		}
	}
	repliesToARP := func(n *cluster.Node) { n.ARP = cluster.Got([]cluster.ARPReply{{HardwareAddr: snap.MAC(4)}}) }
	for name, changes := range map[string][]snap.Change{
		"unreachable member":        {snap.PoweredOff(4), snap.ListedByDiscovery(4)},
		"unreachable learner":       {retired, snap.EditAllMemberLists(addMember("https://192.0.2.4:2380"))},
		"member at another address": {retired, snap.EditAllMemberLists(addMember("https://198.51.100.4:2380"))},
		"joining":                   {snap.WaitingToJoin(4, time.Minute), snap.ListedByDiscovery(4)},
		"booting":                   {retired, snap.Down(4, cluster.Refused)},
		"in maintenance mode":       {retired, snap.Down(4, cluster.Maintenance)},
		"kube-apiserver responds":   {retired, snap.SetNodeResponse(4, snap.APIServerResponse(4, 500))},
		"replies to ARP":            {retired, snap.EditNode(4, repliesToARP)},
		"not in discovery":          {snap.NonMember(4, "Finished"), snap.PoweredOff(4)},
		"no member list":            {retired, noList(1), noList(2), noList(3)},
		"member list of a minority": {retired, noList(1), noList(2)},
		"member lists differ":       {retired, snap.EditMemberList(3, addMember("https://192.0.2.4:2380"))},
		"no leader":                 {retired, snap.Leaderless(1), snap.Leaderless(2), snap.Leaderless(3)},
	} {
		a := Assess(snap.Healthy(4, changes...))
		order, _ := a.InOrder(Reboot)
		blockers := a.Blockers(Request{Action: Reboot, Procedure: Roll, Node: "cp-2"})
		if len(order) != 4 || !slices.ContainsFunc(blockers, func(b Blocker) bool { return slices.Contains(b.Nodes(), "cp-4") }) {
			t.Errorf("%s: %d nodes, blockers = %+v; want four nodes, and a blocker for cp-4", name, len(order), blockers)
		}
	}
}

func TestNoNodeIsRetiredBesideARunningNonMemberThatCannotBeQueried(t *testing.T) {
	a := Assess(snap.Healthy(3, snap.Retired(1), snap.Retired(2), snap.Down(2, cluster.Refused)))
	if order, err := a.InOrder(Reboot); err != nil || len(order) != 3 {
		t.Errorf("InOrder() = %+v, %v; want three nodes, because cp-1 and cp-2 may form another etcd cluster", order, err)
	}
}

// For a few seconds after its reset, a node refuses connections instead of being off.
func TestNodeThatIsPoweringOffAfterItsResetIsOneProblem(t *testing.T) {
	a := Assess(snap.Load(t, "testdata/causes/node-was-just-retired.json"))
	if got, want := formatProblems(a.Problems(a.Run(All()))), "warn nodes-answer [cp-4]; note vip-release [cp-1 cp-2 cp-3]"; got != want {
		t.Errorf("problems = %s; want %s", got, want)
	}
	p, err := a.CanI(Actions[2], "cp-4")
	if err != nil || p.Answer != Yes || !strings.Contains(p.Reason, "retired") {
		t.Errorf("CanI(%s, cp-4) = %+v, %v; want the released answer, yes, and the retirement as its reason", p.Action, p, err)
	}
}

func TestThirdNodeThatIsPoweringOffIsNoLockedDisk(t *testing.T) {
	a := Assess(snap.Healthy(3, snap.Retired(3), snap.Down(3, cluster.Refused)))
	if fix := fmt.Sprint(a.Problems(a.Run(All()))[0].Do); !strings.Contains(fix, "retired") || strings.Contains(fix, "unlock") {
		t.Errorf("fix = %s; want the retirement", fix)
	}
}
