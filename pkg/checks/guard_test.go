package checks

import (
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/health/rules/etcd"
	"github.com/vipctl/vipctl/internal/health/rules/nodes"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// A drill starts only if everything that it depends on is known to be healthy.
func TestGuard(t *testing.T) {
	drill := DrillTarget{VIP: snap.TestVIP, Target: "cp-1", Owner: "cp-1"}
	for _, tt := range []struct {
		name         string
		snapshot     *cluster.Snapshot
		drill        DrillTarget
		wantBlockers []string
	}{
		{name: "a healthy cluster", snapshot: snap.Healthy(3), drill: drill},
		{name: "the target is not the owner", snapshot: snap.Healthy(3), drill: DrillTarget{VIP: snap.TestVIP, Target: "cp-2"}},
		{
			name: "an endpoint that belongs to no node is harmless",
			snapshot: snap.Healthy(3,
				snap.SetTalosconfigEndpoint(cluster.Endpoint{Name: "old", Error: "nobody answers there"}),
			),
			drill: drill,
		},
		{
			name:         "a node is rebooting",
			snapshot:     snap.Healthy(3, snap.SetStage(2, cluster.Stage{Stage: "rebooting"})),
			drill:        drill,
			wantBlockers: []string{"nodes-up", "nodes-ready", "etcd-voters-healthy", "quorum"},
		},
		{
			name:         "a voter is not healthy",
			snapshot:     snap.Healthy(3, snap.SetEtcdLeader(3, "")),
			drill:        drill,
			wantBlockers: []string{"etcd-one-leader", "quorum"},
		},
		{
			name:         "two leaders",
			snapshot:     snap.Healthy(3, snap.SetEtcdLeader(3, "a3")),
			drill:        drill,
			wantBlockers: []string{"etcd-one-leader", "quorum"},
		},
		{
			name:         "an alarm",
			snapshot:     snap.Healthy(3, snap.RaiseAlarm("a2", "NOSPACE")),
			drill:        drill,
			wantBlockers: []string{"etcd-alarms"},
		},
		{
			name:     "a database that is nearly full",
			snapshot: snap.Healthy(3, snap.SetEtcdQuota(2, "2147483648"), snap.SetDatabaseSize(2, 1900)),
			drill:    drill,
		},
		{name: "two voters", snapshot: snap.Healthy(2), drill: drill, wantBlockers: []string{"quorum"}},
		{
			name:         "no owner",
			snapshot:     snap.Healthy(3, snap.ReleaseVIP(), snap.VIPUnreachable),
			drill:        drill,
			wantBlockers: []string{"owner", "vip-answers"},
		},
		{
			name:         "two owners",
			snapshot:     snap.Healthy(3, snap.AddAddress(3, "192.0.2.50/32", "eth0")),
			drill:        drill,
			wantBlockers: []string{"owner"},
		},
		{
			name:         "the owner has changed",
			snapshot:     snap.Healthy(3, snap.MoveVIP(2)),
			drill:        drill,
			wantBlockers: []string{"owner"},
		},
		{
			name:         "a node's addresses are unknown",
			snapshot:     snap.Healthy(3, addressesMissing(3, cluster.Silent)),
			drill:        drill,
			wantBlockers: []string{"etcd-peer-addresses", "owner", "successor"},
		},
		{
			name:         "two nodes have the same hostname",
			snapshot:     snap.Healthy(3, snap.EditNode(2, func(n *cluster.Node) { n.Hostname = cluster.Got("cp-1") })),
			drill:        drill,
			wantBlockers: []string{"hostnames-differ"},
		},
		{
			name:         "a stale key in the election",
			snapshot:     snap.Healthy(3, snap.AddElectionView(1, "cp-1", "cp-9", "cp-2")),
			drill:        drill,
			wantBlockers: []string{"election", "successor"},
		},
		{
			name: "an endpoint is the VIP",
			snapshot: snap.Healthy(3,
				snap.SetTalosconfigEndpoint(cluster.Endpoint{Name: "vip", Addresses: []netip.Addr{snap.TestVIP}}),
			),
			drill:        drill,
			wantBlockers: []string{"endpoint-not-vip"},
		},
		{
			name:     "a node has a generated hostname",
			snapshot: snap.Healthy(3, snap.SetHostname(3, "talos-u4e-prh")),
			drill:    drill,
		},
		{
			name:         "the target is not a node",
			snapshot:     snap.Healthy(3),
			drill:        DrillTarget{VIP: snap.TestVIP, Target: "cp-9"},
			wantBlockers: []string{"target"},
		},
		{
			name:         "the VIP is not in the snapshot",
			snapshot:     snap.Healthy(3),
			drill:        DrillTarget{VIP: snap.NodeAddr(77), Target: "cp-1"},
			wantBlockers: []string{"owner"},
		},
		{
			name:         "boot time not known",
			snapshot:     snap.Healthy(3, bootTimeMissing(1, cluster.Silent)),
			drill:        drill,
			wantBlockers: []string{"uptime"},
		},
		{
			name:         "one of three is off",
			snapshot:     snap.Healthy(3, snap.PoweredOff(3)),
			drill:        drill,
			wantBlockers: []string{"nodes-answer", "quorum", "owner"},
		},
		{
			name:         "two members can reach only the owner",
			snapshot:     snap.Healthy(3, snap.Partitioned(2, 3)),
			drill:        drill,
			wantBlockers: []string{"etcd-peers-connected", "quorum"},
		},
		{
			name:         "two members have wrong peer addresses",
			snapshot:     snap.Healthy(3, snap.WrongPeerAddress("198.51.100.", 2, 3)),
			drill:        drill,
			wantBlockers: []string{"etcd-peer-addresses", "etcd-peers-connected", "quorum"},
		},
		{
			name:         "a node is reachable only through another node",
			snapshot:     snap.Healthy(3, snap.QueriedThroughFirstNode(2)),
			drill:        drill,
			wantBlockers: []string{"reachable"},
		},
		{
			name:         "the next owner may be in another subnet",
			snapshot:     snap.Healthy(3, snap.InOtherSubnet(3)),
			drill:        drill,
			wantBlockers: []string{"successor"},
		},
		{
			name: "the VIP is unreachable from here in an otherwise healthy cluster",
			snapshot: snap.Healthy(3,
				snap.SetVIPResponse(cluster.APIServer{Reason: cluster.NoConnection, Error: "no connection within 5s"}),
			),
			drill:        drill,
			wantBlockers: []string{"vip-answers"},
		},
		{
			name:         "no other kube-apiserver is ready",
			snapshot:     snap.Healthy(3, apiServerReturns(2, 500), apiServerReturns(3, 500)),
			drill:        drill,
			wantBlockers: []string{"apiserver-ready", "successor"},
		},
	} {
		var got []string
		if refused, ok := errors.AsType[*GuardError](Assess(tt.snapshot).Guard(tt.drill)); ok {
			got = blockerIDs(refused.blockers())
		}
		if !slices.Equal(got, tt.wantBlockers) {
			t.Errorf("%s: blockers = %q; want %q", tt.name, got, tt.wantBlockers)
		}
	}
}

// After a drill, the cluster must return to its previous state.
func TestRecovered(t *testing.T) {
	booted := func(after time.Duration) snap.Change {
		return snap.EditNode(1, func(n *cluster.Node) {
			n.BootTime = cluster.Got(snap.TestTime.Add(after))
			n.Kernel = cluster.Got(cluster.Kernel{BootedAt: snap.TestTime.Add(after)})
		})
	}
	bootID := func(id string) snap.Change {
		return snap.EditNode(1, func(n *cluster.Node) { n.BootID = cluster.Got(id) })
	}
	bootTimeUnknown := bootTimeMissing(1, cluster.Silent)
	for _, tt := range []struct {
		name    string
		now     *cluster.Snapshot
		reboots bool
		wantErr string
	}{
		{
			name:    "rebooted, with another owner",
			now:     snap.Healthy(3, booted(time.Minute), snap.MoveVIP(2)),
			reboots: true,
		},
		{name: "unchanged", now: snap.Healthy(3), reboots: false},
		{
			name:    "unchanged, although a reboot was expected",
			now:     snap.Healthy(3),
			reboots: true,
			wantErr: "cp-1 has not rebooted since 2026-03-01T12:00:00Z",
		},
		{
			name: "the boot time derived from the uptime drifts",
			now: snap.Healthy(3,
				snap.EditNode(1, func(n *cluster.Node) {
					n.BootTime = cluster.Got(snap.TestTime.Add(time.Minute - time.Hour))
				}),
			),
			reboots: true,
			wantErr: "cp-1 has not rebooted since 2026-03-01T12:00:00Z",
		},
		{
			name:    "the clock was set, and the boot ID is unchanged",
			now:     snap.Healthy(3, booted(time.Minute), bootID("one")),
			reboots: true,
			wantErr: "cp-1 has not rebooted since 2026-03-01T12:00:00Z",
		},
		{name: "the boot ID changed, and the boot time did not", now: snap.Healthy(3, bootID("two")), reboots: true},
		{
			name:    "boot time not known",
			now:     snap.Healthy(3, bootTimeUnknown),
			reboots: true,
			wantErr: "cannot read the boot time of cp-1: because of silent",
		},
		{
			name:    "the target has a new name",
			now:     snap.Healthy(3, booted(time.Minute), func(s *cluster.Snapshot) { s.Nodes[0].Name = "cp-9" }),
			reboots: true,
		},
		{
			name:    "a kube-apiserver is not ready",
			now:     snap.Healthy(3, apiServerReturns(3, 500)),
			reboots: false,
			wantErr: "the kube-apiserver on cp-3 is not ready. On cp-3, /readyz returned HTTP 500",
		},
		{
			name: "a member rejoined with a new ID",
			now: snap.Healthy(3,
				snap.EditEtcdStatus(3, func(e *cluster.EtcdStatus) { e.MemberID = "b3" }),
				snap.EditAllMemberLists(func(l []cluster.Member) []cluster.Member {
					l[2].ID = "b3"
					return l
				}),
			),
			reboots: false,
			wantErr: "etcd membership changed from cp-1 (a1), cp-2 (a2), cp-3 (a3) to cp-1 (a1), cp-2 (a2), cp-3 (b3)",
		},
	} {
		before := snap.Healthy(3, bootID("one"))
		drill := DrillTarget{VIP: snap.TestVIP, Target: "cp-1", Owner: "cp-1"}
		assertError(t, tt.name, Assess(tt.now).Recovered(before, drill, tt.reboots), tt.wantErr)
	}
}

// The remaining nodes are healthy, so only the reboot check can detect the loss.
func TestRecoveredWithoutTarget(t *testing.T) {
	drill := DrillTarget{VIP: snap.TestVIP, Target: "cp-4", MayChangeMembers: true}
	err := Assess(snap.Healthy(3)).Recovered(snap.Healthy(4), drill, true)
	assertError(t, "the target is missing", err, "cp-4 is no longer in the node list")
}

// TestRecoveredWithTwoNodes covers a VIP that loses its owner in a cluster that is too small for a drill.
func TestRecoveredWithTwoNodes(t *testing.T) {
	err := Assess(snap.Healthy(2, snap.ReleaseVIP())).Recovered(snap.Healthy(2), DrillTarget{VIP: snap.TestVIP, Target: "cp-1"}, false)
	if err == nil || !strings.Contains(err.Error(), "192.0.2.50") {
		t.Errorf("Recovered = %v; want an error that the VIP has no owner", err)
	}
	assertError(t, "unchanged", Assess(snap.Healthy(2)).Recovered(snap.Healthy(2), DrillTarget{VIP: snap.TestVIP, Target: "cp-1"}, false), "")
}

func assertError(t *testing.T, name string, err error, want string) {
	t.Helper()
	got := ""
	if err != nil {
		got = err.Error()
	}
	if got != want {
		t.Errorf("%s: got error\n%s\nwant\n%s", name, got, want)
	}
}

func TestGuardHintLeadsToTheWholeFix(t *testing.T) {
	s := snap.Healthy(3, snap.RaiseAlarm("a1", "NOSPACE"), snap.ReleaseVIP(), snap.VIPUnreachable)
	err := Assess(s).Guard(DrillTarget{VIP: snap.TestVIP, Target: "cp-9"})
	guard, ok := errors.AsType[*GuardError](err)
	if !ok || len(guard.Objections) != 4 || !strings.HasSuffix(guard.Hint(), "vipctl doctor") {
		t.Errorf("Guard = %#v; want four blockers, and the command with the whole fix as the hint", err)
	}
}

// Most blockers of a drill can be overridden, but the quorum blocker cannot.
func TestAccept(t *testing.T) {
	s := snap.Healthy(3, snap.PoweredOff(3), snap.RaiseAlarm("a1", "NOSPACE"))
	guard, _ := errors.AsType[*GuardError](Assess(s).Guard(DrillTarget{VIP: snap.TestVIP, Target: "cp-1"}))
	accepted, remaining := guard.Accept([]string{nodes.ReachableID, etcd.AlarmsID, BlockerQuorum, BlockerOwner})
	var names []string
	for _, o := range accepted {
		names = text.AppendUnique(names, o.Guard)
	}
	if want := []string{"etcd-alarms", "nodes-answer"}; !slices.Equal(names, want) {
		t.Errorf("accepted %q; want only the overridable blockers %q", names, want)
	}
	rest, ok := errors.AsType[*GuardError](remaining)
	if !ok || !strings.Contains(remaining.Error(), "cp-3") {
		t.Fatalf("remaining = %v; want a *GuardError that names cp-3", remaining)
	}
	if got, want := blockerIDs(rest.blockers()), []string{"quorum", "owner"}; !slices.Equal(got, want) {
		t.Errorf("remaining blockers = %q; want %q", got, want)
	}
}

// Earlier releases reported a node that would not start again under the successor blocker, so that name
// must still override it.
func TestAcceptByFormerName(t *testing.T) {
	refused := &GuardError{Objections: []Objection{{Guard: BlockerReturn, Reason: "its etcd would not start again"}}}
	for _, name := range []string{BlockerReturn, BlockerSuccessor} {
		if accepted, remaining := refused.Accept([]string{name}); len(accepted) != 1 || remaining != nil {
			t.Errorf("--accept %s leaves %v; want it accepted", name, remaining)
		}
	}
}

func TestHintIsFirstFix(t *testing.T) {
	e := &BlockedError{Blockers: []Blocker{{}, Blocker{}.WithFix("vipctl etcd"), Blocker{}.WithFix("vipctl doctor")}}
	if got, want := e.Hint(), "vipctl etcd"; got != want {
		t.Errorf("Hint = %q; want %q", got, want)
	}
}
