//go:build linux

package node

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	confdoc "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/container"
	"github.com/siderolabs/talos/pkg/machinery/config/encoder"
	"github.com/siderolabs/talos/pkg/machinery/config/generate"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	machinetype "github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/siderolabs/talos/pkg/machinery/config/types/network"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/nethelpers"
)

// installDisk is required in the configuration of a bare-metal machine. The lab's nodes do not install anything.
const installDisk = "/dev/vda"

// HCloudToken is a placeholder for the Hetzner Cloud API token. The lab never calls that API.
const HCloudToken = "token-of-the-lab"

// MachineConfig returns the node's machine configuration. It is equivalent to the output of "talosctl gen
// config" for the node's release and the cluster's secrets, plus the node's network settings.
func MachineConfig(cfg Config, bundle *secrets.Bundle) (config.Provider, error) {
	cfg = cfg.AsConfigured()
	docs, err := generateBaseDocuments(cfg, bundle)
	if err != nil {
		return nil, fmt.Errorf("failed to generate the machine configuration: %w", err)
	}
	main := docs[0].(*v1alpha1.Config)
	// kube-proxy and CoreDNS do not run on the lab's nodes.
	main.ClusterConfig.ProxyConfig = &v1alpha1.ProxyConfig{Disabled: new(true)}
	main.ClusterConfig.CoreDNSConfig = &v1alpha1.CoreDNS{CoreDNSDisabled: new(true)}
	if port := cfg.APIPort(); port != constants.DefaultControlPlanePort && !cfg.Worker {
		main.ClusterConfig.ControlPlane.LocalAPIServerPort = int(port)
	}
	if cfg.EtcdListenSubnets && !cfg.Worker {
		main.ClusterConfig.EtcdConfig.EtcdListenSubnets = []string{cfg.Addr.Masked().String()}
	}
	if len(cfg.EtcdArgs) > 0 && !cfg.Worker {
		main.ClusterConfig.EtcdConfig.EtcdExtraArgs = v1alpha1.Args{}
		for name, value := range cfg.EtcdArgs {
			main.ClusterConfig.EtcdConfig.EtcdExtraArgs[name] = v1alpha1.NewArgValue(value, nil)
		}
	}
	if cfg.NoKubePrism {
		main.MachineConfig.MachineFeatures.KubePrismSupport = &v1alpha1.KubePrism{ServerEnabled: new(false)}
	}
	// Remove the generated hostname document, which would make Talos pick a hostname automatically.
	docs = slices.DeleteFunc(docs, func(d confdoc.Document) bool { return d.Kind() == network.HostnameKind })
	if configStyle(cfg) == StyleLegacy {
		setLegacyNetwork(main.MachineConfig, cfg)
	} else {
		docs = append(docs, networkDocuments(cfg)...)
	}
	if cfg.HasChange(EtcdDocuments) && configStyle(cfg) != StyleLegacy {
		if !cfg.Worker {
			docs = append(docs, newEtcdDocuments(main.ClusterConfig.EtcdConfig)...)
		}
		main.ClusterConfig.EtcdConfig = nil
	}
	return assemble(docs)
}

// assemble returns the machine configuration that consists of the documents.
func assemble(docs []confdoc.Document) (config.Provider, error) {
	provider, err := container.New(docs...)
	if err != nil {
		return nil, fmt.Errorf("failed to assemble the machine configuration: %w", err)
	}
	text, err := provider.EncodeBytes(encoder.WithComments(encoder.CommentsDisabled))
	if err != nil {
		return nil, fmt.Errorf("failed to encode the machine configuration: %w", err)
	}
	return container.NewReadonly(text, docs...)
}

// MachineType returns the Talos machine type for a worker or a control plane node.
func MachineType(worker bool) machinetype.Type {
	if worker {
		return machinetype.TypeWorker
	}
	return machinetype.TypeControlPlane
}

// configStyle returns the configured style, or by default the newest style that the Talos release supports.
func configStyle(cfg Config) string {
	if cfg.ConfigStyle != "" {
		return cfg.ConfigStyle
	}
	if !cfg.HasChange(Documents) {
		return StyleLegacy
	}
	return StyleDocuments
}

// generateBaseDocuments returns the configuration documents without the node's network settings. The v1alpha1
// document is first.
func generateBaseDocuments(cfg Config, bundle *secrets.Bundle) ([]confdoc.Document, error) {
	contract, err := config.ParseContractFromVersion(cfg.TalosVersion)
	if err != nil {
		contract = config.TalosVersionCurrent
	}
	input, err := generate.NewInput(cfg.Cluster, cfg.EndpointURL(), strings.TrimPrefix(cfg.KubernetesVersion, "v"),
		generate.WithSecretsBundle(bundle), generate.WithVersionContract(contract), generate.WithEndpointList(cfg.ControlPlaneAddrs()),
		generate.WithInstallDisk(installDisk),
		generate.WithClusterCNIConfig(&v1alpha1.CNIConfig{CNIName: constants.NoneCNI}),
		generate.WithInstallImage("ghcr.io/siderolabs/installer:"+cfg.TalosVersion))
	if err != nil {
		return nil, err
	}
	provider, err := input.Config(MachineType(cfg.Worker))
	if err != nil {
		return nil, err
	}
	return provider.Documents(), nil
}

// ControlPlaneAddrs returns the addresses of the control plane nodes.
func (c Config) ControlPlaneAddrs() (hosts []string) {
	for _, p := range c.Peers {
		hosts = append(hosts, p.Addr.String())
	}
	return hosts
}

// EndpointHost returns the host of the cluster endpoint. The default is the first VIP, or the node's own
// address if the cluster has no VIP.
func (c Config) EndpointHost() string {
	switch {
	case c.Endpoint != "":
		return c.Endpoint
	case len(c.AllVIPs) > 0:
		return c.AllVIPs[0].String()
	}
	return c.Addr.Addr().String()
}

// EndpointURL returns the URL of the cluster's endpoint.
func (c Config) EndpointURL() string {
	return "https://" + net.JoinHostPort(c.EndpointHost(), strconv.Itoa(int(c.APIPort())))
}

// setLegacyNetwork writes the node's network settings to machine.network. VLANs are nested under their parent
// interface. An interface or VLAN entry holds only one VIP, so each additional VIP gets another entry for the
// same interface.
func setLegacyNetwork(m *v1alpha1.MachineConfig, cfg Config) {
	own := &v1alpha1.Device{DeviceInterface: cfg.Link}
	devices := v1alpha1.NetworkDeviceList{own}
	free := map[string]**v1alpha1.DeviceVIPConfig{cfg.Link: &own.DeviceVIPConfig}
	for _, l := range cfg.AllLinks() {
		switch {
		case l.Name == cfg.Link:
			own.DeviceAddresses = prefixStrings(l.Addrs)
		case l.VLAN != 0:
			vlan := &v1alpha1.Vlan{VlanID: l.VLAN, VlanAddresses: prefixStrings(l.Addrs)}
			own.DeviceVlans, free[l.Name] = append(own.DeviceVlans, vlan), &vlan.VlanVIP
		default:
			device := &v1alpha1.Device{DeviceInterface: l.Name, DeviceAddresses: prefixStrings(l.Addrs)}
			devices, free[l.Name] = append(devices, device), &device.DeviceVIPConfig
		}
	}
	for _, vip := range cfg.VIPs {
		shared := &v1alpha1.DeviceVIPConfig{SharedIP: vip.Addr.String()}
		if cfg.HCloudCall > 0 {
			shared.HCloudConfig = &v1alpha1.VIPHCloudConfig{HCloudAPIToken: HCloudToken}
		}
		if vip.Link == "" {
			devices = append(devices, &v1alpha1.Device{
				DeviceSelector: &v1alpha1.NetworkDeviceSelector{NetworkDevicePhysical: new(true)}, DeviceVIPConfig: shared,
			})
			continue
		}
		if place := free[vip.Link]; place != nil && *place == nil {
			*place = shared
			continue
		}
		devices = append(devices, &v1alpha1.Device{DeviceInterface: vip.Link, DeviceVIPConfig: shared})
	}
	for _, gateway := range cfg.Gateways {
		own.DeviceRoutes = append(own.DeviceRoutes, &v1alpha1.Route{RouteGateway: gateway.String()})
	}
	m.MachineNetwork = &v1alpha1.NetworkConfig{NetworkHostname: cfg.Name, NetworkInterfaces: devices} //nolint:staticcheck // which older versions need
}

func prefixStrings(list []netip.Prefix) []string {
	var text []string
	for _, p := range list {
		text = append(text, p.String())
	}
	return text
}

// networkDocuments returns the node's network settings as configuration documents.
func networkDocuments(cfg Config) []confdoc.Document {
	hostname := network.NewHostnameConfigV1Alpha1()
	hostname.ConfigAuto, hostname.ConfigHostname = new(nethelpers.AutoHostnameKindOff), cfg.Name
	docs := []confdoc.Document{hostname}
	for _, l := range cfg.AllLinks() {
		var common network.CommonLinkConfig
		for _, p := range l.Addrs {
			common.LinkAddresses = append(common.LinkAddresses, network.AddressConfig{AddressAddress: p})
		}
		if l.VLAN != 0 {
			vlan := network.NewVLANConfigV1Alpha1(l.Name)
			vlan.VLANIDConfig, vlan.ParentLinkConfig, vlan.CommonLinkConfig = l.VLAN, cfg.Link, common
			docs = append(docs, vlan)
			continue
		}
		if l.Name == cfg.Link {
			for _, gateway := range cfg.Gateways {
				common.LinkRoutes = append(common.LinkRoutes, network.RouteConfig{RouteGateway: network.Addr{Addr: gateway}})
			}
		}
		link := network.NewLinkConfigV1Alpha1(l.Name)
		link.CommonLinkConfig = common
		docs = append(docs, link)
	}
	for _, vip := range cfg.VIPs {
		if cfg.HCloudCall > 0 {
			shared := network.NewHCloudVIPConfigV1Alpha1(vip.Addr.String())
			shared.LinkName, shared.APIToken = vip.Link, HCloudToken
			docs = append(docs, shared)
			continue
		}
		shared := network.NewLayer2VIPConfigV1Alpha1(vip.Addr.String())
		shared.LinkName = vip.Link
		docs = append(docs, shared)
	}
	return docs
}
