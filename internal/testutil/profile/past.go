package profile

import (
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// plannedReboots reboots the nodes gracefully and 30s apart. The last node booted 75s ago.
func plannedReboots(s *cluster.Snapshot) {
	for i, n := range s.Each() {
		shutdown := snap.TestTime.Add(-time.Minute - time.Duration(len(s.Nodes)-i)*30*time.Second)
		if !hasHistory(n) {
			setLastBoot(n, shutdown.Add(15*time.Second), 1)
			n.StaticPod.Value.Ended = cluster.ContainerEnd{Reason: cluster.ContainerCompleted, StartedAt: shutdown.Add(-time.Hour), At: shutdown}
		}
	}
}

// recentDrill is a hard drill from this machine that moved the VIP from cp-2. The node booted two minutes ago.
func recentDrill(s *cluster.Snapshot) {
	boot := snap.TestTime.Add(-2 * time.Minute)
	for i := range s.VIPs {
		s.VIPs[i].Moved = append(s.VIPs[i].Moved, boot.Add(-10*time.Second))
	}
	n := s.Node(snap.NodeName(2))
	if n == nil || hasHistory(n) {
		return
	}
	setLastBoot(n, boot, 1)
	n.Drilled = true
	n.StaticPod.Value.Ended = cluster.ContainerEnd{
		Reason: cluster.ContainerUnknown, ExitCode: 255, StartedAt: boot.Add(-time.Hour), At: n.StaticPod.Value.StartedAt,
	}
}

// oldRestarts is a crash loop of every kube-apiserver that ended a month ago. The restart count survives a reboot.
func oldRestarts(n *cluster.Node) {
	const restarts = 40
	if !n.StaticPod.Known() {
		return
	}
	if hasHistory(n) {
		n.StaticPod.Value.Restarts += restarts
		return
	}
	lastExit := snap.TestTime.AddDate(0, -1, 0)
	setLastBoot(n, lastExit.Add(-24*time.Hour), restarts)
	n.StaticPod.Value.StartedAt = lastExit
	n.StaticPod.Value.Ended = cluster.ContainerEnd{Reason: cluster.ContainerError, ExitCode: 1, StartedAt: lastExit.Add(-time.Second), At: lastExit}
}

// hasHistory reports whether a fault has set or removed the node's last boot or its previous kube-apiserver container.
func hasHistory(n *cluster.Node) bool {
	hasDefaultBoot := n.BootTime.Value.Equal(snap.TestTime.Add(-time.Hour))
	return !hasDefaultBoot || !n.StaticPod.Known() || n.StaticPod.Value.Ended.Reason != ""
}

func setLastBoot(n *cluster.Node, boot time.Time, restarts int) {
	n.BootTime = cluster.Got(boot)
	n.Kernel = cluster.Got(cluster.Kernel{BootedAt: boot, Uptime: snap.TestTime.Sub(boot).Seconds()})
	n.StaticPod.Value.Restarts, n.StaticPod.Value.StartedAt = restarts, boot.Add(5*time.Second)
}
