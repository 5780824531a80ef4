//go:build linux

package machined

import (
	"cmp"
	"errors"
	"slices"

	talosconfig "github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// networkSettings are the parts of a machine configuration that differ from the node's place in the lab.
type networkSettings struct {
	hostname  string // "" for the node's name
	addresses []node.StaticAddress
}

// configureHostname applies a change of the configured hostname. Other changes keep the hostname of the fault "rename".
func (m *machine) configureHostname(cfg talosconfig.Provider) error {
	hostname := cmp.Or(node.HostnameOf(cfg), m.Config.Name)
	if hostname == m.configuredHostname() {
		return nil
	}
	m.network.hostname = hostname
	return m.setHostname(hostname)
}

// configuredHostname requires the caller to hold configMu.
func (m *machine) configuredHostname() string { return cmp.Or(m.network.hostname, m.Config.Name) }

// configureAddresses adds and removes static addresses. The node always keeps the addresses that the lab gave it.
func (m *machine) configureAddresses(cfg talosconfig.Provider) error {
	wanted := slices.DeleteFunc(node.StaticAddressesOf(cfg), func(a node.StaticAddress) bool {
		isAdditional := func(l node.Link) bool { return l.Name == a.Link && !slices.Contains(l.Addrs, a.Prefix) }
		return !slices.ContainsFunc(m.Config.AllLinks(), isAdditional)
	})
	m.owned.mu.Lock()
	defer m.owned.mu.Unlock()
	var errs []error
	for _, a := range m.network.addresses {
		if !slices.Contains(wanted, a) {
			m.State.RemoveAddressSpec(a.Link, a.Prefix, network.ConfigMachineConfiguration)
			errs = append(errs, m.removeAddress(a.Link, a.Prefix))
		}
	}
	for _, a := range wanted {
		errs = append(errs, m.applyAddressChange(a.Link, a.Prefix, truth.AddressAdded, netlink.AddrAdd, unix.EEXIST))
		m.State.PublishAddressSpec(a.Link, a.Prefix, network.ConfigMachineConfiguration)
	}
	m.network.addresses = wanted
	return errors.Join(errs...)
}
