package rules_test

import (
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/internal/health/rules/kubernetes"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestLeaderLeases(t *testing.T) {
	onAllNodes := func(edit func(*cluster.Node)) snap.Change {
		return snap.ForEachNode(func(i int) snap.Change { return snap.EditNode(i, edit) })
	}
	nodesAhead := func(seconds float64) snap.Change {
		return onAllNodes(func(n *cluster.Node) { n.Clock.Value.Ahead = seconds })
	}
	leaderDown := snap.EditNode(1, func(n *cluster.Node) {
		*n = cluster.Node{Name: n.Name, Addr: n.Addr, Reachable: snap.Missing[bool](cluster.NoConnection)}
	})
	justStarted := onAllNodes(func(n *cluster.Node) { n.StaticPod.Value.StartedAt = snap.TestTime.Add(-time.Minute) })
	disabled := onAllNodes(func(n *cluster.Node) { n.StaticPods.Value = n.StaticPods.Value[:1] })
	noElection := onAllNodes(func(n *cluster.Node) {
		n.StaticPods.Value[1].NoLeaderElection, n.StaticPods.Value[2].NoLeaderElection = true, true
	})
	longLeases := func(s *cluster.Snapshot) { s.LeaderLeases[0].Duration, s.LeaderLeases[1].Duration = 150, 150 }
	for _, tt := range []struct {
		name   string
		age    time.Duration // on this machine's clock
		change snap.Change
		want   diagnosis.Status
	}{
		{name: "an election", age: 20 * time.Second, want: diagnosis.Unreadable},
		{name: "no successor", age: 50 * time.Second, want: diagnosis.Fail},
		{name: "a failover after a crash", age: 70 * time.Second, change: leaderDown, want: diagnosis.Unreadable},
		{name: "no successor after a crash", age: 2 * time.Minute, change: leaderDown, want: diagnosis.Fail},
		{name: "a longer lease duration", age: 2 * time.Minute, change: longLeases, want: diagnosis.Pass},
		{name: "the cluster has just started", age: time.Hour, change: justStarted, want: diagnosis.Unreadable},
		{name: "the components are disabled", age: time.Hour, change: disabled, want: diagnosis.Skip},
		{name: "leader election is disabled", age: time.Hour, change: noElection, want: diagnosis.Skip},
		{name: "the local clock is ahead", age: time.Hour, change: nodesAhead(-3600), want: diagnosis.Pass},
		{name: "the local clock is behind", change: nodesAhead(60), want: diagnosis.Fail},
		{name: "the leader's clock is behind", age: time.Hour, change: snap.SetClockOffset(1, -3600, 0), want: diagnosis.Pass},
		{name: "the Leases are denied", change: func(s *cluster.Snapshot) { s.LeaderLeasesError = "forbidden" }, want: diagnosis.Unreadable},
		{name: "no Leases", change: func(s *cluster.Snapshot) { s.LeaderLeases = nil }, want: diagnosis.Skip},
	} {
		s := snap.Healthy(3, snap.StopLeaseRenewal(tt.age, ""))
		if tt.change != nil {
			tt.change(s)
		}
		if got := rules.Diagnose(s).Run(kubernetes.LeasesID); got.Status != tt.want {
			t.Errorf("%s: outcome = %+v; want %s", tt.name, got, tt.want)
		}
	}
}

func TestStaleLeasesAllowReboot(t *testing.T) {
	a := checks.Assess(snap.Healthy(3, snap.StopLeaseRenewal(time.Hour, "Failed to update lock: Unauthorized")))
	if p, _ := a.CanI(checks.Reboot, "cp-1"); p.Answer != checks.Yes {
		t.Errorf("can-i reboot cp-1 = %s (%s); want yes", p.Answer, p.Reason)
	}
}
