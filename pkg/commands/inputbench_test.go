package commands

import (
	"fmt"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/config"
)

// Each benchmark has two inputs, the second about ten times as many bytes as the first. The second input should
// cost at most 15 times the time and memory.

func benchmarkFile(b *testing.B, n int, content func(n int) string, load func(path string) error) {
	for _, size := range []int{n, 10 * n} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			file := content(size)
			path := writeInput(b, file)
			b.SetBytes(int64(len(file)))
			b.ReportAllocs()
			for b.Loop() {
				if err := load(path); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

func BenchmarkTalosconfig(b *testing.B) {
	benchmarkFile(b, 2500, func(n int) string {
		return "contexts:\n" + numberedLines("  cluster-%06d: {endpoints: [192.0.2.1]}", n)
	}, loadTalosconfig)
}

func BenchmarkKubeconfig(b *testing.B) { benchmarkFile(b, 2500, kubeconfigWithUsers, loadKubeconfig) }

func BenchmarkConfigFile(b *testing.B) {
	benchmarkFile(b, 5000, func(n int) string {
		return "apiVersion: " + config.APIVersion + "\nnodes:\n" + numberedLines("  cp-%06d: {}", n)
	}, loadConfigFile)
}

func mustEncode(b *testing.B, s *cluster.Snapshot) []byte {
	data, err := encodeSnapshot(s)
	if err != nil {
		b.Fatal(err)
	}
	return data
}

func BenchmarkReadSnapshot(b *testing.B) {
	benchmarkFile(b, 500, func(n int) string {
		return string(mustEncode(b, snap.Healthy(3, withWorkers(n))))
	}, func(path string) error {
		_, err := readSnapshot(b.Context(), nil, path)
		return err
	})
}

// withExtraNodes grows a cluster of three nodes to count nodes. The extra nodes are not etcd members.
func withExtraNodes(count int, change func(i int) snap.Change) *cluster.Snapshot {
	s := snap.Healthy(3)
	for i := 4; i <= count; i++ {
		n := snap.HealthyNode(i, s.Nodes[0].Members.Value)
		n.Clock = s.Nodes[0].Clock // HealthyNode's offset grows with i, so only the larger cluster would have clock skew
		s.Nodes = append(s.Nodes, n)
		change(i)(s)
	}
	return s
}

// withoutMemberList returns a cluster in which etcd is stopped on every node.
func withoutMemberList(count int) *cluster.Snapshot {
	s := withExtraNodes(count, snap.EtcdStopped)
	for i := 1; i <= 3; i++ {
		snap.EtcdStopped(i)(s)
	}
	return s
}

func BenchmarkAssess(b *testing.B) {
	skewed := func(i int) snap.Change {
		return func(s *cluster.Snapshot) { s.Nodes[i-1].Clock.Value.Ahead = float64(10 * (i % 2)) }
	}
	unreachable := func(i int) snap.Change { return snap.Down(i, cluster.NoConnection) }
	for _, shape := range []struct {
		name  string
		sizes []int
		build func(n int) *cluster.Snapshot
	}{
		// Every member lists every member, so the input grows with the square of their number.
		{name: "members", sizes: []int{25, 85}, build: func(n int) *cluster.Snapshot { return snap.Healthy(n) }},
		{
			name:  "members-one-off",
			sizes: []int{25, 85},
			build: func(n int) *cluster.Snapshot { return snap.Healthy(n, snap.PoweredOff(n)) },
		},
		{
			name:  "workers",
			sizes: []int{500, 5000},
			build: func(n int) *cluster.Snapshot { return snap.Healthy(3, withWorkers(n)) },
		},
		{
			name:  "non-members",
			sizes: []int{30, 300},
			build: func(n int) *cluster.Snapshot { return withExtraNodes(n, snap.EtcdStopped) },
		},
		{name: "no-member-list", sizes: []int{30, 300}, build: withoutMemberList},
		{
			name:  "clock-skew",
			sizes: []int{30, 300},
			build: func(n int) *cluster.Snapshot { return withExtraNodes(n, skewed) },
		},
		{
			name:  "unreachable",
			sizes: []int{30, 300},
			build: func(n int) *cluster.Snapshot { return withExtraNodes(n, unreachable) },
		},
	} {
		for _, size := range shape.sizes {
			b.Run(fmt.Sprintf("%s/%d", shape.name, size), func(b *testing.B) {
				s := shape.build(size)
				b.SetBytes(int64(len(mustEncode(b, s))))
				b.ReportAllocs()
				for b.Loop() {
					checks.Assess(s).Run(checks.All())
				}
			})
		}
	}
}
