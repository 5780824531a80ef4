package report

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// lostLeader adds the loss of a leader to the etcd logs of the observers, at each of the given ages.
func lostLeader(leader int, observers []int, lasted time.Duration, ages ...time.Duration) snap.Change {
	return func(s *cluster.Snapshot) {
		for _, i := range observers {
			n := &s.Nodes[i-1]
			for _, age := range ages {
				at := snap.TestTime.Add(-age)
				n.Past = cluster.Got(append(n.Past.Value, cluster.Event{What: cluster.LeaderLost, From: at, To: at.Add(lasted), Of: snap.MemberID(leader)}))
			}
		}
	}
}

// electionsAt makes cp-1 and cp-2 lose the leadership in turn. The last to lose it is cp-2.
func electionsAt(ages ...time.Duration) snap.Change {
	return func(s *cluster.Snapshot) {
		for i, age := range ages {
			leader := 1 + (len(ages)-i)%2
			lostLeader(leader, []int{3 - leader, 3}, 10*time.Millisecond, age)(s)
		}
	}
}

func slowSyncsAt(node int, ages ...time.Duration) snap.Change {
	g := snap.NewLogGroup(cluster.LogWarning, "slow fdatasync (took=2.1s)", len(ages), slices.Min(ages))
	for _, age := range ages {
		g.Bursts = append(g.Bursts, cluster.LogBurst{From: snap.TestTime.Add(-age), To: snap.TestTime.Add(-age), Count: 1})
	}
	return snap.AddLogGroups(node, "etcd", g)
}

func bootedAgo(node int, age time.Duration) snap.Change {
	return snap.EditNode(node, func(n *cluster.Node) { n.BootTime = cluster.Got(snap.TestTime.Add(-age)) })
}

func assessAfterLongUptime(changes ...snap.Change) *checks.Assessment {
	uptime := snap.ForEachNode(func(i int) snap.Change { return bootedAgo(i, 100*time.Hour) })
	return checks.Assess(snap.Healthy(3, append([]snap.Change{uptime}, changes...)...))
}

func etcdStatus(doc *EtcdReport) string { return doc.Grids(false)[0].Rows[0][1] }

func TestRepeatedElectionsAreAWarning(t *testing.T) {
	const s, m, h = time.Second, time.Minute, time.Hour
	burst, spread := electionsAt(40*s, 32*s, 24*s, 16*s), electionsAt(50*m, 30*m, 10*m)
	tests := []struct {
		name      string
		changes   []snap.Change
		want      string // a part of the warning, or "" for no warning
		slowDisks []string
	}{
		{name: "a burst", changes: []snap.Change{burst}, want: "4 unplanned leader elections in the last 40s"},
		{name: "three in an hour", changes: []snap.Change{spread}, want: "3 unplanned"},
		{name: "all day", changes: []snap.Change{electionsAt(19*h, 17*h, 15*h, 13*h, 11*h, 9*h, 7*h, 5*h, 3*h, 30*m)}, want: "10 unplanned"},
		{name: "the leader logs each election late", changes: []snap.Change{spread, lostLeader(1, []int{1}, 0, 29*m)}, want: "3 unplanned"},
		{
			name:    "the leader logs each election promptly",
			changes: []snap.Change{lostLeader(1, []int{1, 2, 3}, s/2, 50*m, 30*m, 10*m), snap.AddLogGroups(1, "etcd")},
			want:    "3 unplanned",
		},
		{name: "a follower rebooted before", changes: []snap.Change{spread, bootedAgo(3, 55*m)}, want: "3 unplanned"},
		{name: "slow disk", changes: []snap.Change{spread, slowSyncsAt(2, 50*m, 10*m)}, want: "3 unplanned", slowDisks: []string{"cp-2"}},
		{name: "one slow sync", changes: []snap.Change{burst, slowSyncsAt(1, 30*s)}, want: "4 unplanned"},
		{name: "slow syncs at other times", changes: []snap.Change{spread, slowSyncsAt(1, 40*m, 20*m)}, want: "3 unplanned"},
		{name: "slow syncs of a follower", changes: []snap.Change{spread, slowSyncsAt(3, 50*m, 10*m)}, want: "3 unplanned"},

		{name: "two elections", changes: []snap.Change{electionsAt(30*m, 10*m)}},
		{name: "a burst that ended", changes: []snap.Change{electionsAt(2*h+16*s, 2*h+8*s, 2*h)}},
		{name: "the followers found the same leader again", changes: []snap.Change{lostLeader(1, []int{2, 3}, s, 30*m, 10*m)}},
		{name: "hard reboots of the leader", changes: []snap.Change{spread, bootedAgo(2, 9*m)}},
		{name: "reboots of both followers", changes: []snap.Change{lostLeader(1, []int{1}, m, 50*m, 30*m, 10*m), bootedAgo(2, 9*m), bootedAgo(3, 9*m)}},
		{name: "transfers", changes: []snap.Change{spread, snap.EditNode(3, func(n *cluster.Node) {
			for i := range n.Past.Value {
				n.Past.Value[i].Transferred = true
			}
		})}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			a := assessAfterLongUptime(tt.changes...)
			doc := NewEtcd(a)
			permission, err := a.CanI(checks.Reboot, "cp-2")
			if err != nil || permission.Answer != checks.Yes || doc.Verdict != checks.EtcdHealthy {
				t.Fatalf("can-i = %+v, %v, verdict = %s; want yes and healthy", permission, err, doc.Verdict)
			}
			warnings := strings.Join(permission.Warnings, "\n")
			if tt.want == "" {
				if len(doc.Problems) > 0 || etcdStatus(doc) != "Healthy" || strings.Contains(warnings, "elections") {
					t.Errorf("status = %q, problems = %+v, can-i warns %q; want no warning", etcdStatus(doc), doc.Problems, warnings)
				}
				return
			}
			if len(doc.Problems) != 1 {
				t.Fatalf("problems = %+v; want one", doc.Problems)
			}
			p := doc.Problems[0]
			if p.ID != "etcd-one-leader" || p.Severity != string(checks.Warn) || !strings.Contains(p.What, tt.want) || !slices.Equal(p.Nodes, tt.slowDisks) {
				t.Errorf("problem = %+v; want a warning about %q on nodes %v", p, tt.want, tt.slowDisks)
			}
			if strings.Contains(etcdStatus(doc), "Healthy") || !strings.Contains(warnings, tt.want) {
				t.Errorf("status = %q, can-i warns %q; want both to report the elections", etcdStatus(doc), warnings)
			}
		})
	}
}

func TestEtcdReportsUncheckedElections(t *testing.T) {
	logsCover := func(period time.Duration, isTruncated bool) snap.Change {
		return snap.ForEachNode(func(i int) snap.Change {
			return snap.EditNode(i, func(n *cluster.Node) {
				n.Digests = []cluster.LogDigest{{Log: "etcd", From: snap.TestTime.Add(-period), To: snap.TestTime, Truncated: isTruncated}}
			})
		})
	}
	tests := []struct {
		name        string
		change      snap.Change
		isUnchecked bool
	}{
		{name: "an unreadable log", isUnchecked: true, change: snap.EditNode(2, func(n *cluster.Node) {
			n.Past = snap.Missing[[]cluster.Event](cluster.Unauthorized)
		})},
		{name: "flooded logs", change: logsCover(time.Minute, true), isUnchecked: true},
		{name: "long logs", change: logsCover(5*time.Hour, true)},
		{name: "complete logs", change: logsCover(time.Minute, false)},
	}
	for _, tt := range tests {
		doc := NewEtcd(assessAfterLongUptime(tt.change))
		hasNote := slices.ContainsFunc(doc.Notes, func(n checks.EtcdNote) bool { return n.About == "electionsNotChecked" && !n.Quiet })
		if hasNote != tt.isUnchecked || (etcdStatus(doc) != "Healthy") != tt.isUnchecked || doc.Verdict != checks.EtcdHealthy {
			t.Errorf("%s: verdict = %s, status = %q, notes = %+v; want unchecked = %t", tt.name, doc.Verdict, etcdStatus(doc), doc.Notes, tt.isUnchecked)
		}
	}
}
