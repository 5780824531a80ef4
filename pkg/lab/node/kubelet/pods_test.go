//go:build linux

package kubelet

import (
	"testing"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"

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
		{"the node crashed", func(k *Kubelet) error { k.bootID = "another"; return nil }, "Unknown"},
		{"the node was rebooted", func(k *Kubelet) error { k.bootID = "another"; return k.recordContainerStop(at) }, "Completed"},
		{"the process was killed", func(*Kubelet) error { return nil }, "Error"},
		{"the kernel killed it for lack of memory", func(k *Kubelet) error { k.oomKilled.Store(true); return nil }, "OOMKilled"},
	} {
		k := New(&services.Runtime{Config: node.Config{Dir: t.TempDir()}}, "one", nil)
		for _, err := range []error{k.recordContainerStart(at), tt.meantime(k), k.recordContainerStart(at.Add(time.Minute))} {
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
