// Package lab runs a Talos control plane on one Linux machine: emulated nodes,
// their BMCs and a workstation, each in a network namespace of its own, connected
// by a switch in user space.
//
// Up starts a lab from a Spec. Lab is a client of a running one. When the lab's supervisor process ends, the
// kernel ends all its other processes.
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

// Defaults, and the version of Kubernetes.
const (
	DefaultName         = "default"
	DefaultTalosVersion = "v1.14.1"
	KubernetesVersion   = "v1.36.3"
)

// Spec describes a lab. The zero value, after Default, has three control planes and
// the lease of Talos.
type Spec struct {
	Name          string `json:"name"`
	ControlPlanes int    `json:"controlPlanes"` // 1 to 5
	// Workers are nodes without etcd and kube-apiserver: 0 to 5.
	Workers int `json:"workers,omitempty"`
	// VIPs can be IPv4 and IPv6. One outside the lab's networks is allowed, but only its owner can reach it.
	VIPs []netip.Addr `json:"vips"`
	// LeaseTTL is the election lease: whole seconds, at least 2 s, because etcd silently raises shorter leases.
	// Talos: 60 s.
	LeaseTTL time.Duration `json:"leaseTTL"`
	// BootTime is how long a node's firmware takes at power-on and at a reboot, but
	// not when the lab starts.
	BootTime time.Duration `json:"bootTime"`
	// VIPNodes are the nodes that have the VIPs configured; if there are none, all control planes do. A worker
	// that has one never campaigns, as on Talos.
	VIPNodes []string `json:"vipNodes,omitempty"`
	// VIPLinks has the link that VIPs are configured on, by node; "" is for all other nodes. The default is the
	// VLAN for a VIP in its subnets, otherwise eth0. eth0 also has the alternative name enx followed by its
	// hardware address. If the link does not exist, the node never campaigns, as on Talos.
	VIPLinks map[string]string `json:"vipLinks,omitempty"`
	// VLAN is the ID of a VLAN that all hosts have as link eth0.ID; 0 means none.
	VLAN uint16 `json:"vlan,omitempty"`
	// NetworkCards is 1 or 2. With 2, each node has a second card on its segment, as link eth1. Unless VIPLinks says
	// otherwise, a deviceSelector matches both for a VIP, so that each node campaigns with two keys.
	NetworkCards int `json:"networkCards,omitempty"`
	// Subnets is 1 or 2. With 2, the smaller half of the control planes is in another
	// subnet, and the workstation is the router.
	Subnets int `json:"subnets,omitempty"`
	// TalosVersion is the release that the nodes report and behave like, from v1.8 on.
	TalosVersion string `json:"talosVersion"`
	// ConfigStyle is node.StyleLegacy or node.StyleDocuments; by default the latter if TalosVersion supports
	// it.
	ConfigStyle string `json:"configStyle,omitempty"`
	// TalosTiming keeps Talos's delays; without it etcd's health is checked at once.
	TalosTiming bool `json:"talosTiming,omitempty"`
	// HCloudCall is how long each call to Hetzner Cloud's API takes, if it moves the VIPs there. The winner of the
	// election makes three before it adds the address. 0 means that nodes announce the VIPs themselves.
	HCloudCall time.Duration `json:"hcloudCall,omitempty"`
	// VIPTraffic makes nodes send packets from the VIPs that they have, as they do for clients. When a former owner returns
	// that was cut off, its neighbours then look for the VIP there again.
	VIPTraffic bool `json:"vipTraffic,omitempty"`
	// NoBootstrap leaves the cluster without etcd, until Bootstrap is called on a node.
	NoBootstrap bool `json:"noBootstrap,omitempty"`
	// EtcdArgs are additional arguments of etcd, by name: heartbeat-interval and election-timeout, in
	// milliseconds.
	EtcdArgs map[string]string `json:"etcdArgs,omitempty"`
	// EtcdListenSubnets sets cluster.etcd.listenSubnets to the nodes' main network. If the nodes have IPv6 addresses, because a
	// VIP is one, etcd before Talos v1.12.2 then listens at ::1 but not at 127.0.0.1.
	EtcdListenSubnets bool `json:"etcdListenSubnets,omitempty"`
	// APIServerPort is the port of the kube-apiservers and of the cluster's endpoint.
	APIServerPort uint16 `json:"apiServerPort,omitempty"`
	// NoKubePrism turns KubePrism off: a worker's kubelet then goes to the
	// cluster's endpoint, and a control plane's to the node itself, as on Talos.
	NoKubePrism bool `json:"noKubePrism,omitempty"`
	// Endpoint is the host of the cluster's endpoint in machine configurations and the kubeconfig: by default
	// the first VIP. Host names do not resolve in the lab.
	Endpoint string `json:"endpoint,omitempty"`
	// KubeAPIServer is the absolute path of a kube-apiserver v1.36 that the nodes
	// run; without it they run a stand-in.
	KubeAPIServer string `json:"kubeAPIServer,omitempty"`
	// Agent is the absolute path of the vipctl whose agent runs on each control plane, or Self; "" means none. Without
	// AgentCapabilities the agents have no capability.
	Agent             string `json:"agent,omitempty"`
	AgentCapabilities bool   `json:"agentCapabilities,omitempty"`
	// Seed changes the nodes' hardware addresses.
	Seed uint32 `json:"seed,omitempty"`
}

// Self is the program that starts the lab.
const Self = "/proc/self/exe"

// Defaults and limits of a Spec.
const (
	defaultLeaseTTL = 60 * time.Second // Talos: VIP operator, lease of the election
	minLeaseTTL     = 2 * time.Second
	maxLeaseTTL     = 10 * time.Minute
	maxBootTime     = 10 * time.Minute
	maxNodes        = 5 // of each kind
	maxVLAN         = 4094
	broadcastHost   = 255
)

// SpecError is an invalid field of a Spec.
type SpecError struct {
	Field string // the name of its flag, without the leading dashes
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

// They are compiled at their first use. Otherwise every command would start more slowly.
var (
	namePattern = pattern(`^[a-z0-9]([a-z0-9-]{0,30}[a-z0-9])?$`)
	hostPattern = pattern(`^[a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?$`)
	linkPattern = pattern(`^[^\s/]{1,15}$`) // IFNAMSIZ is 16 with its zero
)

func pattern(expression string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(expression) })
}

// CheckName returns a UsageError if name is not a valid name of a lab.
func CheckName(name string) error {
	if err := checkName(name); err != nil {
		return withHint(&UsageError{err.Error()}, `run "vipctl lab list" to see the running labs`)
	}
	return nil
}

// checkName returns a SpecError if name is not a valid name of a lab.
func checkName(name string) error {
	if namePattern().MatchString(name) {
		return nil
	}
	return &SpecError{Field: "name", Msg: fmt.Sprintf("%q is not a valid lab name: use up to 32 lowercase letters, digits and dashes", name)}
}

// Validate returns everything that is wrong with the Spec, as SpecErrors.
func (s Spec) Validate() error {
	var errs []error
	wrong := func(field, format string, args ...any) {
		errs = append(errs, &SpecError{Field: field, Msg: fmt.Sprintf(format, args...)})
	}
	if err := checkName(s.Name); err != nil {
		errs = append(errs, err)
	}
	s.checkTimes(wrong)
	release, err := node.ParseRelease(s.TalosVersion)
	if err != nil {
		wrong("talos-version", "%v", err)
	}
	switch {
	case !slices.Contains([]string{"", node.StyleLegacy, node.StyleDocuments}, s.ConfigStyle):
		wrong("config-style", "%q is not supported: use %s or %s", s.ConfigStyle, node.StyleLegacy, node.StyleDocuments)
	case s.ConfigStyle == node.StyleDocuments && !release.Has(node.Documents):
		wrong("config-style", "Talos %s does not support VIP configuration documents, which require v1.12 or later", s.TalosVersion)
	}
	if _, err := netip.ParseAddr(s.Endpoint); s.Endpoint != "" && err != nil && !hostPattern().MatchString(s.Endpoint) {
		wrong("endpoint", "%q is not a valid IP address or hostname", s.Endpoint)
	}
	if _, _, err := etcd.Times(s.EtcdArgs); err != nil {
		wrong("etcd-arg", "%v", err)
	}
	if slices.Contains([]uint16{0, 2379, 2380, constants.ApidPort}, s.APIServerPort) {
		wrong("apiserver-port", "port %d is reserved and cannot be used for kube-apiserver", s.APIServerPort)
	}
	if s.KubeAPIServer != "" && !filepath.IsAbs(s.KubeAPIServer) {
		wrong("kube-apiserver", "%q is not an absolute path", s.KubeAPIServer)
	}
	if s.Agent != "" && !filepath.IsAbs(s.Agent) {
		wrong("agent", "%q is not an absolute path", s.Agent)
	}
	if s.AgentCapabilities && s.Agent == "" {
		wrong("agent-capabilities", "requires --agent")
	}
	if s.checkSize(wrong); len(errs) == 0 { // places needs a valid size
		s.checkVIPs(wrong)
	}
	return errors.Join(errs...)
}

// checkTimes checks how long things take.
func (s Spec) checkTimes(wrong func(field, format string, args ...any)) {
	if s.LeaseTTL < minLeaseTTL || s.LeaseTTL > maxLeaseTTL || s.LeaseTTL%time.Second != 0 {
		wrong("lease-ttl", "must be a whole number of seconds between %gs and %gs, got %gs", minLeaseTTL.Seconds(), maxLeaseTTL.Seconds(), s.LeaseTTL.Seconds())
	}
	if s.BootTime < 0 || s.BootTime > maxBootTime {
		wrong("boot-time", "must be between 0s and %[2]gs, got %[1]gs", s.BootTime.Seconds(), maxBootTime.Seconds())
	}
	if s.HCloudCall < 0 || s.HCloudCall > maxDelay {
		wrong("hcloud-call", "must be between 0s and %[2]gs, got %[1]gs", s.HCloudCall.Seconds(), maxDelay.Seconds())
	}
}

// checkSize checks the numbers of nodes and networks.
func (s Spec) checkSize(wrong func(field, format string, args ...any)) {
	if s.ControlPlanes < 1 || s.ControlPlanes > maxNodes {
		wrong("control-planes", "must be between 1 and %[2]d, got %[1]d", s.ControlPlanes, maxNodes)
	}
	if s.Workers < 0 || s.Workers > maxNodes {
		wrong("workers", "must be between 0 and %[2]d, got %[1]d", s.Workers, maxNodes)
	}
	if s.VLAN > maxVLAN {
		wrong("vlan", "must be between 1 and %[2]d, got %[1]d", s.VLAN, maxVLAN)
	}
	if s.NetworkCards != 1 && s.NetworkCards != 2 {
		wrong("network-cards", "must be 1 or 2, got %d", s.NetworkCards)
	}
	switch {
	case s.Subnets != 1 && s.Subnets != 2:
		wrong("subnets", "must be 1 or 2, got %d", s.Subnets)
	case s.Subnets == 2 && s.ControlPlanes < 2:
		wrong("subnets", "two subnets require at least two control plane nodes")
	}
}

// checkVIPs checks the VIPs, and the nodes and links that they are configured on.
func (s Spec) checkVIPs(wrong func(field, format string, args ...any)) {
	for i, vip := range s.VIPs {
		if reason := s.refuseVIP(vip, s.VIPs[:i]); reason != "" {
			wrong("vip", "%s %s", vip, reason)
		}
	}
	names := s.nodeNames()
	for _, n := range s.VIPNodes {
		if !slices.Contains(names, n) {
			wrong("vip-nodes", "unknown node %q (available nodes: %s)", n, strings.Join(names, ", "))
		}
	}
	for _, n := range slices.Sorted(maps.Keys(s.VIPLinks)) {
		if n != "" && !slices.Contains(names, n) {
			wrong("vip-link", "unknown node %q (available nodes: %s)", n, strings.Join(names, ", "))
		}
		if !linkPattern().MatchString(s.VIPLinks[n]) {
			wrong("vip-link", "%q is not a valid interface name", s.VIPLinks[n])
		}
	}
	if s.configStyle() == node.StyleLegacy {
		s.checkLegacy(wrong)
	}
}

// checkLegacy checks that legacy machine configurations can express the VIPs.
func (s Spec) checkLegacy(wrong func(field, format string, args ...any)) {
	for _, p := range s.places() {
		seen := make(map[string]netip.Addr)
		for _, vip := range s.vipsOf(p) {
			if p.Worker {
				wrong("vip-nodes", "%s: virtual (shared) IP is not allowed on non-controlplane nodes with --config-style legacy", p.Name)
				break
			}
			if first, taken := seen[vip.Link]; taken {
				wrong("vip", "%s on %s already has VIP %s. The legacy configuration style allows only one VIP per interface. Put %s on another interface, or use --config-style documents (Talos v1.12 or later)",
					cmp.Or(vip.Link, "every NIC"), p.Name, first, vip.Addr)
				return // it is the same on the other nodes
			}
			seen[vip.Link] = vip.Addr
		}
	}
}

// configStyle returns the requested style, or the newest that the release supports. Only a legacy configuration has
// a deviceSelector, which can match two network cards.
func (s Spec) configStyle() string {
	release, _ := node.ParseRelease(s.TalosVersion)
	switch {
	case s.ConfigStyle != "":
		return s.ConfigStyle
	case release.Has(node.Documents) && s.NetworkCards != 2:
		return node.StyleDocuments
	default:
		return node.StyleLegacy
	}
}

// refuseVIP returns why the address cannot be a VIP, or "".
func (s Spec) refuseVIP(vip netip.Addr, before []netip.Addr) string {
	if !vip.IsGlobalUnicast() || vip.Is4In6() || vip.Zone() != "" {
		return "is not a unicast address that can be used as a VIP"
	}
	if slices.Contains(before, vip) {
		return "is specified more than once"
	}
	for _, seg := range s.segments() {
		switch vip {
		case seg.IPv4.Addr(), seg.IPv6.Addr(), host(seg.IPv4, broadcastHost):
			return "is the subnet's network or broadcast address"
		case host(seg.IPv4, workstationHost), host(seg.IPv6, workstationHost):
			return "is already used by the workstation"
		}
	}
	for _, p := range s.places() {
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
	for _, p := range s.places() {
		names = append(names, p.Name)
	}
	return names
}
