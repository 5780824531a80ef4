// Package connreset resets the Kubernetes API connections that a VIP move or a crash leaves behind. Without a reset, an
// idle client does not detect the move until it sends a packet, which takes client-go 30s.
//
// The node that has the VIP publishes the addresses of its clients in etcd. The next owner sends each of
// these clients a SYN-ACK. The client responds with an ACK (RFC 5961, section 4.2), and the next owner's
// kernel, which has no such connection, responds with a RST.
//
// These rules protect healthy connections:
//
//   - The package never forges a RST. The client's ACK takes the same path as its next request would, and a
//     node that has the connection ignores the ACK.
//   - A node skips every client for which it has a socket. This covers a VIP that returns to the same node,
//     and a client that has reused its port for a new connection.
//   - A node sends packets only while it has the address and an etcd quorum confirms that it is the elected
//     owner. Packets from a former owner could redirect the neighbors of the real owner.
//   - A node closes its own connections to a VIP only after it has removed the address and another node has
//     been elected.
//   - A node closes its own connections to another node only while the agent reports that node as dead.
//
// The lists in etcd are untrusted. A node reads the four newest lists and uses at most 4,096 clients in total, which take
// about 24 KiB for IPv4 and 72 KiB for IPv6. It ignores a list that is malformed or too long, or that contains the VIP or
// a loopback, link-local or multicast address.
package connreset

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/pkg/etcd"
)

const (
	// resyncInterval is how often the VIPs are compared with the node's addresses if no address changes.
	resyncInterval = time.Second
	// etcdTimeout limits each etcd request.
	etcdTimeout = time.Second
	// A step that cannot complete yet is repeated every fastRetryInterval for fastRetryPeriod, and then every
	// resyncInterval.
	fastRetryInterval, fastRetryPeriod = 100 * time.Millisecond, 10 * time.Second
)

// Config configures Run.
type Config struct {
	// Etcd is a connection to the local etcd member. It should not be shared with lease revocations.
	Etcd *etcd.Conn
	// VIPs returns the VIPs with the port of the Kubernetes API, and Hostname returns the name under which
	// this node campaigns, or "" if the name is not known yet. Neither may block.
	VIPs     func() []netip.AddrPort
	Hostname func() string
	// CanCloseSockets is true if the process has CAP_NET_ADMIN.
	CanCloseSockets bool
	// DeadEndpoints repeatedly receives the kube-apiserver addresses of the nodes that are dead. It may be nil.
	DeadEndpoints <-chan []netip.AddrPort
	Log           func(format string, args ...any)
}

// network is the node's network stack.
type network interface {
	// addresses returns the usable addresses of the node.
	addresses() (map[netip.Addr]bool, error)
	// serverSockets returns the TCP sockets, in any state but LISTEN, whose local end is vip.
	serverSockets(vip netip.AddrPort) ([]socket, error)
	// localClientSockets returns the established TCP sockets that connect from the VIP's address to vip.
	localClientSockets(vip netip.AddrPort) ([]socket, error)
	// clientSockets returns the TCP sockets of other processes that are connected or connecting to server.
	clientSockets(server netip.AddrPort) ([]socket, error)
	// closeSocket aborts a connection.
	closeSocket(socket) error
	// sendSYNACKs sends one SYN-ACK from vip to each client, and returns the number of packets sent.
	sendSYNACKs(vip netip.AddrPort, clients []netip.AddrPort) (int, error)
}

// socket is a TCP socket on this node.
type socket struct {
	local, remote netip.AddrPort
	isEstablished bool
	inode         uint32
	// family and id identify the socket to the kernel. The ID includes a cookie, so it never matches a later
	// socket with the same addresses.
	family uint8
	id     [48]byte
}

// resetter runs one task for each VIP, depending on whether this node has the address.
type resetter struct {
	Config
	network network
	store   store
}

// task is the running work for one VIP.
type task struct {
	hasAddress bool
	cancel     context.CancelFunc
}

// Run resets stale connections until ctx is canceled. If this node cannot send the packets, Run logs the
// reason and returns without writing to etcd.
func Run(ctx context.Context, config Config) {
	host, err := openNetwork()
	if err != nil {
		config.Log("--reset-connections is disabled, but failover is not affected: %v", err)
		return
	}
	if config.CanCloseSockets {
		config.Log("stale connections will be reset after a VIP move, and connections to a dead node will be closed")
	} else {
		config.Log("stale connections will be reset after a VIP move. " +
			"Closing this node's own connections to a former VIP or a dead node requires the NET_ADMIN capability")
	}
	changes := make(chan struct{}, 1)
	go watchAddresses(ctx, changes)
	r := resetter{Config: config, network: host, store: etcdStore{conn: config.Etcd}}
	go r.closeDeadConnections(ctx)
	r.run(ctx, changes)
}

// run starts and stops the tasks until ctx is canceled. A value on changes signals an address change.
func (r *resetter) run(ctx context.Context, changes <-chan struct{}) {
	var running sync.WaitGroup
	defer running.Wait()
	ticker := time.NewTicker(resyncInterval)
	defer ticker.Stop()
	tasks := map[netip.AddrPort]task{}
	failures := failureLog{log: r.Log, action: "list the addresses of this node"}
	for {
		addresses, err := r.network.addresses()
		if failures.record(ctx, err); err == nil {
			tasks = r.syncTasks(ctx, &running, tasks, addresses)
		}
		select {
		case <-ctx.Done():
			return
		case <-changes:
		case <-ticker.C:
		}
	}
}

// syncTasks returns the tasks for the current VIPs and addresses. It cancels the other tasks.
func (r *resetter) syncTasks(ctx context.Context, running *sync.WaitGroup, old map[netip.AddrPort]task, addresses map[netip.Addr]bool) map[netip.AddrPort]task {
	current := map[netip.AddrPort]task{}
	for _, vip := range r.VIPs() {
		hasAddress := addresses[vip.Addr()]
		if t, ok := old[vip]; ok && t.hasAddress == hasAddress {
			current[vip] = t
			delete(old, vip)
			continue
		}
		taskCtx, cancel := context.WithCancel(ctx)
		current[vip] = task{hasAddress: hasAddress, cancel: cancel}
		switch {
		case hasAddress:
			running.Go(func() { r.resetRemoteClients(taskCtx, vip) })
			running.Go(func() { r.publishClients(taskCtx, vip) })
		case r.CanCloseSockets:
			running.Go(func() { r.closeLocalClients(taskCtx, vip) })
		}
	}
	for _, t := range old {
		t.cancel()
	}
	return current
}

// retry calls step until it reports completion, and logs its failures. It returns false if ctx is canceled
// first.
func (r *resetter) retry(ctx context.Context, action string, step func() (isDone bool, err error)) bool {
	failures := failureLog{log: r.Log, action: action}
	for began := time.Now(); ctx.Err() == nil; {
		isDone, err := step()
		if failures.record(ctx, err); isDone {
			return true
		}
		interval := fastRetryInterval
		if time.Since(began) > fastRetryPeriod {
			interval = resyncInterval
		}
		_ = pause.For(ctx, interval)
	}
	return false
}

// failureLog logs the first of consecutive failures of an action.
type failureLog struct {
	log       func(format string, args ...any)
	action    string
	isFailing bool
}

// record records the result of an attempt. It ignores a failure after ctx is canceled.
func (f *failureLog) record(ctx context.Context, err error) {
	if err != nil && !f.isFailing && ctx.Err() == nil {
		f.log("failed to %s: %v", f.action, err)
	}
	f.isFailing = err != nil
}
