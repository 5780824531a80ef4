package checks

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/vipctl/vipctl/internal/testutil/golden"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// formatProblems formats each problem as "fail nodes-answer [cp-3]".
func formatProblems(problems []Problem) string {
	var words []string
	for _, p := range problems {
		words = append(words, fmt.Sprint(p.Severity, " ", p.ID, " ", p.Nodes))
	}
	return strings.Join(words, "; ")
}

// TestSummary checks the status of each row. A row that an unreachable node degrades must not pass.
func TestSummary(t *testing.T) {
	var texts strings.Builder
	type statuses struct{ Nodes, VIP, Kubernetes, Etcd, FastFailover Status }
	for _, tt := range []struct {
		name     string
		snapshot *cluster.Snapshot
		want     statuses
	}{
		{
			name:     "three healthy nodes",
			snapshot: snap.Healthy(3),
			want:     statuses{Nodes: Pass, VIP: Pass, Kubernetes: Pass, Etcd: Pass},
		},
		{
			name:     "five healthy nodes",
			snapshot: snap.Healthy(5),
			want:     statuses{Nodes: Pass, VIP: Pass, Kubernetes: Pass, Etcd: Pass},
		},
		{
			name:     "a node is powered off",
			snapshot: snap.Healthy(3, snap.PoweredOff(3)),
			want:     statuses{Nodes: Fail, VIP: Pass, Kubernetes: Warn, Etcd: Warn},
		},
		{
			name:     "the owner is powered off, and the VIP is unreachable",
			snapshot: snap.Healthy(3, snap.PoweredOff(1), snap.VIPUnreachable),
			want:     statuses{Nodes: Fail, VIP: Fail, Kubernetes: Warn, Etcd: Warn},
		},
		{
			name:     "the owner is powered off, but the VIP responds",
			snapshot: snap.Healthy(3, snap.PoweredOff(1)),
			want:     statuses{Nodes: Fail, VIP: Unknown, Kubernetes: Warn, Etcd: Warn},
		},
		{
			name:     "an etcd alarm",
			snapshot: snap.Healthy(3, snap.RaiseAlarm("a1", "NOSPACE")),
			want:     statuses{Nodes: Pass, VIP: Pass, Kubernetes: Pass, Etcd: Fail},
		},
		{
			name:     "the VIP of a single node is unreachable",
			snapshot: snap.Healthy(1, snap.VIPUnreachable),
			want:     statuses{Nodes: Pass, VIP: Fail, Kubernetes: Pass, Etcd: Pass},
		},
		{
			name:     "the only node is powered off, and no VIP is known",
			snapshot: snap.Healthy(1, snap.NoVIPs, snap.PoweredOff(1)),
			want:     statuses{Nodes: Fail, VIP: Unknown, Kubernetes: Unknown, Etcd: Unknown},
		},
		{
			name:     "every node has an agent",
			snapshot: snap.Healthy(3, snap.SetAgentsRunning(true, true, true)),
			want:     statuses{Nodes: Pass, VIP: Pass, Kubernetes: Pass, Etcd: Pass, FastFailover: Pass},
		},
		{
			name:     "a node has no agent",
			snapshot: snap.Healthy(3, snap.SetAgentsRunning(true, true, false)),
			want:     statuses{Nodes: Pass, VIP: Warn, Kubernetes: Pass, Etcd: Pass, FastFailover: Warn},
		},
		{
			name:     "no node has an agent",
			snapshot: snap.Healthy(3, snap.SetAgentsRunning(false, false, false)),
			want:     statuses{Nodes: Pass, VIP: Pass, Kubernetes: Pass, Etcd: Pass, FastFailover: Skip},
		},
		{
			name:     "no node has an agent, and a node is powered off",
			snapshot: snap.Healthy(3, snap.SetAgentsRunning(false, false), snap.PoweredOff(3)),
			want:     statuses{Nodes: Fail, VIP: Pass, Kubernetes: Warn, Etcd: Warn, FastFailover: Skip},
		},
	} {
		a := Assess(tt.snapshot)
		var got statuses
		inOrder := []*Status{&got.Nodes, &got.VIP, &got.Kubernetes, &got.Etcd, &got.FastFailover}
		for i, l := range a.Summary(a.Run(All())) {
			*inOrder[i] = l.Status
			fmt.Fprintln(&texts, l.Status, l.Text)
		}
		texts.WriteString("\n")
		if diff := cmp.Diff(tt.want, got); diff != "" {
			t.Errorf("%s: Summary() (-want +got):\n%s", tt.name, diff)
		}
	}
	golden.Compare(t, "testdata/summary.txt", texts.String())
}

// The reported fault tolerance must hold for etcd and for every VIP.
func TestFaultTolerance(t *testing.T) {
	withoutVIP := func(i int) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) { n.VIPs = cluster.Got([]netip.Addr{}) })
	}
	for name, tt := range map[string]struct {
		snapshot *cluster.Snapshot
		want     int
	}{
		"one node":                     {snapshot: snap.Healthy(1), want: 0},
		"four nodes":                   {snapshot: snap.Healthy(4), want: 1},
		"five nodes":                   {snapshot: snap.Healthy(5), want: 2},
		"five nodes, two with the VIP": {snapshot: snap.Healthy(5, withoutVIP(3), withoutVIP(4), withoutVIP(5)), want: 1},
	} {
		if got := faultTolerance(Assess(tt.snapshot)); got != tt.want {
			t.Errorf("%s: fault tolerance = %d; want %d", name, got, tt.want)
		}
	}
}

func TestProblemOfAnotherCheckExplainsAChosenCheck(t *testing.T) {
	a := Assess(snap.Healthy(2))
	chosen := slices.DeleteFunc(All(), func(c Check) bool { return c.ID != "etcd-quorum" })
	results := a.Run(chosen)
	if problems := a.Problems(results); results[0].Status != Warn || len(problems) != 1 {
		t.Errorf("status = %s, problems = %+v; want a warning and its cause", results[0].Status, problems)
	}
}

// A suppressed check is reported as a note, and does not affect the verdict.
func TestSuppress(t *testing.T) {
	a := Assess(snap.Healthy(2))
	results := a.Run(All())
	Suppress(results, "etcd-voters-odd", "no third machine")
	problems := a.Problems(results)
	if verdict := Verdict(results, problems); verdict != Pass {
		t.Errorf("verdict = %s; want a pass", verdict)
	}
	if len(problems) != 1 {
		t.Fatalf("problems = %+v; want one", problems)
	}
	if p := problems[0]; p.ID != "etcd-voters-odd" || p.Severity != string(Note) || len(p.Nodes) > 0 {
		t.Errorf("problem = %+v; want a cluster-wide note from etcd-voters-odd", p)
	}
}
