package evidence

import (
	"cmp"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/logs/logline"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// manyServiceExits is the notable number of exits of a service other than etcd and the kubelet.
const manyServiceExits = 3

// Restarts counts the restarts of a service or static pod on one node.
type Restarts struct {
	Node, Component string
	// Count covers RecentPeriod for a service, and the lifetime of a static pod.
	Count int
	// RecentCount is the part of Count that is known to be within the last hour.
	RecentCount int
	// First and Last are on this machine's clock. First is zero for a static pod.
	First, Last time.Time
}

func (r *Restarts) add(exit, now time.Time) {
	r.Count, r.First, r.Last = r.Count+1, cmp.Or(r.First, exit), exit
	if now.Sub(exit) < time.Hour {
		r.RecentCount++
	}
}

// NotableRestarts returns the components that exited unexpectedly within RecentPeriod, the most frequent first. It
// omits exits while a node was restarting.
func (l *Logs) NotableRestarts() (list []Restarts) {
	for _, n := range l.snapshot.Each() {
		isNotable := func(at time.Time) bool {
			return l.snapshot.TakenAt.Sub(localTime(n, at)) < RecentPeriod && !l.noise.IsDuringRestart(at)
		}
		pod := n.StaticPod.Value
		// The reason is Unknown after a crash of the node.
		isFailing := pod.Ended.Reason == cluster.ContainerOOMKilled || (pod.Restarts >= logline.ManyPodRestarts && pod.Ended.Reason != cluster.ContainerUnknown)
		if isFailing && isNotable(pod.Ended.At) {
			list = append(list, Restarts{Node: n.Name, Component: "kube-apiserver", Count: max(pod.Restarts, 1), Last: localTime(n, pod.Ended.At)})
		}
		for _, service := range n.Services.Value {
			exits := Restarts{Node: n.Name, Component: service.ID}
			for _, exit := range service.EndedAt.List() {
				if isNotable(exit) {
					exits.add(localTime(n, exit), l.snapshot.TakenAt)
				}
			}
			if exits.Count >= manyServiceExits || (exits.Count > 0 && slices.Contains(logline.CoreServices, service.ID)) {
				list = append(list, exits)
			}
		}
	}
	slices.SortStableFunc(list, func(a, b Restarts) int { return cmp.Compare(b.Count, a.Count) })
	return list
}
