package analysis

import (
	"slices"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// TestRecentFailures checks which components on cp-3 failed unexpectedly and could fail again. Each failure
// was 20s ago.
func TestRecentFailures(t *testing.T) {
	crashed := snap.BootedAfterCrash(3, 1, time.Hour)
	editContainerEnd := func(change func(end *cluster.ContainerEnd)) snap.Change {
		return snap.EditNode(3, func(n *cluster.Node) { change(&n.StaticPod.Value.Ended) })
	}
	restarts := func(times int, ran time.Duration) snap.Change {
		return snap.EditNode(3, func(n *cluster.Node) {
			at := snap.TestTime.Add(-20 * time.Second)
			n.StaticPod.Value.Restarts, n.StaticPod.Value.StartedAt = times, at
			n.StaticPod.Value.Ended = cluster.ContainerEnd{Reason: "Error", StartedAt: at.Add(-ran), At: at}
		})
	}
	kubeletRestarted := snap.EditNode(3, func(n *cluster.Node) { n.Services.Value[1].Since = snap.TestTime.Add(-30 * time.Second) })
	for _, tt := range []struct {
		name    string
		changes []snap.Change
		want    []string
	}{
		{name: "no failures"},
		{
			name:    "containers were running until the node booted",
			changes: []snap.Change{crashed},
			want:    []string{"node"},
		},
		{
			name: "a graceful reboot stopped the containers first",
			changes: []snap.Change{
				crashed,
				editContainerEnd(func(end *cluster.ContainerEnd) { end.Reason = "Completed" }),
			},
		},
		{
			name: "containers were running until an earlier boot",
			changes: []snap.Change{
				crashed,
				editContainerEnd(func(end *cluster.ContainerEnd) { end.At = snap.TestTime.Add(-time.Hour) }),
			},
		},
		{
			name:    "a drill powered off the node",
			changes: []snap.Change{crashed, snap.EditNode(3, func(n *cluster.Node) { n.Drilled = true })},
		},

		{name: "etcd exited", changes: []snap.Change{snap.EtcdExits(3, 20*time.Second)}},
		{
			name:    "etcd exited twice within ten minutes",
			changes: []snap.Change{snap.EtcdExits(3, 9*time.Minute, 20*time.Second)},
			want:    []string{"etcd"},
		},
		{
			name:    "etcd exited twice within an hour",
			changes: []snap.Change{snap.EtcdExits(3, time.Hour, 20*time.Second)},
		},

		{
			name:    "the kube-apiserver started for the third time",
			changes: []snap.Change{restarts(3, 10*time.Second)},
			want:    []string{"kube-apiserver"},
		},
		{
			name:    "the kube-apiserver started twice, as in an upgrade",
			changes: []snap.Change{restarts(2, 10*time.Second)},
		},
		{name: "the kube-apiserver had run for an hour", changes: []snap.Change{restarts(3, time.Hour)}},
		{
			name:    "a new kubelet has started the kube-apiserver",
			changes: []snap.Change{restarts(3, 10*time.Second), kubeletRestarted},
		},
	} {
		s := Analyze(snap.Healthy(3, tt.changes...))
		n := s.Node("cp-3")
		var got []string
		record := func(component string) func(time.Duration, bool) {
			return func(ago time.Duration, hasFailed bool) {
				if hasFailed {
					got = append(got, component)
				}
				if hasFailed && ago.Round(time.Second) != 20*time.Second {
					t.Errorf("%s: %s failed %v ago; want 20s", tt.name, component, ago)
				}
			}
		}
		record("node")(s.Boots.LastCrash(n))
		record("etcd")(s.LastEtcdExit(n))
		record("kube-apiserver")(s.APIServers.LastRestart(n))
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: failed components = %q; want %q", tt.name, got, tt.want)
		}
	}
}

// A node that has just booted could fail again while cp-1 is down.
func TestRecentlyBooted(t *testing.T) {
	for _, tt := range []struct {
		name    string
		uptimes []time.Duration
		want    []string
	}{
		{name: "no recent boot", uptimes: []time.Duration{time.Hour, time.Hour, time.Hour}},
		{
			name:    "one node booted 30s ago",
			uptimes: []time.Duration{time.Hour, time.Hour, 30 * time.Second},
			want:    []string{"cp-3"},
		},
		{name: "one node booted a minute ago", uptimes: []time.Duration{time.Hour, time.Hour, time.Minute}},
		{name: "only cp-1 booted recently", uptimes: []time.Duration{time.Second, time.Hour, time.Hour}},
		{
			name:    "all other nodes booted recently, as after a power outage",
			uptimes: []time.Duration{time.Hour, time.Second, time.Second},
		},
	} {
		s := snap.Healthy(3)
		for i, ago := range tt.uptimes {
			s.Nodes[i].BootTime = cluster.Got(snap.TestTime.Add(-ago))
		}
		if got := Analyze(s).Boots.RecentlyBootedNodes("cp-1"); !slices.Equal(got, tt.want) {
			t.Errorf("%s: %q; want %q", tt.name, got, tt.want)
		}
	}
}
