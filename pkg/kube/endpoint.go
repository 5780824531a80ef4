package kube

import (
	"context"
	"net/netip"
	"net/url"
	"slices"
	"strconv"

	"github.com/vipctl/vipctl/internal/util/stall"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// AskEndpoint resolves the cluster endpoint, which kubeconfigs and workers use, and adds the result to the
// snapshot. It probes the endpoint unless that is a VIP or node, which Source has already probed. If no node
// is reachable, the kubeconfig's server is taken as the endpoint. If the kubeconfig names a different server,
// AskEndpoint also records that server's certificate.
func (c *Client) AskEndpoint(ctx context.Context, snap *cluster.Snapshot) {
	endpoint := clusterEndpoint(snap)
	if endpoint == "" || snap.Forwarded {
		return
	}
	ctx, cancel := stall.WithTimeout(ctx, c.timeout/2)
	defer cancel()
	snap.ClusterEndpoint = c.resolveEndpoint(ctx, endpoint)
	isProbed := func(addr netip.Addr) bool {
		return snap.VIP(addr) != nil || slices.ContainsFunc(snap.Nodes, func(n cluster.Node) bool {
			_, holds := n.Holds(addr)
			return holds || n.Addr == addr
		})
	}
	if at := snap.ClusterEndpoint; at != nil && len(at.Addresses) > 0 && !slices.ContainsFunc(at.Addresses, isProbed) {
		snap.EndpointServer = cluster.Got(c.probeWithServerName(ctx, netip.AddrPortFrom(at.Addresses[0], urlPort(endpoint)), at.ServerName).APIServer)
	}
	if k := snap.Kubeconfig; k != nil && k.Name != endpoint && len(k.Addresses) > 0 && k.ServerName != "*" {
		k.Certificate = c.probeWithServerName(ctx, netip.AddrPortFrom(k.Addresses[0], urlPort(k.Name)), k.ServerName).Certificate
	}
}

// clusterEndpoint returns the endpoint that the nodes report, or the kubeconfig's server if no node is
// reachable. It returns "" if the endpoint is unknown.
func clusterEndpoint(snap *cluster.Snapshot) string {
	responds := false
	for _, n := range snap.Each() {
		if n.Endpoint.Value != "" {
			return n.Endpoint.Value
		}
		responds = responds || n.Reachable.Known()
	}
	if responds || snap.Kubeconfig == nil {
		return ""
	}
	return snap.Kubeconfig.Name
}

// urlPort returns the port of a URL such as https://192.0.2.60:6443. The default is 443.
func urlPort(endpoint string) uint16 {
	u, err := url.Parse(endpoint)
	if err != nil || u.Port() == "" {
		return 443
	}
	port, _ := strconv.ParseUint(u.Port(), 10, 16)
	return uint16(port)
}
