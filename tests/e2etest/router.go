//go:build linux

package e2etest

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/vipctl/vipctl/pkg/lab/l2"
	"github.com/vipctl/vipctl/pkg/lab/netns"
)

const routerProgram = "behind-router"

// BehindRouter returns the prefix of a workstation command that runs on a new host, for which the workstation is the router.
// That host has no ARP entries for the lab. The router silently drops TCP packets to the given ADDRESS:PORT pairs.
func (l *Lab) BehindRouter(latency time.Duration, dropped ...string) []string {
	return slices.Concat([]string{ProgramPath(l.T, routerProgram), latency.String()}, dropped, []string{"--"})
}

// runBehindRouter is the program of BehindRouter.
func runBehindRouter() int {
	end := slices.Index(os.Args, "--")
	cmd := exec.Command(os.Args[end+1], os.Args[end+2:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	link := fmt.Sprintf("routed%d", os.Getpid())
	latency, _ := time.ParseDuration(os.Args[1])
	host, err := addRoutedHost(link, latency)
	defer func() { _ = netns.DeleteVethPair(link) }()
	for _, target := range os.Args[2:end] {
		err = errors.Join(err, dropTCP(link, netip.MustParseAddrPort(target)))
	}
	if err == nil {
		err = host.Do(cmd.Run)
	}
	if cmd.ProcessState == nil {
		fmt.Fprintln(os.Stderr, err)
		return 125
	}
	return cmd.ProcessState.ExitCode()
}

// addRoutedHost connects a new namespace to the named interface. The nodes have no gateway, so the host has an address in
// their subnet, and the router replies to ARP requests for that address.
func addRoutedHost(link string, latency time.Duration) (*netns.Namespace, error) {
	routerAddress, hostAddress := netip.MustParsePrefix("10.5.0.97/30"), netip.MustParsePrefix("10.5.0.98/30")
	host, err := netns.New()
	if err != nil {
		return nil, err
	}
	err = errors.Join(
		netns.EnableForwarding(),
		os.WriteFile("/proc/sys/net/ipv4/conf/eth0/proxy_arp", []byte("1"), 0),
		os.WriteFile("/proc/sys/net/ipv4/neigh/eth0/proxy_delay", []byte("0"), 0),
		connectWithLatency(link, host, latency),
		netns.ConfigureLink(link, routerAddress),
		host.Do(func() error {
			return errors.Join(netns.ConfigureLink("eth0", hostAddress), netlink.RouteAdd(&netlink.Route{Gw: routerAddress.Addr().AsSlice()}))
		}),
	)
	if err != nil {
		return nil, err
	}
	return host, pinNeighbors(link, host, routerAddress.Addr(), hostAddress.Addr())
}

// pinNeighbors gives the router and the host permanent ARP entries for each other. On a real path, ARP does not cross the
// slow link.
func pinNeighbors(link string, host *netns.Namespace, routerAddr, hostAddr netip.Addr) error {
	pin := func(on netlink.Link, addr netip.Addr, peer netlink.Link) error {
		return netlink.NeighSet(&netlink.Neigh{
			LinkIndex: on.Attrs().Index, State: netlink.NUD_PERMANENT, IP: addr.AsSlice(), HardwareAddr: peer.Attrs().HardwareAddr,
		})
	}
	routerLink, err := netlink.LinkByName(link)
	if err != nil {
		return err
	}
	var hostLink netlink.Link
	err = host.Do(func() (err error) {
		if hostLink, err = netlink.LinkByName("eth0"); err != nil {
			return err
		}
		return pin(hostLink, routerAddr, routerLink)
	})
	if err != nil {
		return err
	}
	return pin(routerLink, hostAddr, hostLink)
}

// connectWithLatency connects the named interface to the host through a switch. The kernel may lack netem.
func connectWithLatency(link string, host *netns.Namespace, latency time.Duration) error {
	between, err := netns.New()
	if err != nil {
		return err
	}
	if err := netns.CreateVethPair(netns.Cable{Name: link, PeerNS: between, Peer: "router"}); err != nil {
		return err
	}
	return between.Do(func() error {
		err := errors.Join(netns.SetLinkUp("router"), netns.CreateVethPair(netns.Cable{Name: "host", PeerNS: host, Peer: "eth0"}))
		sw := l2.New(nil) // a switch without faults and watched addresses records nothing
		for _, port := range []string{"router", "host"} {
			sw.Impair(port, l2.In, l2.Impairment{Delay: latency / 2})
			_, attachErr := sw.Attach(port, port)
			err = errors.Join(err, attachErr)
		}
		return err
	})
}

func dropTCP(link string, target netip.AddrPort) error {
	rule := netlink.NewRule()
	rule.Type, rule.IifName, rule.IPProto = unix.RTN_BLACKHOLE, link, unix.IPPROTO_TCP
	rule.Dst, rule.Dport = netlink.NewIPNet(target.Addr().AsSlice()), netlink.NewRulePortRange(target.Port(), target.Port())
	return netlink.RuleAdd(rule)
}
