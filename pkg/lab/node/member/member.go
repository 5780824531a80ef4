//go:build linux

// Package member manages a node's etcd member. It joins the cluster, runs health checks and injects etcd
// faults.
package member

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"sync/atomic"
	"time"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/resources/etcd"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/vipctl/vipctl/pkg/lab/background"
	labetcd "github.com/vipctl/vipctl/pkg/lab/etcd"
	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/node/services"
	"github.com/vipctl/vipctl/pkg/lab/pki"
	"github.com/vipctl/vipctl/pkg/lab/talosapi"
)

// etcdRestartDelay is how long Talos waits before restarting a service that exited unexpectedly (v1.13.9
// internal/app/machined/pkg/system/runner/restart).
const etcdRestartDelay = 5 * time.Second

// Timing of the etcd health check. The talos values match Talos (v1.13.9
// internal/app/machined/pkg/system/services/etcd.go). The lab values apply unless TalosTiming is set.
const (
	healthTimeout    = 15 * time.Second
	talosHealthFirst = 5 * time.Second
	talosHealthEvery = 20 * time.Second
	labHealthUntilUp = 50 * time.Millisecond
	labHealthEvery   = 5 * time.Second
)

// Member manages the node's etcd member.
type Member struct {
	*services.Runtime
	Process    *services.Unit
	Parts      Parts
	files      pki.EtcdFiles
	Started    func() // called after each start of etcd
	Restarting func() // called before a changed setting restarts etcd
	// RenewPeer issues a new etcd peer certificate. A negative ttl yields an expired certificate.
	RenewPeer func(ttl time.Duration) error

	lifecycle    lifecycle
	joining      joinState
	stopHealth   func()                         // ends the health checks; only Run's goroutine uses it
	cluster      atomic.Pointer[[]labetcd.Peer] // initial cluster for an empty member; nil means all control plane nodes
	peerOverride atomic.Pointer[netip.Addr]     // wrong peer address set by a fault, or nil
	moved        atomic.Pointer[netip.Addr]     // the node's new address if it has changed since boot, or nil
	exitCode     atomic.Int32                   // exit code to report when a fault kills etcd, or 0
}

// Parts holds the functions that tests replace with fakes.
type Parts struct {
	// Health checks etcd with a linearizable read, and returns the member's ID.
	Health func(context.Context) (memberID uint64, err error)
	// Advertise updates the member's peer URLs in etcd if they are outdated.
	Advertise func(context.Context) error
	// Members returns the names of the cluster's members.
	Members func(context.Context) ([]string, error)
}

// New returns a Member that has not been started.
func New(r *services.Runtime) *Member {
	e := &Member{Runtime: r, lifecycle: lifecycle{changed: make(chan struct{}, 1)}}
	e.Process = r.NewUnit("etcd", etcdRestartDelay, func(int) (services.Proc, error) {
		if flag := e.lifecycle.launchedSettings().Args.UnknownFlag(); flag != "" {
			fmt.Fprintf(e.Journal.Logs.ServiceWriter("etcd"), "flag provided but not defined: -%s\n", flag)
			e.exitCode.Store(2)
			return services.ExitedProc{}, nil
		}
		if isTooOld, err := e.checkVersionAtStart(); isTooOld || err != nil {
			return services.ExitedProc{}, err
		}
		cmd, err := labetcd.Command(e.config(), e.Config.Path("etcd.json"))
		if err != nil {
			return nil, err
		}
		// A member of a real cluster logs this harmless warning about a former learner.
		e.writeLog("warn", "rafthttp/http.go:432", `"msg":"ID mismatch"`)
		return e.Launch(cmd, e.Journal.Logs.ServiceWriter("etcd"))
	})
	e.trackServiceState()
	return e
}

// ConfigureClient provides the member's certificates and a client for the local etcd member.
func (e *Member) ConfigureClient(files pki.EtcdFiles, own *clientv3.Client) {
	e.files = files
	e.Parts = Parts{
		Health: func(ctx context.Context) (uint64, error) {
			resp, err := own.Get(ctx, "health") // Talos reads the same key
			if err != nil {
				return 0, err
			}
			return resp.Header.GetMemberId(), nil
		},
		Advertise: func(ctx context.Context) error { return e.syncPeerURLs(ctx, own) },
		Members:   func(ctx context.Context) ([]string, error) { return listMemberNames(ctx, own) },
	}
}

func (e *Member) config() labetcd.Config {
	cfg := labetcd.Config{
		Name: e.Config.Name, Dir: e.Config.Path("etcd"), Addr: e.Config.Addr.Addr(), Listen: e.Config.EtcdListenAddrs(), Files: e.files,
		Args: e.Config.EtcdArgs, Clock: e.Config.Clock, Stalled: node.MarkerFileExists(stalledLearnerMarkerPath(e.Config.Dir)),
	}
	if cluster := e.cluster.Load(); cluster != nil {
		cfg.Peers, cfg.Join = *cluster, len(*cluster) > 1
		return cfg
	}
	for _, p := range e.Config.Peers {
		if !p.IsSpare || p.Name == e.Config.Name {
			cfg.Peers = append(cfg.Peers, labetcd.Peer{Name: p.Name, Addr: p.Addr})
		}
	}
	return cfg
}

// Run supervises etcd and checks its health until ctx is done.
func (e *Member) Run(ctx context.Context) {
	e.Process.Run(ctx)
	e.stopHealth()
}

// trackServiceState installs the process hooks that update the state of the etcd service and run its health
// check.
func (e *Member) trackServiceState() {
	e.stopHealth = func() {}
	e.Process.Up = func() {
		e.Started()
		health := services.Unknown
		if starts, _, _ := e.Process.ProcessStatus(); e.Config.TalosTiming && starts > 1 {
			health = services.Bad // Talos reports "not running" until the next successful check
		}
		e.Services.SetState("etcd", machineapi.ServiceStateEvent_RUNNING, "Started task etcd", health)
		e.stopHealth = background.Start(e.runHealthChecks)
	}
	e.Process.Down = func(wanted bool) {
		e.stopHealth()
		if wanted {
			why := `Error running Containerd(etcd), going to restart forever: task "etcd" failed`
			if code := e.exitCode.Swap(0); code != 0 {
				why += fmt.Sprintf(": exit code %d", code)
			}
			e.Services.SetState("etcd", machineapi.ServiceStateEvent_WAITING, why, services.Unknown)
		} else {
			e.Services.SetState("etcd", machineapi.ServiceStateEvent_FINISHED, "Service finished successfully", services.Unknown)
		}
	}
}

// advertisedVIPFilePath returns the path of the file that stores the VIP advertised by the etcd-peer-vip fault.
func (e *Member) advertisedVIPFilePath() string { return e.Config.Path("etcd-peer-vip") }

// AdvertisedAddrs returns the addresses that the member advertises to its peers. These are the node's address
// and, while the etcd-peer-vip fault is active, a VIP.
func (e *Member) AdvertisedAddrs() []netip.Addr {
	addrs := []netip.Addr{e.Config.Addr.Addr()}
	if moved := e.moved.Load(); moved != nil {
		addrs[0] = *moved
	}
	text, _ := os.ReadFile(e.advertisedVIPFilePath()) // the file usually does not exist
	if vip, err := netip.ParseAddr(string(text)); err == nil {
		addrs = append(addrs, vip)
	}
	return addrs
}

// SetPeerAddress updates the member's peer URLs after the node's address has changed. A nil addr restores the
// configured address.
func (e *Member) SetPeerAddress(ctx context.Context, addr *netip.Addr) error {
	e.moved.Store(addr)
	return e.updatePeerURLs(ctx)
}

// updatePeerURLs sends the member's current peer URLs to the other members. The local member is used only in a
// single-node cluster, because a member with an outdated peer URL may have no leader and block the request.
func (e *Member) updatePeerURLs(ctx context.Context) error {
	isSingleNode := len(e.Config.Peers) == 1
	err := e.withClient(isSingleNode, func(client *clientv3.Client) error { return e.syncPeerURLs(ctx, client) })
	if err == nil {
		e.State.ChangeEtcdSpec(func(s *etcd.SpecSpec) { s.AdvertisedAddresses = e.AdvertisedAddrs() })
	}
	return err
}

// syncPeerURLs updates the member's peer URLs in etcd if they are outdated. Talos does this whenever etcd
// becomes healthy (v1.13.9 internal/app/machined/pkg/controllers/etcd/advertised_peer.go).
func (e *Member) syncPeerURLs(ctx context.Context, client *clientv3.Client) error {
	addrs := e.AdvertisedAddrs()
	if wrong := e.peerOverride.Load(); wrong != nil {
		addrs = []netip.Addr{*wrong}
	}
	var urls []string
	for _, a := range addrs {
		urls = append(urls, labetcd.PeerURL(a))
	}
	slices.Sort(urls) // etcd returns the URLs in sorted order
	member, err := e.findLocalMember(ctx, client)
	if err != nil || slices.Equal(member.PeerURLs, urls) {
		return err
	}
	err = retry(ctx, func() error {
		_, err := client.MemberUpdate(ctx, member.ID, urls)
		return err
	})
	if err != nil {
		return fmt.Errorf("failed to update the etcd member: %w", err)
	}
	return nil
}

// Start starts etcd. If the data directory is empty, the member joins the cluster first.
func (e *Member) Start() {
	if !e.hasControllers() { // otherwise, the service is unlisted until etcd can start
		e.markPreparing()
	}
	e.joining.mu.Lock()
	defer e.joining.mu.Unlock()
	e.joining.started = true
	switch {
	case e.isDataDirEmpty():
		e.startJoining()
		return
	case node.MarkerFileExists(stalledLearnerMarkerPath(e.Config.Dir)):
		e.SetPhase(talosapi.EtcdLearner, nil)
	default:
		e.SetPhase(talosapi.EtcdMember, nil)
	}
	e.launch()
}

// Stop stops etcd and cancels any attempt to join a cluster.
func (e *Member) Stop() {
	e.MarkStopping()
	e.joining.stop()
	e.Process.Stop()
}

// MarkStopping marks the etcd service as stopping. This removes the service's resource, which makes the VIP
// operators resign.
func (e *Member) MarkStopping() {
	exists := func(info *machineapi.ServiceInfo) bool { return info != nil }
	e.Services.SetStateIf(exists, "etcd", machineapi.ServiceStateEvent_STOPPING, "Sending SIGTERM to task etcd", services.Unknown)
}

// errLearner is the error that a learner returns for most requests.
var errLearner = rpctypes.Error(rpctypes.ErrGRPCNotSupportedForLearner)

// runHealthChecks checks the health of the running etcd member periodically until ctx is done.
func (e *Member) runHealthChecks(ctx context.Context) {
	first, untilUp, every := time.Duration(0), labHealthUntilUp, labHealthEvery
	if e.Config.TalosTiming {
		first, untilUp, every = talosHealthFirst, talosHealthEvery, talosHealthEvery
	}
	everUp, advertised := false, false
	for wait := first; background.Sleep(ctx, wait); {
		attempt, cancel := context.WithTimeout(ctx, healthTimeout)
		id, err := e.Parts.Health(attempt)
		if err == nil && !advertised {
			advertised = e.Parts.Advertise(attempt) == nil
		}
		if err == nil {
			e.announceVersion(attempt)
		}
		cancel()
		switch {
		case ctx.Err() != nil:
			return
		case err != nil:
			e.Services.SetHealth("etcd", services.Bad, err.Error())
			if errors.Is(err, errLearner) && !node.MarkerFileExists(stalledLearnerMarkerPath(e.Config.Dir)) {
				_ = e.promoteLearner(ctx) // on failure, the next check retries
			}
		default:
			if !everUp {
				e.markHealthy(id)
			}
			everUp = true
			e.Services.SetHealth("etcd", services.Good, "Health check successful")
		}
		if wait = untilUp; everUp {
			wait = every
		}
	}
}
