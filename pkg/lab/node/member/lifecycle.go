//go:build linux

package member

import (
	"context"
	"slices"
	"strings"
	"sync"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/etcd"

	labetcd "github.com/vipctl/vipctl/pkg/lab/etcd"
	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/node/resources"
	"github.com/vipctl/vipctl/pkg/lab/node/services"
	"github.com/vipctl/vipctl/pkg/lab/talosapi"
)

// Since Talos v1.15, two controllers drive etcd (internal/app/machined/pkg/controllers/etcd/membership.go and
// service.go).
const (
	membershipOwner = "etcd.MembershipController"
	serviceOwner    = "etcd.ServiceController"
)

// lifecycle tracks the member's phase and settings.
type lifecycle struct {
	changed chan struct{} // buffered; wakes RestartOnChange

	mu         sync.Mutex // guards the following fields
	membership talosapi.EtcdMembershipSpec
	configured bool
	desired    node.EtcdSettings
	launched   node.EtcdSettings // the settings with which the service was last started
}

// update calls do with the lock held, and wakes RestartOnChange.
func (l *lifecycle) update(do func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	do()
	l.notify()
}

func (l *lifecycle) notify() {
	select {
	case l.changed <- struct{}{}:
	default:
	}
}

func (l *lifecycle) launchedSettings() node.EtcdSettings {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.launched
}

// needsRestart reports whether the service has outdated settings and may be restarted. The restart of a running
// learner is deferred until its promotion.
func (l *lifecycle) needsRestart(running bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	phase := l.membership.Phase
	mayRestart := phase == talosapi.EtcdMember || (phase == talosapi.EtcdLearner && !running)
	return mayRestart && !l.desired.Equal(l.launched)
}

func (e *Member) hasControllers() bool { return e.Config.HasChange(node.EtcdControllers) }

// Configure sets the settings of the etcd service. Before Talos v1.15, the service keeps the settings with which
// the node booted.
func (e *Member) Configure(settings node.EtcdSettings) {
	e.lifecycle.update(func() {
		if e.hasControllers() || !e.lifecycle.configured {
			e.lifecycle.desired, e.lifecycle.configured = settings, true
		}
	})
}

// RestartOnChange restarts etcd as soon as its settings change, regardless of the other members, until ctx is
// done. It returns immediately before Talos v1.15.
func (e *Member) RestartOnChange(ctx context.Context) {
	if !e.hasControllers() {
		return
	}
	log := e.Journal.ControllerLogger(serviceOwner)
	for {
		select {
		case <-ctx.Done():
			return
		case <-e.lifecycle.changed:
		}
		_, running, _ := e.Process.ProcessStatus()
		if e.GoingDown() || !e.Process.IsStartRequested() || !e.lifecycle.needsRestart(running) {
			continue
		}
		log.Info("etcd service spec has changed, restarting etcd")
		if e.Restarting != nil {
			e.Restarting()
		}
		e.Stop()
		if e.Process.AwaitExit(ctx) && !e.GoingDown() {
			e.launch()
		}
	}
}

// launch starts the etcd service with the current settings.
func (e *Member) launch() {
	e.lifecycle.update(func() { e.lifecycle.launched = e.lifecycle.desired })
	if e.hasControllers() {
		resources.SetSpec(e.State, serviceOwner, talosapi.NewEtcdService(), e.serviceSpec(e.lifecycle.launchedSettings()))
		e.markPreparing()
	}
	e.Process.RequestStart()
	e.lifecycle.notify() // the settings may have changed again
}

func (e *Member) markPreparing() {
	e.Services.SetState("etcd", machineapi.ServiceStateEvent_PREPARING, "Running pre state", services.Unknown)
}

// serviceSpec returns the image and the main arguments with which Talos would run etcd.
func (e *Member) serviceSpec(settings node.EtcdSettings) talosapi.EtcdServiceSpec {
	var listen []string
	for _, addr := range e.Config.EtcdListenAddrs() {
		listen = append(listen, labetcd.ClientURL(addr))
	}
	args := settings.Args.MergeInto([]string{
		"--name=" + e.Config.Name, "--data-dir=" + constants.EtcdDataPath, "--trusted-ca-file=" + constants.EtcdCACert,
		"--advertise-client-urls=" + labetcd.ClientURL(e.Config.Addr.Addr()), "--listen-client-urls=" + strings.Join(listen, ","),
	})
	slices.Sort(args)
	return talosapi.EtcdServiceSpec{Image: e.Config.Release().EtcdImage(settings), Args: args}
}

// SetPhase publishes the phase of the node's etcd membership, and the error that delays the next phase, if any.
func (e *Member) SetPhase(phase talosapi.EtcdPhase, cause error) {
	e.changeMembership(func(m *talosapi.EtcdMembershipSpec) {
		m.Phase, m.Error = phase, ""
		if cause != nil {
			m.Error = cause.Error()
		}
		if phase == talosapi.EtcdJoining || phase == talosapi.EtcdLeft {
			m.MemberID = ""
			resources.Remove(e.State, serviceOwner, talosapi.NewEtcdService().Metadata())
		}
	})
}

// markHealthy records that etcd has served a linearizable read, which only a voting member does.
func (e *Member) markHealthy(id uint64) {
	memberID := etcd.FormatMemberID(id)
	resources.SetSpec(e.State, "etcd.MemberController", etcd.NewMember(etcd.NamespaceName, etcd.LocalMemberID), etcd.MemberSpec{MemberID: memberID})
	e.changeMembership(func(m *talosapi.EtcdMembershipSpec) {
		m.MemberID = memberID
		if m.Phase == talosapi.EtcdLearner {
			m.Phase = talosapi.EtcdMember
		}
	})
}

func (e *Member) changeMembership(change func(*talosapi.EtcdMembershipSpec)) {
	if !e.hasControllers() {
		return
	}
	e.lifecycle.update(func() {
		change(&e.lifecycle.membership)
		resources.SetSpec(e.State, membershipOwner, talosapi.NewEtcdMembership(), e.lifecycle.membership)
	})
}

// LeaveGracefully removes the node's etcd member at the node's own request, as during a reset.
func (e *Member) LeaveGracefully(ctx context.Context) error {
	e.SetPhase(talosapi.EtcdLeaving, nil)
	if err := e.Leave(ctx); err != nil {
		e.SetPhase(talosapi.EtcdLeaving, err)
		return err
	}
	if e.hasControllers() {
		e.Stop()
	}
	e.SetPhase(talosapi.EtcdLeft, nil)
	return nil
}
