// Package node describes an emulated Talos node: its configuration, its Talos release, its faults, and the
// orders that the supervisor sends to the node's init process (package machined).
package node

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/siderolabs/talos/pkg/machinery/constants"
)

// Exit codes of a machine process, which determine what the supervisor does next. Any other exit code is
// treated as a crash, and the machine stays off.
const (
	ExitReboot   = 10 // boot again after the boot time
	ExitPowerOff = 11 // stay off
	ExitReset    = 12 // like ExitReboot, but the etcd data has been wiped
)

// Config is the configuration of an emulated node. The supervisor writes it to a JSON file and passes the
// path on the machine's command line.
type Config struct {
	Cluster string `json:"cluster"`
	Name    string `json:"name"` // hostname, such as cp-1
	// Worker is true for a worker node, which runs neither etcd nor kube-apiserver.
	Worker bool `json:"worker,omitempty"`
	// Addr is the node's primary address and prefix length. Other nodes connect to this address. Link is the
	// name of the interface that has Addr.
	Addr netip.Prefix `json:"addr"`
	Link string       `json:"link"`
	// Links lists all interfaces. The supervisor moves them into the machine's network namespace, and the
	// machine configures them. If Links is empty, the node has a single interface, Link, with the address
	// Addr.
	Links []Link `json:"links,omitempty"`
	// Gateways lists the default gateways, one per address family.
	Gateways []netip.Addr `json:"gateways,omitempty"`
	// VIPs lists the VIPs that are configured on this node. AllVIPs lists every VIP in the cluster.
	VIPs    []VIP        `json:"vips"`
	AllVIPs []netip.Addr `json:"allVIPs"`
	// Peers lists all control plane nodes, which can include this node.
	Peers []Peer `json:"peers"`
	// Workers lists all worker nodes, which can include this node.
	Workers []Peer `json:"workers,omitempty"`
	// LeaseTTL is the TTL of the VIP election lease, in whole seconds. Talos uses 60s.
	LeaseTTL time.Duration `json:"leaseTTL"`
	// HCloudCall is the latency of each emulated Hetzner Cloud API call. Zero means that the node announces
	// its VIPs itself.
	HCloudCall time.Duration `json:"hcloudCall,omitempty"`
	// VIPTraffic makes the node send packets from the VIPs that it owns.
	VIPTraffic bool `json:"vipTraffic,omitempty"`
	// TalosTiming enables the delays of a real Talos node. The first etcd health check runs after 5s, and
	// static pod statuses are refreshed every 15s.
	TalosTiming       bool   `json:"talosTiming"`
	TalosVersion      string `json:"talosVersion"`      // for example, v1.13.9
	KubernetesVersion string `json:"kubernetesVersion"` // for example, v1.36.3
	// ConfigStyle is StyleLegacy or StyleDocuments. The default is StyleDocuments if the release supports it.
	ConfigStyle string `json:"configStyle,omitempty"`
	// EtcdArgs holds extra etcd arguments by name, as in etcd.Config.
	EtcdArgs map[string]string `json:"etcdArgs,omitempty"`
	// EtcdListenSubnets restricts the addresses on which etcd listens. See EtcdListenAddrs.
	EtcdListenSubnets bool `json:"etcdListenSubnets,omitempty"`
	// APIServerPort is the port of every kube-apiserver and of the cluster endpoint. Zero selects the Talos
	// default. See APIPort.
	APIServerPort uint16 `json:"apiServerPort,omitempty"`
	// APIServerStartTime is how long the emulated kube-apiserver takes to become ready, except at its first
	// start in the first boot.
	APIServerStartTime time.Duration `json:"apiServerStartTime,omitempty"`
	// KubeletDelay is the longest time until the kubelet stops a changed static pod. Zero selects the real delay.
	KubeletDelay time.Duration `json:"kubeletDelay,omitempty"`
	// UpgradeTime is how long an upgrade takes to install its image.
	UpgradeTime time.Duration `json:"upgradeTime,omitempty"`
	// Schematic is the schematic ID of the image that the node booted, if the image has one.
	Schematic string `json:"-"`
	// InitialTalosVersion is the version with which the lab started. TalosVersion differs after an upgrade.
	InitialTalosVersion string `json:"-"`
	// FirstBoot is true during the boot that starts the lab.
	FirstBoot bool `json:"-"`
	// Clock is the clock offset for this boot, copied from the first Order.
	Clock time.Duration `json:"-"`
	// NoKubePrism disables KubePrism in the machine configuration.
	NoKubePrism bool `json:"noKubePrism,omitempty"`
	// Endpoint is the host of the cluster endpoint. The default is the first VIP.
	Endpoint string `json:"endpoint,omitempty"`
	// KubeAPIServer is the path of a real kube-apiserver binary. If it is empty, the node runs an emulated
	// kube-apiserver.
	KubeAPIServer string `json:"kubeAPIServer,omitempty"`
	// Agent is the path of the vipctl binary that runs as the node's agent. If it is empty, no agent runs.
	// AgentCapabilities grants the agent all Linux capabilities on the node.
	Agent             string `json:"agent,omitempty"`
	AgentCapabilities bool   `json:"agentCapabilities,omitempty"`
	// AgentResetConnections runs the agent with --reset-connections.
	AgentResetConnections bool `json:"agentResetConnections,omitempty"`
	// Dir is the directory that serves as the node's disk. It persists across power cycles.
	Dir string `json:"dir"`
	// Secrets is the path of the cluster's secrets bundle.
	Secrets string `json:"secrets"`
	// EtcdVersions is the path of the file in which the nodes agree on etcd's cluster version. The default is a
	// file on the node's own disk.
	EtcdVersions string `json:"etcdVersions,omitempty"`
}

// VIP is a virtual IP in a node's machine configuration. As on Talos, the configured interface does not have
// to exist.
type VIP struct {
	Addr netip.Addr `json:"addr"`
	// Link is the interface name. It is empty if a deviceSelector matches every NIC, in which case one VIP
	// operator runs per NIC.
	Link string `json:"link"`
}

// Machine configuration styles.
const (
	// StyleLegacy uses machine.network.interfaces[].vip, with one VIP per link.
	StyleLegacy = "legacy"
	// StyleDocuments uses one Layer2VIPConfig document per VIP. It requires Talos v1.12 or later.
	StyleDocuments = "documents"
)

// Link is a network interface of a node and its addresses, excluding VIPs.
type Link struct {
	Name  string         `json:"name"`
	Addrs []netip.Prefix `json:"addrs"` // IPv4 addresses precede IPv6 addresses
	// VLAN is the VLAN ID, or 0 if the interface is not a VLAN. The parent of a VLAN is the node's primary
	// interface.
	VLAN uint16 `json:"vlan,omitempty"`
	// AltNames lists the alternative interface names that udev would assign.
	AltNames []string `json:"altNames,omitempty"`
}

// HardwareIDs returns the machine's SMBIOS UUID and serial number. Both are stable across reboots.
func (c Config) HardwareIDs() (systemUUID, serial string) {
	id := uuid.NewSHA1(uuid.NameSpaceOID, []byte(c.NodeID()))
	return id.String(), fmt.Sprintf("LAB%X", id[:4])
}

// NodeID returns the node's Talos identity, which is stable across reboots.
func (c Config) NodeID() string { return NodeID(c.Cluster, c.Name) }

// NodeID derives a Talos node identity from a cluster name and a node name.
func NodeID(cluster, name string) string {
	sum := sha256.Sum256([]byte(cluster + "/" + name))
	return strings.TrimRight(base64.URLEncoding.EncodeToString(sum[:]), "=")
}

// AllLinks returns the node's interfaces. If Links is empty, it returns a single interface built from Link
// and Addr.
func (c Config) AllLinks() []Link {
	if len(c.Links) == 0 {
		return []Link{{Name: c.Link, Addrs: []netip.Prefix{c.Addr}}}
	}
	return c.Links
}

// APIPort returns the port of the kube-apiservers.
func (c Config) APIPort() uint16 { return cmp.Or(c.APIServerPort, constants.DefaultControlPlanePort) }

// APIServerAddr returns the address and the port of the node's own kube-apiserver.
func (c Config) APIServerAddr() netip.AddrPort { return netip.AddrPortFrom(c.Addr.Addr(), c.APIPort()) }

// EtcdListenAddrs returns the addresses on which etcd listens for clients (Talos v1.12.1
// internal/app/machined/pkg/controllers/etcd/spec.go). By default, etcd listens on the wildcard address. With
// EtcdListenSubnets, etcd listens on a loopback address and on the node's addresses in its primary subnet.
func (c Config) EtcdListenAddrs() (all []netip.Addr) {
	everywhere, loopback := netip.IPv4Unspecified(), netip.AddrFrom4([4]byte{127, 0, 0, 1})
	if !c.HasChange(etcdAtIPv4) && slices.ContainsFunc(c.Addrs(), netip.Addr.Is6) {
		everywhere, loopback = netip.IPv6Unspecified(), netip.IPv6Loopback()
	}
	if !c.EtcdListenSubnets {
		return []netip.Addr{everywhere}
	}
	own := slices.DeleteFunc(c.Addrs(), func(a netip.Addr) bool { return !c.Addr.Contains(a) })
	return append([]netip.Addr{loopback}, own...)
}

// EtcdLoopbackAddr returns the loopback address that local clients use to connect to etcd. Real Talos resolves
// localhost instead.
func (c Config) EtcdLoopbackAddr() netip.Addr {
	if at := c.EtcdListenAddrs()[0]; at.IsLoopback() {
		return at
	}
	return netip.AddrFrom4([4]byte{127, 0, 0, 1})
}

// movedAddressOffset is added to the last octet of the node's address by the new-address fault.
const movedAddressOffset = 150

// ReplacementAddr returns the address that replaces Addr while the new-address fault is active.
func (c Config) ReplacementAddr() netip.Prefix {
	b := c.Addr.Addr().AsSlice()
	b[len(b)-1] += movedAddressOffset
	addr, _ := netip.AddrFromSlice(b)
	return netip.PrefixFrom(addr, c.Addr.Bits())
}

// Addrs returns the node's addresses on all interfaces, starting with Addr. VIPs are not included.
func (c Config) Addrs() []netip.Addr {
	all := []netip.Addr{c.Addr.Addr()}
	for _, l := range c.AllLinks() {
		for _, p := range l.Addrs {
			if p != c.Addr {
				all = append(all, p.Addr())
			}
		}
	}
	return all
}

// ResolveLinkName resolves the interface name in a VIP's configuration. On releases that support alternative
// names, it maps an alternative name to the primary name. Other names are returned unchanged.
func (r Release) ResolveLinkName(name string, links []Link) string {
	for _, l := range links {
		if r.HasChange(altNames) && slices.Contains(l.AltNames, name) {
			return l.Name
		}
	}
	return name
}

// WithResolvedVIPLinks returns a copy of the configuration in which every VIP refers to a single interface by
// its primary name. A VIP whose deviceSelector matches every NIC is expanded into one entry per NIC.
func (c Config) WithResolvedVIPLinks() Config {
	release, _ := ParseRelease(c.TalosVersion)
	var vips []VIP
	for _, vip := range c.VIPs {
		if vip.Link != "" {
			vips = append(vips, VIP{vip.Addr, release.ResolveLinkName(vip.Link, c.AllLinks())})
			continue
		}
		for _, l := range c.AllLinks() {
			if l.VLAN == 0 {
				vips = append(vips, VIP{vip.Addr, l.Name})
			}
		}
	}
	c.VIPs = vips
	return c
}

// LinkForAddr returns the interface for an address. It prefers the first interface on which the address is
// configured as a VIP, then the first interface whose subnet contains the address, and finally the primary
// interface.
func (c Config) LinkForAddr(addr netip.Addr) string {
	for _, vip := range c.VIPs {
		if vip.Addr == addr {
			return vip.Link
		}
	}
	for _, l := range c.AllLinks() {
		if slices.ContainsFunc(l.Addrs, func(p netip.Prefix) bool { return p.Contains(addr) }) {
			return l.Name
		}
	}
	return c.Link
}

// Peer is the name and address of a node in the lab.
type Peer struct {
	Name string     `json:"name"`
	Addr netip.Addr `json:"addr"`
	// IsSpare is true for a node that is not in the initial etcd cluster.
	IsSpare bool `json:"isSpare,omitempty"`
}

// Order is a request from the supervisor to a running machine, sent as a line of JSON on the control socket.
// The machine responds to each Order with a Reply.
type Order struct {
	ID int `json:"id"`
	// LinkReady reports that the links are in the machine's network namespace. It is the first order after power-on.
	LinkReady bool `json:"linkReady,omitempty"`
	// Clock is the machine's clock offset for this boot. It is sent with LinkReady. A positive offset puts
	// the clock ahead.
	Clock time.Duration `json:"clock,omitempty"`
	// Fault is the name of a fault. The machine injects the fault if On is true, and undoes the fault
	// otherwise.
	Fault string            `json:"fault,omitempty"`
	On    bool              `json:"on,omitempty"`
	Args  map[string]string `json:"args,omitempty"`
	// ACPI emulates a press of the power button, which Talos treats as a forced shutdown.
	ACPI bool `json:"acpi,omitempty"`
}

// FaultTimeout limits how long a machine tries to inject or undo a fault. It allows for a change of the etcd
// membership while another node boots: etcd rejects the change until all members have been connected for 5s.
const FaultTimeout = 30 * time.Second

// Reply is the response to the Order with the same ID.
type Reply struct {
	ID    int    `json:"id"`
	Error string `json:"error,omitempty"`
}
