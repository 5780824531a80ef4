// Package arp finds the MAC addresses that claim an IP address on the local network segment. It uses ARP for
// IPv4 (RFC 826) and neighbor discovery for IPv6 (RFC 4861), and reads the kernel's neighbor table.
package arp

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// Options sets how long to wait for replies. The zero value suits any network.
type Options struct {
	// Silence is the timeout for the first reply. Zero means 250ms. Hosts reply within 1-2ms on a wired
	// network, and within about 100ms on Wi-Fi.
	Silence time.Duration
	// Linger is how long to wait for more replies after the first. Zero means 60ms. A second host with the
	// same address receives the same request, and replies about as fast.
	Linger time.Duration
}

// initialRetryDelay is the delay between the first two requests. It doubles after each request, so the
// default timeout allows five requests.
const initialRetryDelay = 15 * time.Millisecond

// Client queries the network segment and the neighbor table. It is stateless and safe for concurrent use.
type Client struct{ opts Options }

// New returns a client. It opens no socket, so missing privileges are reported by each query.
func New(opts Options) *Client {
	if opts.Silence <= 0 {
		opts.Silence = 250 * time.Millisecond
	}
	if opts.Linger <= 0 {
		opts.Linger = 60 * time.Millisecond
	}
	return &Client{opts}
}

// Source is a collect.Source. For a VIP, it records the ARP or NDP replies and the entry in the local
// neighbor table. For a node, it records only the neighbor entry, which provides the MAC address even if the
// Talos API is unreachable.
//
// The neighbor table is read first, because the kernel also receives the replies and would correct a stale
// entry.
func (c *Client) Source(ctx context.Context, about cluster.Subject) func(*cluster.Snapshot) {
	neighbor := cluster.See(c.Neighbour(about.Addr))
	if !about.VIP {
		return func(snap *cluster.Snapshot) {
			for _, n := range snap.Each() {
				if n.Addr == about.Addr {
					n.Neighbour = neighbor
				}
			}
		}
	}
	replies := cluster.See(c.queryMACs(ctx, about.Addr, neighbor.Value))
	if slices.ContainsFunc(replies.Value, func(r cluster.ARPReply) bool { return r.Announced }) { // the address moved after the entry was read
		neighbor = cluster.See(c.Neighbour(about.Addr))
	}
	return func(snap *cluster.Snapshot) {
		if v := snap.VIP(about.Addr); v != nil {
			v.ARP, v.Neighbour = replies, neighbor
		}
	}
}

// Nodes is a collect.Source that records the ARP or NDP replies for each node's address.
func (c *Client) Nodes(ctx context.Context, about cluster.Subject) func(*cluster.Snapshot) {
	if about.VIP {
		return nil
	}
	replies := cluster.See(c.WhoHas(ctx, about.Addr))
	return func(snap *cluster.Snapshot) {
		for _, n := range snap.Each() {
			if n.Addr == about.Addr {
				n.ARP = replies
			}
		}
	}
}

// WhoHas sends ARP or NDP requests for an address, and returns the replying MAC addresses in order of
// arrival. Unsolicited announcements count as replies. An empty result is only weak evidence that no host has
// the address.
//
// If ctx is done, WhoHas returns the replies received so far. The error is a *cluster.MissingError with the
// reason Unsupported if the address is not on a local segment, or Unauthorized without CAP_NET_RAW.
func (c *Client) WhoHas(ctx context.Context, addr netip.Addr) ([]cluster.ARPReply, error) {
	return c.queryMACs(ctx, addr, cluster.Neighbour{})
}

// queryMACs is like WhoHas, but also sends a unicast request to the MAC address in the neighbor table. The
// unicast request distinguishes proxy ARP from a former owner, which does not reply. A proxy ARP host delays
// its reply to a broadcast by up to 0.8s, but replies to a unicast request immediately (proxy_delay in
// arp(7)).
func (c *Client) queryMACs(ctx context.Context, addr netip.Addr, entry cluster.Neighbour) ([]cluster.ARPReply, error) {
	addr = addr.Unmap()
	link, err := findInterface(addr)
	if err != nil {
		return nil, err
	}
	w, err := openResolver(link, addr)
	if errors.Is(err, fs.ErrPermission) {
		return nil, &cluster.MissingError{Reason: cluster.Unauthorized, Detail: "ARP and NDP probes require CAP_NET_RAW"}
	} else if err != nil {
		return nil, err
	}
	defer func() { _ = w.Close() }()
	defer context.AfterFunc(ctx, func() { _ = w.SetReadDeadline(time.Unix(1, 0)) })()
	var neighbor net.HardwareAddr
	if entry.InUse() {
		neighbor, _ = net.ParseMAC(entry.HardwareAddr)
	}
	replies := []cluster.ARPReply{}
	begun := time.Now()
	end := begun.Add(c.opts.Silence)
	nextRequest, gap := begun, initialRetryDelay
	for now := begun; now.Before(end) && ctx.Err() == nil; now = time.Now() {
		if !now.Before(nextRequest) {
			if err := w.request(neighbor); err != nil {
				return replies, err
			}
			nextRequest, gap = now.Add(gap), 2*gap
		}
		until := end
		if nextRequest.Before(end) {
			until = nextRequest
		}
		_ = w.SetReadDeadline(until)
		hw, announced, err := w.receive()
		i := slices.IndexFunc(replies, func(r cluster.ARPReply) bool { return r.HardwareAddr == hw.String() })
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
		case err != nil:
			return replies, err
		case i >= 0:
			replies[i].Announced = replies[i].Announced || announced
		case len(hw) == 6:
			if len(replies) == 0 {
				end = time.Now().Add(c.opts.Linger)
			}
			replies = append(replies, cluster.ARPReply{HardwareAddr: hw.String(), AfterSeconds: time.Since(begun).Seconds(), Announced: announced})
		}
	}
	return replies, nil
}

// findInterface returns the local interface with the most specific subnet that contains addr. It returns an
// error if addr is local or behind a router.
func findInterface(addr netip.Addr) (*net.Interface, error) {
	links, err := net.Interfaces()
	if err != nil {
		return nil, err
	}
	var found *net.Interface
	longestPrefix := 0
	for _, link := range links {
		isUsable := link.Flags&net.FlagUp != 0 && len(link.HardwareAddr) == 6
		own, err := link.Addrs()
		if err != nil {
			continue
		}
		for _, a := range own {
			p, err := netip.ParsePrefix(a.String())
			switch {
			case err != nil:
			case p.Addr() == addr:
				return nil, &cluster.MissingError{
					Reason: cluster.Unsupported,
					Detail: fmt.Sprintf("%s is assigned to this host's interface %s", addr, link.Name),
				}
			case isUsable && p.Bits() > longestPrefix && p.Masked().Contains(addr):
				found, longestPrefix = &link, p.Bits()
			}
		}
	}
	if found == nil {
		return nil, &cluster.MissingError{Reason: cluster.Unsupported, Detail: fmt.Sprintf("%s is not on a network directly attached to this host", addr)}
	}
	return found, nil
}
