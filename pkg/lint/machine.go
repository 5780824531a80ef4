package lint

import (
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// machine holds the address and VIP settings of a machine configuration, independent of the file format. A
// patch is also represented as a machine, with most settings unknown.
type machine struct {
	tool
	addressing
	name             string // the hostname, or else the file name
	role             string // controlplane or worker; "" if unknown
	isPatch          bool   // the machine type is not set, so the rest of the configuration is in another file
	typeAt           *tree.Node
	complete         bool   // no other file can add settings, so an absent setting is missing rather than unknown
	validated        bool   // Talos validation has checked the entire configuration
	hasJSONPatch     bool   // a JSON patch may modify list items that are in another file
	hasUnreadParts   bool   // part of the configuration could not be read
	hasOmittedBlocks bool   // the unread parts include conditional blocks of a template
	isPerNode        bool   // the configuration applies to one specific node
	clusterID        string // "" if unknown
	release          int    // minimum Talos 1.x minor version; 0 if unknown
	cloud            bool   // the cloud platform may assign additional addresses

	at            *tree.Node // start of the configuration
	location      string     // the directory or generator file that contains the cluster's machines
	identifiers   []any      // the hostname and addresses that identify the machine
	traits        traits     // set when the machine is assigned to a cluster
	documents     []*tree.Node
	links         []*link
	vips          []*virtualIP
	toolAddresses []address // addresses that a tool connects to; one per node that shares this configuration

	hostname, endpoint          *tree.Node
	subnets                     map[string][]*tree.Node // pod and service subnets, keyed by "pods" and "services"
	etcdSubnets, kubeletSubnets *tree.Node              // subnets from which etcd and the kubelet select an address
	etcdArgs                    *tree.Node
	sysctls                     *tree.Node
	apiPort                     *tree.Node // kube-apiserver port; nil means the default, 6443
}

// bareMetal is the name of the only platform that does not assign addresses.
const bareMetal = "metal"

// The machine types.
const (
	controlplane = "controlplane"
	worker       = "worker"
)

// The categories of network documents. Any link or DHCP document disables default DHCP on all links (see
// RunDefaultDHCPOperators in pkg/machinery/config/container in Talos).
const (
	linkCategory = "link"
	dhcpCategory = "DHCP"
	vipCategory  = "VIP"
)

var documentCategories = map[string]string{
	"LinkConfig": linkCategory, "BondConfig": linkCategory, "BridgeConfig": linkCategory, "VLANConfig": linkCategory, "DummyLinkConfig": linkCategory, "WireguardConfig": linkCategory,
	"VRFConfig": linkCategory, "VethConfig": linkCategory, "DHCPv4Config": dhcpCategory, "DHCPv6Config": dhcpCategory, "Layer2VIPConfig": vipCategory, "HCloudVIPConfig": vipCategory,
}

func fileStem(file string) string { return strings.TrimSuffix(path.Base(file), path.Ext(file)) }

// readMachine extracts a machine from the documents of a configuration that starts at the given node.
func readMachine(at *tree.Node, documents []*tree.Node) *machine {
	m := &machine{at: at, documents: documents, name: fileStem(at.File)}
	m.readSettings()
	for _, d := range documents {
		switch documentCategories[d.Get("kind").Text()] {
		case linkCategory:
			l := m.findOrAddLink(d.Get("name").Text(), d)
			l.vlan = d.Get("vlanID").Text()
			m.readLink(l, d)
			m.defaultDHCPOffAt = m.defaultDHCPOffAt.Or(d)
		case dhcpCategory:
			m.findOrAddLink(d.Get("name").Text(), d).dhcp = true
			m.defaultDHCPOffAt = m.defaultDHCPOffAt.Or(d)
		}
	}
	for _, d := range documents {
		if documentCategories[d.Get("kind").Text()] == vipCategory {
			m.readVIPDocument(d)
		}
	}
	aliases := slices.DeleteFunc(slices.Clone(documents), func(d *tree.Node) bool { return d.Get("kind").Text() != "LinkAliasConfig" })
	for _, l := range m.links {
		for _, d := range aliases {
			if l.matchesAlias(d.Get("name").Text()) {
				l.alias, l.mac = true, extractMAC(d.Get("selector", "match"))
			}
		}
		hasExactMAC := l.mac != nil && !strings.Contains(l.mac.Text(), "*")
		m.isPerNode = m.isPerNode || hasExactMAC || len(l.addresses) > 0
	}
	if name := m.hostname.KnownText(); name != "" {
		m.name, m.isPerNode = name, true
	}
	m.isPatch = m.typeAt.KnownText() == ""
	m.inferMachineType()
	return m
}

// inferMachineType infers the machine type of a single-node patch from its directory name, file name and hostname. A
// patch with a VIP is assumed to be for a control plane node unless a name suggests a worker.
func (m *machine) inferMachineType() {
	if !m.isPatch || !m.isPerNode {
		return
	}
	m.role = inferRoleFromName(path.Join(path.Base(path.Dir(m.at.File)), path.Base(m.at.File), m.name))
	if m.role == "" && len(m.vips) > 0 {
		m.role = controlplane
	}
}

// inferRoleFromName returns the machine type that a name suggests, or "".
func inferRoleFromName(name string) string {
	switch match := roleNamePattern().FindStringSubmatch(name); {
	case match == nil:
		return ""
	case match[1] != "":
		return worker
	}
	return controlplane
}

// roleNamePattern matches common names for workers (first group) and control plane nodes.
var roleNamePattern = text.LazyRegexp(`(?i)(worker)|control|master|\bcp`)

var quotedMACPattern = text.LazyRegexp(`(?i)"((?:[0-9a-f]{2}:){5}[0-9a-f]{2})"`)

// extractMAC returns the MAC address in a link selector expression, or nil.
func extractMAC(match *tree.Node) *tree.Node {
	if groups := quotedMACPattern().FindStringSubmatch(match.RawText()); groups != nil {
		return tree.Scalar(match, groups[1])
	}
	return nil
}

// document returns the first document of the given kind, or nil. The kind "" selects the legacy v1alpha1
// document.
func (m *machine) document(kind string) *tree.Node {
	return find(m.documents, func(d *tree.Node) bool { return d.Get("kind").Text() == kind })
}

// find returns the first item that satisfies the predicate, or nil.
func find[T any](list []*T, is func(*T) bool) *T {
	for _, item := range list {
		if is(item) {
			return item
		}
	}
	return nil
}

// readSettings reads all settings except those in link and VIP documents. Up to Talos 1.11, all of these
// settings are in the legacy v1alpha1 document.
func (m *machine) readSettings() {
	d := m.document("")
	machine, cluster := d.Get("machine"), d.Get("cluster")
	m.typeAt = machine.Get("type")
	switch strings.NewReplacer("-", "", "_", "", " ", "").Replace(strings.ToLower(m.typeAt.Text())) { // checkMachineType reports a nonstandard spelling
	case controlplane, "init", "master":
		m.role = controlplane
	case worker, "join":
		m.role = worker
	}
	m.clusterID = m.document("DiscoveryIdentityConfig").Get("clusterID").Or(cluster.Get("id")).KnownText() // ignore an ID that SOPS has encrypted, because the ciphertext differs per file
	m.clusterName = m.document("KubeClusterConfig").Get("clusterName").Or(cluster.Get("clusterName")).KnownText()
	m.hostname = m.document("HostnameConfig").Get("hostname").Or(machine.Get("network", "hostname"))
	m.endpoint = m.document("KubeClusterConfig").Get("endpoint").Or(cluster.Get("controlPlane", "endpoint"))
	m.complete = m.role != "" && machine.Get("ca").Exists() && m.endpoint.Exists() // Talos requires these settings, so a file without them is partial
	m.subnets = make(map[string][]*tree.Node)
	for subnetKind, key := range map[string]string{"pods": "podSubnets", "services": "serviceSubnets"} {
		m.subnets[subnetKind] = m.document("KubeNetworkConfig").Get(key).Or(cluster.Get("network", key)).Items()
	}
	m.kubeletSubnets = m.document("KubeNodeConfig").Get("nodeIP", "validSubnets").Or(machine.Get("kubelet", "nodeIP", "validSubnets"))
	if etcd := cluster.Get("etcd"); m.role != worker {
		m.etcdSubnets, m.etcdArgs = etcd.Get("advertisedSubnets").Or(etcd.Get("subnet")), etcd.Get("extraArgs")
	}
	m.sysctls = m.document("SysctlConfig").Get("params").Or(machine.Get("sysctls"))
	m.apiPort = m.document("KubeAPIServerConfig").Get("apiPort").Or(cluster.Get("controlPlane", "localAPIServerPort"))
	platform, _ := parseInstallerImage(machine.Get("install", "image").Text())
	m.cloud = !slices.Contains([]string{"", bareMetal}, platform)
	m.hasExternalAddress = suggestsExternalAddress(machine.Get("install", "extraKernelArgs"))
	for _, d := range m.documents {
		kind := d.Get("kind").Text()
		if kind != "" {
			m.release = max(m.release, multiDocumentRelease)
		}
		if strings.HasPrefix(kind, "Kube") && !strings.HasPrefix(kind, "KubeSpan") {
			m.release = kubeDocumentsRelease
		}
	}
	for _, device := range machine.Get("network", "interfaces").Items() {
		m.readDevice(device)
	}
}

var installerImagePattern = text.LazyRegexp(`/(?:([a-z]+)-)?installer(?:-secureboot)?(?:/\w+)?(?::(\S+))?`)

// parseInstallerImage returns the platform and the Talos minor version from an installer image reference.
func parseInstallerImage(image string) (platform string, minor int) {
	m := append(installerImagePattern().FindStringSubmatch(image), "", "", "")
	return m[1], parseMinorVersion(m[2])
}

// readDevice reads an entry of machine.network.interfaces, and its VLANs.
func (m *machine) readDevice(device *tree.Node) {
	if device.Get("ignore").EqualsBool(true) {
		return
	}
	name := device.Get("interface").Text()
	l := m.findOrAddLink(name, device)
	l.alias, l.selector = l.alias || name == "", device.Get("deviceSelector")
	l.hasUnknownAddress = name == "" && l.selector == nil // a JSON patch modifies an interface that another file defines
	if hardware := device.Get("deviceSelector", "hardwareAddr").Or(device.Get("deviceSelector", "permanentAddr")); hardware.Exists() {
		l.mac = hardware
	}
	m.readLink(l, device)
	for _, vlan := range device.Get("vlans").Items() {
		v := m.findOrAddLink(name+"."+vlan.Get("vlanId").Text(), vlan)
		v.vlan, v.alias = vlan.Get("vlanId").Text(), l.alias
		m.readLink(v, vlan)
	}
}

// readLink reads the addresses, routes and VIP from an interface entry, a VLAN entry or a link document.
func (m *machine) readLink(l *link, n *tree.Node) {
	l.definition = n
	l.dhcp = l.dhcp || n.Get("dhcp").EqualsBool(true)
	l.hasUnknownAddress = l.hasUnknownAddress || n.Get("dhcp").HasPlaceholder()
	for _, a := range append(slices.Clone(n.Get("addresses").Items()), n.Get("cidr")) {
		l.addAddress(a.Get("address").Or(a))
	}
	for _, r := range n.Get("routes").Items() {
		network, _ := netip.ParsePrefix(r.Get("network").Or(r.Get("destination")).Text())
		gateway, _ := netip.ParseAddr(r.Get("gateway").Text())
		l.routes = append(l.routes, route{network, gateway, r.Get("gateway")})
	}
	if v := n.Get("vip"); v.Exists() {
		vip := newVIP(v.Get("ip").Or(v), l, n, v.Get("hcloud").Or(v.Get("equinixMetal")).Exists())
		vip.inInterface = true
		m.vips = append(m.vips, vip)
	}
}

// readVIPDocument reads a VIP document. If nothing else configures the VIP's link, the link uses default
// DHCP, unless a document has disabled it.
func (m *machine) readVIPDocument(d *tree.Node) {
	known := len(m.links)
	l := m.findOrAddLink(d.Get("link").Text(), d)
	if len(m.links) > known {
		l.dhcp = m.defaultDHCPOffAt == nil
	}
	v := newVIP(d.Get("name").Or(d), l, d.Get("link").Or(d), d.Get("kind").Text() == "HCloudVIPConfig")
	v.isDocument = true
	m.vips = append(m.vips, v)
}

func newVIP(at *tree.Node, l *link, linkAt *tree.Node, cloud bool) *virtualIP {
	v := &virtualIP{text: at.Text(), at: at, link: l, linkAt: linkAt, cloud: cloud}
	if addr, err := netip.ParseAddr(v.text); err == nil {
		v.addr = addr.Unmap()
	}
	return v
}

// findOrAddLink returns the link with the given name and creates it if necessary. A link chosen by a device
// selector has no name, so it is always created.
func (m *machine) findOrAddLink(name string, at *tree.Node) *link {
	hasName := name != "" && !strings.HasPrefix(name, ".")
	l := find(m.links, func(l *link) bool { return l.name == name && hasName })
	if l == nil {
		l = &link{name: name, at: at}
		l.equivalents = []*link{l}
		m.links = append(m.links, l)
	}
	return l
}

// addConnectionAddresses records the comma-separated addresses that a tool uses to connect to the machine.
// Multiple addresses mean that multiple nodes share the configuration.
func (m *machine) addConnectionAddresses(at *tree.Node) {
	for text := range strings.SplitSeq(at.RawText(), ",") {
		if addr, err := netip.ParseAddr(strings.Trim(text, "\" ")); err == nil {
			m.toolAddresses = append(m.toolAddresses, address{netip.PrefixFrom(addr, addr.BitLen()), at})
		}
	}
}

// unlessSetElsewhere qualifies a finding about a setting that is missing from a partial configuration.
const unlessSetElsewhere = " (ignore this if another file or patch adds the setting)"

// reportMissingSetting reports a missing setting. The finding is an error for a complete configuration. Otherwise it
// is a warning, because another file may supply the setting. Nothing is reported for a template with
// omitted blocks.
func (m *machine) reportMissingSetting(report reportFunc, at *tree.Node, fix, message string) {
	if m.hasOmittedBlocks {
		return
	}
	severity := Error
	if !m.complete {
		severity, message = Warning, message+unlessSetElsewhere
	}
	report(at, severity, fix, "%s", message)
}

// knownAddresses returns the machine's static addresses and the addresses that a tool connects to.
func (m *machine) knownAddresses() []address {
	list := slices.Clone(m.toolAddresses)
	for _, l := range m.links {
		list = append(list, l.addresses...)
	}
	return list
}

// addressesIfAllKnown returns all addresses of the machine, or nil if the machine may have addresses that the
// files do not list.
func (m *machine) addressesIfAllKnown() []address {
	isSharedPartial := !m.complete && !m.isPerNode
	canHaveMore := func(l *link) bool { return l.hasDHCP() || l.hasUnknownAddress }
	if isSharedPartial || m.cloud || m.hasExternalAddress || slices.ContainsFunc(m.links, canHaveMore) {
		return nil
	}
	return m.knownAddresses()
}

// findUnknownAddress returns a VIP or a static address that is a variable or is encrypted, or nil.
func (m *machine) findUnknownAddress() *tree.Node {
	var values []*tree.Node
	for _, v := range m.vips {
		values = append(values, v.at)
	}
	for _, l := range m.links {
		if addresses := l.definition.Get("addresses"); addresses != nil {
			values = append(values, addresses.Scalars()...)
		}
	}
	return find(values, (*tree.Node).HasPlaceholder)
}

// findVIP returns the machine's VIP with this address, or nil.
func (m *machine) findVIP(addr netip.Addr) *virtualIP {
	return find(m.vips, func(v *virtualIP) bool { return v.addr == addr && addr.IsValid() })
}
