//go:build !linux

package arp

import (
	"context"
	"net"
	"net/netip"
	"runtime"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// Neighbour works only on Linux.
func (c *Client) Neighbour(netip.Addr) (cluster.Neighbour, error) {
	return cluster.Neighbour{}, noTable()
}

// Moves works only on Linux.
func (c *Client) Moves(context.Context, netip.Addr, func(net.HardwareAddr)) error { return noTable() }

func noTable() error {
	return &cluster.MissingError{Reason: cluster.Unsupported, Detail: "reading the neighbor table requires Linux and is not supported on " + runtime.GOOS}
}
