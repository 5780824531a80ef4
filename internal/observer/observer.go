// Package observer collects a snapshot of a live cluster and assesses it. It selects the sources to query, repeats the
// collection to confirm a state that may be transient, and fetches follow-up data about the problems it finds.
package observer

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"slices"

	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/config"
	"github.com/vipctl/vipctl/pkg/etcd"
	"github.com/vipctl/vipctl/pkg/kube"
	"github.com/vipctl/vipctl/pkg/talos"
)

// Observer holds the clients for one cluster. It can be copied to collect with different options.
type Observer struct {
	CollectOptions
	Settings    *config.Config
	Talosconfig *talos.Config
	Talos       *talos.Client
	Kube        *kube.Client
	NamedVIPs   []netip.Addr // the VIPs specified with --vip
	knownVIPs   []netip.Addr // VIPs to query even if no node reports them
	selection   cluster.Selection
}

// Config describes the cluster to observe.
type Config struct {
	Settings    *config.Config
	Talosconfig *talos.Config
	Kube        *kube.Client
	// NamedVIPs replace the VIPs in Settings. Collect fails if one of them is not a VIP of the cluster.
	NamedVIPs []netip.Addr
	// Selection holds the flags that selected the cluster.
	Selection cluster.Selection
}

// New creates an Observer. It does not contact the cluster.
func New(cfg Config, opts CollectOptions) (*Observer, error) {
	client, err := talos.New(cfg.Talosconfig)
	if err != nil {
		return nil, err
	}
	knownVIPs := cfg.NamedVIPs
	if len(knownVIPs) == 0 {
		knownVIPs = cfg.Settings.VIPs
	}
	cfg.Selection.HasClientCertificate = !cfg.Talosconfig.Expires().IsZero()
	return &Observer{
		CollectOptions: opts,
		Settings:       cfg.Settings,
		Talosconfig:    cfg.Talosconfig,
		Talos:          client,
		Kube:           cfg.Kube,
		NamedVIPs:      cfg.NamedVIPs,
		knownVIPs:      knownVIPs,
		selection:      cfg.Selection,
	}, nil
}

// Renderer renders commands for the observed cluster.
func (o *Observer) Renderer() remedy.Renderer {
	cfg := o.Talosconfig
	return remedy.For(&cluster.Snapshot{Selection: o.Kube.WithContext(o.selection), Context: cfg.Context, Forwarded: cfg.Forwarded, Roles: cfg.Roles()})
}

// Etcd returns a client for the VIP elections in etcd. It uses the same proxy as the Kubernetes client.
func (o *Observer) Etcd() *etcd.Client {
	dial := func(ctx context.Context, addr string) (net.Conn, error) { return o.Kube.DialContext(ctx, "tcp", addr) }
	return &etcd.Client{Timeout: o.Talosconfig.Timeout, Credentials: o.Talos.EtcdCredentials, Dial: dial}
}

// HasRole reports whether the talosconfig grants a role. If the talosconfig lists no roles, HasRole returns true and
// leaves the decision to the nodes.
func HasRole(cfg *talos.Config, role string) bool {
	roles := cfg.Roles()
	return len(roles) == 0 || slices.Contains(roles, role)
}

// IsAuthenticated reports whether a kube-apiserver accepted the credentials of the probes. Otherwise, a 401 or 403
// response is not an outage, because the credentials may have expired.
func (o *Observer) IsAuthenticated(snap *cluster.Snapshot) bool {
	return o.Kube.HasCredentials() && HasReadyzStatus(snap, http.StatusOK)
}

// HasReadyzStatus reports whether /readyz returned the HTTP status at any node or VIP.
func HasReadyzStatus(snap *cluster.Snapshot, status int) bool {
	return slices.ContainsFunc(snap.Nodes, func(n cluster.Node) bool { return n.APIServer.Value.Status == status }) ||
		slices.ContainsFunc(snap.VIPs, func(v cluster.VIP) bool { return v.APIServer.Value.Status == status })
}

// KubeconfigHint returns a hint with the command that provides Kubernetes credentials for the given purpose. It returns
// no lines if there already is a kubeconfig, or if no kube-apiserver responded.
func (o *Observer) KubeconfigHint(snap *cluster.Snapshot, purpose string) []string {
	i := slices.IndexFunc(snap.Nodes, func(n cluster.Node) bool { return n.Reachable.Known() && n.Via == "" && n.APIServer.Value.Answered })
	if i < 0 || o.Kube.HasKubeconfig() {
		return nil
	}
	if !HasRole(o.Talosconfig, "os:admin") { // talosctl kubeconfig requires that role
		return []string{"hint: to " + purpose + ", pass --kubeconfig"}
	}
	fetch := remedy.For(snap).Command("talosctl -n %s kubeconfig", snap.Nodes[i].Addr.String())
	return []string{"hint: to " + purpose + ", fetch a kubeconfig:", "  $ " + fetch}
}

// ReachableAPIServers returns the addresses of the nodes whose kube-apiserver accepted a connection from this machine. Clients try
// the addresses in order, so each unreachable node would cost a timeout.
func ReachableAPIServers(snap *cluster.Snapshot) []netip.Addr {
	var addrs []netip.Addr
	for _, n := range snap.Nodes {
		if n.APIServer.Value.Certificate.Fingerprint != "" {
			addrs = append(addrs, n.Addr)
		}
	}
	return addrs
}
