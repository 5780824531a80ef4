package agent

import (
	"context"
	"crypto/tls"
	"net"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/failover"
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/etcd"
)

// node is a control plane node. The agent probes the node's etcd client port.
type node struct {
	host
	member   etcd.Member
	observed failover.Node
	etcd     *etcd.Conn
	// endpoints has an entry for each address of the node. It is empty unless Agent.deadEndpoints is set.
	endpoints []*host
	// apiPort holds whether the kube-apiserver port accepted connections at the node's etcd peer address.
	apiPort failover.ProbeHistory
	// vipProbedAt is when the node's kube-apiserver was last probed through a VIP that the node owned.
	vipProbedAt time.Duration
	// needsVIPProbe is true if the last readiness probe at the peer address failed.
	needsVIPProbe bool
}

// dialLocal connects to the local etcd member. If etcd has listen subnets and the node has an IPv6 address,
// Talos 1.8 to 1.12.1 make etcd listen on ::1 instead of 127.0.0.1. The certificate is valid for both
// addresses.
func dialLocal(ctx context.Context, addr string) (net.Conn, error) {
	var d net.Dialer
	conn, err := d.DialContext(ctx, "tcp", addr)
	if err == nil {
		return conn, nil
	}
	_, port, _ := net.SplitHostPort(addr)
	if other, otherErr := d.DialContext(ctx, "tcp", net.JoinHostPort("::1", port)); otherErr == nil {
		return other, nil
	}
	return nil, err
}

// refreshNodes updates the nodes from the etcd member list. It skips the update during a failover, unless no
// nodes are known yet.
func (a *Agent) refreshNodes(ctx context.Context) error {
	a.mu.Lock()
	isUrgent := a.hasRecentOutageOrMove(a.clock.Now()) && len(a.nodes) > 0
	a.mu.Unlock()
	if isUrgent {
		return nil
	}
	members, err := a.local.Members(ctx)
	if err == nil {
		a.syncNodes(ctx, members)
	}
	return err
}

// syncNodes adds and removes nodes to match the etcd member list.
func (a *Agent) syncNodes(ctx context.Context, members []etcd.Member) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for id, n := range a.nodes {
		isThere := func(m etcd.Member) bool { return m.ID == id && m.Addr == n.member.Addr }
		if !slices.ContainsFunc(members, isThere) {
			_ = n.etcd.Close()
			delete(a.nodes, id)
		}
	}
	for _, m := range members {
		n := a.nodes[m.ID]
		if n == nil {
			n = &node{host: newHost(m.Addr, etcd.Port, a.clock.Now())}
			n.etcd = dialEtcd(context.WithoutCancel(ctx), m.Addr, func() *tls.Config { return a.peerTLSConfig(n) }, nil)
			a.nodes[m.ID] = n
		}
		if n.member.Name != m.Name {
			n.observed.Name = m.Name
		}
		n.member = m
	}
}

// syncHostnames renames nodes to the hostnames that they use in an election, and then rewrites the queue so
// that each node appears under a single name. After a hostname change, a node campaigns with the new name,
// but its etcd member keeps the old name until etcd restarts.
func (a *Agent) syncHostnames(queue []cluster.Candidate) {
	for _, rewriteQueue := range []bool{false, true} {
		for i, c := range queue {
			if a.nodeByName(c.Hostname) != nil {
				continue
			}
			for id, n := range a.nodes {
				switch {
				case !analysis.IsLeaseGrantedBy(id, c.Lease):
				case rewriteQueue:
					queue[i].Hostname = n.observed.Name
				default:
					n.observed.Name = c.Hostname
				}
			}
		}
	}
}

func (a *Agent) nodeByName(host string) *node {
	for _, n := range a.nodes {
		if n.observed.Name == host {
			return n
		}
	}
	return nil
}
