package arp

import (
	"context"
	"fmt"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// states maps the states of a neighbor entry to their names in ip-neighbour(8).
var states = map[int]string{
	unix.NUD_INCOMPLETE: "incomplete", unix.NUD_REACHABLE: "reachable", unix.NUD_STALE: "stale", unix.NUD_DELAY: "delay",
	unix.NUD_PROBE: "probe", unix.NUD_FAILED: "failed", unix.NUD_NOARP: "noarp", unix.NUD_PERMANENT: "permanent",
}

// Neighbour returns the kernel's neighbor entry for the address, which determines the MAC address that this
// machine sends to. The entry has no MAC address if this machine has sent no traffic to the address recently.
// Neighbour requires no privileges.
func (c *Client) Neighbour(addr netip.Addr) (cluster.Neighbour, error) {
	addr = addr.Unmap()
	link, err := findInterface(addr)
	if err != nil {
		return cluster.Neighbour{}, err
	}
	family := netlink.FAMILY_V6
	if addr.Is4() {
		family = netlink.FAMILY_V4
	}
	table, err := netlink.NeighList(link.Index, family)
	if err != nil {
		return cluster.Neighbour{}, fmt.Errorf("reading the local neighbor table: %w", err)
	}
	for _, entry := range table {
		if got, ok := netip.AddrFromSlice(entry.IP); ok && got.Unmap() == addr {
			return cluster.Neighbour{HardwareAddr: entry.HardwareAddr.String(), State: states[entry.State], Link: link.Name}, nil
		}
	}
	return cluster.Neighbour{Link: link.Name}, nil
}

// Moves watches the kernel's neighbor entry for the address, and calls report with the current MAC address
// and with each new one. It returns when ctx is done or the watch fails.
func (c *Client) Moves(ctx context.Context, addr netip.Addr, report func(net.HardwareAddr)) error {
	addr = addr.Unmap()
	link, err := findInterface(addr)
	if err != nil {
		return err
	}
	updates := make(chan netlink.NeighUpdate)
	if err := netlink.NeighSubscribeWithOptions(updates, ctx.Done(), netlink.NeighSubscribeOptions{ListExisting: true}); err != nil {
		return fmt.Errorf("watching the local neighbor table: %w", err)
	}
	last := ""
	for update := range updates {
		of, _ := netip.AddrFromSlice(update.IP)
		isEntry := of.Unmap() == addr && update.LinkIndex == link.Index
		if to := update.HardwareAddr.String(); isEntry && to != "" && to != last {
			last = to
			report(update.HardwareAddr)
		}
	}
	return ctx.Err()
}
