package lint

import (
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// machine is what a machine configuration says about addresses and the VIP, in whatever form it is written. A patch
// is a machine, too, with most of it unknown.
type machine struct {
	tool
	name      string // the host name, or that of the file
	kind      string // controlplane or worker; "" if unknown
	isPatch   bool   // it has no type, so another file has the rest
	typeAt    *tree.Node
	complete  bool   // nothing else can add to it: what is not in it is missing, not unknown
	validated bool   // Talos's own validation has judged all of it
	hasUnread bool   // part of it could not be read
	isSingle  bool   // it is for a single machine
	cluster   string // the ID of its cluster, "" if unknown
	release   int    // of Talos, at least: the number after "1.", or 0
	cloud     bool   // the platform can set further addresses

	at        *tree.Node // where it begins
	place     string     // the folder, or the tool's file, that has all machines of the cluster
	marks     []any      // what only one machine has
	documents []*tree.Node
	links     []*link
	vips      []*virtualIP
	reached   []address // by which a tool reaches the machine, or several machines with one configuration

	host, endpoint              *tree.Node
	subnets                     map[string][]*tree.Node // of pods and services
	kubePrism                   *tree.Node              // where KubePrism is off, or belongs; nil if it is on or unknown
	etcdSubnets, kubeletSubnets *tree.Node              // of the addresses that they can use
	etcdArgs                    *tree.Node
	sysctls                     *tree.Node
	apiPort                     *tree.Node // of the kube-apiserver, if it is not 6443
}

// bareMetal is the platform that does not set addresses.
const bareMetal = "metal"

// The types of machines.
const (
	controlplane = "controlplane"
	worker       = "worker"
)

// What a network document is about. Any that is about a link or DHCP turns off default DHCP on all links
// (RunDefaultDHCPOperators in Talos's pkg/machinery/config/container).
const (
	ofLink = "link"
	ofDHCP = "DHCP"
	ofVIP  = "VIP"
)

var purposes = map[string]string{
	"LinkConfig": ofLink, "BondConfig": ofLink, "BridgeConfig": ofLink, "VLANConfig": ofLink, "DummyLinkConfig": ofLink, "WireguardConfig": ofLink,
	"VRFConfig": ofLink, "VethConfig": ofLink, "DHCPv4Config": ofDHCP, "DHCPv6Config": ofDHCP, "Layer2VIPConfig": ofVIP, "HCloudVIPConfig": ofVIP,
}

func nameOf(file string) string { return strings.TrimSuffix(path.Base(file), path.Ext(file)) }

// readMachine reads a configuration that begins at a place.
func readMachine(at *tree.Node, documents []*tree.Node) *machine {
	m := &machine{at: at, documents: documents, name: nameOf(at.File)}
	m.readSettings()
	defaultDHCP := true
	for _, d := range documents {
		switch purposes[d.Get("kind").Text()] {
		case ofLink:
			l := m.link(d.Get("name").Text(), d)
			l.vlan = d.Get("vlanID").Text()
			m.readLink(l, d)
			defaultDHCP = false
		case ofDHCP:
			m.link(d.Get("name").Text(), d).dhcp = true
			defaultDHCP = false
		}
	}
	for _, d := range documents {
		if purposes[d.Get("kind").Text()] == ofVIP {
			m.readVIPDocument(d, defaultDHCP)
		}
	}
	aliases := slices.DeleteFunc(slices.Clone(documents), func(d *tree.Node) bool { return d.Get("kind").Text() != "LinkAliasConfig" })
	for _, l := range m.links {
		for _, d := range aliases {
			if l.isAlias(d.Get("name").Text()) {
				l.alias, l.hardware = true, hardwareIn(d.Get("selector", "match"))
			}
		}
		one := l.hardware != nil && !strings.Contains(l.hardware.Text(), "*")
		m.isSingle = m.isSingle || one || len(l.addresses) > 0
	}
	if name := m.host.KnownText(); name != "" {
		m.name, m.isSingle = name, true
	}
	m.isPatch = m.typeAt.KnownText() == ""
	m.guessKind()
	return m
}

// guessKind tells by the names of a patch and its folder, or by its VIP, what kind of machine it is for.
func (m *machine) guessKind() {
	if m.isPatch && m.isSingle {
		at := m.at
		switch called := called().FindStringSubmatch(path.Join(path.Base(path.Dir(at.File)), path.Base(at.File), m.name)); {
		case called != nil && called[1] != "":
			m.kind = worker
		case called != nil || len(m.vips) > 0:
			m.kind = controlplane
		}
	}
}

// called matches what people call machines of each type.
var called = text.Pattern(`(?i)(worker)|control|master|\bcp`)

var hardwareAddress = text.Pattern(`(?i)"((?:[0-9a-f]{2}:){5}[0-9a-f]{2})"`)

// hardwareIn returns the hardware address that an expression compares with, or nil.
func hardwareIn(match *tree.Node) *tree.Node {
	if found := hardwareAddress().FindStringSubmatch(match.RawText()); found != nil {
		return tree.Scalar(match, found[1])
	}
	return nil
}

// document returns the first document of a kind, or nil. "" is the document without a kind.
func (m *machine) document(kind string) *tree.Node {
	return find(m.documents, func(d *tree.Node) bool { return d.Get("kind").Text() == kind })
}

// find returns the first item of which something is true, or nil.
func find[T any](list []*T, is func(*T) bool) *T {
	for _, item := range list {
		if is(item) {
			return item
		}
	}
	return nil
}

// readSettings reads everything except links and VIPs. Up to Talos 1.11, the document without a kind has it all.
func (m *machine) readSettings() {
	d := m.document("")
	machine, cluster := d.Get("machine"), d.Get("cluster")
	m.typeAt = machine.Get("type")
	switch strings.NewReplacer("-", "", "_", "", " ", "").Replace(strings.ToLower(m.typeAt.Text())) { // judgeType reports how it must be written
	case controlplane, "init", "master":
		m.kind = controlplane
	case worker, "join":
		m.kind = worker
	}
	m.cluster = m.document("DiscoveryIdentityConfig").Get("clusterID").Or(cluster.Get("id")).KnownText() // SOPS encrypts it differently in each file
	m.ofCluster = m.document("KubeClusterConfig").Get("clusterName").Or(cluster.Get("clusterName")).KnownText()
	m.host = m.document("HostnameConfig").Get("hostname").Or(machine.Get("network", "hostname"))
	m.endpoint = m.document("KubeClusterConfig").Get("endpoint").Or(cluster.Get("controlPlane", "endpoint"))
	m.complete = m.kind != "" && machine.Get("ca").Exists() && m.endpoint.Exists() // Talos requires them, so anything else is a layer
	m.subnets = make(map[string][]*tree.Node)
	for whose, key := range map[string]string{"pods": "podSubnets", "services": "serviceSubnets"} {
		m.subnets[whose] = m.document("KubeNetworkConfig").Get(key).Or(cluster.Get("network", key)).Items()
	}
	m.kubeletSubnets = m.document("KubeNodeConfig").Get("nodeIP", "validSubnets").Or(machine.Get("kubelet", "nodeIP", "validSubnets"))
	if etcd := cluster.Get("etcd"); m.kind != worker {
		m.etcdSubnets, m.etcdArgs = etcd.Get("advertisedSubnets").Or(etcd.Get("subnet")), etcd.Get("extraArgs")
	}
	m.sysctls = m.document("SysctlConfig").Get("params").Or(machine.Get("sysctls"))
	m.apiPort = m.document("KubeAPIServerConfig").Get("apiPort").Or(cluster.Get("controlPlane", "localAPIServerPort"))
	features := machine.Get("features")
	enabled := features.Get("kubePrism", "enabled")
	platform, installed := installedBy(machine.Get("install", "image").Text())
	m.cloud = !slices.Contains([]string{"", bareMetal}, platform)
	older := installed > 0 && installed < withKubePrism
	nowhere := !enabled.Exists() && m.document("KubePrismConfig") == nil && !older // from Talos 1.14 on, the document turns it on
	if enabled.Is(false) || m.complete && nowhere {
		m.kubePrism = enabled.Or(features).Or(m.at)
	}
	for _, d := range m.documents {
		kind := d.Get("kind").Text()
		if kind != "" {
			m.release = max(m.release, withDocuments)
		}
		if strings.HasPrefix(kind, "Kube") && !strings.HasPrefix(kind, "KubeSpan") {
			m.release = withKubeDocuments
		}
	}
	for _, device := range machine.Get("network", "interfaces").Items() {
		m.readDevice(device)
	}
}

var installer = text.Pattern(`/(?:([a-z]+)-)?installer(?:-secureboot)?(?:/\w+)?(?::(\S+))?`)

// installedBy returns the platform and the release of Talos from the name of an installer image.
func installedBy(image string) (platform string, minor int) {
	m := append(installer().FindStringSubmatch(image), "", "", "")
	return m[1], release(m[2])
}

// readDevice reads an entry of machine.network.interfaces, and its VLANs.
func (m *machine) readDevice(device *tree.Node) {
	if device.Get("ignore").Is(true) {
		return
	}
	name := device.Get("interface").Text()
	l := m.link(name, device)
	l.alias, l.selector = l.alias || name == "", device.Get("deviceSelector")
	l.hasUnreadAddress = name == "" && l.selector == nil // a JSON patch changes an interface that another layer describes
	if hardware := device.Get("deviceSelector", "hardwareAddr").Or(device.Get("deviceSelector", "permanentAddr")); hardware.Exists() {
		l.hardware = hardware
	}
	m.readLink(l, device)
	for _, vlan := range device.Get("vlans").Items() {
		v := m.link(name+"."+vlan.Get("vlanId").Text(), vlan)
		v.vlan, v.alias = vlan.Get("vlanId").Text(), l.alias
		m.readLink(v, vlan)
	}
}

// readLink reads an interface, a VLAN, or a document that configures a link.
func (m *machine) readLink(l *link, n *tree.Node) {
	l.named = true
	l.dhcp = l.dhcp || n.Get("dhcp").Is(true)
	l.hasUnreadAddress = l.hasUnreadAddress || n.Get("dhcp").Unknown()
	for _, a := range append(slices.Clone(n.Get("addresses").Items()), n.Get("cidr")) {
		l.add(a.Get("address").Or(a))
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

// readVIPDocument reads the document of a VIP. A link that nothing else configures has default DHCP, if that is on.
func (m *machine) readVIPDocument(d *tree.Node, defaultDHCP bool) {
	known := len(m.links)
	l := m.link(d.Get("link").Text(), d)
	if len(m.links) > known {
		l.dhcp = defaultDHCP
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

// link returns the link of that name, or a new one. A link that a selector selects has no name and is always new.
func (m *machine) link(name string, at *tree.Node) *link {
	hasName := name != "" && !strings.HasPrefix(name, ".")
	l := find(m.links, func(l *link) bool { return l.name == name && hasName })
	if l == nil {
		l = &link{name: name, at: at}
		l.sameLink = []*link{l}
		m.links = append(m.links, l)
	}
	return l
}

// reach adds the addresses by which a tool reaches the machine. Several mean several machines.
func (m *machine) reach(at *tree.Node) {
	for text := range strings.SplitSeq(at.RawText(), ",") {
		if addr, err := netip.ParseAddr(strings.Trim(text, "\" ")); err == nil {
			m.reached = append(m.reached, address{netip.PrefixFrom(addr, addr.BitLen()), at})
		}
	}
}

// unlessSetElsewhere qualifies a finding about a setting that is missing from a partial configuration.
const unlessSetElsewhere = " (ignore this if another file or patch adds the setting)"

// misses records what a machine lacks. That is an error only if nothing else can supply it.
func (m *machine) misses(found found, at *tree.Node, instead, what string) {
	severity := Error
	if !m.complete {
		severity, what = Warning, what+unlessSetElsewhere
	}
	found(at, severity, instead, "%s", what)
}

// own returns the known addresses of the machine, without the VIP.
func (m *machine) own() []address {
	list := slices.Clone(m.reached)
	for _, l := range m.links {
		list = append(list, l.addresses...)
	}
	return list
}

// allAddresses returns the addresses of the machine, none if it can have others.
func (m *machine) allAddresses() []address {
	canHaveMore := func(l *link) bool { return l.hasDHCP() || l.hasUnreadAddress }
	if !m.complete && !m.isSingle || m.cloud || slices.ContainsFunc(m.links, canHaveMore) {
		return nil
	}
	return m.own()
}

// vip returns the machine's VIP with this address, or nil.
func (m *machine) vip(addr netip.Addr) *virtualIP {
	return find(m.vips, func(v *virtualIP) bool { return v.addr == addr && addr.IsValid() })
}
