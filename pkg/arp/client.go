// Package arp looks at this machine's network segment: which hardware addresses answer for an address, by
// ARP (IPv4, RFC 826) or neighbour discovery (IPv6, RFC 4861), and what the kernel's neighbour table says.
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

// Options say how long to listen. The zero value suits any network.
type Options struct {
	// Silence is how long to listen if there is no answer; 0 means 250 ms. Machines on a wire answer
	// within a millisecond or two, on Wi-Fi within some 100 ms.
	Silence time.Duration
	// Linger is how long to go on listening after the first answer; 0 means 60 ms. A second machine with
	// the address got the same question, and answers about as fast.
	Linger time.Duration
}

// askAgain is the time between the first two questions. It doubles with each further one, which makes five
// if there is no answer.
const askAgain = 15 * time.Millisecond

// Client asks the segment and the kernel. It has no state, and can be used by several goroutines.
type Client struct{ opts Options }

// New returns a client. It opens no socket yet, so a missing right shows with each question.
func New(opts Options) *Client {
	if opts.Silence <= 0 {
		opts.Silence = 250 * time.Millisecond
	}
	if opts.Linger <= 0 {
		opts.Linger = 60 * time.Millisecond
	}
	return &Client{opts}
}

// Source adds to a snapshot which hardware addresses answer for a VIP on the segment, and to which one
// this machine's kernel sends. For a node it adds only the latter, which gives the hardware address of a
// node whose Talos API does not answer.
//
// The kernel is asked first, because it also receives the answers from the segment, and corrects a stale
// entry.
func (c *Client) Source(ctx context.Context, about cluster.Subject) func(*cluster.Snapshot) {
	neighbour := cluster.See(c.Neighbour(about.Addr))
	if !about.VIP {
		return func(snap *cluster.Snapshot) {
			for i := range snap.Nodes {
				if n := &snap.Nodes[i]; n.Addr == about.Addr {
					n.Neighbour = neighbour
				}
			}
		}
	}
	replies := cluster.See(c.whoHas(ctx, about.Addr, neighbour.Value))
	if slices.ContainsFunc(replies.Value, func(r cluster.ARPReply) bool { return r.Announced }) { // the address moved after the entry was read
		neighbour = cluster.See(c.Neighbour(about.Addr))
	}
	return func(snap *cluster.Snapshot) {
		if v := snap.VIP(about.Addr); v != nil {
			v.ARP, v.Neighbour = replies, neighbour
		}
	}
}

// Nodes adds to a snapshot which hardware addresses answer for the nodes' own addresses.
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

// WhoHas asks the segment who has the address, and returns the hardware addresses in the order of their
// first answers. Announcements of the address count as answers. No answer is weak evidence that nobody has
// it.
//
// If ctx ends, it returns the answers so far. The error is a *cluster.MissingError: Unsupported if the
// address is not on a segment of this machine, Unauthorized without CAP_NET_RAW.
func (c *Client) WhoHas(ctx context.Context, addr netip.Addr) ([]cluster.ARPReply, error) {
	return c.whoHas(ctx, addr, cluster.Neighbour{})
}

// whoHas is WhoHas with an extra question to the neighbour to which this machine sends. If that one
// answers for an address that it does not have (proxy ARP), its kernel waits up to 0.8 s before it answers
// a broadcast, so that the owner is first, but answers a direct question at once (proxy_delay in arp(7)).
// If it does not answer, it is a former owner.
func (c *Client) whoHas(ctx context.Context, addr netip.Addr, sendsTo cluster.Neighbour) ([]cluster.ARPReply, error) {
	addr = addr.Unmap()
	link, err := linkTo(addr)
	if err != nil {
		return nil, err
	}
	w, err := open(link, addr)
	if errors.Is(err, fs.ErrPermission) {
		return nil, &cluster.MissingError{Reason: cluster.Unauthorized, Detail: "ARP and NDP probes require CAP_NET_RAW"}
	} else if err != nil {
		return nil, err
	}
	defer func() { _ = w.Close() }()
	defer context.AfterFunc(ctx, func() { _ = w.SetReadDeadline(time.Unix(1, 0)) })()
	var neighbour net.HardwareAddr
	if sendsTo.InUse() {
		neighbour, _ = net.ParseMAC(sendsTo.HardwareAddr)
	}
	replies := []cluster.ARPReply{}
	begun := time.Now()
	end := begun.Add(c.opts.Silence)
	nextQuestion, gap := begun, askAgain
	for now := begun; now.Before(end) && ctx.Err() == nil; now = time.Now() {
		if !now.Before(nextQuestion) {
			if err := w.ask(neighbour); err != nil {
				return replies, err
			}
			nextQuestion, gap = now.Add(gap), 2*gap
		}
		until := end
		if nextQuestion.Before(end) {
			until = nextQuestion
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

// linkTo returns the link of this machine whose subnet has the address; of several, the smallest subnet.
// Nothing is asked across a router.
func linkTo(addr netip.Addr) (*net.Interface, error) {
	links, err := net.Interfaces()
	if err != nil {
		return nil, err
	}
	var found *net.Interface
	most := 0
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
				return nil, &cluster.MissingError{Reason: cluster.Unsupported, Detail: fmt.Sprintf("%s is assigned to this host's interface %s", addr, link.Name)}
			case isUsable && p.Bits() > most && p.Masked().Contains(addr):
				found, most = &link, p.Bits()
			}
		}
	}
	if found == nil {
		return nil, &cluster.MissingError{Reason: cluster.Unsupported, Detail: fmt.Sprintf("%s is not on a network directly attached to this host", addr)}
	}
	return found, nil
}
