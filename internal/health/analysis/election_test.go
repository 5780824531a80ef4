package analysis

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/vipctl/vipctl/internal/testutil/golden"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// lease returns a lease ID as the member generates it, given its uptime and the number of requests since it
// started.
func lease(member uint64, started time.Duration, requests int64) string {
	return fmt.Sprintf("%x", member<<48|uint64(snap.TestTime.Add(-started).UnixMilli()<<8+requests)&(1<<48-1))
}

func TestFindLeftoverKey(t *testing.T) {
	const day = 24 * time.Hour
	for _, tt := range []struct {
		name      string
		hostnames []string
		leases    []string
		want      string // the lease of the leftover key
	}{
		{
			name:      "one key for each node",
			hostnames: []string{"cp-1", "cp-2"},
			leases:    []string{lease(1, day, 5), lease(2, time.Hour, 5)},
			want:      "",
		},
		{
			name:      "two interfaces on one node, with leases a busy day apart",
			hostnames: []string{"cp-1", "cp-2", "cp-1"},
			leases:    []string{lease(1, day, 5), lease(2, day, 5), lease(1, day, 86400*5000)},
			want:      "",
		},
		{
			name:      "the node crashed and rebooted",
			hostnames: []string{"cp-1", "cp-2", "cp-1"},
			leases:    []string{lease(1, day, 5), lease(2, day, 5), lease(1, time.Minute, 5)},
			want:      lease(1, day, 5),
		},
		{
			name:      "etcd crashed soon after starting",
			hostnames: []string{"cp-1", "cp-1"},
			leases:    []string{lease(1, 40*time.Second, 5), lease(1, 20*time.Second, 5)},
			want:      lease(1, 40*time.Second, 5),
		},
		{
			name:      "the node clock is ahead of the local clock",
			hostnames: []string{"cp-1", "cp-1"},
			leases:    []string{lease(1, day, 5), lease(1, -2*time.Second, 5)},
			want:      lease(1, day, 5),
		},
		{
			name:      "the node rebooted with its clock an hour behind",
			hostnames: []string{"cp-1", "cp-1"},
			leases:    []string{lease(1, time.Minute, 5), lease(1, time.Hour, 5)},
			want:      lease(1, time.Minute, 5),
		},
		{
			name:      "the local clock is days behind",
			hostnames: []string{"cp-1", "cp-1"},
			leases:    []string{lease(1, -day, 5), lease(1, -day, 86400*5000)},
			want:      "",
		},
		{
			name:      "two nodes with the same hostname",
			hostnames: []string{"cp-1", "cp-1"},
			leases:    []string{lease(1, day, 5), lease(2, time.Minute, 5)},
			want:      "",
		},
	} {
		var queue []cluster.Candidate
		for i, host := range tt.hostnames {
			queue = append(queue, cluster.Candidate{Hostname: host, Lease: tt.leases[i]})
		}
		got := ""
		if old := FindLeftoverKey(queue, snap.TestTime); old != nil {
			got = old.Lease
		}
		if got != tt.want {
			t.Errorf("%s: the leftover key has lease %q; want %q", tt.name, got, tt.want)
		}
	}
}

func withRemainingTTL(seconds float64) func(*cluster.Candidate) {
	return func(c *cluster.Candidate) { c.Remaining = cluster.Got(seconds) }
}

// grantedBy gives a key a lease from an etcd process with the given uptime.
func grantedBy(ago time.Duration) func(*cluster.Candidate) {
	return func(c *cluster.Candidate) { c.Lease = lease(0xa1, ago, 0) }
}

// onTwoInterfaces makes each node campaign on two interfaces.
var onTwoInterfaces = snap.ForEachNode(func(i int) snap.Change {
	return snap.EditNode(i, func(n *cluster.Node) { n.Campaigns = cluster.Got([]string{"eth0", "eth1"}) })
})

// TestElectionQueue checks the owner, the next candidate and the stale keys of an election.
func TestElectionQueue(t *testing.T) {
	queue := snap.AddElectionView(9, "cp-1", "cp-2", "cp-3")
	var messages strings.Builder
	type key struct {
		Node        string // empty if no node matches the hostname
		Next, Stale bool
	}
	for _, tt := range []struct {
		name     string
		snapshot *cluster.Snapshot
		want     []key // the first key is the owner's
	}{
		{
			name:     "three nodes",
			snapshot: snap.Healthy(3, queue),
			want:     []key{{Node: "cp-1"}, {Node: "cp-2", Next: true}, {Node: "cp-3"}},
		},
		{
			name:     "a host that is not a node",
			snapshot: snap.Healthy(3, snap.AddElectionView(9, "cp-1", "old", "cp-2")),
			want:     []key{{Node: "cp-1"}, {Stale: true}, {Node: "cp-2", Next: true}},
		},
		{
			name: "a host that may be an unreachable node known only by address",
			snapshot: snap.Healthy(3,
				snap.AddElectionView(9, "cp-1", "cp-3"),
				snap.Down(3, cluster.Silent),
				snap.EditNode(3, func(n *cluster.Node) { n.Name = "192.0.2.3" }),
			),
			want: []key{{Node: "cp-1"}, {Next: true}},
		},
		{
			name:     "a key without a lease",
			snapshot: snap.Healthy(3, queue, snap.EditCandidate(2, func(c *cluster.Candidate) { c.Lease = "0" })),
			want:     []key{{Node: "cp-1"}, {Node: "cp-2", Stale: true}, {Node: "cp-3", Next: true}},
		},
		{
			name:     "a node that rejoined the election",
			snapshot: snap.Healthy(3, snap.AddElectionView(9, "cp-1", "cp-2", "cp-3", "cp-2")),
			want:     []key{{Node: "cp-1"}, {Node: "cp-2", Stale: true}, {Node: "cp-3", Next: true}, {Node: "cp-2"}},
		},
		{
			name:     "two interfaces with the VIP on each node",
			snapshot: snap.Healthy(3, snap.AddElectionView(9, "cp-1", "cp-1", "cp-2", "cp-2"), onTwoInterfaces),
			want:     []key{{Node: "cp-1"}, {Node: "cp-1"}, {Node: "cp-2", Next: true}, {Node: "cp-2"}},
		},
		{
			name:     "one more key than interfaces",
			snapshot: snap.Healthy(3, snap.AddElectionView(9, "cp-1", "cp-2", "cp-2", "cp-2"), onTwoInterfaces),
			want:     []key{{Node: "cp-1"}, {Node: "cp-2", Stale: true}, {Node: "cp-2", Next: true}, {Node: "cp-2"}},
		},
		{
			name:     "a node that rejoined the election, and has another VIP on its second interface",
			snapshot: snap.Healthy(3, snap.AddElectionView(9, "cp-1", "cp-2", "cp-3", "cp-2"), snap.PrivateSecondVIP),
			want:     []key{{Node: "cp-1"}, {Node: "cp-2", Stale: true}, {Node: "cp-3", Next: true}, {Node: "cp-2"}},
		},
		{
			name:     "two interfaces with the VIP, and another VIP on a third",
			snapshot: snap.Healthy(3, snap.AddElectionView(9, "cp-1", "cp-2", "cp-2"), onTwoInterfaces, snap.PrivateSecondVIP),
			want:     []key{{Node: "cp-1"}, {Node: "cp-2", Next: true}, {Node: "cp-2"}},
		},
		{
			name: "two interfaces, and a key from before a crash",
			snapshot: snap.Healthy(3,
				snap.AddElectionView(9, "cp-1", "cp-2", "cp-2"),
				onTwoInterfaces,
				snap.EditCandidate(2, grantedBy(24*time.Hour)),
				snap.EditCandidate(3, grantedBy(time.Minute)),
			),
			want: []key{{Node: "cp-1"}, {Node: "cp-2", Stale: true}, {Node: "cp-2", Next: true}},
		},
		{
			name:     "the owner rejoined the election",
			snapshot: snap.Healthy(3, snap.AddElectionView(9, "cp-1", "cp-2", "cp-1")),
			want:     []key{{Node: "cp-1"}, {Node: "cp-2", Next: true}, {Node: "cp-1"}},
		},
		{
			name:     "a node that neither campaigns nor renews its lease",
			snapshot: snap.Healthy(3, queue, snap.SetCampaigningLinks(2), snap.EditCandidate(2, withRemainingTTL(37))),
			want:     []key{{Node: "cp-1"}, {Node: "cp-2", Stale: true}, {Node: "cp-3", Next: true}},
		},
		{
			name:     "a node that does not campaign, but whose renewal may just be late",
			snapshot: snap.Healthy(3, queue, snap.SetCampaigningLinks(2), snap.EditCandidate(2, withRemainingTTL(38))),
			want:     []key{{Node: "cp-1"}, {Node: "cp-2", Next: true}, {Node: "cp-3"}},
		},
		{
			name:     "a campaigning node that renews late",
			snapshot: snap.Healthy(3, queue, snap.EditCandidate(2, withRemainingTTL(1))),
			want:     []key{{Node: "cp-1"}, {Node: "cp-2", Next: true}, {Node: "cp-3"}},
		},
		{
			name:     "two nodes with the candidate's hostname",
			snapshot: snap.Healthy(3, snap.AddElectionView(9, "cp-1", "cp-2"), snap.SetHostname(3, "cp-2")),
			want:     []key{{Node: "cp-1"}, {Next: true}},
		},
	} {
		observed := &tt.snapshot.VIPs[0]
		candidates := observed.Elections[0].Election.Value.Candidates
		v := VIP{}
		for i := range candidates {
			v.Queue = append(v.Queue, AnalyzeFirstKey(tt.snapshot, observed, candidates[i:]))
		}
		var got []key
		for i, k := range v.Queue {
			got = append(got, key{Node: k.Node, Next: i == v.NextOwnerIndex(), Stale: k.StaleReason != ""})
			if k.StaleReason != "" {
				fmt.Fprintf(&messages, "%s\n  %s\n", tt.name, k.StaleReason)
			}
		}
		if diff := cmp.Diff(tt.want, got); diff != "" {
			t.Errorf("%s: queue (-want +got):\n%s", tt.name, diff)
		}
	}
	golden.Compare(t, "testdata/stale-keys.txt", messages.String())
}
