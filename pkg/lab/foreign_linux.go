package lab

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/l2"
	"github.com/vipctl/vipctl/pkg/lab/netns"
	"github.com/vipctl/vipctl/pkg/lab/operator"
)

// foreignName is the switch port of the foreign host, and foreignLink the
// supervisor's end of its cable.
const (
	foreignName = "foreign-host"
	foreignLink = "foreign"
)

// foreignMAC is the foreign host's hardware address. Others in the lab begin with 02.
func foreignMAC() net.HardwareAddr { return net.HardwareAddr{0x06, 0, 0, 0, 0, 0x66} }

// foreignHost is a host that was given the VIP's address by mistake. Nothing
// listens there: its kernel answers ARP, ping, and SYN with RST.
type foreignHost struct {
	ns   *netns.Namespace
	port *l2.Port
}

// setForeignHost puts a foreign host on the segment, or takes it away.
func (f *faults) setForeignHost(ctx context.Context, a ActiveFault, on bool) error {
	if !on {
		defer func() { f.foreign = nil }()
		if f.foreign == nil {
			return nil // an undo before this one reported an error
		}
		return f.foreign.remove()
	}
	vip, err := f.vip(a.Args[flagVIP])
	if err != nil {
		return err
	}
	f.foreign, err = newForeignHost(f.segments[f.spec.segmentOf(vip)])
	if err != nil {
		return err
	}
	err = f.foreign.ns.Do(func() error { return takeVIP(ctx, vip, a.Args[flagAnnounce]) })
	if err != nil {
		err = errors.Join(err, f.foreign.remove())
		f.foreign = nil
	}
	return err
}

// newForeignHost makes a host without an address on a segment.
func newForeignHost(sw *l2.Switch) (*foreignHost, error) {
	ns, err := netns.New()
	if err != nil {
		return nil, explain(err, sysctl)
	}
	h := &foreignHost{ns: ns}
	if err := netns.Plug(netns.Cable{Name: foreignLink, PeerNS: ns, Peer: nodeLink, PeerMAC: foreignMAC()}); err != nil {
		return nil, errors.Join(err, h.remove())
	}
	if h.port, err = sw.Attach(foreignName, foreignLink); err != nil {
		return nil, errors.Join(err, h.remove())
	}
	return h, nil
}

func (h *foreignHost) remove() error {
	var errs []error
	if h.port != nil {
		errs = append(errs, h.port.Close())
	}
	return errors.Join(append(errs, netns.Unplug(foreignLink), h.ns.Close())...)
}

// takeVIP gives the VIP to the link of this namespace, once the link passes frames. If announce is true, it
// also sends a gratuitous ARP.
func takeVIP(ctx context.Context, vip netip.Addr, announce string) error {
	if err := netns.SetUp(nodeLink); err != nil {
		return err
	}
	if err := awaitCarrier(ctx); err != nil {
		return err
	}
	announces, _ := strconv.ParseBool(announce)
	switch {
	case vip.Is6() && announces:
		return usagef("--announce requires an IPv4 VIP, got %s", vip)
	case vip.Is6():
		// Configure turns off duplicate address detection, which would find the owner's address.
		return netns.Configure(nodeLink, netip.PrefixFrom(vip, NetworkIPv6.Bits()))
	}
	kernel := operator.NewKernel(nodeLink, false)
	if err := kernel.AddAddress(netip.PrefixFrom(vip, Network.Bits())); err != nil {
		return fmt.Errorf("failed to assign %s to the foreign host: %w", vip, err)
	}
	if announces {
		return kernel.Announce(vip)
	}
	return nil
}

// awaitCarrier waits until the link passes frames, which takes up to a second after it is up.
func awaitCarrier(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, orderTime)
	defer cancel()
	for {
		link, err := net.InterfaceByName(nodeLink)
		if err != nil {
			return err
		}
		if link.Flags&net.FlagRunning != 0 {
			return nil
		}
		if !sleep(ctx, time.Millisecond) {
			return errors.New("the foreign host's interface has no carrier")
		}
	}
}
