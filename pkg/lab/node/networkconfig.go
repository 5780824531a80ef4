//go:build linux

package node

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	confdoc "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/types/network"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
	"github.com/siderolabs/talos/pkg/machinery/nethelpers"
)

// StaticAddress is an address that a machine configuration assigns to an interface.
type StaticAddress struct {
	Link   string
	Prefix netip.Prefix
}

// HostnameOf returns the configured hostname without its domain, or "" if none is configured.
func HostnameOf(cfg config.Provider) string {
	hostname, _, _ := strings.Cut(cfg.NetworkHostnameConfig().Hostname(), ".")
	return hostname
}

// StaticAddressesOf returns the static addresses of both configuration styles.
func StaticAddressesOf(cfg config.Provider) (addresses []StaticAddress) {
	for link, lists := range legacyAddressLists(cfg.RawV1Alpha1()) {
		for _, list := range lists {
			for _, text := range *list {
				if prefix, err := netip.ParsePrefix(text); err == nil {
					addresses = append(addresses, StaticAddress{Link: link, Prefix: prefix})
				}
			}
		}
	}
	for _, link := range cfg.NetworkCommonLinkConfigs() {
		for _, a := range link.Addresses() {
			addresses = append(addresses, StaticAddress{Link: link.Name(), Prefix: a.Address()})
		}
	}
	return addresses
}

// legacyAddressLists returns the address lists of machine.network.interfaces by interface name.
func legacyAddressLists(main *v1alpha1.Config) map[string][]*[]string {
	lists := map[string][]*[]string{}
	if settings := main.MachineConfig.MachineNetwork; settings != nil { //nolint:staticcheck // which older versions need
		for _, device := range settings.NetworkInterfaces { //nolint:staticcheck // which older versions need
			lists[device.DeviceInterface] = append(lists[device.DeviceInterface], &device.DeviceAddresses)
			for _, vlan := range device.DeviceVlans {
				name := fmt.Sprintf("%s.%d", device.DeviceInterface, vlan.VlanID)
				lists[name] = append(lists[name], &vlan.VlanAddresses)
			}
		}
	}
	return lists
}

// WithHostname returns a copy of a machine configuration with another hostname.
func WithHostname(cfg config.Provider, hostname string) (config.Provider, error) {
	return editFirstDocument(cfg, "a hostname", func(doc confdoc.Document) bool {
		switch doc := doc.(type) {
		case *network.HostnameConfigV1Alpha1:
			doc.ConfigAuto, doc.ConfigHostname = new(nethelpers.AutoHostnameKindOff), hostname
			return true
		case *v1alpha1.Config:
			if doc.Hostname() != "" {
				doc.MachineConfig.MachineNetwork.NetworkHostname = hostname //nolint:staticcheck // which older versions need
				return true
			}
		}
		return false
	})
}

// WithStaticAddress returns a copy of a machine configuration with or without an address.
func WithStaticAddress(cfg config.Provider, address StaticAddress, isPresent bool) (config.Provider, error) {
	editLink := func(name string, link *network.CommonLinkConfig) bool {
		if name == address.Link {
			link.LinkAddresses = setPresence(link.LinkAddresses, network.AddressConfig{AddressAddress: address.Prefix}, isPresent)
		}
		return name == address.Link
	}
	return editFirstDocument(cfg, "interface "+address.Link, func(doc confdoc.Document) bool {
		switch doc := doc.(type) {
		case *network.LinkConfigV1Alpha1:
			return editLink(doc.Name(), &doc.CommonLinkConfig)
		case *network.VLANConfigV1Alpha1:
			return editLink(doc.Name(), &doc.CommonLinkConfig)
		case *v1alpha1.Config:
			if lists := legacyAddressLists(doc)[address.Link]; len(lists) > 0 {
				*lists[0] = setPresence(*lists[0], address.Prefix.String(), isPresent)
				return true
			}
		}
		return false
	})
}

func setPresence[T comparable](list []T, item T, isPresent bool) []T {
	list = slices.DeleteFunc(list, func(other T) bool { return other == item })
	if isPresent {
		list = append(list, item)
	}
	return list
}

// editFirstDocument calls edit for a copy of each document, until edit reports that the document has the setting.
func editFirstDocument(cfg config.Provider, setting string, edit func(confdoc.Document) bool) (config.Provider, error) {
	docs := cfg.Clone().Documents()
	if !slices.ContainsFunc(docs, edit) {
		return nil, fmt.Errorf("the machine configuration does not configure %s", setting)
	}
	return assemble(docs)
}
