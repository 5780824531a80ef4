package node

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"
)

// APIServerSettings are the parts of a machine configuration whose change restarts the kube-apiserver.
type APIServerSettings struct {
	// Endpoint is the cluster endpoint, which is also the default issuer and audience of service account tokens.
	Endpoint string
	// Names are the hosts in the serving certificate, besides the node's own.
	Names []string
	Args  Args
}

// APIServerSettingsOf returns the kube-apiserver settings in a machine configuration.
func APIServerSettingsOf(cfg config.Provider) APIServerSettings {
	endpoint := cfg.Cluster().Endpoint()
	names := append([]string{endpoint.Hostname()}, cfg.Cluster().CertSANs()...)
	slices.Sort(names)
	return APIServerSettings{Endpoint: endpoint.String(), Names: slices.Compact(names), Args: cfg.Cluster().APIServer().ExtraArgs()}
}

// Equal reports whether both settings result in the same static pod.
func (s APIServerSettings) Equal(other APIServerSettings) bool {
	return s.Endpoint == other.Endpoint && slices.Equal(s.Names, other.Names) && s.Args.Equal(other.Args)
}

// VIPsOf returns the VIPs of both configuration styles. Every deviceSelector matches all NICs.
func VIPsOf(cfg config.Provider, release Release) (vips []VIP) {
	add := func(address, link string) {
		addr, _ := netip.ParseAddr(address) // see ValidateAddresses
		if !release.HasChange(Documents) {  // an interface has one operator, and the last entry wins
			vips = slices.DeleteFunc(vips, func(vip VIP) bool { return vip.Link == link })
		}
		vips = append(vips, VIP{Addr: addr, Link: link})
	}
	for _, device := range cfg.Machine().Network().Devices() {
		if shared := device.VIPConfig(); shared != nil {
			add(shared.IP(), device.Interface())
		}
		for _, vlan := range device.Vlans() {
			if shared := vlan.VIPConfig(); shared != nil {
				add(shared.IP(), fmt.Sprintf("%s.%d", device.Interface(), vlan.ID()))
			}
		}
	}
	for _, shared := range cfg.NetworkVirtualIPConfigs() {
		add(shared.Name(), shared.Link())
	}
	return vips
}

// VIPAddresses returns the distinct addresses of the VIPs.
func VIPAddresses(vips []VIP) []string {
	list := make([]string, 0, len(vips))
	for _, vip := range vips {
		if addr := vip.Addr.String(); !slices.Contains(list, addr) {
			list = append(list, addr)
		}
	}
	return list
}

// ValidateAddresses rejects an endpoint or a VIP that the Talos release would reject.
func ValidateAddresses(cfg config.Provider, release Release) error {
	if controlPlane := cfg.RawV1Alpha1().ClusterConfig.ControlPlane; controlPlane == nil || controlPlane.Endpoint == nil {
		return errors.New("cluster controlplane endpoint is required")
	}
	if len(cfg.NetworkVirtualIPConfigs()) > 0 && !release.HasChange(Documents) {
		return errors.New("VIP documents require Talos v1.12 or later")
	}
	if slices.ContainsFunc(VIPsOf(cfg, release), func(vip VIP) bool { return !vip.Addr.IsValid() }) {
		return errors.New("a VIP must be a valid IP address")
	}
	return nil
}
