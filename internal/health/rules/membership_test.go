package rules_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/health/rules/etcd"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// restoreWithoutWipingLastNode restores etcd on cp-1 and cp-2. cp-3 keeps the data of the old cluster, which has a longer
// member list, a longer Raft log and no leader.
func restoreWithoutWipingLastNode(s *cluster.Snapshot) {
	stale := s.Node("cp-3")
	oldMembers := slices.Clone(stale.Members.Value)
	for i := range oldMembers {
		oldMembers[i].ID = "0" + oldMembers[i].ID
	}
	snap.EditAllMemberLists(snap.WithoutLast)(s)
	stale.Members = cluster.Got(oldMembers)
	stale.Etcd = cluster.Got(cluster.EtcdStatus{MemberID: oldMembers[2].ID, Term: 40, Index: 90_000, AppliedIndex: 90_000})
	snap.SetNodeResponse(3, snap.APIServerResponse(3, 500))(s)
	snap.SetCampaigningLinks(3)(s)
}

func TestMemberListComesFromClusterWithLeader(t *testing.T) {
	for name, order := range map[string]snap.Change{
		"the stale node is last":  func(*cluster.Snapshot) {},
		"the stale node is first": func(s *cluster.Snapshot) { slices.Reverse(s.Nodes) },
	} {
		t.Run(name, func(t *testing.T) {
			s := snap.Healthy(3, restoreWithoutWipingLastNode, order)
			verifyStatements(t, name, s)
			if e := checks.Assess(s).Etcd(); e.Leader != "cp-1" || e.Voters != 2 || e.Healthy != 2 {
				t.Errorf("etcd has %d/%d healthy members, led by %q; want 2/2, led by cp-1", e.Healthy, e.Voters, e.Leader)
			}
			output, problems := doctorOutput(s)
			if len(problems) == 0 || formatProblems(problems[:1]) != "fail "+etcd.MemberListsID+" [cp-3]" {
				t.Fatalf("want the member list of cp-3 as the first problem:\n%s", output)
			}
			if strings.Contains(output, " reset ") || !strings.Contains(output, "vipctl etcd backup") {
				t.Errorf("want a backup, and no reset:\n%s", output)
			}
			for _, p := range problems[1:] {
				if p.Severity == string(checks.Fail) {
					t.Errorf("%q is a second failure:\n%s", p.What, output)
				}
			}
		})
	}
}

func TestAlarmImpactStartsWithRejectedWrites(t *testing.T) {
	for alarm, want := range map[string]string{
		"NOSPACE": "Kubernetes rejects writes.",
		"CORRUPT": "Kubernetes rejects reads and writes.",
	} {
		p := runDoctor(snap.Healthy(3, snap.RaiseAlarm("a2", alarm))).problem(t, etcd.AlarmsID)
		if !strings.HasPrefix(p.So, want) {
			t.Errorf("%s: the impact is %q; want it to start with %q", alarm, p.So, want)
		}
	}
}

// A wipe or a removal is withheld unless etcd is known to have quorum. The problem still needs a next step.
func TestWithheldMembershipChangeLeavesFix(t *testing.T) {
	otherUnreachable := snap.Down(2, cluster.NoConnection)
	for name, s := range map[string]*cluster.Snapshot{
		"a member has no node":  snap.Healthy(3, otherUnreachable, snap.OnlyNodes(1, 2)),
		"a member was removed":  snap.Healthy(3, snap.NonMember(3, "Waiting"), snap.EtcdError(3, snap.WasRemoved), snap.PoweredOff(2)),
		"a node has other data": snap.Healthy(3, restoreWithoutWipingLastNode, snap.PoweredOff(2)),
		"a member is stale":     snap.Healthy(3, snap.AddStaleMember("192.0.2.33"), snap.PoweredOff(2)),
	} {
		verifyStatements(t, name, s)
		if output, _ := doctorOutput(s); strings.Contains(output, " reset ") || strings.Contains(output, "remove-member") {
			t.Errorf("%s: want no wipe or removal:\n%s", name, output)
		}
	}
}
