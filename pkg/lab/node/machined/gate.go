//go:build linux

package machined

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/siderolabs/talos/pkg/machinery/resources/v1alpha1"
)

// gate decides when the node can campaign and when it must resign. It uses the resources that Talos's VIP
// operator uses (v1.13.9 internal/app/machined/pkg/controllers/network/operator/vip.go).
type gate struct {
	state     state.State
	finalizer resource.Finalizer // vip/<link>: two VIPs on a link share it, as on Talos

	// Enter sets the following fields. Each operator has its own gate.
	unwatch context.CancelFunc
	waiting chan struct{} // closed when a candidate must stop waiting
	lost    chan struct{} // closed when an owner must resign
	owner   atomic.Bool   // since Lost was called
}

func lifecycle() resource.Pointer {
	return k8s.NewKubeletLifecycle(k8s.NamespaceName, k8s.KubeletLifecycleID).Metadata()
}

// Enter waits until the service etcd is running and healthy and the kubelet's lifecycle is
// running, and adds the finalizer to the lifecycle.
func (g *gate) Enter(ctx context.Context) error {
	for {
		if _, err := g.state.WatchFor(ctx, v1alpha1.NewService("etcd").Metadata(), state.WithCondition(etcdHealthy)); err != nil {
			return fmt.Errorf("failed to wait for etcd: %w", err)
		}
		_, err := g.state.WatchFor(ctx, lifecycle(), state.WithPhases(resource.PhaseRunning), state.WithEventTypes(state.Created, state.Updated))
		if err != nil {
			return fmt.Errorf("failed to wait for the kubelet lifecycle resource: %w", err)
		}
		switch err := g.state.AddFinalizer(ctx, lifecycle(), g.finalizer); {
		case err == nil:
			g.watch()
			return nil
		case state.IsNotFoundError(err), state.IsPhaseConflictError(err): // the lifecycle was torn down in between
		default:
			return fmt.Errorf("failed to add the finalizer: %w", err)
		}
	}
}

func etcdHealthy(r resource.Resource) (bool, error) {
	if resource.IsTombstone(r) {
		return false, nil
	}
	etcd, ok := r.(*v1alpha1.Service)
	return ok && etcd.TypedSpec().Running && etcd.TypedSpec().Healthy, nil
}

// Lost returns a channel that is closed when an owner must resign. Only after this call is the loss of the
// kube-apiserver's pod a reason to resign.
func (g *gate) Lost(context.Context) <-chan struct{} {
	g.owner.Store(true)
	return g.lost
}

// LostWaiting returns a channel that is closed when a candidate must stop waiting.
func (g *gate) LostWaiting(context.Context) <-chan struct{} { return g.waiting }

// watch watches the resources until Leave.
func (g *gate) watch() {
	ctx, cancel := context.WithCancel(context.Background())
	g.unwatch, g.waiting, g.lost = cancel, make(chan struct{}), make(chan struct{})
	g.owner.Store(false)
	events := make(chan state.Event)
	pods := k8s.NewStaticPodStatus(k8s.NamespaceName, "").Metadata()
	for _, err := range []error{
		g.state.Watch(ctx, v1alpha1.NewService("etcd").Metadata(), events),
		g.state.Watch(ctx, lifecycle(), events),
		g.state.WatchKind(ctx, pods, events),
	} {
		if err != nil { // without the watch it must not keep the address
			close(g.waiting)
			close(g.lost)
			return
		}
	}
	go g.follow(ctx, events, g.waiting, g.lost)
}

func (g *gate) follow(ctx context.Context, events <-chan state.Event, waiting, lost chan struct{}) {
	for {
		var e state.Event
		select {
		case <-ctx.Done():
			return
		case e = <-events:
		}
		switch all, owner := mustGiveUp(e); {
		case all:
			close(waiting)
			close(lost)
			return
		case owner && g.owner.Load():
			close(lost)
			return
		}
	}
}

// mustGiveUp reports whether an event means that every candidate must give up, because the lifecycle is torn
// down or the service etcd is gone, or only an owner, because the kube-apiserver's pod is gone. An unhealthy
// etcd or an unready kube-apiserver is not a reason.
func mustGiveUp(e state.Event) (all, owner bool) {
	if e.Type == state.Errored {
		return true, true
	}
	if e.Resource == nil {
		return false, false // a bookmark
	}
	md, gone := e.Resource.Metadata(), e.Type == state.Destroyed
	switch md.Type() {
	case v1alpha1.ServiceType:
		return gone, gone
	case k8s.KubeletLifecycleType:
		down := gone || md.Phase() == resource.PhaseTearingDown
		return down, down
	case k8s.StaticPodStatusType:
		return false, gone && strings.HasPrefix(md.ID(), "kube-system/kube-apiserver-")
	}
	return false, false
}

// Leave removes the finalizer.
func (g *gate) Leave(ctx context.Context) error {
	g.unwatch()
	err := g.state.RemoveFinalizer(ctx, lifecycle(), g.finalizer)
	if err != nil && !state.IsNotFoundError(err) {
		return fmt.Errorf("failed to remove the finalizer: %w", err)
	}
	return nil
}
