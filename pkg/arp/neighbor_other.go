//go:build !linux

package arp

import (
	"context"
	"net"
	"net/netip"
	"runtime"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// Neighbour returns an error, because reading the neighbor table requires Linux.
func (c *Client) Neighbour(netip.Addr) (cluster.Neighbour, error) {
	return cluster.Neighbour{}, unsupportedError()
}

// Moves returns an error, because watching the neighbor table requires Linux.
func (c *Client) Moves(context.Context, netip.Addr, func(net.HardwareAddr)) error {
	return unsupportedError()
}

func unsupportedError() error {
	return &cluster.MissingError{Reason: cluster.Unsupported, Detail: "reading the neighbor table requires Linux and is not supported on " + runtime.GOOS}
}
