//go:build linux

// Package machined is the init process of an emulated Talos node. It runs as PID 1 in its own namespaces and
// serves the Talos API. On a control plane node, it also runs a real etcd, the VIP operator, and a real or
// emulated kube-apiserver. The emulation covers the behavior that a VIP client can observe.
package machined

import (
	"context"
	"log"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/node/kubelet"
	"github.com/vipctl/vipctl/pkg/lab/node/member"
	"github.com/vipctl/vipctl/pkg/lab/node/resources"
	"github.com/vipctl/vipctl/pkg/lab/node/services"
	"github.com/vipctl/vipctl/pkg/lab/talosapi"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// machine holds the state of a node while the node is powered on.
type machine struct {
	*services.Runtime
	// configuredVIPs holds the VIPs as written in the machine configuration, where an interface can have an
	// alternative name. Config.VIPs holds the resolved interface names.
	configuredVIPs []node.VIP
	servingNames   servingNames
	endpoint       atomic.Pointer[string] // the URL in the active configuration
	deps           dependencies
	boot           bootInfo
	clock          *talosapi.Clock
	// maintenance is true if the node booted without a machine configuration.
	maintenance bool
	events      *talosapi.EventLog
	// secrets is nil in unit tests and in maintenance mode.
	secrets *secretFiles

	status    *services.Status
	sequencer *sequencer
	etcd      *member.Member
	kubelet   *kubelet.Kubelet
	operators *operatorManager
	api       *apiService

	owned           ownedVIPs
	operatorClients operatorClients
	etcdUnreachable atomic.Bool   // blocks the VIP operators' etcd requests during a forced reboot
	refuseTime      time.Duration // how long connections are refused after the API closes; 0 in tests

	bootEntriesMu sync.Mutex // serializes changes to the boot entries
	configMu      sync.Mutex // serializes changes to the machine configuration; guards network

	network networkSettings // of the active machine configuration

	exit chan int // buffered; receives the exit code
}

// dependencies holds the functions that tests replace with fakes.
type dependencies struct {
	// operator runs the operator for one VIP until ctx is done.
	operator func(ctx context.Context, vip node.VIP) error
	// listen starts the Talos API; the returned function stops it.
	listen func(*machine) (stop func(), err error)
}

func newMachine(cfg node.Config, rec truth.Recorder, logger *log.Logger, mark bootInfo) (*machine, error) {
	st, err := talosapi.NewState(context.Background(), cfg.Release())
	if err != nil {
		return nil, err
	}
	cfg.FirstBoot = mark.First
	if node.MarkerFileExists(wrongLinkMarkerPath(cfg.Dir)) {
		cfg.VIPs = moveVIPsToNonexistentLink(cfg.VIPs)
	}
	journal, err := services.NewJournal(cfg, logger.Writer())
	if err != nil {
		return nil, err
	}
	clock := &talosapi.Clock{}
	clock.SetOffset(cfg.Clock)
	clock.SetTimeServersUnreachable(node.MarkerFileExists(noTimeServerMarkerPath(cfg.Dir)))
	r := &services.Runtime{Config: cfg.WithResolvedVIPLinks(), Truth: rec, Log: logger, Journal: journal}
	m := &machine{
		Runtime: r, configuredVIPs: cfg.VIPs, boot: mark, clock: clock, maintenance: node.MarkerFileExists(maintenanceMarkerPath(cfg.Dir)),
		events: talosapi.NewEventLog(clock), owned: ownedVIPs{addrs: map[string][]netip.Prefix{}}, exit: make(chan int, 1),
	}
	m.State = &resources.Store{State: st, Config: m.Config, Log: logger, Maintenance: m.maintenance}
	m.Services, m.status = services.New(m.State, m.events, clock, journal)
	m.sequencer = &sequencer{truth: rec, events: m.events, journal: journal, status: m.status}
	m.GoingDown = m.sequencer.isShuttingDown
	m.etcd = member.New(r)
	m.kubelet = kubelet.New(r, mark.ID, m.etcd.Process)
	m.etcd.Started, m.etcd.Restarting = m.kubelet.NotifyEtcdStarted, m.kubelet.RemoveManifests
	m.operators = &operatorManager{m: m, vips: m.Config.VIPs, stops: map[node.VIP]func(){}}
	m.endpoint.Store(new(cfg.EndpointURL()))
	m.servingNames.addrs = cfg.Addrs()
	m.api = &apiService{m: m, faults: &talosapi.Faults{}}
	return m, nil
}

// run runs the machine until it exits, and returns the exit code.
func (m *machine) run(ctx context.Context) int {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { m.etcd.Run(ctx) })
	wg.Go(func() { m.etcd.RestartOnChange(ctx) })
	wg.Go(func() { m.kubelet.Run(ctx) })
	wg.Go(func() { m.status.WatchReadiness(ctx) })
	wg.Go(func() { m.runBootSequence(ctx) })
	if m.Config.VIPTraffic {
		wg.Go(func() { generateTrafficFromVIPs(ctx, m.Config) })
	}
	defer wg.Wait()
	defer cancel()
	select {
	case code := <-m.exit:
		m.Journal.Sync()
		return code
	case <-ctx.Done():
		return 1
	}
}

// requestExit makes run return the given exit code. Only the first call has an effect.
func (m *machine) requestExit(code int) {
	select {
	case m.exit <- code:
	default:
	}
}
