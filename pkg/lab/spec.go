// Package lab runs an emulated Talos cluster on a single Linux host. The nodes, their BMCs and a workstation
// each have their own network namespace and are connected by a userspace switch.
//
// Up starts a lab from a Spec, and Lab is a client for a running lab. When the lab's supervisor process
// exits, the kernel kills all other processes in the lab.
package lab

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/constants"

	"github.com/vipctl/vipctl/pkg/lab/etcd"
	"github.com/vipctl/vipctl/pkg/lab/node"
)

// The default lab name and Talos version, and the Kubernetes version that the nodes report.
const (
	DefaultName         = "default"
	DefaultTalosVersion = "v1.14.5"
	KubernetesVersion   = "v1.36.3"
)

// Spec describes a lab. Calling Default on the zero value yields three control plane nodes with the Talos
// lease TTL.
type Spec struct {
	Name          string `json:"name"`
	ControlPlanes int    `json:"controlPlanes"` // 1 to 5
	// Workers is the number of nodes without etcd and kube-apiserver, from 0 to 5.
	Workers int `json:"workers,omitempty"`
	// VIPs lists the IPv4 and IPv6 VIPs. A VIP outside the lab's subnets is allowed, but is reachable only
	// from its owner.
	VIPs []netip.Addr `json:"vips"`
	// LeaseTTL is the TTL of the VIP election lease, in whole seconds. The minimum is 2s, because etcd
	// silently extends shorter leases. Talos uses 60s.
	LeaseTTL time.Duration `json:"leaseTTL"`
	// BootTime is the firmware delay at power-on and reboot. The first boot of a lab has no delay.
	BootTime time.Duration `json:"bootTime"`
	// APIServerStartTime is how long the simulated kube-apiserver takes to become ready after a boot or a
	// restart. The static pod status lags behind the server by at least half of this time. Zero selects
	// BootTime, limited to 2.5-25s, and a negative value disables both delays. The first start of a lab has no
	// delay.
	APIServerStartTime time.Duration `json:"apiServerStartTime,omitempty"`
	// KubeletDelay is the longest time until the kubelet stops a static pod whose manifest has changed. Zero
	// selects the 22s of a real kubelet. The shortest delay (2s) and the pod's termination (30s) scale in
	// proportion.
	KubeletDelay time.Duration `json:"kubeletDelay,omitempty"`
	// UpgradeTime is how long an upgrade takes to install its image, before the node can reboot.
	UpgradeTime time.Duration `json:"upgradeTime,omitempty"`
	// VIPNodes lists the nodes that have the VIPs configured. The default is all control plane nodes. As on
	// Talos, a worker with a VIP never joins the election.
	VIPNodes []string `json:"vipNodes,omitempty"`
	// VIPLinks maps node names to the interface on which VIPs are configured. The key "" applies to all other
	// nodes. The default is the VLAN interface for a VIP in the VLAN's subnets, and eth0 otherwise. eth0 also
	// has the alternative name "enx" followed by its MAC address. As on Talos, a node never joins the
	// election if the interface does not exist.
	VIPLinks map[string]string `json:"vipLinks,omitempty"`
	// VLAN is the ID of a VLAN that all hosts join through the interface eth0.ID. Zero disables the VLAN.
	VLAN uint16 `json:"vlan,omitempty"`
	// NetworkCards is the number of NICs per node, 1 or 2. The second NIC is eth1, on the same segment as
	// eth0. Unless VIPLinks is set, the VIP's deviceSelector matches both NICs, so each node campaigns with
	// two election keys.
	NetworkCards int `json:"networkCards,omitempty"`
	// Subnets is the number of subnets, 1 or 2. With two subnets, half of the control plane nodes (rounded
	// down) are in the second subnet, and the workstation acts as the router.
	Subnets int `json:"subnets,omitempty"`
	// TalosVersion is the Talos release that the nodes report and emulate until they are upgraded. It
	// must be v1.8 or later.
	TalosVersion string `json:"talosVersion"`
	// ConfigStyle is node.StyleLegacy or node.StyleDocuments. The default is node.StyleDocuments if
	// TalosVersion supports it and the nodes have one NIC.
	ConfigStyle string `json:"configStyle,omitempty"`
	// TalosTiming enables the delays of real Talos nodes. If it is false, etcd health is checked without an
	// initial delay.
	TalosTiming bool `json:"talosTiming,omitempty"`
	// HCloudCall is the latency of each emulated Hetzner Cloud API call. The election winner makes three
	// calls before it adds the address. Zero disables the emulation, and nodes announce the VIPs themselves.
	HCloudCall time.Duration `json:"hcloudCall,omitempty"`
	// VIPTraffic makes nodes send packets from the VIPs that they own, as if they were serving clients. When
	// a partitioned former owner reconnects, this traffic makes its neighbors send VIP traffic to that node
	// again.
	VIPTraffic bool `json:"vipTraffic,omitempty"`
	// NoVIP starts the cluster without configuring the VIPs. The default endpoint is then the first node.
	NoVIP bool `json:"noVIP,omitempty"`
	// SpareNodes is the number of further control plane nodes, which start in maintenance mode.
	SpareNodes int `json:"spareNodes,omitempty"`
	// NoBootstrap starts the cluster without etcd. etcd starts when Bootstrap is called on a node.
	NoBootstrap bool `json:"noBootstrap,omitempty"`
	// EtcdArgs holds extra etcd arguments by name. The supported arguments are heartbeat-interval and
	// election-timeout, in milliseconds.
	EtcdArgs map[string]string `json:"etcdArgs,omitempty"`
	// EtcdListenSubnets sets cluster.etcd.listenSubnets to the nodes' main subnet. On Talos before v1.12.2,
	// this makes etcd listen on ::1 instead of 127.0.0.1 if the nodes have IPv6 addresses. Nodes have IPv6
	// addresses only if a VIP is IPv6.
	EtcdListenSubnets bool `json:"etcdListenSubnets,omitempty"`
	// APIServerPort is the port of kube-apiserver and of the cluster endpoint.
	APIServerPort uint16 `json:"apiServerPort,omitempty"`
	// NoKubePrism disables KubePrism. As on Talos, the kubelet then connects to the cluster endpoint on a
	// worker, and to the local kube-apiserver on a control plane node.
	NoKubePrism bool `json:"noKubePrism,omitempty"`
	// Endpoint is the host of the cluster endpoint in the machine configurations and the kubeconfig. The
	// default is the first VIP. Hostnames do not resolve in the lab.
	Endpoint string `json:"endpoint,omitempty"`
	// KubeAPIServer is the absolute path of a kube-apiserver v1.36 binary for the nodes to run. If it is
	// empty, the nodes run an emulated kube-apiserver.
	KubeAPIServer string `json:"kubeAPIServer,omitempty"`
	// Agent is Self or the absolute path of the vipctl binary that runs as the agent on each control plane
	// node. If it is empty, no agent runs. The agents have no Linux capabilities unless AgentCapabilities is
	// set.
	Agent             string `json:"agent,omitempty"`
	AgentCapabilities bool   `json:"agentCapabilities,omitempty"`
	// AgentResetConnections runs the agents with --reset-connections. It implies AgentCapabilities.
	AgentResetConnections bool `json:"agentResetConnections,omitempty"`
	// Seed determines the nodes' MAC addresses and seeds the injected packet loss and jitter.
	Seed uint32 `json:"seed,omitempty"`
}

// Self is the value of Spec.Agent that selects the binary that starts the lab.
const Self = "/proc/self/exe"

// Defaults and limits of a Spec.
const (
	defaultLeaseTTL = 60 * time.Second // TTL of the election lease in the Talos VIP operator
	minLeaseTTL     = 2 * time.Second
	maxLeaseTTL     = 10 * time.Minute
	maxBootTime     = 10 * time.Minute
	maxNodes        = 5 // maximum number of nodes per role
	maxVLAN         = 4094
	broadcastHost   = 255
)

// Limits of the default kube-apiserver start time. At the minimum, a client that polls every 500ms observes
// each of the four startup stages. A real kube-apiserver takes 5-25s.
const (
	minAPIServerStartTime = 2500 * time.Millisecond
	maxAPIServerStartTime = 25 * time.Second
)

// apiServerStartTime resolves APIServerStartTime. Default cannot do so, because callers change BootTime
// afterward.
func (s Spec) apiServerStartTime() time.Duration {
	if s.APIServerStartTime != 0 {
		return max(0, s.APIServerStartTime)
	}
	return min(max(s.BootTime, minAPIServerStartTime), maxAPIServerStartTime)
}

// SpecError describes an invalid field of a Spec.
type SpecError struct {
	Field string // name of the corresponding flag, without the leading dashes
	Msg   string
}

func (e *SpecError) Error() string { return e.Field + ": " + e.Msg }

// Default returns the Spec with every zero field set to its default.
func (s Spec) Default() Spec {
	if s.Name == "" {
		s.Name = DefaultName
	}
	if s.ControlPlanes == 0 {
		s.ControlPlanes = 3
	}
	if s.Subnets == 0 {
		s.Subnets = 1
	}
	if s.NetworkCards == 0 {
		s.NetworkCards = 1
	}
	if len(s.VIPs) == 0 {
		s.VIPs = []netip.Addr{DefaultVIP}
	}
	if s.LeaseTTL == 0 {
		s.LeaseTTL = defaultLeaseTTL
	}
	if s.BootTime == 0 {
		s.BootTime = 3 * time.Second
	}
	if s.TalosVersion == "" {
		s.TalosVersion = DefaultTalosVersion
	}
	if s.APIServerPort == 0 {
		s.APIServerPort = constants.DefaultControlPlanePort
	}
	return s
}

// The patterns are compiled on first use, so that they do not slow down the startup of every command.
var (
	namePattern = lazyRegexp(`^[a-z0-9]([a-z0-9-]{0,30}[a-z0-9])?$`)
	hostPattern = lazyRegexp(`^[a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?$`)
	linkPattern = lazyRegexp(`^[^\s/]{1,15}$`) // IFNAMSIZ is 16, including the terminating NUL
)

func lazyRegexp(expression string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(expression) })
}

// CheckName returns a UsageError if name is not a valid lab name.
func CheckName(name string) error {
	if err := checkNamePattern(name); err != nil {
		return withHint(&UsageError{err.Error()}, `run "vipctl lab list" to see the running labs`)
	}
	return nil
}

// checkNamePattern returns a SpecError if name is not a valid lab name.
func checkNamePattern(name string) error {
	if namePattern().MatchString(name) {
		return nil
	}
	return &SpecError{Field: "name", Msg: fmt.Sprintf("%q is not a valid lab name: use up to 32 lowercase letters, digits and dashes", name)}
}

// Validate returns a SpecError for each invalid field, joined into a single error.
func (s Spec) Validate() error {
	var errs []error
	addError := func(field, format string, args ...any) {
		errs = append(errs, &SpecError{Field: field, Msg: fmt.Sprintf(format, args...)})
	}
	if err := checkNamePattern(s.Name); err != nil {
		errs = append(errs, err)
	}
	s.checkDurations(addError)
	release, err := node.ParseRelease(s.TalosVersion)
	if err != nil {
		addError("talos-version", "%v", err)
	}
	switch {
	case !slices.Contains([]string{"", node.StyleLegacy, node.StyleDocuments}, s.ConfigStyle):
		addError("config-style", "%q is not supported: use %s or %s", s.ConfigStyle, node.StyleLegacy, node.StyleDocuments)
	case s.ConfigStyle == node.StyleDocuments && !release.HasChange(node.Documents):
		addError("config-style", "Talos %s does not support VIP configuration documents, which require v1.12 or later", s.TalosVersion)
	}
	if _, err := netip.ParseAddr(s.Endpoint); s.Endpoint != "" && err != nil && !hostPattern().MatchString(s.Endpoint) {
		addError("endpoint", "%q is not a valid IP address or hostname", s.Endpoint)
	}
	if _, _, err := etcd.ParseTimingArgs(s.EtcdArgs); err != nil {
		addError("etcd-arg", "%v", err)
	}
	if slices.Contains([]uint16{0, 2379, 2380, constants.ApidPort}, s.APIServerPort) {
		addError("apiserver-port", "port %d is reserved and cannot be used for kube-apiserver", s.APIServerPort)
	}
	if s.KubeAPIServer != "" && !filepath.IsAbs(s.KubeAPIServer) {
		addError("kube-apiserver", "%q is not an absolute path", s.KubeAPIServer)
	}
	s.checkAgent(addError)
	if s.checkTopology(addError); len(errs) == 0 { // nodeLayouts requires valid counts
		s.checkVIPs(addError)
	}
	return errors.Join(errs...)
}

// checkAgent validates the agent's path and the options that require an agent.
func (s Spec) checkAgent(addError func(field, format string, args ...any)) {
	if s.Agent != "" && !filepath.IsAbs(s.Agent) {
		addError("agent", "%q is not an absolute path", s.Agent)
	}
	if s.AgentCapabilities && s.Agent == "" {
		addError("agent-capabilities", "requires --agent")
	}
	if s.AgentResetConnections && s.Agent == "" {
		addError("agent-reset-connections", "requires --agent")
	}
}

// checkDurations validates the lease TTL and the simulated delays.
func (s Spec) checkDurations(addError func(field, format string, args ...any)) {
	if s.LeaseTTL < minLeaseTTL || s.LeaseTTL > maxLeaseTTL || s.LeaseTTL%time.Second != 0 {
		addError("lease-ttl", "must be a whole number of seconds between %gs and %gs, got %gs", minLeaseTTL.Seconds(), maxLeaseTTL.Seconds(), s.LeaseTTL.Seconds())
	}
	if s.BootTime < 0 || s.BootTime > maxBootTime {
		addError("boot-time", "must be between 0s and %[2]gs, got %[1]gs", s.BootTime.Seconds(), maxBootTime.Seconds())
	}
	if s.KubeletDelay < 0 || s.KubeletDelay > maxDelay {
		addError("kubelet-delay", "must be between 0s and %gs, got %gs", maxDelay.Seconds(), s.KubeletDelay.Seconds())
	}
	if s.UpgradeTime < 0 {
		addError("upgrade-time", "must not be negative, got %gs", s.UpgradeTime.Seconds())
	}
	if s.HCloudCall < 0 || s.HCloudCall > maxDelay {
		addError("hcloud-call", "must be between 0s and %[2]gs, got %[1]gs", s.HCloudCall.Seconds(), maxDelay.Seconds())
	}
}

// checkTopology validates the VLAN ID and the numbers of nodes, NICs and subnets.
func (s Spec) checkTopology(addError func(field, format string, args ...any)) {
	if s.ControlPlanes < 1 || s.ControlPlanes > maxNodes {
		addError("control-planes", "must be between 1 and %[2]d, got %[1]d", s.ControlPlanes, maxNodes)
	}
	if s.SpareNodes < 0 || s.SpareNodes > max(0, maxNodes-s.ControlPlanes) {
		addError("spare-nodes", "must be between 0 and %d, got %d", max(0, maxNodes-s.ControlPlanes), s.SpareNodes)
	}
	if s.Workers < 0 || s.Workers > maxNodes {
		addError("workers", "must be between 0 and %[2]d, got %[1]d", s.Workers, maxNodes)
	}
	if s.VLAN > maxVLAN {
		addError("vlan", "must be between 1 and %[2]d, got %[1]d", s.VLAN, maxVLAN)
	}
	if s.NetworkCards != 1 && s.NetworkCards != 2 {
		addError("network-cards", "must be 1 or 2, got %d", s.NetworkCards)
	}
	switch {
	case s.Subnets != 1 && s.Subnets != 2:
		addError("subnets", "must be 1 or 2, got %d", s.Subnets)
	case s.Subnets == 2 && s.ControlPlanes < 2:
		addError("subnets", "two subnets require at least two control plane nodes")
	}
}

// checkVIPs validates the VIPs and the nodes and interfaces on which they are configured.
func (s Spec) checkVIPs(addError func(field, format string, args ...any)) {
	for i, vip := range s.VIPs {
		if reason := s.invalidVIPReason(vip, s.VIPs[:i]); reason != "" {
			addError("vip", "%s %s", vip, reason)
		}
	}
	names := s.nodeNames()
	for _, n := range s.VIPNodes {
		if !slices.Contains(names, n) {
			addError("vip-nodes", "unknown node %q (available nodes: %s)", n, strings.Join(names, ", "))
		}
	}
	for _, n := range slices.Sorted(maps.Keys(s.VIPLinks)) {
		if n != "" && !slices.Contains(names, n) {
			addError("vip-link", "unknown node %q (available nodes: %s)", n, strings.Join(names, ", "))
		}
		if !linkPattern().MatchString(s.VIPLinks[n]) {
			addError("vip-link", "%q is not a valid interface name", s.VIPLinks[n])
		}
	}
	if s.configStyle() == node.StyleLegacy {
		s.checkLegacyConfigVIPs(addError)
	}
}

// checkLegacyConfigVIPs verifies that the legacy configuration style can express the VIPs.
func (s Spec) checkLegacyConfigVIPs(addError func(field, format string, args ...any)) {
	for _, p := range s.nodeLayouts() {
		seen := make(map[string]netip.Addr)
		for _, vip := range s.configuredVIPs(p) {
			if p.Worker {
				addError("vip-nodes", "%s: virtual (shared) IP is not allowed on non-controlplane nodes with --config-style legacy", p.Name)
				break
			}
			if first, taken := seen[vip.Link]; taken {
				addError("vip", "%s on %s already has VIP %s. The legacy configuration style allows only one VIP per interface. Put %s on another interface, or use --config-style documents (Talos v1.12 or later)",
					cmp.Or(vip.Link, "every NIC"), p.Name, first, vip.Addr)
				return // the other nodes would repeat the same error
			}
			seen[vip.Link] = vip.Addr
		}
	}
}

// configStyle returns the requested style, or the newest style that the release supports. With two NICs, the
// default is the legacy style, because only a legacy deviceSelector can match both NICs.
func (s Spec) configStyle() string {
	release, _ := node.ParseRelease(s.TalosVersion)
	switch {
	case s.ConfigStyle != "":
		return s.ConfigStyle
	case release.HasChange(node.Documents) && s.NetworkCards != 2:
		return node.StyleDocuments
	default:
		return node.StyleLegacy
	}
}

// invalidVIPReason returns the reason why the address cannot be a VIP, or "" if the address is valid.
func (s Spec) invalidVIPReason(vip netip.Addr, before []netip.Addr) string {
	if !vip.IsGlobalUnicast() || vip.Is4In6() || vip.Zone() != "" {
		return "is not a unicast address that can be used as a VIP"
	}
	if slices.Contains(before, vip) {
		return "is specified more than once"
	}
	for _, seg := range s.segments() {
		switch vip {
		case seg.IPv4.Addr(), seg.IPv6.Addr(), hostAddr(seg.IPv4, broadcastHost):
			return "is the subnet's network or broadcast address"
		case hostAddr(seg.IPv4, workstationHost), hostAddr(seg.IPv6, workstationHost):
			return "is already used by the workstation"
		}
	}
	for _, p := range s.nodeLayouts() {
		if vip == p.BMC {
			return "is already used by a BMC"
		}
		for _, l := range p.Links {
			if slices.ContainsFunc(l.Addrs, func(a netip.Prefix) bool { return a.Addr() == vip }) {
				return "is already used by a node"
			}
		}
	}
	return ""
}

func (s Spec) nodeNames() []string {
	var names []string
	for _, p := range s.nodeLayouts() {
		names = append(names, p.Name)
	}
	return names
}

// kubernetesVersionFor returns KubernetesVersion, or the newest minor version that an older Talos release supports.
func kubernetesVersionFor(talosVersion string) string {
	const minorOffset = 23 // Talos 1.13 supports Kubernetes up to 1.36, and each release adds one minor version
	var minor int
	if _, err := fmt.Sscanf(talosVersion, "v1.%d", &minor); err != nil || minor >= 13 {
		return KubernetesVersion
	}
	return fmt.Sprintf("v1.%d.0", minor+minorOffset)
}
