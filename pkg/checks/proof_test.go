package checks

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/vipctl/vipctl/internal/health/rules/kubernetes"
	"github.com/vipctl/vipctl/internal/health/rules/nodes"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// apiServerState sets the response of node i's kube-apiserver and the status of its pod.
func apiServerState(i int, response cluster.APIServer, pod cluster.Fact[cluster.APIServerPod]) snap.Change {
	return snap.EditNode(i, func(n *cluster.Node) { n.APIServer, n.StaticPod = cluster.Got(response), pod })
}

func readyPod(age time.Duration) cluster.Fact[cluster.APIServerPod] {
	return cluster.Got(cluster.APIServerPod{Phase: "Running", Ready: true, StartedAt: snap.TestTime.Add(-age)})
}

var noPod = snap.Missing[cluster.APIServerPod](cluster.Absent)

func TestRecoveryRequiresServingAPIServer(t *testing.T) {
	handshakeTimeout := cluster.APIServer{Reason: cluster.Silent, Error: "no response within 2.5s"}
	notProbed := func(n *cluster.Node) { n.APIServer, n.StaticPod = cluster.Fact[cluster.APIServer]{}, noPod }
	for _, tt := range []struct {
		name          string
		state         snap.Change
		wantRecovered bool
	}{
		{name: "200 before the pod is reported", state: apiServerState(2, snap.APIServerResponse(2, 200), noPod), wantRecovered: true},
		{name: "200 right after the start", state: apiServerState(2, snap.APIServerResponse(2, 200), readyPod(time.Second)), wantRecovered: true},
		{name: "401 long after the start", state: apiServerState(2, snap.APIServerResponse(2, 401), readyPod(time.Minute)), wantRecovered: true},
		{name: "401 right after the start", state: apiServerState(2, snap.APIServerResponse(2, 401), readyPod(time.Second))},
		{name: "401 before the pod is reported", state: apiServerState(2, snap.APIServerResponse(2, 401), noPod)},
		{name: "403 before the pod is reported", state: apiServerState(2, snap.APIServerResponse(2, 403), noPod)},
		{name: "403 with a stale pod status", state: apiServerState(2, snap.APIServerResponse(2, 403), readyPod(time.Hour))},
		{name: "handshake timeout", state: apiServerState(2, handshakeTimeout, noPod)},
		{name: "not probed, and the pod is not reported", state: snap.EditNode(2, notProbed)},
	} {
		t.Run(tt.name, func(t *testing.T) {
			err := Assess(snap.Healthy(3, tt.state)).Recovered(snap.Healthy(3), DrillTarget{VIP: snap.TestVIP, Target: "cp-2"}, false)
			if (err == nil) != tt.wantRecovered {
				t.Errorf("Recovered = %v; want recovered: %t", err, tt.wantRecovered)
			}
		})
	}
}

// Kubelets report no pods to Talos while their certificate signing requests are pending.
func TestClusterWithoutPodStatusAllowsDrills(t *testing.T) {
	s := snap.Healthy(3, snap.ForEachNode(func(i int) snap.Change { return apiServerState(i, snap.APIServerResponse(i, 401), noPod) }))
	if blockers := Assess(s).Blockers(rebootOfOwner(Drill)); len(blockers) > 0 {
		t.Errorf("blockers = %+v; want none", blockers)
	}
}

// The VIP's owner is not the target, so only the rule about the last kube-apiserver applies.
func TestUnverifiedAPIServerIsNoReplacement(t *testing.T) {
	starting := func(i int) snap.Change { return apiServerState(i, snap.APIServerResponse(i, 403), readyPod(time.Hour)) }
	blockers := Assess(snap.Healthy(3, starting(1), starting(3))).Blockers(Request{Action: Reboot, Node: "cp-2"})
	if diff := cmp.Diff([]string{BlockerSuccessor}, blockerIDs(blockers)); diff != "" {
		t.Errorf("blocker IDs (-want +got):\n%s", diff)
	}
}

func TestFailoverRequiresServingSuccessors(t *testing.T) {
	starting := apiServerState(2, snap.APIServerResponse(2, 403), noPod)
	justStarted := apiServerState(2, snap.APIServerResponse(2, 401), readyPod(time.Second))
	vipDown := snap.SetVIPResponse(snap.APIServerResponse(1, 500))
	for _, tt := range []struct {
		name        string
		snapshot    *cluster.Snapshot
		successor   string // "" if the election is unreadable
		wantBlocked bool
	}{
		{name: "the next candidate is starting", snapshot: snap.Healthy(3, starting), successor: "cp-2", wantBlocked: true},
		{name: "a later candidate is starting", snapshot: snap.Healthy(3, starting), successor: "cp-3"},
		{name: "any candidate may win, and one is starting", snapshot: snap.Healthy(3, starting), wantBlocked: true},
		{name: "the next candidate has just started", snapshot: snap.Healthy(3, justStarted), successor: "cp-2", wantBlocked: true},
		{name: "the VIP does not respond to this machine", snapshot: snap.Healthy(3, starting, snap.VIPUnreachable), wantBlocked: true},
		{name: "the VIP is already down", snapshot: snap.Healthy(3, starting, vipDown), successor: "cp-2"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			blockers := Assess(tt.snapshot).Blockers(Request{
				Action: Failover, Node: "cp-1", VIPs: []netip.Addr{snap.TestVIP}, ByLease: tt.successor != "", Successor: tt.successor,
			})
			if (len(blockers) > 0) != tt.wantBlocked {
				t.Errorf("blockers = %+v; want blocked: %t", blockers, tt.wantBlocked)
			}
		})
	}
}

// followerConnections replaces the connections that cp-2 and cp-3 report to each other. cp-1 is the leader.
func followerConnections(ofSecond, ofThird []cluster.Connection) snap.Change {
	replace := func(i, peer int, connections []cluster.Connection) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) {
			isToPeer := func(c cluster.Connection) bool { return c.Remote.Addr() == snap.NodeAddr(peer) }
			n.Peers.Value = append(slices.DeleteFunc(n.Peers.Value, isToPeer), connections...)
		})
	}
	return func(s *cluster.Snapshot) {
		replace(2, 3, ofSecond)(s)
		replace(3, 2, ofThird)(s)
	}
}

func TestStaleConnectionDoesNotProveQuorum(t *testing.T) {
	idle := snap.Connection(2, 3, "ESTABLISHED")
	idle.Timer = "KEEPALIVE"
	idleAtPeer := idle
	idleAtPeer.Local, idleAtPeer.Remote = idle.Remote, idle.Local
	dialing := func(from, to int, port uint16) cluster.Connection {
		c := snap.Connection(from, to, "SYN_SENT")
		c.Local = netip.AddrPortFrom(c.Local.Addr(), port)
		return c
	}
	type connections = []cluster.Connection
	for _, tt := range []struct {
		name string
		// sample returns the connections in one snapshot. Each snapshot has new connection attempts from the given port.
		sample     func(port uint16) snap.Change
		wantAnswer string
	}{
		{
			name: "an idle connection is open at one end, and both members are dialing",
			sample: func(port uint16) snap.Change {
				return followerConnections(connections{idle, dialing(2, 3, port)}, connections{dialing(3, 2, port)})
			},
			wantAnswer: No,
		},
		{
			name:       "an idle connection is open at one end, and new connections are rejected",
			sample:     func(uint16) snap.Change { return followerConnections(connections{idle}, nil) },
			wantAnswer: CannotSay,
		},
		{
			name: "an idle connection is open at both ends, and both members are dialing",
			sample: func(port uint16) snap.Change {
				return followerConnections(connections{idle, dialing(2, 3, port)}, connections{idleAtPeer, dialing(3, 2, port)})
			},
			wantAnswer: CannotSay,
		},
		{
			name: "a firewall blocks only one direction",
			sample: func(port uint16) snap.Change {
				return followerConnections(connections{idle}, connections{idleAtPeer, dialing(3, 2, port)})
			},
			wantAnswer: Yes,
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := snap.Healthy(3, tt.sample(41000))
			s.Earlier = snap.Healthy(3, tt.sample(40000))
			p, err := Assess(s).CanI(Reboot, "cp-1")
			if err != nil || p.Answer != tt.wantAnswer {
				t.Errorf("CanI = %+v, %v; want %s", p, err, tt.wantAnswer)
			}
		})
	}
}

func TestFirstRetransmissionNeedsConfirmation(t *testing.T) {
	if !Assess(snap.Healthy(3, snap.Retransmitting(2, 3, 1))).NeedsConfirmation() {
		t.Error("NeedsConfirmation = false; want a second snapshot, because a partition may have just begun")
	}
}

// killedAPIServer stops node i's kube-apiserver. Talos has noticed, and reports that the node is not ready.
func killedAPIServer(i int) snap.Change {
	return func(s *cluster.Snapshot) {
		refused := cluster.APIServer{Reason: cluster.Refused, Error: "connection refused"}
		apiServerState(i, refused, cluster.Got(cluster.APIServerPod{Phase: "Running"}))(s)
		unmet := "staticPods: kube-system/kube-apiserver-" + snap.NodeName(i) + " not ready"
		snap.SetStage(i, cluster.Stage{Stage: "running", Unmet: []string{unmet}})(s)
	}
}

func TestAcceptedCauseCoversItsRestatement(t *testing.T) {
	blockers := Assess(snap.Healthy(3, killedAPIServer(2))).Blockers(rebootOfOwner(Drill))
	if !slices.Contains(blockerIDs(blockers), nodes.ReadyID) {
		t.Fatalf("blockers = %+v; want nodes-ready among them", blockers)
	}
	if _, remaining := Override(blockers, []string{kubernetes.APIServerID, BlockerSuccessor}); len(remaining) > 0 {
		t.Errorf("remaining blockers = %+v; want none", remaining)
	}
	lines := (&BlockedError{Blockers: blockers}).Lines()
	if got, want := lines[len(lines)-1], "To proceed anyway, add --accept apiserver-ready,successor"; got != want {
		t.Errorf("suggestion = %q; want %q", got, want)
	}
}

func TestOverrideCoversOnlyWhatWasSeen(t *testing.T) {
	accept := []string{kubernetes.APIServerID, nodes.ReadyID, BlockerSuccessor}
	notNoticedByTalos := snap.SetStage(2, cluster.Stage{Stage: "running", Ready: true})
	for _, tt := range []struct {
		name          string
		start, later  *cluster.Snapshot
		wantRemaining []string
	}{
		{
			name:  "nothing has changed",
			start: snap.Healthy(3, killedAPIServer(2)),
			later: snap.Healthy(3, killedAPIServer(2)),
		},
		{
			name:  "Talos notices the accepted failure later",
			start: snap.Healthy(3, killedAPIServer(2), notNoticedByTalos),
			later: snap.Healthy(3, killedAPIServer(2)),
		},
		{
			name:          "another kube-apiserver fails",
			start:         snap.Healthy(3, killedAPIServer(2)),
			later:         snap.Healthy(3, killedAPIServer(2), killedAPIServer(3)),
			wantRemaining: []string{kubernetes.APIServerID, nodes.ReadyID, BlockerSuccessor},
		},
		{
			name:          "an unverified kube-apiserver fails",
			start:         snap.Healthy(3, apiServerState(2, snap.APIServerResponse(2, 403), noPod)),
			later:         snap.Healthy(3, killedAPIServer(2)),
			wantRemaining: []string{kubernetes.APIServerID, nodes.ReadyID, BlockerSuccessor},
		},
		{
			name:          "the target would no longer start after a reboot",
			start:         snap.Healthy(3),
			later:         snap.Healthy(3, snap.SetEtcdArgument(1, "enable-v2")),
			wantRemaining: []string{BlockerReturn},
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			seen, _ := Override(Assess(tt.start).Blockers(rebootOfOwner(Roll)), accept)
			remaining := Scope{}.With(seen...).Remaining(Assess(tt.later).Blockers(rebootOfOwner(Roll)), accept)
			if diff := cmp.Diff(tt.wantRemaining, blockerIDs(remaining)); diff != "" {
				t.Errorf("remaining blocker IDs (-want +got):\n%s", diff)
			}
		})
	}
}

func TestRecoveryIgnoresOnlyEarlierBlockers(t *testing.T) {
	before := snap.Healthy(3, killedAPIServer(2))
	drill := DrillTarget{VIP: snap.TestVIP, Target: "cp-3", Accept: []string{kubernetes.APIServerID, nodes.ReadyID}}
	if err := Assess(before).Recovered(before, drill, false); err != nil {
		t.Errorf("Recovered with only the accepted failure = %v; want nil", err)
	}
	if err := Assess(snap.Healthy(3, killedAPIServer(2), killedAPIServer(3))).Recovered(before, drill, false); err == nil {
		t.Error("Recovered = nil, although the drill broke the kube-apiserver on cp-3")
	}
}

func TestRecoveryAwaitsTheNextPreflight(t *testing.T) {
	controllers := func(isReady bool) snap.Change {
		return snap.EditNode(1, func(n *cluster.Node) {
			n.StaticPods = cluster.Got([]cluster.StaticPod{
				{Name: "kube-apiserver", Status: n.StaticPod.Value},
				{Name: "kube-controller-manager", Status: cluster.APIServerPod{Phase: "Running", Ready: isReady}},
			})
		})
	}
	awaits := func(pods string) snap.Change {
		return snap.SetStage(1, cluster.Stage{Stage: cluster.StageRunning, Unmet: []string{"staticPods: " + pods}})
	}
	const apiServer, manager = "kube-system/kube-apiserver-cp-1 not ready", "kube-system/kube-controller-manager-cp-1 not ready"
	proxied := snap.EditNode(1, func(n *cluster.Node) { n.Via, n.ViaReason = "cp-2", "timeout" })
	otherSubnet := snap.EditNode(1, func(n *cluster.Node) {
		n.Addresses.Value[0].Prefix = netip.PrefixFrom(n.Addr, 30)
	})
	reportsNoPods := func(i int) snap.Change { return apiServerState(i, snap.APIServerResponse(i, 200), noPod) }
	justBooted := snap.EditNode(1, func(n *cluster.Node) {
		n.BootTime, n.Kernel.Value.Uptime = cluster.Got(snap.TestTime.Add(-time.Minute)), 60
	})
	noThirdCandidate := snap.SetConfiguredVIPs(3)
	for name, tt := range map[string]struct {
		existing, caused []snap.Change
		accept           []string
		wantRecovered    bool
	}{
		"all pods are ready":                      {caused: []snap.Change{controllers(true)}, wantRecovered: true},
		"the kubelet has not reported a pod":      {caused: []snap.Change{controllers(false)}},
		"a stale kube-apiserver hides a pod":      {caused: []snap.Change{controllers(false), awaits(apiServer + ", " + manager)}},
		"a stale kube-apiserver hides a user pod": {caused: []snap.Change{awaits(apiServer + ", default/own-cp-1 not ready")}},
		"the only successor is not a candidate":   {existing: []snap.Change{noThirdCandidate}, caused: []snap.Change{snap.SetCampaigningLinks(1)}},
		"the election has a stale key":            {caused: []snap.Change{snap.AddElectionView(9, "cp-2", "cp-1", "cp-3", "cp-1")}},
		"the target is not directly reachable":    {caused: []snap.Change{proxied}},
		"a pod was never reported":                {existing: []snap.Change{controllers(false)}, wantRecovered: true},
		"no kubelet has ever reported a pod": {
			existing: []snap.Change{snap.ForEachNode(reportsNoPods), controllers(false)}, caused: []snap.Change{justBooted}, wantRecovered: true,
		},
		"the target was never directly reachable":  {existing: []snap.Change{proxied}, wantRecovered: true},
		"the old owner was never a good successor": {existing: []snap.Change{otherSubnet}, wantRecovered: true},
		"a failed pod was accepted": {
			existing: []snap.Change{controllers(false), awaits(manager)}, accept: []string{nodes.ReadyID}, wantRecovered: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			before, now := snap.Healthy(3, tt.existing...), snap.Healthy(3, slices.Concat(tt.existing, []snap.Change{snap.MoveVIP(2)}, tt.caused)...)
			err := Assess(now).Recovered(before, DrillTarget{VIP: snap.TestVIP, Target: "cp-1", Accept: tt.accept}, false)
			if (err == nil) != tt.wantRecovered {
				t.Errorf("Recovered = %v; want recovered: %t", err, tt.wantRecovered)
			}
		})
	}
}
