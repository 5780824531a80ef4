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
	talosconfig "github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/etcd"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/vipctl/vipctl/pkg/lab/netns"
	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/operator"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// newVIPAddressFault returns a fault that adds or removes a VIP address. The node's VIP operators cannot change
// addresses while inject or undo runs.
func (f *faultInjector) newVIPAddressFault(inject, undo func(netip.Addr) error) node.Fault {
	on := func(do func(netip.Addr) error) func(context.Context, node.FaultArgs) error {
		return func(_ context.Context, args node.FaultArgs) error {
			vip, err := f.m.Config.VIPFromArgs(args)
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

// hostPrefix returns the VIP as a /32 or /128 prefix, the form in which VIP operators assign it.
func hostPrefix(vip netip.Addr) netip.Prefix { return netip.PrefixFrom(vip, vip.BitLen()) }

// addLeftoverVIP assigns the VIP without sending a gratuitous ARP or publishing an address spec.
func (f *faultInjector) addLeftoverVIP(vip netip.Addr) error { return f.addAddress(hostPrefix(vip)) }

func (f *faultInjector) removeLeftoverVIP(vip netip.Addr) error {
	return f.m.removeAddress(f.m.Config.LinkForAddr(vip), hostPrefix(vip))
}

// addSecondOwner makes the node act like an elected VIP owner. It adds the address, publishes the address
// specs and sends a gratuitous ARP.
func (f *faultInjector) addSecondOwner(vip netip.Addr) error {
	if err := f.addAddress(hostPrefix(vip)); err != nil {
		return err
	}
	f.m.State.PublishAddressSpec(f.m.Config.LinkForAddr(vip), hostPrefix(vip), network.ConfigOperator)
	if !vip.Is4() {
		return nil
	}
	k := operator.NewKernel(f.m.Config.LinkForAddr(vip), false)
	if err := k.AddAddress(hostPrefix(vip)); err != nil && !errors.Is(err, fs.ErrExist) { // makes k look up the interface for Announce
		return err
	}
	if err := k.Announce(vip); err != nil {
		return errors.Join(fmt.Errorf("announce %v: %w", vip, err), f.removeSecondOwner(vip))
	}
	f.m.Truth.Record(truth.Event{Kind: truth.ARPSent, Detail: vip.String()})
	return nil
}

func (f *faultInjector) removeSecondOwner(vip netip.Addr) error {
	if !f.m.owned.has(hostPrefix(vip)) {
		f.m.State.RemoveAddressSpec(f.m.Config.LinkForAddr(vip), hostPrefix(vip), network.ConfigOperator)
	}
	return f.removeLeftoverVIP(vip)
}

// staticPrefix returns the VIP with the prefix length of its interface, as it would appear as a static
// address in the machine configuration.
func (f *faultInjector) staticPrefix(vip netip.Addr) netip.Prefix {
	for _, l := range f.m.Config.AllLinks() {
		for _, p := range l.Addrs {
			if l.Name == f.m.Config.LinkForAddr(vip) && p.Addr().BitLen() == vip.BitLen() {
				return netip.PrefixFrom(vip, p.Bits())
			}
		}
	}
	return hostPrefix(vip)
}

// newStaticVIPAction returns a function that adds a VIP to the static addresses of the machine configuration, or removes it.
func (f *faultInjector) newStaticVIPAction(isPresent bool) func(context.Context, node.FaultArgs) error {
	return func(ctx context.Context, args node.FaultArgs) error {
		vip, err := f.m.Config.VIPFromArgs(args)
		if err != nil {
			return err
		}
		address := node.StaticAddress{Link: f.m.Config.LinkForAddr(vip), Prefix: f.staticPrefix(vip)}
		return f.m.editConfig(ctx, func(cfg talosconfig.Provider) (talosconfig.Provider, error) {
			return node.WithStaticAddress(cfg, address, isPresent)
		})
	}
}

// addAddress adds the address to its interface, if it is not already present. It returns an error if the
// node's VIP operator owns the address.
func (f *faultInjector) addAddress(prefix netip.Prefix) error {
	if f.m.owned.has(prefix) {
		return fmt.Errorf("the node already owns %v", prefix.Addr())
	}
	return f.m.applyAddressChange(f.m.Config.LinkForAddr(prefix.Addr()), prefix, truth.AddressAdded, netlink.AddrAdd, unix.EEXIST)
}

// removeAddress removes the address from its interface, if it is present. It does nothing if the node has
// become the VIP owner.
func (m *machine) removeAddress(link string, prefix netip.Prefix) error {
	if m.owned.has(prefix) {
		return nil
	}
	return m.applyAddressChange(link, prefix, truth.AddressRemoved, netlink.AddrDel, unix.EADDRNOTAVAIL)
}

func (m *machine) applyAddressChange(name string, prefix netip.Prefix, kind truth.Kind, do func(netlink.Link, *netlink.Addr) error, done error) error {
	link, err := netlink.LinkByName(name)
	if err != nil {
		return fmt.Errorf("link %s: %w", name, err)
	}
	at := truth.Now()
	err = do(link, netns.ToNetlinkAddr(prefix))
	if kind == truth.AddressAdded {
		at = truth.Now()
	}
	if errors.Is(err, done) {
		return nil
	}
	if err == nil {
		m.Truth.Record(truth.Event{At: at, Kind: kind, Detail: prefix.String()})
	}
	return err
}

// wrongLinkMarkerPath returns the path of the marker file that configures the node's VIPs on a nonexistent
// interface.
func wrongLinkMarkerPath(dir string) string { return filepath.Join(dir, "wrong-link") }

// missingLink is a realistic interface name that no lab node has.
const missingLink = "enp0s31f6"

func moveVIPsToNonexistentLink(vips []node.VIP) []node.VIP {
	vips = slices.Clone(vips)
	for i := range vips {
		vips[i].Link = missingLink
	}
	return vips
}

// setWrongLinkFault configures the node's VIPs on a nonexistent interface, or restores the configuration. It then
// reboots the node.
func (f *faultInjector) setWrongLinkFault(on bool, _ node.FaultArgs) error {
	if f.m.GoingDown() {
		return errShuttingDown
	}
	err := node.SetMarkerFile(wrongLinkMarkerPath(f.m.Config.Dir), on)
	if err == nil {
		f.m.Reboot(machineapi.RebootRequest_DEFAULT)
	}
	return err
}

// changeAddress replaces the node's primary address. As on Talos, etcd advertises the new address, while
// kube-apiserver keeps advertising the old address.
func (f *faultInjector) changeAddress(ctx context.Context, _ node.FaultArgs) error {
	now := f.m.Config.ReplacementAddr()
	if err := f.replaceAddress(f.m.Config.Addr, now); err != nil {
		return err
	}
	return f.m.etcd.SetPeerAddress(ctx, new(now.Addr()))
}

func (f *faultInjector) restoreAddress(ctx context.Context, _ node.FaultArgs) error {
	if err := f.replaceAddress(f.m.Config.ReplacementAddr(), f.m.Config.Addr); err != nil {
		return err
	}
	return f.m.etcd.SetPeerAddress(ctx, nil)
}

// replaceAddress replaces an address on the primary interface. It then restores the default routes, which the
// kernel deletes along with the old address.
func (f *faultInjector) replaceAddress(old, now netip.Prefix) error {
	link, err := netlink.LinkByName(f.m.Config.Link)
	if err != nil {
		return fmt.Errorf("link %s: %w", f.m.Config.Link, err)
	}
	if err := netlink.AddrDel(link, netns.ToNetlinkAddr(old)); err != nil && !errors.Is(err, unix.EADDRNOTAVAIL) {
		return fmt.Errorf("remove %v: %w", old, err)
	}
	if err := netlink.AddrAdd(link, netns.ToNetlinkAddr(now)); err != nil && !errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("add %v: %w", now, err)
	}
	return addDefaultRoutes(f.m.Config)
}

// duplicateHostname puts another node's hostname into the machine configuration. As on Talos, the etcd member keeps its
// name until etcd restarts. The lab does not rename the Kubernetes Node.
func (f *faultInjector) duplicateHostname(ctx context.Context, args node.FaultArgs) error {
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
	return f.editHostname(ctx, name)
}

func (f *faultInjector) undoDuplicateHostname(ctx context.Context, _ node.FaultArgs) error {
	return f.editHostname(ctx, f.m.Config.Name)
}

func (f *faultInjector) editHostname(ctx context.Context, name string) error {
	return f.m.editConfig(ctx, func(cfg talosconfig.Provider) (talosconfig.Provider, error) { return node.WithHostname(cfg, name) })
}

func (f *faultInjector) changeHostname(_ context.Context, args node.FaultArgs) error {
	return f.m.setHostname(cmp.Or(args["to"], f.m.Config.Name+"-renamed"))
}

func (f *faultInjector) restoreHostname(context.Context, node.FaultArgs) error {
	f.m.configMu.Lock()
	defer f.m.configMu.Unlock()
	return f.m.setHostname(f.m.configuredHostname())
}

// setHostname sets the hostname and restarts the VIP operators, which campaign with the hostname.
func (m *machine) setHostname(name string) error {
	if err := unix.Sethostname([]byte(name)); err != nil {
		return fmt.Errorf("failed to set the hostname: %w", err)
	}
	m.State.PublishHostname(name)
	m.State.ChangeEtcdSpec(func(s *etcd.SpecSpec) { s.Name = name })
	m.operators.restart()
	return nil
}
