package analysis

import (
	"slices"
	"testing"

	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// TestCurrentQuorum checks whether etcd has quorum, and how many more members it needs. The shortfall is 0 if
// enough members run but are partitioned.
func TestCurrentQuorum(t *testing.T) {
	splitInHalf := func(s *cluster.Snapshot) { // cp-1 and cp-2 do not reach cp-3 and cp-4
		for _, cut := range [][2]int{{1, 3}, {1, 4}, {2, 3}, {2, 4}} {
			snap.Partitioned(cut[0], cut[1])(s)
		}
	}
	cp3IsLearner := snap.EditEtcdStatus(3, func(e *cluster.EtcdStatus) { e.Learner = true })
	apiServerReady := snap.SetNodeResponse(3, snap.APIServerResponse(3, 200))
	for _, tt := range []struct {
		name          string
		snapshot      *cluster.Snapshot
		want          quorum.VoteResult
		wantShortfall int // checked only if quorum is lost
	}{
		{name: "all three members are healthy", snapshot: snap.Healthy(3), want: quorum.Won},
		{name: "one of three is off", snapshot: snap.Healthy(3, snap.PoweredOff(3)), want: quorum.Won},
		{
			name:          "two of three are off, and the third reports no leader",
			snapshot:      snap.Healthy(3, snap.PoweredOff(2), snap.PoweredOff(3), snap.Leaderless(1)),
			want:          quorum.Lost,
			wantShortfall: 1,
		},
		{
			name:     "two of three are off, and the third still reports a leader",
			snapshot: snap.Healthy(3, snap.PoweredOff(2), snap.PoweredOff(3)),
			want:     quorum.Pending,
		},
		{
			name: "three of five are off",
			snapshot: snap.Healthy(5,
				snap.PoweredOff(3),
				snap.PoweredOff(4),
				snap.PoweredOff(5),
				snap.Leaderless(1),
				snap.Leaderless(2),
			),
			want:          quorum.Lost,
			wantShortfall: 1,
		},
		{
			name: "two of three time out, but acknowledge traffic from the leaderless third",
			snapshot: snap.Healthy(3,
				snap.PeerTrafficAcknowledged(1),
				snap.Down(2, cluster.Silent),
				snap.Down(3, cluster.Silent),
				snap.Leaderless(1),
			),
			want: quorum.Pending,
		},
		{
			name:          "all members run, but none has a leader",
			snapshot:      snap.Healthy(3, snap.ForEachNode(snap.Leaderless)),
			want:          quorum.Lost,
			wantShortfall: 0,
		},
		{
			name:          "etcd is stopped on every node",
			snapshot:      snap.Healthy(3, snap.ForEachNode(snap.EtcdStopped), snap.SetDiscoveredNodeCount(3)),
			want:          quorum.Lost,
			wantShortfall: 2,
		},
		{
			name:     "etcd is stopped on the only known node",
			snapshot: snap.Healthy(1, snap.EtcdStopped(1)),
			want:     quorum.Pending,
		},
		{
			name:          "four members are partitioned in half",
			snapshot:      snap.Healthy(4, splitInHalf, snap.ForEachNode(snap.Leaderless)),
			want:          quorum.Lost,
			wantShortfall: 0,
		},
		{
			name:     "no node responds, but a kube-apiserver is ready",
			snapshot: snap.Healthy(3, snap.ForEachNode(snap.PoweredOff), apiServerReady),
			want:     quorum.Pending,
		},
		{
			name: "one of two voters is off, and a learner does not count",
			snapshot: snap.Healthy(3,
				snap.EditAllMemberLists(snap.LastIsLearner),
				snap.PoweredOff(2),
				snap.SetEtcdLeader(1, ""),
				snap.SetEtcdLeader(3, ""),
			),
			want:          quorum.Lost,
			wantShortfall: 1,
		},
		{
			name:          "one of two voters is off, with a learner and no member list",
			snapshot:      snap.Healthy(3, snap.PoweredOff(2), snap.ForEachNode(snap.Leaderless), cp3IsLearner),
			want:          quorum.Lost,
			wantShortfall: 1,
		},
		{
			name: "two of three voters are off, with a learner",
			snapshot: snap.Healthy(4,
				snap.PoweredOff(1),
				snap.PoweredOff(2),
				snap.ForEachNode(snap.Leaderless),
				snap.EditEtcdStatus(4, func(e *cluster.EtcdStatus) { e.Learner = true }),
			),
			want:          quorum.Lost,
			wantShortfall: 1,
		},
	} {
		q := Analyze(tt.snapshot).Quorum
		if q.CurrentStatus() != tt.want {
			t.Errorf("%s: CurrentStatus() = %v; want %v", tt.name, q.CurrentStatus(), tt.want)
		}
		if tt.want == quorum.Lost && q.Shortfall() != tt.wantShortfall {
			t.Errorf("%s: Shortfall() = %d; want %d", tt.name, q.Shortfall(), tt.wantShortfall)
		}
	}
}

// TestCriticalMembers checks the members without which etcd loses quorum, or may lose it.
func TestCriticalMembers(t *testing.T) {
	for _, tt := range []struct {
		name               string
		snapshot           *cluster.Snapshot
		wantNeeded         []string
		wantPossiblyNeeded []string
	}{
		{name: "all three members are healthy", snapshot: snap.Healthy(3)},
		{
			name:       "one of three has no leader",
			snapshot:   snap.Healthy(3, snap.SetEtcdLeader(3, "")),
			wantNeeded: []string{"cp-1", "cp-2"},
		},
		{
			name:       "one of three is off",
			snapshot:   snap.Healthy(3, snap.PoweredOff(3)),
			wantNeeded: []string{"cp-1", "cp-2"},
		},
		{
			name:               "one of three is unreachable",
			snapshot:           snap.Healthy(3, snap.Down(3, cluster.NoConnection)),
			wantPossiblyNeeded: []string{"cp-1", "cp-2"},
		},
		{
			name:       "two of three are off",
			snapshot:   snap.Healthy(3, snap.PoweredOff(2), snap.PoweredOff(3)),
			wantNeeded: []string{"cp-1"},
		},
		{
			name:       "a stale member is never critical",
			snapshot:   snap.Healthy(3, snap.PoweredOff(2), snap.AddStaleMember("192.0.2.33")),
			wantNeeded: []string{"cp-1", "cp-3"},
		},
		{
			name:       "one voter and a learner",
			snapshot:   snap.Healthy(2, snap.EditAllMemberLists(snap.LastIsLearner)),
			wantNeeded: []string{"cp-1"},
		},
	} {
		needed, possiblyNeeded := Analyze(tt.snapshot).Quorum.CriticalMembers()
		if !slices.Equal(needed, tt.wantNeeded) {
			t.Errorf("%s: needed = %q; want %q", tt.name, needed, tt.wantNeeded)
		}
		if !slices.Equal(possiblyNeeded, tt.wantPossiblyNeeded) {
			t.Errorf("%s: possibly needed = %q; want %q", tt.name, possiblyNeeded, tt.wantPossiblyNeeded)
		}
	}
}
