//go:build linux && (integration || slow)

package kubelet

import (
	"log"
	"slices"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"

	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/node/resources"
	"github.com/vipctl/vipctl/pkg/lab/node/services"
	"github.com/vipctl/vipctl/pkg/lab/talosapi"
)

func TestMachineStatusFollowsTheStaticPods(t *testing.T) {
	st, err := talosapi.NewState(t.Context(), node.Release{})
	if err != nil {
		t.Fatal(err)
	}
	cfg := node.Config{Name: "cp-1", Dir: t.TempDir()}
	logger := log.New(t.Output(), "", 0)
	s, clock := &resources.Store{State: st, Config: cfg, Log: logger}, &talosapi.Clock{}
	journal, err := services.NewJournal(cfg, logger.Writer())
	if err != nil {
		t.Fatal(err)
	}
	list, status := services.New(s, talosapi.NewEventLog(clock), clock, journal)
	for _, id := range []string{"apid", "etcd", "kubelet", "machined", "trustd"} {
		list.MarkRunning(id)
	}
	k := New(&services.Runtime{Config: cfg, State: s, Services: list}, "one", nil)
	status.SetStage(runtime.MachineStageRunning)
	go status.WatchReadiness(t.Context())
	unmet := func() []runtime.UnmetCondition {
		r, err := safe.StateGet[*runtime.MachineStatus](t.Context(), s, runtime.NewMachineStatus().Metadata())
		if err != nil {
			return []runtime.UnmetCondition{{Name: "no status"}}
		}
		return r.TypedSpec().Status.UnmetConditions
	}
	eventually := func(what string, want []runtime.UnmetCondition) {
		for deadline := time.Now().Add(time.Minute); !slices.Equal(unmet(), want); time.Sleep(time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("timed out waiting until %s: %v", what, unmet())
			}
		}
	}
	publish := func(ready bool) {
		resources.Modify(s, staticPodOwner, k8s.NewStaticPodStatus(k8s.NamespaceName, "kube-system/extra-cp-1"), func(r *k8s.StaticPodStatus) {
			r.TypedSpec().PodStatus = k.podStatus("extra", ready)
		})
	}
	for len(unmet()) > 0 { // until it follows the resources
		resources.Remove(s, "k8s.NodeStatusController", k8s.NewNodeStatus(k8s.NamespaceName, cfg.Name).Metadata())
		k.publishNodeStatus()
		time.Sleep(time.Millisecond)
	}
	publish(false)
	eventually("the pod is not ready", []runtime.UnmetCondition{{Name: "staticPods", Reason: "kube-system/extra-cp-1 not ready"}})
	publish(true)
	eventually("the machine is ready again", nil)
}
