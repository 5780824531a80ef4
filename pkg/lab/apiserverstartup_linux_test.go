package lab

import (
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/truth"
)

func TestAPIServerStartTime(t *testing.T) {
	for _, test := range []struct {
		name string
		spec Spec
		want time.Duration
	}{
		{name: "follows the boot time", spec: Spec{BootTime: 10 * time.Second}, want: 10 * time.Second},
		{name: "short boot time", spec: Spec{BootTime: time.Millisecond}, want: 2500 * time.Millisecond},
		{name: "long boot time", spec: Spec{BootTime: time.Minute}, want: 25 * time.Second},
		{name: "explicit", spec: Spec{BootTime: time.Minute, APIServerStartTime: time.Second}, want: time.Second},
		{name: "disabled", spec: Spec{APIServerStartTime: -1}, want: 0},
	} {
		if got := test.spec.apiServerStartTime(); got != test.want {
			t.Errorf("%s: apiServerStartTime() = %s; want %s", test.name, got, test.want)
		}
	}
}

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
