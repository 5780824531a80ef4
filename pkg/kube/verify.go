package kube

import (
	"cmp"
	"context"
	"crypto/tls"
	"net/netip"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/util/stall"
)

// VerifyAsKubectl returns a function that checks the certificate served on a VIP as kubectl would with the kubeconfig in use.
// It returns nil if that kubeconfig verifies nothing on the VIP.
func (c *Client) VerifyAsKubectl(ctx context.Context, vip netip.Addr) func(tls.ConnectionState) error {
	cfg := cmp.Or(c.adopted.Load(), c.cfg.current, c.cfg) // verification requires no credentials
	if cfg.roots == nil {
		return nil
	}
	name := c.verifiedName(ctx, cfg, vip)
	if name == "" {
		return nil
	}
	return func(server tls.ConnectionState) error { return cfg.verifyName(server, name, time.Now()) }
}

// verifiedName returns the name that a client of the VIP verifies, or "" if the kubeconfig does not show that name. A
// kubeconfig with another IP address stands for the clients that use the VIP's address. The name of another host does not
// apply, because it may be in the certificate of only one node.
func (c *Client) verifiedName(ctx context.Context, cfg *Config, vip netip.Addr) string {
	ctx, cancel := stall.WithTimeout(ctx, c.timeout)
	defer cancel()
	server := c.resolveEndpoint(ctx, cfg.Server)
	if server == nil {
		return ""
	}
	if slices.Contains(server.Addresses, vip) {
		return cmp.Or(cfg.full.ServerName, server.ServerName)
	}
	if addr, err := netip.ParseAddr(server.ServerName); err == nil && !addr.IsLoopback() && cfg.full.ServerName == "" {
		return vip.String()
	}
	return ""
}
