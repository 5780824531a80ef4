// Package model represents machine configurations independently of their file format, and groups them into clusters.
//
// A talconfig.yaml, topf.yaml or Omni template defines one cluster. Other files are grouped by cluster ID, endpoint, VIP
// or directory, and two directories that configure the same machines are checked separately. A patch that sets a
// hostname or an address applies to a single machine. Two kinds of files are not machines of a cluster: a worker.yaml
// with the addresses and hostname of the adjacent controlplane.yaml, because "talosctl gen config" always writes both,
// and a configuration in another directory with another endpoint and a placeholder for the cluster ID.
//
// A configuration is complete if it has a machine type, a CA and an endpoint, and no adjacent template. Only then is a
// missing setting an error. Nothing is inferred to be missing from a template that has blocks.
package model

import (
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/schema"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// SuggestsExternalAddress reports whether the settings include an ip= kernel argument, or a kernel argument or installer
// image that selects a platform that assigns addresses.
func SuggestsExternalAddress(settings []*tree.Node) bool {
	return slices.ContainsFunc(tree.AllScalars(settings), func(value *tree.Node) bool {
		platform, isArgument := strings.CutPrefix(value.Value, "talos.platform=")
		if !isArgument {
			platform, _ = ParseInstallerImage(value.Value)
		}
		return strings.HasPrefix(value.Value, "ip=") || IsCloudPlatform(platform)
	})
}

// IsCloudPlatform reports whether a platform is known and assigns addresses.
func IsCloudPlatform(platform string) bool { return platform != "" && platform != BareMetal }

// PrimaryAddresses returns the addresses at which other hosts reach the machine.
func (m *Machine) PrimaryAddresses() []Address {
	list := slices.Clone(m.ToolAddresses)
	for _, l := range m.PrimaryLinks() {
		list = append(list, l.Addresses...)
	}
	return list
}

// PrimaryLinks returns the links that have a VIP or a gateway. Other links may be private to the node, so
// they may use the same address on every node.
func (m *Machine) PrimaryLinks() (links []*Link) {
	for _, l := range m.Links {
		hasGateway := slices.ContainsFunc(l.Routes, func(r Route) bool { return r.At.Exists() })
		if l.HasVIP || hasGateway {
			links = append(links, l)
		}
	}
	return links
}

// Machine holds the address and VIP settings of a machine configuration, independent of the file format. A
// patch is also represented as a machine, with most settings unknown.
type Machine struct {
	Tool
	Name             string // the hostname, or else the file name
	Role             string // controlplane or worker; "" if unknown
	IsPatch          bool   // the machine type is not set, so the rest of the configuration is in another file
	TypeAt           *tree.Node
	Complete         bool   // no other file can add settings, so an absent setting is missing rather than unknown
	Validated        bool   // Talos validation has checked the entire configuration
	HasJSONPatch     bool   // a JSON patch may modify list items that are in another file
	HasUnreadParts   bool   // part of the configuration could not be read
	HasOmittedBlocks bool   // the unread parts include conditional blocks of a template
	IsPerNode        bool   // the configuration applies to one specific node
	clusterID        string // "" if unknown
	hasPlaceholderID bool
	Release          int  // minimum Talos 1.x minor version; 0 if unknown
	InstallerRelease int  // Talos 1.x minor version of the installer image; 0 if unknown
	Cloud            bool // the cloud platform may assign additional addresses
	// HasExternalAddress is true if the kernel command line or the platform may assign an address.
	HasExternalAddress bool
	// MayGetExternalAddress is true if HasExternalAddress holds for any configuration that may apply to the node.
	MayGetExternalAddress bool
	// ProvisioningFile is a nearby file of another tool, such as Terraform, that may assign the address, or "".
	ProvisioningFile string
	// DefaultDHCPOffAt is the first document that disables default DHCP on all links, or nil.
	DefaultDHCPOffAt *tree.Node

	At          *tree.Node // start of the configuration
	Location    string     // the directory or generator file that contains the cluster's machines
	Identifiers []IndexKey // the hostname and addresses that identify the machine
	Traits      traits     // set when the machine is assigned to a cluster
	Documents   []*tree.Node
	// IsFullyKnown is true if documents is the configuration that Talos receives. Otherwise, OwnSettings holds the
	// part that the user wrote.
	IsFullyKnown  bool
	OwnSettings   []*tree.Node
	Links         []*Link
	Aliases       []*tree.Node // the LinkAliasConfig documents
	VIPs          []*VIP
	ToolAddresses []Address // addresses that a tool connects to; one per node that shares this configuration

	Hostname, Endpoint          *tree.Node
	Subnets                     map[string][]*tree.Node // pod and service subnets, keyed by "pod subnet" and "service subnet"
	EtcdSubnets, KubeletSubnets *tree.Node              // subnets from which etcd and the kubelet select an address
	EtcdArgs                    *tree.Node
	Sysctls                     *tree.Node
	APIPort                     *tree.Node // kube-apiserver port; nil means the default, 6443
}

// BareMetal is the name of the only platform that does not assign addresses.
const BareMetal = "metal"

// The categories of network documents. Any link or DHCP document disables default DHCP on all links (see
// RunDefaultDHCPOperators in pkg/machinery/config/container in Talos).
const (
	LinkCategory = "link"
	DHCPCategory = "DHCP"
	vipCategory  = "VIP"
)

// DocumentCategories maps each kind of network document to its category.
var DocumentCategories = map[string]string{
	"LinkConfig": LinkCategory, "BondConfig": LinkCategory, "BridgeConfig": LinkCategory, "VLANConfig": LinkCategory,
	"DummyLinkConfig": LinkCategory, "WireguardConfig": LinkCategory, "VRFConfig": LinkCategory, "VethConfig": LinkCategory,
	"MacVLANConfig": LinkCategory, "VXLANConfig": LinkCategory,
	"DHCPv4Config": DHCPCategory, "DHCPv6Config": DHCPCategory,
	"Layer2VIPConfig": vipCategory, "HCloudVIPConfig": vipCategory,
}

// FileStem returns the name of a file without its directory and its last extension.
func FileStem(file string) string { return strings.TrimSuffix(path.Base(file), path.Ext(file)) }

// ReadMachine extracts a machine from the documents of a configuration that starts at the given node.
func ReadMachine(at *tree.Node, documents []*tree.Node) *Machine {
	m := &Machine{At: at, Documents: documents, Name: FileStem(at.File)}
	m.readSettings()
	for _, d := range documents {
		switch DocumentCategories[d.DocumentKind()] {
		case LinkCategory:
			l := m.findOrAddLink(d.TextAt("name"), d)
			l.VLAN = d.TextAt("vlanID")
			if d.DocumentKind() == "MacVLANConfig" {
				l.macVLANParent = d.TextAt("parent")
			}
			m.readLink(l, d)
			m.DefaultDHCPOffAt = m.DefaultDHCPOffAt.Or(d)
		case DHCPCategory:
			m.findOrAddLink(d.TextAt("name"), d).DHCP = true
			m.DefaultDHCPOffAt = m.DefaultDHCPOffAt.Or(d)
		}
		if d.DocumentKind() == "LinkAliasConfig" {
			m.Aliases = append(m.Aliases, d)
		}
	}
	for _, d := range documents {
		if DocumentCategories[d.DocumentKind()] == vipCategory {
			m.readVIPDocument(d)
		}
	}
	for _, l := range m.Links {
		for _, d := range m.Aliases {
			if l.MatchesAlias(d.TextAt("name")) {
				l.Alias, l.MAC = true, ExtractMAC(d.Get("selector", "match"))
			}
		}
		hasExactMAC := l.MAC != nil && !strings.Contains(l.MAC.Text(), "*")
		m.IsPerNode = m.IsPerNode || hasExactMAC || len(l.Addresses) > 0
	}
	if name := m.Hostname.KnownText(); name != "" {
		m.Name, m.IsPerNode = name, true
	}
	m.IsPatch = m.TypeAt.KnownText() == ""
	m.inferMachineType()
	return m
}

// inferMachineType infers the machine type of a single-node patch from its directory name, file name and hostname. A
// patch with a VIP is assumed to be for a control plane node unless a name suggests a worker.
func (m *Machine) inferMachineType() {
	if !m.IsPatch || !m.IsPerNode {
		return
	}
	m.Role = InferRoleFromName(path.Join(path.Base(path.Dir(m.At.File)), path.Base(m.At.File), m.Name))
	if m.Role == "" && len(m.VIPs) > 0 {
		m.Role = schema.ControlPlane
	}
}

// InferRoleFromName returns the machine type that a name suggests, or "".
func InferRoleFromName(name string) string {
	switch match := roleNamePattern().FindStringSubmatch(name); {
	case match == nil:
		return ""
	case match[1] != "":
		return schema.Worker
	}
	return schema.ControlPlane
}

// roleNamePattern matches common names for workers (first group) and control plane nodes.
var roleNamePattern = text.LazyRegexp(`(?i)(worker)|control|master|\bcp`)

var quotedMACPattern = text.LazyRegexp(`(?i)"((?:[0-9a-f]{2}:){5}[0-9a-f]{2})"`)

// ExtractMAC returns the MAC address in a link selector expression, or nil.
func ExtractMAC(match *tree.Node) *tree.Node {
	if groups := quotedMACPattern().FindStringSubmatch(match.RawText()); groups != nil {
		return tree.Scalar(match, groups[1])
	}
	return nil
}

// Document returns the first document of the given kind, or nil. The kind "" selects the legacy v1alpha1
// document.
func (m *Machine) Document(kind string) *tree.Node {
	return Find(m.Documents, func(d *tree.Node) bool { return d.DocumentKind() == kind })
}

// LegacySetting returns the value at a path in the legacy v1alpha1 document, or nil.
func (m *Machine) LegacySetting(path ...string) *tree.Node { return m.Document("").Get(path...) }

// Find returns the first item that satisfies the predicate, or nil.
func Find[T any](list []*T, is func(*T) bool) *T {
	for _, item := range list {
		if is(item) {
			return item
		}
	}
	return nil
}

// readSettings reads all settings except those in link and VIP documents. Up to Talos 1.11, all of these
// settings are in the legacy v1alpha1 document.
func (m *Machine) readSettings() {
	machine, cluster := m.LegacySetting("machine"), m.LegacySetting("cluster")
	m.TypeAt = machine.Get("type")
	switch strings.NewReplacer("-", "", "_", "", " ", "").Replace(strings.ToLower(m.TypeAt.Text())) { // checkMachineType reports a nonstandard spelling
	case schema.ControlPlane, "init", "master":
		m.Role = schema.ControlPlane
	case schema.Worker, "join":
		m.Role = schema.Worker
	}
	// Ignore an ID that SOPS has encrypted, because the ciphertext differs per file.
	id := m.Document("DiscoveryIdentityConfig").Get("clusterID").Or(cluster.Get("id"))
	m.clusterID = id.KnownText()
	m.hasPlaceholderID = id.HasPlaceholder() && !strings.HasPrefix(id.Text(), "ENC[")
	m.ClusterName = m.Document("KubeClusterConfig").Get("clusterName").Or(cluster.Get("clusterName")).KnownText()
	m.Hostname = m.Document("HostnameConfig").Get("hostname").Or(machine.Get("network", "hostname"))
	m.Endpoint = m.Document("KubeClusterConfig").Get("endpoint").Or(cluster.Get("controlPlane", "endpoint"))
	m.Complete = m.Role != "" && machine.Has("ca") && m.Endpoint.Exists() // Talos requires these settings, so a file without them is partial
	m.Subnets = make(map[string][]*tree.Node)
	for subnetKind, key := range map[string]string{"pod subnet": "podSubnets", "service subnet": "serviceSubnets"} {
		m.Subnets[subnetKind] = m.Document("KubeNetworkConfig").Get(key).Or(cluster.Get("network", key)).Items()
	}
	m.KubeletSubnets = m.Document("KubeNodeConfig").Get("nodeIP", "validSubnets").Or(machine.Get("kubelet", "nodeIP", "validSubnets"))
	if m.Role != schema.Worker {
		member, legacy := m.Document("EtcdMemberConfig"), cluster.Get("etcd")
		m.EtcdSubnets = member.Get("advertisedSubnets").Or(legacy.Get("advertisedSubnets")).Or(legacy.Get("subnet"))
		m.EtcdArgs = member.Get("extraArgs").Or(legacy.Get("extraArgs"))
	}
	m.Sysctls = m.Document("SysctlConfig").Get("params").Or(machine.Get("sysctls"))
	m.APIPort = m.Document("KubeAPIServerConfig").Get("apiPort").Or(cluster.Get("controlPlane", "localAPIServerPort"))
	var platform string
	platform, m.InstallerRelease = ParseInstallerImage(m.InstallerImage().Text())
	m.Cloud = IsCloudPlatform(platform)
	for _, d := range m.Documents {
		kind := d.DocumentKind()
		if kind != "" {
			m.Release = max(m.Release, schema.MultiDocumentRelease)
		}
		if strings.HasPrefix(kind, "Kube") && !strings.HasPrefix(kind, "KubeSpan") {
			m.Release = max(m.Release, schema.KubeDocumentsRelease)
		}
		if schema.Latest.Kinds[kind] == schema.Prerelease {
			m.Release = schema.Prerelease
		}
	}
	for _, device := range machine.Get("network", "interfaces").Items() {
		m.readDevice(device)
	}
}

var installerImagePattern = text.LazyRegexp(`/(?:([a-z]+)-)?installer(?:-secureboot)?(?:/\w+)?(?::(\S+))?`)

// ParseInstallerImage returns the platform and the Talos minor version from an installer image reference.
func ParseInstallerImage(image string) (platform string, minor int) {
	m := append(installerImagePattern().FindStringSubmatch(image), "", "", "")
	return m[1], schema.ParseMinorVersion(m[2])
}

// InstallerTag returns the tag of an installer image reference, or "".
func InstallerTag(image string) string {
	return append(installerImagePattern().FindStringSubmatch(image), "", "", "")[2]
}

// readDevice reads an entry of machine.network.interfaces, and its VLANs.
func (m *Machine) readDevice(device *tree.Node) {
	if device.Get("ignore").EqualsBool(true) {
		return
	}
	name := device.TextAt("interface")
	l := m.findOrAddLink(name, device)
	l.Alias, l.Selector = l.Alias || name == "", device.Get("deviceSelector")
	l.HasUnknownAddress = name == "" && l.Selector == nil // a JSON patch modifies an interface that another file defines
	if hardware := device.Get("deviceSelector", "hardwareAddr").Or(device.Get("deviceSelector", "permanentAddr")); hardware.Exists() {
		l.MAC = hardware
	}
	m.readLink(l, device)
	for _, vlan := range device.Get("vlans").Items() {
		v := m.findOrAddLink(name+"."+vlan.TextAt("vlanId"), vlan)
		v.VLAN, v.Alias, v.Parent = vlan.TextAt("vlanId"), l.Alias, l
		m.readLink(v, vlan)
	}
}

// readLink reads the addresses, routes and VIP from an interface entry, a VLAN entry or a link document.
func (m *Machine) readLink(l *Link, n *tree.Node) {
	l.Definition = n
	l.DHCP = l.DHCP || n.Get("dhcp").EqualsBool(true)
	l.HasUnknownAddress = l.HasUnknownAddress || n.Get("dhcp").HasPlaceholder()
	for _, a := range append(slices.Clone(n.Get("addresses").Items()), n.Get("cidr")) {
		l.addAddress(a.Get("address").Or(a))
	}
	for _, r := range n.Get("routes").Items() {
		network, _ := netip.ParsePrefix(r.Get("network").Or(r.Get("destination")).Text())
		gateway, _ := netip.ParseAddr(r.TextAt("gateway"))
		l.Routes = append(l.Routes, Route{network, gateway, r.Get("gateway")})
	}
	if v := n.Get("vip"); v.Exists() {
		vip := newVIP(v.Get("ip").Or(v), l, n, v.Get("hcloud").Or(v.Get("equinixMetal")).Exists())
		vip.InInterface = true
		m.VIPs = append(m.VIPs, vip)
	}
}

// readVIPDocument reads a VIP document. If nothing else configures the VIP's link, the link uses default
// DHCP, unless a document has disabled it.
func (m *Machine) readVIPDocument(d *tree.Node) {
	known := len(m.Links)
	l := m.findOrAddLink(d.TextAt("link"), d)
	if len(m.Links) > known {
		l.DHCP = m.DefaultDHCPOffAt == nil
	}
	v := newVIP(d.Get("name").Or(d), l, d.Get("link").Or(d), d.DocumentKind() == "HCloudVIPConfig")
	v.IsDocument = true
	m.VIPs = append(m.VIPs, v)
}

func newVIP(at *tree.Node, l *Link, linkReference *tree.Node, cloud bool) *VIP {
	l.HasVIP = true
	v := &VIP{Text: at.Text(), At: at, Link: l, LinkReference: linkReference, Cloud: cloud}
	if addr, err := netip.ParseAddr(v.Text); err == nil {
		v.Addr = addr.Unmap()
	}
	return v
}

// findOrAddLink returns the link with the given name and creates it if necessary. A link chosen by a device
// selector has no name, so it is always created.
func (m *Machine) findOrAddLink(name string, at *tree.Node) *Link {
	hasName := name != "" && !strings.HasPrefix(name, ".")
	l := Find(m.Links, func(l *Link) bool { return l.Name == name && hasName })
	if l == nil {
		l = &Link{Name: name, At: at}
		l.Equivalents = []*Link{l}
		m.Links = append(m.Links, l)
	}
	return l
}

// AddConnectionAddresses records the comma-separated addresses that a tool uses to connect to the machine.
// Multiple addresses mean that multiple nodes share the configuration.
func (m *Machine) AddConnectionAddresses(at *tree.Node) {
	for text := range strings.SplitSeq(at.RawText(), ",") {
		if addr, err := netip.ParseAddr(strings.Trim(text, "\" ")); err == nil {
			m.ToolAddresses = append(m.ToolAddresses, Address{netip.PrefixFrom(addr, addr.BitLen()), at})
		}
	}
}

// KnownAddresses returns the machine's static addresses and the addresses that a tool connects to.
func (m *Machine) KnownAddresses() []Address {
	return slices.Concat(m.ToolAddresses, m.StaticAddresses())
}

// StaticAddresses returns the addresses of all links.
func (m *Machine) StaticAddresses() (list []Address) {
	for _, l := range m.Links {
		list = append(list, l.Addresses...)
	}
	return list
}

// FindLinkWithUnknownAddress returns a link that may have an unknown address, such as a variable, or nil.
func (m *Machine) FindLinkWithUnknownAddress() *Link {
	return Find(m.Links, func(l *Link) bool { return l.HasUnknownAddress })
}

// FindUnknownAddress returns an endpoint, a VIP or a static address that is a variable or is encrypted, or nil.
func (m *Machine) FindUnknownAddress() *tree.Node {
	values := []*tree.Node{m.Endpoint}
	for _, v := range m.VIPs {
		values = append(values, v.At)
	}
	for _, l := range m.Links {
		values = append(values, l.Definition.Get("addresses").Scalars()...)
	}
	return Find(values, (*tree.Node).HasPlaceholder)
}

// FindVIP returns the machine's VIP with this address, or nil.
func (m *Machine) FindVIP(addr netip.Addr) *VIP {
	return Find(m.VIPs, func(v *VIP) bool { return v.Addr == addr && addr.IsValid() })
}

// InstallerImage returns the installer image of the machine, or nil.
func (m *Machine) InstallerImage() *tree.Node {
	return m.Document("UnattendedInstallConfig").Get("installer", "image").Or(m.LegacySetting("machine", "install", "image"))
}
