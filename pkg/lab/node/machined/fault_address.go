//go:build linux

package machined

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"path/filepath"
	"slices"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/resources/etcd"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/vipctl/vipctl/pkg/lab/netns"
	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/operator"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// address returns a fault that adds or removes the address of a VIP. It excludes the node's VIP operators meanwhile.
func (f *faults) address(inject, undo func(netip.Addr) error) node.Fault {
	on := func(do func(netip.Addr) error) func(context.Context, node.FaultArgs) error {
		return func(_ context.Context, args node.FaultArgs) error {
			vip, err := f.m.Config.FaultVIP(args)
			if err != nil {
				return err
			}
			f.m.owned.mu.Lock()
			defer f.m.owned.mu.Unlock()
			return do(vip)
		}
	}
	return node.Fault{Inject: on(inject), Undo: on(undo), OnWorkers: true}
}

// hostPrefix returns the address as VIP operators add it: with /32 or /128.
func hostPrefix(vip netip.Addr) netip.Prefix { return netip.PrefixFrom(vip, vip.BitLen()) }

// addLeftover adds the VIP without announcement or spec.
func (f *faults) addLeftover(vip netip.Addr) error { return f.add(hostPrefix(vip)) }

func (f *faults) removeLeftover(vip netip.Addr) error { return f.remove(hostPrefix(vip)) }

// addSecondOwner does what the VIP's operator does when it is elected: it publishes
// the specs, adds the address and sends a gratuitous ARP.
func (f *faults) addSecondOwner(vip netip.Addr) error {
	if err := f.add(hostPrefix(vip)); err != nil {
		return err
	}
	f.m.State.PublishAddressSpec(f.m.Config.LinkOf(vip), hostPrefix(vip), network.ConfigOperator)
	if !vip.Is4() {
		return nil
	}
	k := operator.NewKernel(f.m.Config.LinkOf(vip), false)
	if err := k.AddAddress(hostPrefix(vip)); err != nil && !errors.Is(err, fs.ErrExist) { // which initializes k with the link
		return err
	}
	if err := k.Announce(vip); err != nil {
		return errors.Join(fmt.Errorf("announce %v: %w", vip, err), f.removeSecondOwner(vip))
	}
	f.m.Truth.Record(truth.Event{Kind: truth.ARPSent, Detail: vip.String()})
	return nil
}

func (f *faults) removeSecondOwner(vip netip.Addr) error {
	if !f.m.owned.has(hostPrefix(vip)) {
		f.m.State.DropAddressSpec(f.m.Config.LinkOf(vip), hostPrefix(vip), network.ConfigOperator)
	}
	return f.remove(hostPrefix(vip))
}

// staticPrefix returns the VIP as the machine configuration would have it as a static address: with the link's
// prefix length.
func (f *faults) staticPrefix(vip netip.Addr) netip.Prefix {
	for _, l := range f.m.Config.AllLinks() {
		for _, p := range l.Addrs {
			if l.Name == f.m.Config.LinkOf(vip) && p.Addr().BitLen() == vip.BitLen() {
				return netip.PrefixFrom(vip, p.Bits())
			}
		}
	}
	return hostPrefix(vip)
}

func (f *faults) addStatic(vip netip.Addr) error {
	err := f.add(f.staticPrefix(vip))
	if err == nil {
		f.m.State.PublishAddressSpec(f.m.Config.LinkOf(vip), f.staticPrefix(vip), network.ConfigMachineConfiguration)
	}
	return err
}

func (f *faults) removeStatic(vip netip.Addr) error {
	f.m.State.DropAddressSpec(f.m.Config.LinkOf(vip), f.staticPrefix(vip), network.ConfigMachineConfiguration)
	return f.remove(f.staticPrefix(vip))
}

// add adds the address to its link, unless the link already has it. It returns an error if the node's own
// operator has added it.
func (f *faults) add(prefix netip.Prefix) error {
	if f.m.owned.has(prefix) {
		return fmt.Errorf("the node already owns %v", prefix.Addr())
	}
	return f.change(prefix, truth.AddressAdded, netlink.AddrAdd, unix.EEXIST)
}

// remove removes the address from its link, unless it is already gone or the node has become the VIP's owner.
func (f *faults) remove(prefix netip.Prefix) error {
	if f.m.owned.has(prefix) {
		return nil
	}
	return f.change(prefix, truth.AddressRemoved, netlink.AddrDel, unix.EADDRNOTAVAIL)
}

func (f *faults) change(prefix netip.Prefix, kind truth.Kind, do func(netlink.Link, *netlink.Addr) error, done error) error {
	name := f.m.Config.LinkOf(prefix.Addr())
	link, err := netlink.LinkByName(name)
	if err != nil {
		return fmt.Errorf("link %s: %w", name, err)
	}
	at := truth.Now()
	err = do(link, netns.Address(prefix))
	if kind == truth.AddressAdded {
		at = truth.Now()
	}
	if errors.Is(err, done) {
		return nil
	}
	if err == nil {
		f.m.Truth.Record(truth.Event{At: at, Kind: kind, Detail: prefix.String()})
	}
	return err
}

// misconfiguredFile is the file on the node's disk that puts its VIPs on a link that does not exist.
func misconfiguredFile(dir string) string { return filepath.Join(dir, "wrong-link") }

// missingLink is a name that a link has on other hardware.
const missingLink = "enp0s31f6"

func onMissingLink(vips []node.VIP) []node.VIP {
	vips = slices.Clone(vips)
	for i := range vips {
		vips[i].Link = missingLink
	}
	return vips
}

// misconfigureLink changes the link that the node's VIPs are configured on, and reboots.
func (f *faults) misconfigureLink(on bool, _ node.FaultArgs) error {
	if f.m.GoingDown() {
		return errGoingDown
	}
	err := node.SetFile(misconfiguredFile(f.m.Config.Dir), on)
	if err == nil {
		f.m.Reboot(machineapi.RebootRequest_DEFAULT)
	}
	return err
}

// changeAddress gives the node another address instead of its own. As on Talos, etcd then advertises the new one. The
// kube-apiserver goes on advertising the old one.
func (f *faults) changeAddress(ctx context.Context, _ node.FaultArgs) error {
	now := f.m.Config.Moved()
	if err := f.replaceAddress(f.m.Config.Addr, now); err != nil {
		return err
	}
	return f.m.etcd.Move(ctx, new(now.Addr()))
}

func (f *faults) restoreAddress(ctx context.Context, _ node.FaultArgs) error {
	if err := f.replaceAddress(f.m.Config.Moved(), f.m.Config.Addr); err != nil {
		return err
	}
	return f.m.etcd.Move(ctx, nil)
}

// replaceAddress replaces an address of the main link, and adds the routes again that the kernel removes with it.
func (f *faults) replaceAddress(old, now netip.Prefix) error {
	link, err := netlink.LinkByName(f.m.Config.Link)
	if err != nil {
		return fmt.Errorf("link %s: %w", f.m.Config.Link, err)
	}
	if err := netlink.AddrDel(link, netns.Address(old)); err != nil && !errors.Is(err, unix.EADDRNOTAVAIL) {
		return fmt.Errorf("remove %v: %w", old, err)
	}
	if err := netlink.AddrAdd(link, netns.Address(now)); err != nil && !errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("add %v: %w", now, err)
	}
	return addDefaultRoutes(f.m.Config)
}

// takeHostname gives the node the host name of another. As on Talos the Kubernetes node
// keeps its name, and etcd's member keeps its name until etcd is restarted.
func (f *faults) takeHostname(_ context.Context, args node.FaultArgs) error {
	var others []string
	for _, p := range f.m.Config.Peers {
		if p.Name != f.m.Config.Name {
			others = append(others, p.Name)
		}
	}
	name, named := args["as"]
	switch {
	case len(others) == 0:
		return errors.New("the lab has no other nodes")
	case !named:
		name = others[0]
	case !slices.Contains(others, name):
		return fmt.Errorf("%q is not another node in this lab", name)
	}
	return f.setHostname(name)
}

func (f *faults) rename(_ context.Context, args node.FaultArgs) error {
	return f.setHostname(cmp.Or(args["to"], f.m.Config.Name+"-renamed"))
}

func (f *faults) restoreHostname(context.Context, node.FaultArgs) error {
	return f.setHostname(f.m.Config.Name)
}

// setHostname sets the host name and restarts the VIP operators, which use it.
func (f *faults) setHostname(name string) error {
	if err := unix.Sethostname([]byte(name)); err != nil {
		return fmt.Errorf("failed to set the hostname: %w", err)
	}
	f.m.State.PublishHostname(name)
	f.m.State.ChangeEtcdSpec(func(s *etcd.SpecSpec) { s.Name = name })
	f.m.operators.restart()
	return nil
}
