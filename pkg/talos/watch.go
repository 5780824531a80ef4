package talos

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"time"

	cosiv1alpha1 "github.com/cosi-project/runtime/api/v1alpha1"
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/state"
	cosiclient "github.com/cosi-project/runtime/pkg/state/protobuf/client"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// How a watch notices that a node is gone or back. It has to ask the node, because Talos's servers refuse
// HTTP/2 pings that come more often than every five minutes.
const (
	heartbeat        = 500 * time.Millisecond // time between two questions, unless Config.Heartbeat is set
	heartbeatTimeout = 1500 * time.Millisecond
	watchRetry       = 500 * time.Millisecond
)

// AddressChange is what a watch learned about a node's addresses: the complete list, or that they are
// unknown from now on.
type AddressChange struct {
	// At is when it was learned here. A change is reported some ten milliseconds after the kernel made it;
	// a gap begins between LastAnswer and At.
	At time.Time
	// LastAnswer is when the node last answered; zero if it never has.
	LastAnswer time.Time
	// Present are all addresses of the node, sorted; nil in a gap.
	Present []netip.Prefix
	// Gap is why the addresses are unknown from now on, nil if they are known.
	Gap error
}

// Holds says whether the address is present.
func (c AddressChange) Holds(addr netip.Addr) bool {
	return slices.ContainsFunc(c.Present, func(p netip.Prefix) bool { return p.Addr() == addr })
}

// Watch reports the addresses of a node at the start, when they change, when the node stops answering, and
// when it answers again, until ctx ends. It never calls report concurrently, and reports a loss once,
// however many attempts follow.
func (c *Client) Watch(ctx context.Context, n cluster.Node, report func(AddressChange)) {
	var answered time.Time
	for lost := false; ctx.Err() == nil; _ = pause.For(ctx, watchRetry) {
		err := c.watchOnce(ctx, n, func(present []netip.Prefix, at time.Time) {
			answered = at
			if present != nil {
				lost = false
				report(AddressChange{At: at, LastAnswer: at, Present: present})
			}
		})
		if !lost && ctx.Err() == nil {
			lost = true
			report(AddressChange{At: time.Now(), LastAnswer: answered, Gap: err})
		}
	}
}

// watchOnce watches over one connection until it breaks. It calls answered for every answer, with the
// addresses if they have changed.
func (c *Client) watchOnce(ctx context.Context, n cluster.Node, answered func(present []netip.Prefix, at time.Time)) error {
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	conn, ctx, err := c.reach(ctx, n)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	ctx = metadata.AppendToOutgoingContext(ctx, "runtime", "Talos", "context", conn.GetClusterName()) // the library does this only for its own connections
	alive := make(chan time.Time, 1)
	go func() { end(c.untilSilent(ctx, conn, alive)) }()
	events := make(chan state.Event)
	watched := cosiclient.NewAdapter(cosiv1alpha1.NewStateClient(conn.Conn()), cosiclient.WithDisableWatchRetry())
	kind := resource.NewMetadata(network.NamespaceName, network.AddressStatusType, "", resource.VersionUndefined)
	if err := watched.WatchKind(ctx, kind, events, state.WithBootstrapContents(true)); err != nil {
		if ctx.Err() != nil { // it stopped answering meanwhile
			return context.Cause(ctx)
		}
		return conn.explain(err)
	}
	present, complete := map[resource.ID]netip.Prefix{}, false
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case at := <-alive:
			answered(nil, at)
			continue
		case e := <-events:
			r, _ := e.Resource.(*network.AddressStatus)
			switch {
			case e.Type == state.Errored:
				return conn.explain(e.Error)
			case e.Type == state.Bootstrapped:
				complete = true
			case r == nil: // a bookmark, or something that a newer Talos sends
				continue
			case cluster.IsServiceLink(r.TypedSpec().LinkName): // these are on every node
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
			answered(list, time.Now())
		}
	}
}

// untilSilent asks the node again and again, reports each answer to alive, and returns why there are no more.
func (c *Client) untilSilent(ctx context.Context, conn *connection, alive chan<- time.Time) error {
	for ctx.Err() == nil {
		asked, cancel := context.WithTimeout(ctx, heartbeatTimeout)
		_, err := readHostname(asked, conn)
		cancel()
		isLate := errors.Is(err, context.DeadlineExceeded) || status.Code(err) == codes.DeadlineExceeded // the server's clock can end it first
		switch err = conn.explain(err); {
		case silent(err) && isLate:
			return missing(cluster.Silent, "heartbeat timed out (the node is hung, disconnected or powered off)")
		case silent(err):
			return err
		}
		select {
		case alive <- time.Now():
		default: // the watch has not started
		}
		_ = pause.For(ctx, cmp.Or(c.cfg.Heartbeat, heartbeat))
	}
	return nil
}
