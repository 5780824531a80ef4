//go:build linux && (integration || slow)

package machined

import (
	"context"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/siderolabs/talos/pkg/machinery/resources/v1alpha1"

	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/node/resources"
	"github.com/vipctl/vipctl/pkg/lab/talosapi"
)

// newGate returns a gate with a state in which a candidate can campaign.
func newGate(t *testing.T) (*resources.Store, *gate) {
	t.Helper()
	st, err := talosapi.NewState(t.Context(), node.Release{})
	if err != nil {
		t.Fatal(err)
	}
	s := &resources.Store{State: st}
	setEtcd(s, true)
	setPod(s, "True")
	if err := st.Create(t.Context(), k8s.NewKubeletLifecycle(k8s.NamespaceName, k8s.KubeletLifecycleID)); err != nil {
		t.Fatal(err)
	}
	return s, &gate{state: st, finalizer: "vip/eth0"}
}

func setEtcd(s *resources.Store, healthy bool) {
	resources.Modify(s, "test", v1alpha1.NewService("etcd"), func(r *v1alpha1.Service) {
		*r.TypedSpec() = v1alpha1.ServiceSpec{Running: true, Healthy: healthy}
	})
}

func pod(name string) *k8s.StaticPodStatus {
	return k8s.NewStaticPodStatus(k8s.NamespaceName, "kube-system/"+name)
}

func setPod(s *resources.Store, ready string) {
	for _, name := range []string{"kube-apiserver-cp-1", "kube-scheduler-cp-1"} {
		resources.Modify(s, "test", pod(name), func(r *k8s.StaticPodStatus) {
			r.TypedSpec().PodStatus = map[string]any{"conditions": []any{map[string]any{"type": "Ready", "status": ready}}}
		})
	}
}

func TestGateMakesOperatorsWithdraw(t *testing.T) {
	tests := []struct {
		when             string
		what             func(*resources.Store)
		candidate, owner bool // gives up
	}{
		{
			when:      "the kubelet's lifecycle is torn down",
			what:      func(s *resources.Store) { _, _ = s.Teardown(context.Background(), kubeletLifecyclePointer()) },
			candidate: true,
			owner:     true,
		},
		{
			when:      "the etcd service is gone",
			what:      func(s *resources.Store) { resources.Remove(s, "test", v1alpha1.NewService("etcd").Metadata()) },
			candidate: true,
			owner:     true,
		},
		{
			when:  "the apiserver's static pod is gone",
			what:  func(s *resources.Store) { resources.Remove(s, "test", pod("kube-apiserver-cp-1").Metadata()) },
			owner: true,
		},
		{when: "etcd is not healthy", what: func(s *resources.Store) { setEtcd(s, false) }},
		{when: "the apiserver is not ready", what: func(s *resources.Store) { setPod(s, "False") }},
		{
			when: "another static pod is gone",
			what: func(s *resources.Store) { resources.Remove(s, "test", pod("kube-scheduler-cp-1").Metadata()) },
		},
	}
	for _, tt := range tests {
		t.Run(tt.when, func(t *testing.T) {
			s, g := newGate(t)
			if err := g.Enter(t.Context()); err != nil {
				t.Fatal(err)
			}
			defer func() { _ = g.Leave(context.Background()) }()
			lost := g.ResignSignal(t.Context())
			tt.what(s)
			if got := closes(lost, tt.owner); got != tt.owner {
				t.Errorf("owner gives up when %s = %v; want %v", tt.when, got, tt.owner)
			}
			if got := closes(g.WithdrawSignal(t.Context()), tt.candidate); got != tt.candidate {
				t.Errorf("candidate gives up when %s = %v; want %v", tt.when, got, tt.candidate)
			}
		})
	}
}

// closes reports whether the channel is closed. If that is expected, it waits for a while.
func closes(c <-chan struct{}, expected bool) bool {
	wait := 50 * time.Millisecond
	if expected {
		wait = 10 * time.Second
	}
	select {
	case <-c:
		return true
	case <-time.After(wait):
		return false
	}
}

func TestGateWaitsForConditionsAndAddsFinalizer(t *testing.T) {
	s, g := newGate(t)
	setEtcd(s, false)
	entered := make(chan error, 1)
	go func() { entered <- g.Enter(t.Context()) }()
	select {
	case err := <-entered:
		t.Fatalf("Enter with an unhealthy etcd = %v; want it to wait", err)
	case <-time.After(50 * time.Millisecond):
	}
	setEtcd(s, true)
	if err := <-entered; err != nil {
		t.Fatalf("Enter = %v; want nil", err)
	}
	if ready, err := s.Teardown(t.Context(), kubeletLifecyclePointer()); ready || err != nil {
		t.Fatalf("Teardown while the gate holds = %v, %v; want false, nil", ready, err)
	}
	if err := g.Leave(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := s.WatchFor(t.Context(), kubeletLifecyclePointer(), state.WithFinalizerEmpty(), state.WithPhases(resource.PhaseTearingDown)); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if err := g.Enter(ctx); err == nil {
		t.Error("Enter while the lifecycle is torn down = nil; want it to wait")
	}
}
