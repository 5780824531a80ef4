package agent

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/failover"
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/etcd"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/probe"
)

// requestLimit is how long a kube-apiserver can take to say whether it is ready, and etcd whether it follows a leader.
const requestLimit = 2 * time.Second

// node is a control-plane node, to which the agent connects at the port of its etcd.
type node struct {
	host
	member etcd.Member
	seen   failover.Node
	etcd   *etcd.Conn
}

// dialLocal connects to the etcd of this node. If etcd has listen subnets and the node an IPv6 address, Talos 1.8 to 1.12.1 have
// it listen at ::1 instead of 127.0.0.1. Its certificate is for both.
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

// meet learns the nodes from the members of etcd, unless something more urgent is to do.
func (a *Agent) meet(ctx context.Context) error {
	a.mu.Lock()
	isUrgent := a.isUrgent(a.clock.Now()) && len(a.nodes) > 0
	a.mu.Unlock()
	if isUrgent {
		return nil
	}
	members, err := a.local.Members(ctx)
	if err == nil {
		a.learn(ctx, members)
	}
	return err
}

// learn takes in the members of etcd.
func (a *Agent) learn(ctx context.Context, members []etcd.Member) {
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
			n = &node{host: newHost(m.Addr, etcd.Port, a.clock.Now()), etcd: a.dial(context.WithoutCancel(ctx), m.Addr, nil)}
			a.nodes[m.ID] = n
		}
		if n.member.Name != m.Name {
			n.seen.Name = m.Name
		}
		n.member = m
	}
}

// nameAsIn gives nodes the host names that they have in an election, and a node one name in all of it. If a host name changes,
// the node campaigns with the new one, but its member of etcd keeps the old one until etcd is started again.
func (a *Agent) nameAsIn(queue []cluster.Candidate) {
	for _, isLastChance := range []bool{false, true} {
		for i, c := range queue {
			if a.named(c.Hostname) != nil {
				continue
			}
			for id, n := range a.nodes {
				switch {
				case !analysis.IsGrantedBy(id, c.Lease):
				case isLastChance:
					queue[i].Hostname = n.seen.Name
				default:
					n.seen.Name = c.Hostname
				}
			}
		}
	}
}

func (a *Agent) named(host string) *node {
	for _, n := range a.nodes {
		if n.seen.Name == host {
			return n
		}
	}
	return nil
}

// ask asks every kube-apiserver whether it is ready, and the etcd beside one that is not whether it follows a leader.
func (a *Agent) ask(ctx context.Context, now time.Duration) {
	isUnready := slices.ContainsFunc(a.all(), func(v *vip) bool {
		owner := a.named(v.owner())
		return owner != nil && owner.seen.Ready.Since > 0
	})
	ago := now - a.askedAt
	if len(a.nodes) == 0 || a.askedAt > 0 && (ago < lookEvery || ago < askEvery && !isUnready) {
		return
	}
	a.askedAt = now
	go func() {
		ctx, cancel := context.WithTimeout(ctx, requestLimit)
		defer cancel()
		known, _ := a.local.APIServers(ctx) // without a majority nothing is known
		a.mu.Lock()
		defer a.mu.Unlock()
		a.servers.Serving = known.Serving
		if known.Port > 0 {
			a.servers.Port = known.Port
		}
		for _, v := range a.vips {
			v.at = netip.AddrPortFrom(v.at.Addr(), a.port())
		}
		for _, n := range a.nodes {
			go a.askNode(context.WithoutCancel(ctx), n, netip.AddrPortFrom(n.at.Addr(), a.port()), a.serves(n), now)
		}
	}()
}

// port is that of the kube-apiservers.
func (a *Agent) port() uint16 { return cmp.Or(a.servers.Port, cluster.DefaultAPIServerPort) }

// askNode asks one node, whose kube-apiserver is at that address. Whether it serves is what etcd says.
func (a *Agent) askNode(ctx context.Context, n *node, at netip.AddrPort, serves bool, now time.Duration) {
	probing, cancel := context.WithTimeout(ctx, requestLimit)
	result, _ := probe.API{Addr: at}.Probe(probing)
	cancel()
	isReady, follows := result == outage.OK && serves, true
	if !isReady {
		asking, cancel := context.WithTimeout(ctx, requestLimit) // a kube-apiserver that hangs has used up its own
		defer cancel()
		_, err := n.etcd.Elections(asking)
		follows = err == nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	n.seen.Ready.Add(now, isReady)
	n.seen.Etcd.Add(now, follows)
}

// serves reports whether etcd has the kube-apiserver of a node among those that serve. Up to Talos 1.13, a kube-apiserver refuses
// to say so itself. If one of them has an address that no node has, etcd and Kubernetes use different networks: then it is unknown,
// and true.
func (a *Agent) serves(n *node) bool {
	var known []netip.Addr
	for _, other := range a.nodes {
		known = append(known, other.member.Addrs...)
	}
	return len(a.servers.Serving) == 0 || slices.ContainsFunc(a.servers.Serving, func(addr netip.Addr) bool {
		return slices.Contains(n.member.Addrs, addr) || !slices.Contains(known, addr)
	})
}
