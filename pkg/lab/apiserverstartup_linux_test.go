//go:build integration || slow

package lab

import (
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// With a start time of an hour, the lab comes up only if its first start has no delay.
func TestFirstAPIServerStartHasNoDelay(t *testing.T) {
	l := start(t, singleControlPlane, func(s *Spec) { s.APIServerStartTime = time.Hour })
	eventually(t, "the kube-apiserver is recorded as ready", func() bool {
		return lastEventTime(events(t, l), "cp-1", truth.APIServerReady) > 0
	})
}

func TestPodStatusLagsBehindTheAPIServer(t *testing.T) {
	const startTime, node = 5 * time.Second, "cp-1"
	l := start(t, singleControlPlane, func(s *Spec) { s.APIServerStartTime = startTime })
	w := watchNodes(t, l)

	w.inject("apiserver-kill", node, nil)
	eventually(t, "the pod is not ready", func() bool { return !w.isAPIServerPodReady(node) })
	podUnready := truth.Now()
	w.undo("apiserver-kill", node)
	eventually(t, "the pod is ready", func() bool { return w.isAPIServerPodReady(node) })
	podReady := truth.Now()

	all := events(t, l)
	_, started := w.lastKillAndStart(node, "apiserver")
	ready := lastEventTime(all, node, truth.APIServerReady)
	if lag := podUnready - lastEventTime(all, node, truth.FaultInjected); lag < startTime/2 {
		t.Errorf("the pod stayed ready for %s after the kill; want at least %s", lag, startTime/2)
	}
	// The start is recorded late, so allow for the last stage.
	if took := ready - started; took < startTime*3/4 {
		t.Errorf("the kube-apiserver was ready %s after its restart; want %s", took, startTime)
	}
	if lag := podReady - ready; lag < startTime/2 {
		t.Errorf("the pod was ready %s after the kube-apiserver; want at least %s", lag, startTime/2)
	}
}
