package safety

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

var (
	firstVIP    = []netip.Addr{snap.TestVIP}
	secondOwner = snap.AddAddress(3, "192.0.2.50/32", "eth0")
	refused     = cluster.APIServer{Reason: cluster.Refused, Error: "connection refused"}
)

// policyOf returns the policy for a healthy cluster with the given changes. cp-1 owns the VIP.
func policyOf(size int, changes ...snap.Change) *Policy {
	return NewPolicy(rules.Diagnose(snap.Healthy(size, changes...)))
}

func serverUnready(i int) snap.Change { return snap.SetNodeResponse(i, snap.APIServerResponse(i, 500)) }

func serverStopped(i int) snap.Change {
	return func(s *cluster.Snapshot) {
		snap.SetNodeResponse(i, refused)(s)
		snap.SetAPIServerPodPhase(i, "Pending")(s)
	}
}

// expectBlockers compares blockers with a list such as "quorum successor?(cp-2,cp-3)". A question mark denotes an uncertain
// blocker, and the parentheses hold the nodes that cause the blocker. "a<b" means that a restates b.
func expectBlockers(t *testing.T, name string, blockers []Blocker, want string) {
	t.Helper()
	var words []string
	for _, b := range blockers {
		word := b.ID
		if !b.Certain {
			word += "?"
		}
		if b.Nodes() != nil {
			word += "(" + strings.Join(b.Nodes(), ",") + ")"
		}
		if b.Restates() != "" {
			word += "<" + b.Restates()
		}
		words = append(words, word)
	}
	if got := strings.Join(words, " "); got != want {
		t.Errorf("%s: blockers = %q; want %q", name, got, want)
	}
}

type policyCase struct {
	policy *Policy
	want   string // see expectBlockers
}

func runCases(t *testing.T, r Request, cases map[string]policyCase) {
	t.Helper()
	for name, tt := range cases {
		expectBlockers(t, name, tt.policy.Blockers(r), tt.want)
	}
}

func TestFailoverRequiresQuorumAndServingSuccessors(t *testing.T) {
	vipUnready := snap.SetVIPResponse(snap.APIServerResponse(1, 500))
	runCases(t, Request{Action: Failover, Node: "cp-1", VIPs: firstVIP}, map[string]policyCase{
		"healthy": {
			policy: policyOf(3),
		},
		"etcd has lost quorum": {
			policy: policyOf(3, snap.Leaderless(1), snap.EtcdStopped(2), snap.EtcdStopped(3)),
			want:   "quorum",
		},
		"only the owner is unready": {
			policy: policyOf(3, serverUnready(1)),
		},
		"owner's hostname differs from its name": {
			policy: policyOf(3, snap.SetHostname(1, "first")),
		},
		"one successor is unready": {
			policy: policyOf(3, serverUnready(2)),
			want:   "successor",
		},
		"another VIP is ignored": {
			policy: policyOf(3, snap.TwoVIPs, serverUnready(2)),
			want:   "successor",
		},
		"successor's etcd has stopped": {
			policy: policyOf(3, snap.EtcdStopped(2), snap.RequiresAuthentication(2)),
			want:   "successor?",
		},
		"no other candidate": {
			policy: policyOf(3, snap.SetCampaigningLinks(2), snap.SetCampaigningLinks(3)),
			want:   "successor",
		},
		"VIP is down, and one successor responds": {
			policy: policyOf(3, vipUnready, serverUnready(2), serverStopped(3)),
		},
		"VIP is down, and no successor responds": {
			policy: policyOf(3, vipUnready, serverStopped(2), serverStopped(3)),
			want:   "successor successor",
		},
		"successors have no Talos API": {
			policy: policyOf(3, vipUnready, snap.TalosAPIDown(2), snap.TalosAPIDown(3)),
			want:   "quorum? successor? successor?",
		},
		"VIP is filtered only for this machine": {
			policy: policyOf(3, snap.VIPUnreachable, serverUnready(2)),
			want:   "successor",
		},
		"VIP and the owner's kube-apiserver are down": {
			policy: policyOf(3, snap.VIPUnreachable, serverStopped(1), serverUnready(2)),
		},
		"VIP has no owner": {
			policy: policyOf(3, snap.VIPUnreachable, snap.ReleaseVIP(), serverUnready(2)),
		},
		"elected owner is unreachable": {
			policy: policyOf(3, snap.VIPUnreachable, snap.TalosAPIDown(1), snap.AddElectionView(1, "cp-1"), serverUnready(2)),
		},
	})
}

func TestFailoverRequiresAKnownOwnerAndCandidate(t *testing.T) {
	p := policyOf(3, snap.SetHostname(1, "first"), snap.SetHostname(3, ""))
	for name, tt := range map[string]struct {
		request Request
		want    string
	}{
		"owner by hostname":         {request: Request{Node: "first"}},
		"unknown owner":             {request: Request{Node: "cp-9"}, want: "owner?"},
		"lease of an unknown owner": {request: Request{Node: "cp-9", ByLease: true, Successor: "cp-2"}},
		"no owner":                  {request: Request{ByLease: true, Successor: "cp-3"}, want: "owner?"},
		"no next candidate":         {request: Request{Node: "cp-1", ByLease: true}, want: "successor"},
	} {
		tt.request.Action, tt.request.VIPs = Failover, firstVIP
		expectBlockers(t, name, p.Blockers(tt.request), tt.want)
	}
	blockers := p.Blockers(Request{Action: Failover, VIPs: firstVIP, Node: "cp-1", ByLease: true, Successor: "cp-9"})
	if len(blockers) != 1 || !strings.Contains(blockers[0].Reason, "cp-9") {
		t.Errorf("blockers = %+v; want one that names the unknown candidate", blockers)
	}
}

func TestRebootOfAStandbyNode(t *testing.T) {
	stageUnknown := snap.EditNode(2, func(n *cluster.Node) { n.Stage = snap.Missing[cluster.Stage](cluster.Silent) })
	servicesUnknown := snap.EditNode(2, func(n *cluster.Node) { n.Services = snap.Missing[[]cluster.Service](cluster.Silent) })
	configUnknown := snap.EditNode(2, func(n *cluster.Node) { n.EtcdConfig = snap.Missing[cluster.EtcdConfig](cluster.Silent) })
	addressesUnknown := snap.EditNode(2, func(n *cluster.Node) { n.Addresses = snap.Missing[[]cluster.Address](cluster.Silent) })
	runCases(t, Request{Action: Reboot, Node: "cp-2"}, map[string]policyCase{
		"last kube-apiserver": {
			policy: policyOf(3, serverStopped(1), serverStopped(3)),
			want:   "successor(cp-1,cp-3)",
		},
		"last kube-apiserver, with a node off": {
			policy: policyOf(3, serverStopped(1), snap.PoweredOff(3)),
			want:   "quorum successor(cp-1,cp-3)",
		},
		"unreachable node may still serve": {
			policy: policyOf(3, serverStopped(1), snap.Down(3, cluster.Silent)),
			want:   "quorum? successor?(cp-1,cp-3)",
		},
		"stage is unknown": {
			policy: policyOf(3, stageUnknown),
		},
		"stage and services are unknown": {
			policy: policyOf(3, stageUnknown, servicesUnknown),
			want:   "return?(cp-2)",
		},
		"configuration of a stopped etcd is unknown": {
			policy: policyOf(3, configUnknown, snap.EtcdStopped(2)),
		},
		"kubelet and kube-apiserver are already down": {
			policy: policyOf(3, snap.SetKubeletState(2, "Failed"), serverStopped(2)),
		},
		"kubelet may have stopped for a reboot": {
			policy: policyOf(3, snap.SetKubeletState(2, "Failed"), stageUnknown),
			want:   "return?(cp-2)",
		},
		"every node has a bad etcd argument": {
			policy: policyOf(3, snap.SetEtcdArgumentOnAll("enable-v2", "true")),
			want:   "return(cp-2)",
		},
		"VIP has no owner": {
			policy: policyOf(3, snap.ReleaseVIP(), snap.VIPUnreachable, serverUnready(3)),
		},
		"target may own the VIP": {
			policy: policyOf(3, snap.ReleaseVIP(), snap.VIPUnreachable, serverUnready(3), addressesUnknown),
			want:   "successor?(cp-3)",
		},
		"another node is known to own the VIP": {
			policy: policyOf(3, serverUnready(3), addressesUnknown),
		},
	})
}

func TestRebootOfTheOwnerWithoutAServingSuccessor(t *testing.T) {
	allStopped := snap.ForEachNode(serverStopped)
	runCases(t, Request{Action: Reboot, Node: "cp-1"}, map[string]policyCase{
		"API is already down": {
			policy: policyOf(3, allStopped),
		},
		"API still responds": {
			policy: policyOf(3, snap.ForEachNode(serverUnready)),
			want:   "successor(cp-2,cp-3)",
		},
		"API is down, and the only successor is unreachable": {
			policy: policyOf(3, allStopped, snap.SetCampaigningLinks(2), snap.Down(3, cluster.Refused)),
			want:   "quorum? successor?(cp-3)",
		},
	})
}

func TestOnlyRecentCrashesMakeAnAPIServerUnreliable(t *testing.T) {
	for name, tt := range map[string]struct {
		reason string
		ago    time.Duration
		want   string
	}{
		"recent crash": {reason: "Error", ago: time.Minute, want: "stability?(cp-1)"},
		"old crash":    {reason: "Error", ago: analysis.CrashLoopWindow},
		"clean exit":   {reason: "Completed", ago: time.Minute},
	} {
		p := policyOf(3, serverStopped(3), snap.SetClockOffset(1, 0, 0), snap.EditNode(1, func(n *cluster.Node) {
			n.StaticPod.Value.Restarts = analysis.CrashLoopRestarts
			n.StaticPod.Value.Ended = cluster.ContainerEnd{Reason: tt.reason, At: snap.TestTime.Add(-tt.ago)}
		}))
		expectBlockers(t, name, p.Blockers(Request{Action: Reboot, Node: "cp-2"}), tt.want)
	}
}

func TestDrillWithoutATarget(t *testing.T) {
	staleKey := snap.AddElectionView(1, "cp-1", "cp-9", "cp-2")
	peersUnsupported := snap.ForEachNode(func(i int) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) { n.Peers = snap.Missing[[]cluster.Connection](cluster.Unsupported) })
	})
	runCases(t, Request{Action: Reboot, Procedure: Drill, VIPs: firstVIP}, map[string]policyCase{
		"healthy": {
			policy: policyOf(3),
		},
		"two nodes": {
			policy: policyOf(2),
			want:   "quorum",
		},
		"two owners": {
			policy: policyOf(3, secondOwner),
			want:   "owner",
		},
		"nodes are behind a proxy": {
			policy: policyOf(3, snap.QueriedThroughFirstNode(2), snap.AccessedThroughProxy),
		},
		"VIP was not probed": {
			policy: policyOf(3, snap.EditVIP(func(v *cluster.VIP) { v.APIServer = cluster.Fact[cluster.APIServer]{} })),
		},
		"Talos does not report connections": {
			policy: policyOf(3, peersUnsupported),
		},
		"etcd status is forbidden": {
			policy: policyOf(3, snap.ForEachNode(snap.EtcdStatusForbidden)),
			want:   "etcd-alarms? etcd-voters-healthy? etcd-one-leader?",
		},
		"kube-apiserver is reported once": {
			policy: policyOf(3, serverUnready(2)),
			want:   "apiserver-ready(cp-2)",
		},
		"consequences name their cause": {
			policy: policyOf(3, snap.EtcdStopped(2), snap.RequiresAuthentication(2)),
			want: "etcd-voters-healthy(cp-2) apiserver-ready(cp-2)<etcd-voters-healthy " +
				"etcd-members-agree?(cp-2)<etcd-voters-healthy etcd-one-leader?(cp-2)<etcd-voters-healthy",
		},
		"unreachable node does not hide an unknown fact": {
			policy: policyOf(3, snap.PoweredOff(3), snap.EditNode(2, func(n *cluster.Node) { n.Stage = snap.Missing[cluster.Stage](cluster.Silent) })),
			want:   "nodes-answer(cp-3) nodes-up?(cp-2,cp-3) nodes-ready?(cp-2,cp-3)<nodes-up owner?",
		},
	})
	ofSecondVIP := Request{Action: Reboot, Procedure: Drill, VIPs: []netip.Addr{snap.NodeAddr(51)}}
	expectBlockers(t, "stale key of another VIP", policyOf(3, snap.TwoVIPs, staleKey).Blockers(ofSecondVIP), "")

	ofBothVIPs := Request{Action: Reboot, Procedure: Drill, Owner: "cp-1", VIPs: []netip.Addr{snap.TestVIP, netip.MustParseAddr("198.51.100.50")}}
	expectBlockers(t, "second VIP has another owner", policyOf(3, snap.VIPsOnTwoLinks).Blockers(ofBothVIPs), "")
}

func TestOnlyDrillsIgnoreRecentFailures(t *testing.T) {
	p := policyOf(3, snap.EtcdExits(3, 2*time.Minute, time.Minute))
	expectBlockers(t, "drill", p.Blockers(Request{Action: Reboot, Procedure: Drill, Node: "cp-2"}), "")
	expectBlockers(t, "roll", p.Blockers(Request{Action: Reboot, Procedure: Roll, Node: "cp-2"}), "stability?(cp-3)")
}

func TestOverridableDependsOnTheAction(t *testing.T) {
	p := policyOf(3, snap.EtcdStopped(2), serverUnready(2))
	for _, tt := range []struct {
		action Action
		id     string
		want   bool
	}{
		{action: Reboot, id: BlockerSuccessor, want: true},
		{action: Failover, id: BlockerSuccessor},
		{action: Reset, id: BlockerSuccessor},
		{action: Reboot, id: BlockerQuorum},
		{action: Reconfigure, id: BlockerQuorum, want: true},
	} {
		blockers := p.Blockers(Request{Action: tt.action, Node: "cp-1", VIPs: firstVIP})
		if !slices.ContainsFunc(blockers, func(b Blocker) bool { return b.ID == tt.id && b.Overridable == tt.want }) {
			t.Errorf("%s: blockers = %+v; want %s, overridable: %t", tt.action.Name, blockers, tt.id, tt.want)
		}
	}
}

func TestOnlyAHealthyPairIsBlockedPermanently(t *testing.T) {
	for name, tt := range map[string]struct {
		policy *Policy
		want   bool
	}{
		"healthy pair":          {policy: policyOf(2), want: true},
		"third node is joining": {policy: policyOf(3, snap.NonMember(3, "Preparing"))},
		"third member is stale": {policy: policyOf(2, snap.AddStaleMember("192.0.2.9"))},
	} {
		blockers := tt.policy.Blockers(Request{Action: Reboot, Node: "cp-2"})
		if len(blockers) == 0 || blockers[0].IsPermanent() != tt.want {
			t.Errorf("%s: blockers = %+v; want one, permanent: %t", name, blockers, tt.want)
		}
	}
}

func TestQuorumBlockerNamesOnlyOtherFailedVoters(t *testing.T) {
	p := policyOf(4, snap.EditAllMemberLists(snap.LastIsLearner), snap.EtcdStopped(3), snap.EtcdStopped(4))
	for target, wantCount := range map[string]int{"cp-2": 1, "cp-3": 0, snap.MemberID(3): 0} {
		if got := describeMissingMembers(p.etcd, target); len(got) != wantCount {
			t.Errorf("missing members except %s = %q; want %d", target, got, wantCount)
		}
	}
	p = policyOf(3, snap.TalosAPIDown(3))
	for target, want := range map[string][]string{"cp-2": {"cp-3"}, "cp-3": nil, snap.MemberID(3): nil} {
		if got := votersWithUnknownHealth(p.etcd, target); !slices.Equal(got, want) {
			t.Errorf("voters with unknown health except %s = %q; want %q", target, got, want)
		}
	}
}

func TestResetRequiresQuorumAfterTheRemoval(t *testing.T) {
	runCases(t, Request{Action: Reset, Node: "cp-2"}, map[string]policyCase{
		"target has failed": {
			policy: policyOf(3, snap.EtcdStopped(2)),
		},
		"another member has failed": {
			policy: policyOf(3, snap.EtcdStopped(3)),
			want:   "quorum",
		},
	})
}

func TestExpectedFailovers(t *testing.T) {
	if moves := policyOf(3, secondOwner).ExpectedFailovers("cp-3"); len(moves) != 1 || !slices.Equal(moves[0].To, []string{"cp-1"}) {
		t.Errorf("two owners: moves = %+v; want the VIP to stay on cp-1", moves)
	}
	inCloud := snap.EditNode(1, func(n *cluster.Node) { n.Version.Value.Platform = "hcloud" })
	if moves := policyOf(3, inCloud).ExpectedFailovers("cp-1"); len(moves) != 1 || moves[0].Seconds != nil {
		t.Errorf("cloud VIP: moves = %+v; want one without a failover time", moves)
	}
}

func TestWhySafeMentionsAFlagOnlyForItsAction(t *testing.T) {
	const removedFlag = "experimental-memory-mlock"
	p := policyOf(3, snap.EtcdStopped(2), snap.SetEtcdArgumentOnAll(removedFlag, "true"))
	for flag, relevant := range map[string]Action{removedFlag: Upgrade, "--graceful=false": Reset} {
		for _, action := range []Action{Reboot, Upgrade, Reset} {
			if why := p.WhySafe(action, "cp-2"); strings.Contains(why, flag) != (action == relevant) {
				t.Errorf("WhySafe(%s) = %q; want %s only for %s", action.Name, why, flag, relevant.Name)
			}
		}
	}
}

func TestDuplicatesHaveTheSameIDReasonAndNodes(t *testing.T) {
	b := certainBlocker(BlockerQuorum, "reason")
	for _, other := range []Blocker{certainBlocker(BlockerOwner, "reason"), certainBlocker(BlockerQuorum, "other"), b.causedBy("cp-1")} {
		if b.isDuplicateOf(other) {
			t.Errorf("%+v counts as a duplicate of %+v", b, other)
		}
	}
}

func TestLastAPIServerBlockerIsCertainOnlyWithCompleteFacts(t *testing.T) {
	starting := func(i int) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) {
			n.APIServer, n.StaticPod.Value.StartedAt = cluster.Got(snap.APIServerResponse(i, 401)), snap.TestTime
		})
	}
	runCases(t, Request{Action: Reboot, Node: "cp-2"}, map[string]policyCase{
		"another kube-apiserver is starting": {
			policy: policyOf(3, serverStopped(1), starting(3)),
			want:   "successor?(cp-1,cp-3)",
		},
		"target's kube-apiserver is starting": {
			policy: policyOf(3, serverStopped(1), starting(2), serverStopped(3)),
			want:   "successor?(cp-1,cp-3)",
		},
		"unreachable node is not needed for quorum": {
			policy: policyOf(5, serverStopped(1), serverStopped(3), serverStopped(4), snap.Down(5, cluster.Silent)),
			want:   "successor(cp-1,cp-3,cp-4,cp-5)",
		},
	})
}

func TestQuorumOfAPairDoesNotHideAMissingSuccessor(t *testing.T) {
	p := policyOf(2, snap.SetCampaigningLinks(2))
	expectBlockers(t, "no other candidate", p.Blockers(Request{Action: Reboot, Node: "cp-1"}), "quorum successor")
}

func TestQuorumWithOneKnownVoter(t *testing.T) {
	joining := policyOf(2, snap.NonMember(2, "Preparing"))
	expectBlockers(t, "second node is joining", joining.checkQuorum(Reboot, "cp-1"), "quorum")

	unverified := policyOf(2, snap.EditAllMemberLists(snap.WithoutLast), snap.TalosAPIDown(2))
	expectBlockers(t, "second node may be a member", unverified.checkQuorum(Reboot, "cp-1"), "quorum?")

	withLearner := policyOf(2, snap.EditAllMemberLists(snap.LastIsLearner))
	expectBlockers(t, "learner beside the only voter", withLearner.Blockers(Request{Action: Reboot, Node: "cp-2"}), "")
}

func TestRemovalRequiresQuorumBeforehand(t *testing.T) {
	p := policyOf(2, snap.TalosAPIDown(2), snap.EtcdStatusForbidden(1))
	expectBlockers(t, "one of two members is unverified", p.checkQuorum(Remove, "cp-2"), "quorum?")
}

func TestActionsOnAMemberWithoutANode(t *testing.T) {
	p := policyOf(4, snap.PoweredOff(4), snap.OnlyNodes(1, 2, 3))
	for _, action := range []Action{Remove, Upgrade} {
		expectBlockers(t, action.Name, p.Blockers(Request{Action: action, Node: "cp-4"}), "")
		if p.WhySafe(action, "cp-4") == "" {
			t.Errorf("%s: no explanation", action.Name)
		}
	}
}

func TestConsequenceRequiresARelatedCauseOnAllOfItsNodes(t *testing.T) {
	consequence := &diagnosis.AnalyzedSymptom{Symptom: &diagnosis.Symptom{Check: "effect"}}
	cause := &diagnosis.Symptom{Check: "cause", Nodes: []string{"cp-2"}}
	causes := []diagnosis.Problem{cause.AsProblem()}
	causes[0].Consequences = []*diagnosis.AnalyzedSymptom{consequence}
	effect := Blocker{ID: "effect"}
	for b, want := range map[Blocker]string{
		effect.causedBy("cp-2"):         "cause",
		effect.causedBy("cp-2", "cp-3"): "",
		effect:                          "",
		Blocker{ID: "unrelated"}.causedBy("cp-2"): "",
	} {
		if got := causeOnSameNodes(b, causes); got != want {
			t.Errorf("cause of %s on %q = %q; want %q", b.ID, b.Nodes(), got, want)
		}
	}
}

func TestUnverifiedNonMemberDoesNotAffectThreeVoters(t *testing.T) {
	p := policyOf(4, snap.EditAllMemberLists(snap.WithoutLast), snap.TalosAPIDown(4))
	expectBlockers(t, "fourth node has no Talos API", p.checkQuorum(Reboot, "cp-1"), "")
}

func TestUnverifiedPeersExcludeTheTarget(t *testing.T) {
	p := policyOf(3, snap.ForEachNode(func(i int) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) { n.Peers = snap.Missing[[]cluster.Connection](cluster.Silent) })
	}))
	for _, target := range []string{"cp-1", "cp-2", "cp-3"} {
		if got := unverifiedPeers(p.etcd, target); slices.Contains(got, target) || (target == "cp-1" && len(got) != 2) {
			t.Errorf("unverified peers except %s = %q; want only other members", target, got)
		}
	}
}

func TestWhySafeNamesAnUnreachableNodeOnlyWithoutFaultTolerance(t *testing.T) {
	for size, want := range map[int]bool{5: true, 7: false} {
		if why := policyOf(size, snap.PoweredOff(3)).WhySafe(Reboot, "cp-2"); strings.Contains(why, "cp-3") != want {
			t.Errorf("%d nodes: WhySafe = %q; want cp-3 named: %t", size, why, want)
		}
	}
}
