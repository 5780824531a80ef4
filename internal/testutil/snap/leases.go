package snap

import (
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// leaderLeases returns the Leases that cp-1 renewed the given time ago.
func leaderLeases(ago time.Duration, message string) (leases []cluster.LeaderLease) {
	for _, name := range []string{"kube-controller-manager", "kube-scheduler"} {
		leases = append(leases, cluster.LeaderLease{Name: name, Holder: NodeName(1), RenewedAt: TestTime.Add(-ago), Duration: 15, Error: message})
	}
	return leases
}

// StopLeaseRenewal gives every node a ready controller manager and scheduler, which have not renewed their Leases for
// the given time and log the message.
func StopLeaseRenewal(ago time.Duration, message string) Change {
	return func(s *cluster.Snapshot) {
		s.LeaderLeases = leaderLeases(ago, message)
		for _, n := range s.Each() {
			pods := []cluster.StaticPod{{Name: "kube-apiserver", Status: n.StaticPod.Value}}
			for _, lease := range s.LeaderLeases {
				pods = append(pods, cluster.StaticPod{Name: lease.Name, Status: cluster.APIServerPod{Phase: "Running", Ready: true}})
			}
			n.StaticPods = cluster.Got(pods)
		}
	}
}
