//go:build linux

// Package member is a node's member of the etcd cluster: it joins, is checked, and has faults.
package member

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/resources/etcd"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/vipctl/vipctl/pkg/lab/background"
	labetcd "github.com/vipctl/vipctl/pkg/lab/etcd"
	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/node/resources"
	"github.com/vipctl/vipctl/pkg/lab/node/services"
	"github.com/vipctl/vipctl/pkg/lab/pki"
)

// etcdRestartDelay is when Talos starts a service that exited by itself again (v1.13.9
// internal/app/machined/pkg/system/runner/restart).
const etcdRestartDelay = 5 * time.Second

// The timing of etcd's health check on Talos (v1.13.9 internal/app/machined/pkg/system/services/etcd.go) and in the
// lab without Talos's timing.
const (
	healthTimeout    = 15 * time.Second
	talosHealthFirst = 5 * time.Second
	talosHealthEvery = 20 * time.Second
	labHealthUntilUp = 50 * time.Millisecond
	labHealthEvery   = 5 * time.Second
)

// Member is the node's member of the etcd cluster.
type Member struct {
	*services.Runtime
	Process *services.Unit
	Parts   Parts
	files   pki.EtcdFiles
	Started func() // called after each start of etcd
	// RenewPeer gives etcd another certificate for its peers; it has expired if the duration is negative.
	RenewPeer func(ttl time.Duration) error

	joining   joining
	cluster   atomic.Pointer[[]labetcd.Peer] // the cluster in which an etcd without data starts; nil: all control planes
	misplaced atomic.Pointer[netip.Addr]     // the wrong address at which etcd's members look for the node's; nil: none
	moved     atomic.Pointer[netip.Addr]     // the node's address if it has changed since it booted, else nil
	exitCode  atomic.Int32                   // with which a fault ends etcd; 0: none does
}

// Parts are the functions that tests replace.
type Parts struct {
	// Health checks etcd with a linearizable read, and returns the member's ID.
	Health func(context.Context) (memberID uint64, err error)
	// Advertise updates the address of the node's member in etcd if it differs.
	Advertise func(context.Context) error
}

// New returns a member that does not run yet.
func New(r *services.Runtime) *Member {
	e := &Member{Runtime: r}
	e.Process = r.NewUnit("etcd", etcdRestartDelay, func(int) (services.Proc, error) {
		cmd, err := labetcd.Command(e.config(), e.Config.Path("etcd.json"))
		if err != nil {
			return nil, err
		}
		return e.Launch(cmd, e.Journal.Logs.Service("etcd"))
	})
	e.supervise()
	return e
}

// Connect gives the member its certificates, and a client of the node's own etcd.
func (e *Member) Connect(files pki.EtcdFiles, own *clientv3.Client) {
	e.files = files
	e.Parts = Parts{
		Health: func(ctx context.Context) (uint64, error) {
			resp, err := own.Get(ctx, "health") // as Talos does
			if err != nil {
				return 0, err
			}
			return resp.Header.GetMemberId(), nil
		},
		Advertise: func(ctx context.Context) error { return e.advertise(ctx, own) },
	}
}

func (e *Member) config() labetcd.Config {
	cfg := labetcd.Config{
		Name: e.Config.Name, Dir: e.Config.Path("etcd"), Addr: e.Config.Addr.Addr(), Listen: e.Config.EtcdListen(), Files: e.files,
		Args: e.Config.EtcdArgs, Clock: e.Config.Clock, Stalled: node.HasFile(stalledFile(e.Config.Dir)),
	}
	if cluster := e.cluster.Load(); cluster != nil {
		cfg.Peers, cfg.Join = *cluster, len(*cluster) > 1
		return cfg
	}
	for _, p := range e.Config.Peers {
		cfg.Peers = append(cfg.Peers, labetcd.Peer{Name: p.Name, Addr: p.Addr})
	}
	return cfg
}

// supervise keeps the state of the service etcd up to date with its process.
func (e *Member) supervise() {
	var mu sync.Mutex
	stopHealth := func() {}
	e.Process.Up = func() {
		e.Started()
		health := services.Unknown
		if starts, _, _ := e.Process.Last(); e.Config.TalosTiming && starts > 1 {
			health = services.Bad // Talos keeps "not running" until the next good check
		}
		e.Services.Set("etcd", machineapi.ServiceStateEvent_RUNNING, "Started task etcd", health)
		mu.Lock()
		stopHealth = background.Start(e.checkHealth)
		mu.Unlock()
	}
	e.Process.Down = func(wanted bool) {
		mu.Lock()
		stopHealth()
		mu.Unlock()
		if wanted {
			why := `Error running Containerd(etcd), going to restart forever: task "etcd" failed`
			if code := e.exitCode.Swap(0); code != 0 {
				why += fmt.Sprintf(": exit code %d", code)
			}
			e.Services.Set("etcd", machineapi.ServiceStateEvent_WAITING, why, services.Unknown)
		} else {
			e.Services.Set("etcd", machineapi.ServiceStateEvent_FINISHED, "Service finished successfully", services.Unknown)
		}
	}
}

// peerVIPFile is the file on the node's disk with the VIP that the node's etcd advertises.
func (e *Member) peerVIPFile() string { return e.Config.Path("etcd-peer-vip") }

// Advertised returns the addresses that the node's etcd advertises to its peers: its own and, with the fault
// etcd-peer-vip, a VIP.
func (e *Member) Advertised() []netip.Addr {
	addrs := []netip.Addr{e.Config.Addr.Addr()}
	if moved := e.moved.Load(); moved != nil {
		addrs[0] = *moved
	}
	text, _ := os.ReadFile(e.peerVIPFile()) // usually there is none
	if vip, err := netip.ParseAddr(string(text)); err == nil {
		addrs = append(addrs, vip)
	}
	return addrs
}

// Move tells the other members that the node has another address, nil for that of its configuration.
func (e *Member) Move(ctx context.Context, addr *netip.Addr) error {
	e.moved.Store(addr)
	return e.updatePeerURLs(ctx)
}

func (e *Member) updatePeerURLs(ctx context.Context) error {
	err := e.withMembers(true, func(client *clientv3.Client) error { return e.advertise(ctx, client) })
	if err == nil {
		e.State.ChangeEtcdSpec(func(s *etcd.SpecSpec) { s.AdvertisedAddresses = e.Advertised() })
	}
	return err
}

// advertise updates the peer URLs of the node's member in etcd if they differ. Talos does so whenever etcd has
// become healthy (v1.13.9 internal/app/machined/pkg/controllers/etcd/advertised_peer.go).
func (e *Member) advertise(ctx context.Context, client *clientv3.Client) error {
	addrs := e.Advertised()
	if wrong := e.misplaced.Load(); wrong != nil {
		addrs = []netip.Addr{*wrong}
	}
	var urls []string
	for _, a := range addrs {
		urls = append(urls, labetcd.PeerURL(a))
	}
	slices.Sort(urls) // as etcd returns them
	member, err := e.own(ctx, client)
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

// Start starts etcd. If etcd has no cluster yet, it first joins the cluster of the other nodes.
func (e *Member) Start() {
	e.Services.Set("etcd", machineapi.ServiceStateEvent_PREPARING, "Running pre state", services.Unknown)
	e.joining.mu.Lock()
	defer e.joining.mu.Unlock()
	e.joining.begun = true
	if e.withoutCluster() {
		e.startJoining()
	} else {
		e.Process.Want()
	}
}

// Stop stops etcd, if there is one.
func (e *Member) Stop() {
	e.ShowStopping()
	e.joining.stop()
	e.Process.Stop()
}

// ShowStopping removes the resource of the service etcd, which makes the VIP operators resign.
func (e *Member) ShowStopping() {
	there := func(info *machineapi.ServiceInfo) bool { return info != nil }
	e.Services.SetIf(there, "etcd", machineapi.ServiceStateEvent_STOPPING, "Sending SIGTERM to task etcd", services.Unknown)
}

// errLearner is a learner's answer to most requests.
var errLearner = rpctypes.Error(rpctypes.ErrGRPCNotSupportedForLearner)

// checkHealth checks the health of a running etcd until the context ends.
func (e *Member) checkHealth(ctx context.Context) {
	first, untilUp, every := time.Duration(0), labHealthUntilUp, labHealthEvery
	if e.Config.TalosTiming {
		first, untilUp, every = talosHealthFirst, talosHealthEvery, talosHealthEvery
	}
	everUp, advertised := false, false
	for wait := first; background.Pause(ctx, wait); {
		attempt, cancel := context.WithTimeout(ctx, healthTimeout)
		id, err := e.Parts.Health(attempt)
		if err == nil && !advertised {
			advertised = e.Parts.Advertise(attempt) == nil
		}
		cancel()
		switch {
		case ctx.Err() != nil:
			return
		case err != nil:
			e.Services.Health("etcd", services.Bad, err.Error())
			if errors.Is(err, errLearner) && !node.HasFile(stalledFile(e.Config.Dir)) {
				_ = e.promote(ctx) // or the next check does it
			}
		default:
			if !everUp {
				e.publishID(id)
			}
			everUp = true
			e.Services.Health("etcd", services.Good, "Health check successful")
		}
		if wait = untilUp; everUp {
			wait = every
		}
	}
}

func (e *Member) publishID(id uint64) {
	resources.Set(e.State, "etcd.MemberController", etcd.NewMember(etcd.NamespaceName, etcd.LocalMemberID), etcd.MemberSpec{MemberID: etcd.FormatMemberID(id)})
}
