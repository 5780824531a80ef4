//go:build linux && (integration || slow)

package kubelet

import (
	"testing"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"

	"github.com/vipctl/vipctl/pkg/lab/labtest"
	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/node/services"
)

func TestContainerTerminationState(t *testing.T) {
	at := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	for _, tt := range []struct {
		name     string
		meantime func(*Kubelet) error
		want     any
	}{
		{
			name:     "the node crashed",
			meantime: func(k *Kubelet) error { k.bootID = "another"; return nil },
			want:     "Unknown",
		},
		{
			name:     "the node was rebooted",
			meantime: func(k *Kubelet) error { k.bootID = "another"; return k.recordContainerStop(at) },
			want:     "Completed",
		},
		{name: "the process was killed", meantime: func(*Kubelet) error { return nil }, want: "Error"},
		{
			name:     "the kernel killed it for lack of memory",
			meantime: func(k *Kubelet) error { k.oomKilled.Store(true); return nil },
			want:     "OOMKilled",
		},
	} {
		k := New(&services.Runtime{Config: node.Config{Dir: t.TempDir()}}, "one", nil)
		for _, err := range []error{k.recordContainerStart(at, false), tt.meantime(k), k.recordContainerStart(at.Add(time.Minute), false)} {
			if err != nil {
				t.Fatal(err)
			}
		}
		status := k.podStatus(k8s.APIServerID, true)["containerStatuses"].([]any)[0].(map[string]any)
		last, _ := status["lastState"].(map[string]any)["terminated"].(map[string]any)
		if last["reason"] != tt.want || last["startedAt"] != "2026-03-01T12:00:00Z" || status["restartCount"] != 1 {
			t.Errorf("%s: %v; want one restart, and the reason %s", tt.name, status, tt.want)
		}
	}
}

// The kubelet cannot start the kube-apiserver with an empty state file.
func TestContainerStateSurvivesPowerCut(t *testing.T) {
	k := New(&services.Runtime{Config: node.Config{Dir: t.TempDir()}}, "one", nil)
	labtest.CheckAtomicUpdate(t, k.ContainerStatePath(), func() error { return k.recordContainerStart(time.Now(), false) })
}
