package talos

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	cosiv1alpha1 "github.com/cosi-project/runtime/api/v1alpha1"
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/state"
	cosiclient "github.com/cosi-project/runtime/pkg/state/protobuf/client"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"google.golang.org/grpc/metadata"

	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/internal/util/stall"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// A watch detects an unreachable node with heartbeat requests. HTTP/2 pings are not an option, because Talos
// rejects pings that are less than five minutes apart.
const (
	defaultHeartbeat = 500 * time.Millisecond // the default for Config.Heartbeat
	heartbeatTimeout = 1500 * time.Millisecond
	watchRetry       = 500 * time.Millisecond
)

// AddressChange is an update from a watch. It holds either all addresses of a node, or the reason why they
// have become unknown.
type AddressChange struct {
	// At is the local time of the update. An address change arrives tens of milliseconds after the kernel
	// made it. A gap began between LastAnswer and At.
	At time.Time
	// LastAnswer is the time of the node's last response, or the zero time if it has never responded.
	LastAnswer time.Time
	// Present lists the node's addresses in sorted order. It is nil if Gap is set.
	Present []netip.Prefix
	// Gap is the reason why the addresses are unknown from now on, or nil if they are known.
	Gap error
}

// Holds reports whether the node has the address.
func (c AddressChange) Holds(addr netip.Addr) bool {
	return slices.ContainsFunc(c.Present, func(p netip.Prefix) bool { return p.Addr() == addr })
}

// Watch streams the addresses of a node until ctx is done. It calls report with the initial addresses, after
// each change, when the node becomes unreachable, and when it reconnects. An outage is reported once,
// regardless of the number of retries. Calls to report are never concurrent.
func (c *Client) Watch(ctx context.Context, n cluster.Node, report func(AddressChange)) {
	var lastResponse time.Time
	for lost := false; ctx.Err() == nil; _ = pause.For(ctx, watchRetry) {
		err := c.watchOnce(ctx, n, func(present []netip.Prefix, at time.Time) {
			lastResponse = at
			if present != nil {
				lost = false
				report(AddressChange{At: at, LastAnswer: at, Present: present})
			}
		})
		if !lost && ctx.Err() == nil {
			lost = true
			report(AddressChange{At: time.Now(), LastAnswer: lastResponse, Gap: err})
		}
	}
}

// watchOnce watches over one connection until that connection fails. It calls onResponse with the addresses
// after each change, and with nil after each heartbeat.
func (c *Client) watchOnce(ctx context.Context, n cluster.Node, onResponse func(present []netip.Prefix, at time.Time)) error {
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	conn, ctx, err := c.connectToNode(ctx, n)
	if err != nil {
		return err
	}
	defer conn.close()
	// The Talos client library adds this metadata only to its own calls.
	ctx = metadata.AppendToOutgoingContext(ctx, "runtime", "Talos", "context", conn.GetClusterName())
	alive := make(chan time.Time, 1)
	go func() { end(c.runHeartbeat(ctx, conn, alive)) }()
	events := make(chan state.Event)
	watched := cosiclient.NewAdapter(cosiv1alpha1.NewStateClient(conn.Conn()), cosiclient.WithDisableWatchRetry())
	kind := resource.NewMetadata(network.NamespaceName, network.AddressStatusType, "", resource.VersionUndefined)
	if err := watched.WatchKind(ctx, kind, events, state.WithBootstrapContents(true)); err != nil {
		if ctx.Err() != nil { // the heartbeat may have failed in the meantime
			return context.Cause(ctx)
		}
		return conn.classifyError(err)
	}
	present, complete := map[resource.ID]netip.Prefix{}, false
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case at := <-alive:
			onResponse(nil, at)
			continue
		case e := <-events:
			r, _ := e.Resource.(*network.AddressStatus)
			switch {
			case e.Type == state.Errored:
				return conn.classifyError(e.Error)
			case e.Type == state.Bootstrapped:
				complete = true
			case r == nil: // a bookmark, or an event type of a newer Talos release
				continue
			case cluster.IsServiceLink(r.TypedSpec().LinkName): // Service addresses exist on every node
				continue
			case e.Type == state.Destroyed:
				delete(present, r.Metadata().ID())
			default:
				present[r.Metadata().ID()] = r.TypedSpec().Address
			}
		}
		if complete {
			list := slices.AppendSeq([]netip.Prefix{}, maps.Values(present)) // nil would mean no change
			slices.SortFunc(list, netip.Prefix.Compare)
			onResponse(list, time.Now())
		}
	}
}

// runHeartbeat polls the node and sends the time of each response to alive. It returns an error when the node
// stops responding, or nil when ctx is done.
func (c *Client) runHeartbeat(ctx context.Context, conn *connection, alive chan<- time.Time) error {
	for ctx.Err() == nil {
		queryCtx, cancel := stall.WithTimeout(ctx, heartbeatTimeout)
		_, err := readHostname(queryCtx, conn)
		cancel()
		timedOut := isTimeout(err)
		switch err = conn.classifyError(err); {
		case isNoResponse(err) && timedOut:
			return newMissingError(cluster.Silent, "heartbeat timed out (the node is hung, disconnected or powered off)")
		case isNoResponse(err):
			return err
		}
		select {
		case alive <- time.Now():
		default: // the watch has not started
		}
		_ = pause.For(ctx, cmp.Or(c.cfg.Heartbeat, defaultHeartbeat))
	}
	return nil
}
