package netns

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"unsafe"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Cable is a pair of virtual Ethernet links: one end is in the caller's namespace, the other in PeerNS or, if
// that is nil, in the namespace of the process PeerPID.
type Cable struct {
	Name    string           // this end; at most 15 characters
	PeerNS  *Namespace       // the namespace of the other end
	PeerPID int              // or a process in that namespace
	Peer    string           // the other end's name there
	PeerMAC net.HardwareAddr // its hardware address
}

// Plug creates the cable and sets this end up. The other end stays down until its owner configures it. Plug
// turns off all offloads on both ends, so that every frame has its final checksums and fits the MTU. A switch
// in user space relies on that.
func Plug(c Cable) error {
	peer := c.PeerNS
	if peer == nil {
		var err error
		if peer, err = ofProcess(c.PeerPID); err != nil {
			return err
		}
		defer func() { _ = peer.Close() }()
	}
	attrs := netlink.NewLinkAttrs()
	attrs.Name = c.Name
	veth := netlink.NewVeth(attrs)
	veth.PeerName, veth.PeerHardwareAddr = c.Peer, c.PeerMAC
	veth.PeerNamespace = netlink.NsFd(peer.file.Fd())
	if err := netlink.LinkAdd(veth); err != nil {
		return fmt.Errorf("failed to create veth pair %s: %w", c.Name, err)
	}
	if err := offloadsOff(c.Name); err != nil {
		return err
	}
	if err := peer.Do(func() error { return offloadsOff(c.Peer) }); err != nil {
		return err
	}
	return SetUp(c.Name)
}

// Unplug removes the link with that name, and with it the cable. It is not an error if the link is already
// gone, for example together with its peer's namespace.
func Unplug(name string) error {
	link, err := netlink.LinkByName(name)
	if gone := (netlink.LinkNotFoundError{}); errors.As(err, &gone) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("failed to find interface %s: %w", name, err)
	}
	if err := netlink.LinkDel(link); err != nil {
		return fmt.Errorf("failed to delete interface %s: %w", name, err)
	}
	return nil
}

// SetUp sets the link with that name up.
func SetUp(name string) error {
	link, err := netlink.LinkByName(name)
	if err != nil {
		return fmt.Errorf("failed to find interface %s: %w", name, err)
	}
	if err := netlink.LinkSetUp(link); err != nil {
		return fmt.Errorf("failed to bring up interface %s: %w", name, err)
	}
	return nil
}

// SetDown sets the link with that name down, so that its peer has no carrier.
func SetDown(name string) error {
	link, err := netlink.LinkByName(name)
	if err != nil {
		return fmt.Errorf("failed to find interface %s: %w", name, err)
	}
	if err := netlink.LinkSetDown(link); err != nil {
		return fmt.Errorf("failed to bring down interface %s: %w", name, err)
	}
	return nil
}

// Address returns the address for netlink, which adds the broadcast address of an IPv4 subnet, and
// none for a /32, as Talos does. An IPv6 address works at once, without duplicate address detection.
func Address(p netip.Prefix) *netlink.Addr {
	a := &netlink.Addr{IPNet: &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}}
	if p.Addr().Is6() {
		a.Flags = unix.IFA_F_NODAD
	}
	return a
}

// Configure adds the addresses to the link with that name and sets it up.
func Configure(name string, addrs ...netip.Prefix) error {
	link, err := netlink.LinkByName(name)
	if err != nil {
		return fmt.Errorf("failed to find interface %s: %w", name, err)
	}
	for _, addr := range addrs {
		if err := netlink.AddrAdd(link, Address(addr)); err != nil {
			return fmt.Errorf("failed to add %s to interface %s: %w", addr, name, err)
		}
	}
	return SetUp(name)
}

// offloads are the ethtool commands (linux/ethtool.h) of the offloads to switch off.
// A kernel that lacks one answers EOPNOTSUPP.
var offloads = []uint32{
	unix.ETHTOOL_SRXCSUM, unix.ETHTOOL_STXCSUM, unix.ETHTOOL_SSG,
	unix.ETHTOOL_STSO, unix.ETHTOOL_SGSO, unix.ETHTOOL_SGRO,
}

func offloadsOff(name string) error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("failed to open an ethtool socket: %w", err)
	}
	defer func() { _ = unix.Close(fd) }()
	for _, cmd := range offloads {
		err := ethtool(fd, name, cmd, 0)
		if err != nil && !errors.Is(err, unix.EOPNOTSUPP) {
			return fmt.Errorf("ethtool command %#x failed on %s: %w", cmd, name, err)
		}
	}
	return nil
}

// ethtool sets one value: struct ethtool_value {u32 cmd; u32 data} of
// linux/ethtool.h, behind struct ifreq.
func ethtool(fd int, name string, cmd, data uint32) error {
	value := struct{ cmd, data uint32 }{cmd, data}
	ifr, err := unix.NewIfreq(name)
	if err != nil {
		return err
	}
	req := struct {
		name [unix.IFNAMSIZ]byte
		data unsafe.Pointer
		_    [16]byte
	}{data: unsafe.Pointer(&value)}
	copy(req.name[:], ifr.Name())
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), unix.SIOCETHTOOL, uintptr(unsafe.Pointer(&req)))
	if errno != 0 {
		return errno
	}
	return nil
}
