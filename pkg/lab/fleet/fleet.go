// Package fleet serves the APIs of many clusters from a single process, for benchmarking clients. Each node
// has a Talos API with a few fixed responses, and a kube-apiserver that only presents a certificate and
// reports ready. There is no etcd or election, and all nodes are healthy.
//
// Its exported names may change at any time.
package fleet

import (
	"fmt"
	"net/netip"
	"time"

	clientconfig "github.com/siderolabs/talos/pkg/machinery/client/config"

	"github.com/vipctl/vipctl/pkg/lab/pki"
)

// TalosVersion is the version that every node reports.
const TalosVersion = "v1.13.9"

// Prefix contains all fleet addresses. To serve a fleet, a network namespace needs Prefix on its loopback
// interface.
var Prefix = netip.MustParsePrefix("10.255.255.254/8")

// maxClusters is the number of clusters that fit in Prefix.
const maxClusters = 255 * 256

// Cluster describes the control plane of a cluster in the fleet.
type Cluster struct {
	// Name is the name of the cluster and of its talosconfig context, such as "cluster-0001".
	Name string
	// Nodes lists the control plane nodes, which have names such as "cluster-0001-cp-1".
	Nodes []Node
	// VIP is owned by the node at index Owner.
	VIP   netip.Addr
	Owner int
}

// Node is a control plane node.
type Node struct {
	Name string
	Addr netip.Addr
}

// Plan divides nodes into clusters of three. Any remaining nodes are added to the first clusters.
func Plan(nodes int) ([]Cluster, error) {
	if nodes < 3 || nodes/3 > maxClusters {
		return nil, fmt.Errorf("a fleet must have between %d and %d nodes, got %d", 3, 3*maxClusters+2, nodes)
	}
	clusters := make([]Cluster, nodes/3)
	for i := range clusters {
		addr := func(host byte) netip.Addr { return netip.AddrFrom4([4]byte{10, byte(i >> 8), byte(i), host}) }
		c := Cluster{Name: fmt.Sprintf("cluster-%04d", i+1), VIP: addr(50)}
		size := 3
		if i < nodes%3 {
			size++
		}
		for n := range size {
			c.Nodes = append(c.Nodes, Node{fmt.Sprintf("%s-cp-%d", c.Name, n+1), addr(byte(2 + n))})
		}
		c.Owner = i % size
		clusters[i] = c
	}
	return clusters, nil
}

// Fleet serves the APIs of clusters until Close.
type Fleet struct {
	nodes       []*nodeServers
	talosconfig *clientconfig.Config
}

// Serve creates the clusters' CAs and certificates, and serves the APIs on all their addresses until Close.
func Serve(clusters []Cluster) (*Fleet, error) {
	f := &Fleet{talosconfig: &clientconfig.Config{Contexts: map[string]*clientconfig.Context{}}}
	for i := range clusters {
		if err := f.serve(&clusters[i]); err != nil {
			f.Close()
			return nil, fmt.Errorf("%s: %w", clusters[i].Name, err)
		}
	}
	return f, nil
}

func (f *Fleet) serve(c *Cluster) error {
	secrets, err := pki.New(TalosVersion, time.Now())
	if err != nil {
		return err
	}
	var endpoints []string
	for i, n := range c.Nodes {
		s, err := serveNode(secrets, c, i)
		if err != nil {
			return err
		}
		f.nodes = append(f.nodes, s)
		endpoints = append(endpoints, n.Addr.String())
	}
	data, err := secrets.Talosconfig(c.Name, endpoints, nil, "os:reader", 24*time.Hour)
	if err != nil {
		return err
	}
	one, err := clientconfig.FromBytes(data)
	if err != nil {
		return err
	}
	f.talosconfig.Context = c.Name
	f.talosconfig.Contexts[c.Name] = one.Contexts[c.Name]
	return nil
}

// Talosconfig returns a talosconfig with an os:reader context for each cluster.
func (f *Fleet) Talosconfig() ([]byte, error) { return f.talosconfig.Bytes() }

// Close stops all servers.
func (f *Fleet) Close() {
	for _, n := range f.nodes {
		n.close()
	}
}
