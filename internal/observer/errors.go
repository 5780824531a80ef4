package observer

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/collect"
	"github.com/vipctl/vipctl/pkg/kube"
	"github.com/vipctl/vipctl/pkg/talos"
)

// explainWrongPort returns an error that names the endpoints with a wrong port, or nil if there are none.
func (o *Observer) explainWrongPort(ctx context.Context, snap *cluster.Snapshot) error {
	wrong := &collect.NoNodeAvailableError{}
	var hosts []string
	for _, e := range snap.Endpoints {
		if !snap.Forwarded && o.hasWrongPort(ctx, e) {
			host, _ := talos.EndpointHost(e.Name) // validated with the talosconfig
			hosts = append(hosts, host)
			wrong.Causes = append(wrong.Causes, e.Name+" does not use the port of the Talos API")
		}
	}
	if len(wrong.Causes) == 0 {
		return nil
	}
	return usererr.WithHint(wrong, "the Talos API listens on port 50000. Use node addresses without a scheme or port, as in --endpoints %s",
		strings.Join(hosts, ","))
}

// hasWrongPort reports whether an endpoint that failed has the port of the kube-apiserver, or another port on a host that
// serves the default port. The port of a local tunnel can have any other number.
func (o *Observer) hasWrongPort(ctx context.Context, e cluster.Endpoint) bool {
	address, isHTTPS := strings.CutPrefix(strings.TrimSuffix(e.Name, "/"), "https://") // an HTTPS URL defaults to port 443
	_, port, err := net.SplitHostPort(strings.TrimPrefix(address, "http://"))
	if (err != nil && !isHTTPS) || port == strconv.Itoa(kube.TalosPort) || len(e.Addresses) == 0 {
		return false
	}
	if port == "6443" {
		return true
	}
	if port != "" && e.Addresses[0].IsLoopback() {
		return false
	}
	_, err = o.Kube.Certificate(ctx, netip.AddrPortFrom(e.Addresses[0], kube.TalosPort))
	return err == nil
}

// suggestEndpoint adds a hint with a node address that has not been tried. The address comes from the certificate that is
// served on a VIP or by the server in the kubeconfig.
func (o *Observer) suggestEndpoint(ctx context.Context, nobody *collect.NoNodeAvailableError, snap *cluster.Snapshot) error {
	if slices.Contains(nobody.Reasons, cluster.WrongCertificate) { // another node would reject the talosconfig too
		return nobody
	}
	servers := slices.Clone(o.knownVIPs)
	if server := o.Kube.Server(ctx); server != nil {
		servers = append(servers, server.Addresses...)
	}
	tried := slices.Clone(servers)
	for _, n := range snap.Nodes {
		tried = append(tried, n.Addr)
	}
	for _, e := range snap.Endpoints {
		tried = append(tried, e.Addresses...)
	}
	for _, server := range servers {
		cert, err := o.Kube.Certificate(ctx, netip.AddrPortFrom(server, kube.TalosPort))
		if err != nil {
			continue
		}
		for _, addr := range cert.Addresses {
			if addr.IsGlobalUnicast() && !slices.Contains(tried, addr) {
				advice := fmt.Sprintf("the certificate served on %s lists the node address %s; retry with --endpoints %[2]s, or run", server, addr)
				return usererr.WithCommandHint(nobody, advice, o.Renderer().Command("talosctl config endpoint %s", addr.String()))
			}
		}
	}
	return nobody
}

// validateVIP rejects an address from --vip that no node owns or has configured. It accepts the address if a node's
// configuration is unknown.
func validateVIP(snap *cluster.Snapshot, addr netip.Addr) error {
	var configured []string
	isPlausible := false
	for _, n := range snap.Nodes {
		_, owns := n.Holds(addr)
		isConfigured := slices.Contains(n.VIPs.Value, addr)
		if owns || isConfigured || !n.VIPs.Known() {
			isPlausible = true
		}
		for _, v := range n.VIPs.Value {
			if !slices.Contains(configured, v.String()) {
				configured = append(configured, v.String())
			}
		}
		if slices.Contains(n.NodeIPs.Value, addr) && !isConfigured {
			return usererr.WithHint(usererr.Usagef("%s is the node address of %s, not a VIP", addr, n.Name), "omit --vip to list the VIPs")
		}
	}
	if !isPlausible {
		return usererr.WithHint(usererr.Usagef("no node has the VIP %s configured", addr),
			"configured VIPs: %s", cmp.Or(strings.Join(configured, ", "), "none"))
	}
	return nil
}
