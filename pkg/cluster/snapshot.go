// Package cluster describes the state of a Talos control plane at one point in time. A Snapshot is plain data
// that can be saved and read back. Collectors fill it in, and pkg/checks evaluates it. Collectors store no
// credentials and redact the text from nodes, but a log excerpt can still contain a secret that looks like an ordinary word.
package cluster

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// Version and kind of a saved snapshot.
const (
	APIVersion = "vipctl.dev/v1alpha1"
	Kind       = "Snapshot"
)

// Snapshot is the state of a cluster, as collected at one point in time.
type Snapshot struct {
	APIVersion string    `json:"apiVersion"`
	Kind       string    `json:"kind"`
	TakenAt    time.Time `json:"takenAt"`
	// Context is the talosconfig context, or "" if none was specified.
	Context string `json:"context,omitempty"`
	// Selection is not saved, because its paths are valid only on this machine.
	Selection Selection `json:"-"`
	// Endpoints lists the endpoints from the talosconfig or --endpoints, with the addresses that they resolve
	// to.
	Endpoints []Endpoint `json:"endpoints"`
	// Forwarded is true if the context reaches the nodes only through a proxy such as Omni. Only the Talos
	// API is queried then, because the node addresses may belong to unrelated hosts on this machine's
	// network.
	Forwarded bool `json:"forwarded,omitempty"`
	// TalosProxy is true if the context has a proxy-url. A response of the Talos API then proves no direct path to a node.
	TalosProxy bool `json:"talosProxy,omitempty"`
	// Named lists the nodes of the talosconfig or --nodes that did not respond through the proxy, and that match
	// no entry of Nodes. In old snapshots, it lists the nodes that were specified by DNS name, without an error.
	Named []Endpoint `json:"named,omitempty"`
	// Nodes lists all control plane nodes, sorted by name. It does not depend on the nodes in the
	// talosconfig.
	Nodes []Node `json:"nodes"`
	// VIPs lists the virtual IPs that any node has configured or that --vip specifies, in ascending order.
	VIPs []VIP `json:"vips"`
	// NoKubeconfig is the reason why the kubeconfig could not be used to query the kube-apiservers. It is ""
	// if the kubeconfig was usable, missing or not needed. It never contains any of the file's contents.
	NoKubeconfig string `json:"noKubeconfig,omitempty"`
	// Kubeconfig is the server in the kubeconfig, such as https://192.0.2.50:6443, with the addresses that it
	// resolves to. It is nil if no kubeconfig was used.
	Kubeconfig *Endpoint `json:"kubeconfig,omitempty"`
	// ClusterEndpoint is the cluster endpoint, such as https://k8s.example.org:6443, with the addresses that
	// it resolves to on this machine. It is nil if it was not collected. If no node responds, it is the
	// server in the kubeconfig.
	ClusterEndpoint *Endpoint `json:"clusterEndpoint,omitempty"`
	// EndpointServer is the response of ClusterEndpoint to this machine. It is collected only if the endpoint
	// is neither a VIP nor a node, but for example a load balancer.
	EndpointServer Fact[APIServer] `json:"endpointServer,omitzero"`
	// LeaderLeases lists the Leases of kube-controller-manager and kube-scheduler that exist and could be read.
	LeaderLeases []LeaderLease `json:"leaderLeases,omitempty"`
	// LeaderLeasesError is why a Lease could not be read from a ready kube-apiserver. A Lease that does not exist is no error.
	LeaderLeasesError string `json:"leaderLeasesError,omitempty"`
	// Roles lists the Talos roles of the talosconfig's client certificate. It is empty if they are unknown.
	Roles []string `json:"roles,omitempty"`
	// CredentialsExpire is the expiry time of the talosconfig's client certificate. It is zero if there is no
	// certificate or the certificate is short-lived.
	CredentialsExpire time.Time `json:"credentialsExpire,omitzero"`
	// LeaseTTL is the TTL of a VIP owner's lease in seconds, from vipctl's configuration file. 0 means the
	// Talos default.
	LeaseTTL float64 `json:"leaseTTLSeconds,omitempty"`
	// EtcdLaterAfter is the time in seconds between the samples Node.Etcd and Node.EtcdLater, or 0 if there
	// is no second sample.
	EtcdLaterAfter float64 `json:"etcdLaterAfterSeconds,omitempty"`
	// Earlier is the first snapshot, if its results required confirmation by a second snapshot. Earlier
	// snapshots are never nested.
	Earlier *Snapshot `json:"earlier,omitempty"`
}

// Each returns pointers to the nodes, so that a range loop does not copy them.
func (s *Snapshot) Each() []*Node {
	nodes := make([]*Node, len(s.Nodes))
	for i := range s.Nodes {
		nodes[i] = &s.Nodes[i]
	}
	return nodes
}

// Endpoint is an address or DNS name at which a client reaches the cluster.
type Endpoint struct {
	Name      string       `json:"name"`
	Addresses []netip.Addr `json:"addresses,omitempty"`
	// Error is the reason why the endpoint leads to no node: its name does not resolve, or no cluster node
	// responds there. It is "" for a working endpoint.
	Error string `json:"error,omitempty"`
	// ServerName is the name that the endpoint's certificate must have. It is "*" if any name is accepted,
	// and "" if unknown.
	ServerName string `json:"serverName,omitempty"`
	// ClientExpires is the expiry time of the kubeconfig's client certificate, or zero if there is none.
	ClientExpires time.Time `json:"clientExpires,omitzero"`
	// Certificate is the certificate that the endpoint presents to a client that requests ServerName, because
	// a server can have several. It is zero if it was not collected.
	Certificate Certificate `json:"certificate,omitzero"`
}

// Subject is an address to probe: a VIP, or a node's own address.
type Subject struct {
	Addr netip.Addr
	VIP  bool
	// Port is the kube-apiserver port at the address. 0 means 6443.
	Port uint16
}

// DefaultAPIServerPort is the kube-apiserver port unless the machine configuration overrides it.
const DefaultAPIServerPort = 6443

// APIServerPort returns the kube-apiserver port at a node's own address or at a VIP. If the node with that
// address reports no port, APIServerPort uses the port of another node.
func APIServerPort(nodes []Node, addr netip.Addr) uint16 {
	port := uint16(DefaultAPIServerPort)
	for i := range nodes {
		n := &nodes[i]
		if !n.APIServerPort.Known() {
			continue
		}
		port = n.APIServerPort.Value
		if _, holds := n.Holds(addr); holds || n.Addr == addr {
			break
		}
	}
	return port
}

// VIP is a virtual IP, with the results of probing it.
type VIP struct {
	Addr netip.Addr `json:"addr"`
	// APIServer is the response from the kube-apiserver port of the VIP.
	APIServer Fact[APIServer] `json:"apiServer"`
	// Apid is the certificate that apid presents on port 50000 of the VIP. It is collected only if APIServer
	// has no certificate.
	Apid Fact[Certificate] `json:"apid"`
	// ARP lists the MAC addresses that replied to ARP or NDP requests for the VIP, in the order of their
	// first replies.
	ARP Fact[[]ARPReply] `json:"arp"`
	// Neighbour is the entry for the VIP in this machine's neighbor table.
	Neighbour Fact[Neighbour] `json:"neighbour"`
	// Service is the Kubernetes Service with the same address, as namespace/name, or "" if there is none. It
	// is collected only if a host other than a control plane node responds for the VIP.
	Service Fact[string] `json:"service"`
	// Moved lists the times at which nodes acquired the VIP within the last hour, according to their logs. It
	// is nil if the logs were not read.
	Moved []time.Time `json:"moved,omitempty"`
	// RequestedMoves is the part of Moved in which something other than an agent, such as vipctl failover, revoked the lease.
	RequestedMoves []time.Time `json:"requestedMoves,omitempty"`
	// History lists the moves that the node logs show, oldest first. Node.VIPLogSince tells whether the logs were read.
	History []VIPMove `json:"history,omitempty"`
	// Elections holds each etcd member's view of the VIP election. It is empty if the election was not
	// queried.
	Elections []ElectionView `json:"elections,omitempty"`
}

// ARPReply is a reply to an ARP or NDP request.
type ARPReply struct {
	HardwareAddr string `json:"hardwareAddr"` // lower case, with colons
	// AfterSeconds is the time from the request to the first reply.
	AfterSeconds float64 `json:"afterSeconds"`
	// Announced is true if the host also sent a gratuitous ARP or an unsolicited neighbor advertisement
	// during the probe, as a new owner does.
	Announced bool `json:"announced,omitempty"`
}

// Neighbour is an entry in the kernel's neighbor table.
type Neighbour struct {
	// HardwareAddr is the MAC address. It is "" if the entry is missing or unresolved.
	HardwareAddr string `json:"hardwareAddr"`
	// State is the kernel's state name, such as reachable, stale, delay, probe, failed or permanent. It is ""
	// if there is no entry.
	State string `json:"state,omitempty"`
	Link  string `json:"link,omitempty"`
}

// InUse reports whether the kernel is currently using the entry to send packets. A stale entry is only
// cached, and a failed or incomplete entry has no address.
func (n Neighbour) InUse() bool {
	inUse := []string{"reachable", "delay", "probe", "permanent"}
	return n.HardwareAddr != "" && slices.Contains(inUse, strings.ToLower(n.State))
}

// ElectionView is a VIP election as reported by the etcd member on one node.
type ElectionView struct {
	Node     string         `json:"node"`
	Election Fact[Election] `json:"election"`
}

// Election is the queue of candidates for a VIP at one etcd revision.
type Election struct {
	Revision int64 `json:"revision"`
	// Candidates are in the order in which they acquire the VIP. The first candidate is the owner.
	Candidates []Candidate `json:"candidates"`
}

// Candidate is a key in a VIP election.
type Candidate struct {
	Key      string `json:"key"`
	Hostname string `json:"hostname"` // the key's value: the kernel hostname of the node that wrote it
	Lease    string `json:"lease"`    // hexadecimal, lower case
	// CreateRevision orders the queue.
	CreateRevision int64 `json:"createRevision"`
	// TTL is the full TTL of the lease, and Remaining is the time until it expires. Both are in seconds.
	TTL       Fact[float64] `json:"ttlSeconds"`
	Remaining Fact[float64] `json:"remainingSeconds"`
}

// Node is one control plane node. Name is the hostname if it is known, and otherwise the address. Names are
// unique within a snapshot.
type Node struct {
	Name string `json:"name"`
	// ID is the node ID in Talos cluster discovery, or "" if unknown.
	ID string `json:"nodeId,omitempty"`
	// Addr is one of the node's own addresses, and never a VIP. It is zero if no address is known.
	Addr netip.Addr `json:"addr"`
	// Via is the endpoint through which the node was queried, or "" if it was queried directly.
	Via string `json:"via,omitempty"`
	// ViaReason explains why the node was not queried directly.
	ViaReason string `json:"viaReason,omitempty"`
	// ViaCause is the machine-readable form of ViaReason. Older snapshots do not have it.
	ViaCause Reason `json:"viaCause,omitempty"`
	// Reachable is true if the Talos API responded. Otherwise it holds the error.
	Reachable Fact[bool] `json:"reachable"`

	Hostname Fact[string]    `json:"hostname"`
	Cluster  Fact[string]    `json:"cluster"` // the cluster's ID
	Type     Fact[string]    `json:"type"`    // controlplane, worker, init
	Version  Fact[Version]   `json:"version"`
	Stage    Fact[Stage]     `json:"stage"`
	BootTime Fact[time.Time] `json:"bootTime"` // the response time minus the uptime, by this machine's clock
	Kernel   Fact[Kernel]    `json:"kernel,omitzero"`
	// Drilled is true if vipctl on this machine caused the node's last boot, so that signs of a crash are
	// expected.
	Drilled   bool                `json:"drilled,omitempty"`
	BootID    Fact[string]        `json:"bootID"` // the kernel's boot ID, which changes with each boot; requires Talos 1.14 or later
	Addresses Fact[[]Address]     `json:"addresses"`
	Links     Fact[[]Link]        `json:"links"`
	VIPs      Fact[[]netip.Addr]  `json:"vips"`    // the VIPs configured on this node, from EtcdConfig.advertiseExcludeSubnets
	NodeIPs   Fact[[]netip.Addr]  `json:"nodeIPs"` // the node IP addresses that the kubelet uses
	Services  Fact[[]Service]     `json:"services"`
	Members   Fact[[]Member]      `json:"members"` // etcd's members as this node lists them
	Etcd      Fact[EtcdStatus]    `json:"etcd"`
	Alarms    Fact[[]Alarm]       `json:"alarms"`
	Advertise Fact[[]netip.Addr]  `json:"advertise"` // the addresses that etcd advertises, from EtcdSpec.advertisedAddresses
	APIServer Fact[APIServer]     `json:"apiServer"` // the response from APIServerPort at Addr
	StaticPod Fact[APIServerPod]  `json:"staticPod"` // the kube-apiserver pod as the kubelet reports it
	Discovery Fact[[]PeerAddress] `json:"discovery"` // the cluster's members as this node's discovery lists them
	Peers     Fact[[]Connection]  `json:"peers"`     // etcd peer connections, to and from port 2380

	// APIServerPort is cluster.controlPlane.localAPIServerPort of the machine configuration.
	APIServerPort Fact[uint16]     `json:"apiServerPort,omitzero"`
	EtcdConfig    Fact[EtcdConfig] `json:"etcdConfig"`
	// Endpoint is the cluster endpoint in the node's kube-apiserver configuration, such as
	// https://192.0.2.50:6443.
	Endpoint Fact[string] `json:"endpoint"`
	// Tokens holds the settings by which the kube-apiserver validates service account tokens. Since Talos 1.15, it requires os:admin.
	Tokens Fact[TokenSettings] `json:"tokens,omitzero"`
	// KubePrism is whether KubePrism, the node-local load balancer for the kube-apiservers, is enabled.
	KubePrism Fact[bool] `json:"kubePrism"`
	// PrismServers lists the hosts of KubePrism's upstream servers. Without cluster discovery, it has only
	// the node itself and the cluster endpoint.
	PrismServers Fact[[]string] `json:"prismServers,omitzero"`
	// KubeSpan is whether the node is a KubeSpan peer, and which networks it does not advertise.
	KubeSpan Fact[KubeSpan] `json:"kubeSpan,omitzero"`
	// PeerFirewall lists the rules that decide on a new connection to etcd's peer port, in their order. It is empty without a
	// Talos ingress firewall.
	PeerFirewall Fact[[]FirewallRule] `json:"peerFirewall,omitzero"`
	// NDISCNotify is whether the kernel announces a new IPv6 address to its neighbors, according to the
	// sysctl ndisc_notify for all interfaces or for one.
	NDISCNotify Fact[bool] `json:"ndiscNotify"`
	// ProxyARP lists the interfaces on which the kernel replies to ARP for every address in their subnets,
	// according to the sysctl proxy_arp_pvlan in the machine configuration. "all" stands for all interfaces.
	ProxyARP Fact[[]string] `json:"proxyARP,omitzero"`
	// KubernetesReady is whether the node is Ready in Kubernetes.
	KubernetesReady Fact[bool] `json:"kubernetesReady"`
	// Cordoned is whether the node is marked unschedulable in Kubernetes.
	Cordoned Fact[bool] `json:"cordoned,omitzero"`
	// LostFinalizers lists the campaigns that continue although Campaigns omits their interface. The VIPs of an interface
	// share one finalizer, which Talos deletes when any of them is removed. It is collected only if Campaigns is empty
	// for no other known reason.
	LostFinalizers Fact[[]Campaign] `json:"lostFinalizers,omitzero"`
	// ConfiguredCampaigns lists each VIP with the interface that the configuration selects, which need not exist. It requires
	// os:admin, and is collected only if the node has more VIPs than Campaigns.
	ConfiguredCampaigns Fact[[]Campaign] `json:"configuredCampaigns,omitzero"`
	// KubernetesName is the node's name in Kubernetes: its hostname, including the domain if registerWithFQDN
	// is set.
	KubernetesName Fact[string] `json:"kubernetesName,omitzero"`

	Layers    Fact[[]Layered]  `json:"layers"`    // the configuration layer that requests each address, from the AddressSpec resources
	Campaigns Fact[[]string]   `json:"campaigns"` // interfaces that campaign for or own a VIP: the "vip/" finalizers of KubeletLifecycle
	EtcdLater Fact[EtcdStatus] `json:"etcdLater"` // a second etcd status sample, taken Snapshot.EtcdLaterAfter after the first
	// EtcdTook is the longest response time of the node's etcd in seconds, counted from the node's own
	// response. The member list request waits for the node's disk.
	EtcdTook Fact[float64] `json:"etcdTookSeconds"`
	// EtcdError is the reason why etcd is stopped or unhealthy, from the etcd log or else from Talos. It is
	// "" if neither gives a reason. It is collected only if Talos reports etcd as stopped or unhealthy.
	EtcdError Fact[string]      `json:"etcdError,omitzero"`
	Clock     Fact[Clock]       `json:"clock"` // the offset of the node's clock; known only if one of its time servers responded
	TimeSync  Fact[TimeSync]    `json:"timeSync"`
	Apid      Fact[Certificate] `json:"apid"` // the certificate on port 50000 of Addr; collected if APIServer has no certificate
	// EtcdMembership requires Talos 1.15 or later, which lists no etcd service until the node has etcd data or joins a cluster.
	EtcdMembership Fact[EtcdMembership] `json:"etcdMembership,omitzero"`
	// EtcdDatabase is whether etcd's database file exists. It is also false while the volume of that file is not mounted.
	EtcdDatabase Fact[bool] `json:"etcdDatabase,omitzero"`
	// Machine is the hardware identity that the node's firmware reports.
	Machine Fact[Machine] `json:"machine"`
	// Diagnostics lists the problems that Talos has detected. It requires Talos 1.8 or later.
	Diagnostics Fact[[]Diagnostic] `json:"diagnostics,omitzero"`
	// Volumes lists the volumes that are on a block device or have failed. It requires Talos 1.8 or later.
	Volumes   Fact[[]Volume]  `json:"volumes,omitzero"`
	DiskUsage Fact[DiskUsage] `json:"diskUsage,omitzero"`
	Memory    Fact[Capacity]  `json:"memory,omitzero"`
	// StaticPods lists the control plane pods for which Talos has a manifest.
	StaticPods Fact[[]StaticPod] `json:"staticPods,omitzero"`
	// NodeIPSubnets lists the subnets from which the kubelet's node IP is chosen.
	NodeIPSubnets Fact[[]string] `json:"nodeIPSubnets,omitzero"`
	// FailingControllers lists the Talos controllers whose last attempt failed, sorted by name.
	FailingControllers Fact[[]ControllerFailure] `json:"failingControllers,omitzero"`
	// Schematic is the Image Factory schematic ID of the running image, or "" if the image has none.
	Schematic Fact[string] `json:"schematic,omitzero"`
	// ConfigChangedAt is when the machine configuration was last loaded, applied or staged, by the node's clock. It requires os:admin.
	ConfigChangedAt Fact[time.Time] `json:"configChangedAt,omitzero"`
	// ConfigLayout describes the active machine configuration. It requires os:admin.
	ConfigLayout Fact[ConfigLayout] `json:"configLayout,omitzero"`
	// Neighbour is the entry for Addr in this machine's neighbor table. It provides the MAC address of a node
	// that does not report its interfaces.
	Neighbour Fact[Neighbour] `json:"neighbour"`
	// ARP lists the replies to ARP or NDP requests for Addr.
	ARP Fact[[]ARPReply] `json:"arp,omitzero"`
	// Agent is whether a vipctl agent runs on the node.
	Agent Fact[bool] `json:"agent,omitzero"`
	// AgentTrouble is the reason why the agent cannot move the VIPs, according to its log. It is "" for a
	// working agent.
	AgentTrouble string `json:"agentTrouble,omitempty"`
	// AgentPodReason is why the agent's pod is not running, according to Kubernetes. It is "" if unknown.
	AgentPodReason string `json:"agentPodReason,omitempty"`
	// KubernetesAddresses are the internal addresses of the Node object. They are collected only for an unreachable node.
	KubernetesAddresses []netip.Addr `json:"kubernetesAddresses,omitempty"`
	// Tries holds the results of repeated connections to the node's ports. It is empty unless a connection to
	// some node was slow or failed.
	Tries []Tries `json:"tries,omitempty"`
	// DroppedPeers lists the addresses of healthy etcd members that respond to no new connection from this node. It is collected
	// only if the node's etcd has logged failed probes.
	DroppedPeers []netip.Addr `json:"droppedPeers,omitempty"`
	// SilentSince is when another node's etcd began to log that this node's member is unreachable, by the
	// other node's clock. It is zero if the member is reachable or the log was not read.
	SilentSince time.Time `json:"silentSince,omitzero"`
	// VIPLogSince is the time from which the node's log of VIP events is complete, by the node's clock.
	VIPLogSince Fact[time.Time] `json:"vipLogSince,omitzero"`
	// Past lists the events in the node's etcd log since the last boot, oldest first.
	Past Fact[[]Event] `json:"past,omitzero"`
	// Logs holds the log lines that explain why a service or container is not running, if any.
	Logs []LogLine `json:"logs,omitempty"`
	// Digests holds the warnings and errors of each log that was read.
	Digests []LogDigest `json:"digests,omitempty"`
}

// Event is a past incident that a node's etcd logged. Its times are from the node's clock.
type Event struct {
	What EventKind `json:"what" jsonschema:"enum=peerLost,enum=leaderLost,enum=etcdEnded,enum=spaceAlarm"`
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
	// Of is the ID of the affected member, formatted as in Member. For EtcdEnded, it is the reason for the
	// exit.
	Of string `json:"of"`
	// Why is the error if the member was unreachable because a certificate had expired, and otherwise "".
	Why string `json:"why,omitempty"`
	// Transferred is set on a LeaderLost event if the leader handed over its leadership on request. Only the former
	// and the new leader log a transfer.
	Transferred bool `json:"transferred,omitempty"`
}

// EventKind is the type of an Event.
type EventKind string

// These are the possible values of [EventKind].
const (
	PeerLost   EventKind = "peerLost"   // another member was unreachable; logged up to 30s late
	LeaderLost EventKind = "leaderLost" // the member lost its leader
	EtcdEnded  EventKind = "etcdEnded"  // etcd exited unexpectedly and was restarted
	SpaceAlarm EventKind = "spaceAlarm" // the database reached its quota; the end of the alarm is not logged
)

// Tries holds the results of several concurrent connection attempts to one port.
type Tries struct {
	Port uint16 `json:"port"`
	// Tried is the number of attempts, excluding those that failed on this machine.
	Tried int `json:"tried"`
	// Lost is the number of attempts without any response, including those that a firewall dropped. Refused
	// connections do not count.
	Lost int `json:"lost,omitempty"`
	// Stalled is the number of connections that were established but received no certificate, which is the
	// first large packet.
	Stalled int `json:"stalled,omitempty"`
	// Quickest and Slowest are the minimum and maximum duration of the remaining attempts in seconds, or 0 if
	// there were none.
	Quickest float64 `json:"quickestSeconds,omitempty"`
	Slowest  float64 `json:"slowestSeconds,omitempty"`
}

// LogLine is the log line that best explains an exit or a fault.
type LogLine struct {
	// Of names the log: a service or container such as kubelet or kube-apiserver, or KernelLog.
	Of   string `json:"of"`
	Line string `json:"line"`
	// Times is the number of similar lines, or 0 if they were not counted.
	Times int `json:"times,omitempty"`
}

// KernelLog is the value of LogLine.Of for the kernel log, to which Talos also writes.
const KernelLog = "kernel"

// Kernel holds the boot time and uptime that a node's kernel reports.
type Kernel struct {
	// BootedAt is the boot time by the node's clock, in whole seconds. It shifts when that clock is set.
	BootedAt time.Time `json:"bootedAt"`
	// Uptime is in seconds. It is calculated from CPU time, and can be off by 0.5%.
	Uptime float64 `json:"uptimeSeconds"`
}

// BootJitter is the largest difference between two readings of the same boot time, which vary with request
// latency.
const BootJitter = 2 * time.Second

// uptimeError is an upper bound for the relative error of Kernel.Uptime.
const uptimeError = 0.01

// BootedSince reports whether the node is known to have rebooted since the state in before. All reboot
// detection uses this method.
//
// Talos 1.14 reports the kernel's boot ID. Without a boot ID, two signs are required, because either can
// mislead. First, the uptime is shorter than before, or shorter than the time that has passed on this
// machine's clock. Second, the kernel reports a different boot time on the node's clock.
func (n *Node) BootedSince(before *Node) bool {
	if n.BootID.Known() && before.BootID.Known() {
		return n.BootID.Value != before.BootID.Value
	}
	if !n.BootTime.Known() || !before.BootTime.Known() {
		return false
	}
	if !n.Kernel.Known() || !before.Kernel.Known() { // older snapshots do not have Kernel
		return n.BootTime.Value.Sub(before.BootTime.Value) > BootJitter
	}
	is, was := n.Kernel.Value, before.Kernel.Value
	seconds := func(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }
	queriedAt := before.BootTime.Value.Add(seconds(was.Uptime))
	tolerance := BootJitter + seconds(is.Uptime*uptimeError)
	isShorter := is.Uptime < was.Uptime*(1-uptimeError) || n.BootTime.Value.After(queriedAt.Add(-tolerance))
	return isShorter && is.BootedAt.Sub(was.BootedAt).Abs() > BootJitter
}

// Connection is a TCP connection of a node.
type Connection struct {
	Local  netip.AddrPort `json:"local"`
	Remote netip.AddrPort `json:"remote"`
	// State is the TCP state, such as ESTABLISHED or SYN_SENT.
	State string `json:"state"`
	// Timer is the active kernel timer as Talos names it: ON while waiting for an acknowledgment, and
	// KEEPALIVE on an idle connection. It is "" if no timer is active or the timer is unknown.
	Timer string `json:"timer,omitempty"`
	// Retransmits is the number of unacknowledged retransmissions of the same data, or 0 if unknown.
	Retransmits uint64 `json:"retransmits,omitempty"`
}

// EtcdConfig is the part of a node's machine configuration that concerns etcd.
type EtcdConfig struct {
	// AdvertisedSubnets lists the subnets from which etcd's address is chosen. If it is empty, any address
	// qualifies.
	AdvertisedSubnets []string `json:"advertisedSubnets,omitempty"`
	// ExtraArgs maps additional etcd flags, without leading dashes, to their last value.
	ExtraArgs map[string]string `json:"extraArgs,omitempty"`
	// Image is the image of the machine configuration, or else the default of the Talos release. Older snapshots do not have it.
	Image string `json:"image,omitempty"`
	// ChangedAt is the time of the last change by the node's clock, or zero if unknown. A change takes effect
	// when etcd next starts.
	ChangedAt time.Time `json:"changedAt,omitzero"`
}

// Campaign is the participation of one interface of a node in the election of a VIP.
type Campaign struct {
	VIP  netip.Addr `json:"vip"`
	Link string     `json:"link"`
}

// Layered is an address that a Talos configuration layer requests on an interface.
type Layered struct {
	Prefix netip.Prefix `json:"prefix"`
	Link   string       `json:"link"`
	// Layer is the requesting layer: operator (the VIP operator or DHCP), configuration, cmdline, platform or
	// default.
	Layer string `json:"layer"`
}

// Clock is the offset of a node's clock from this machine's clock.
type Clock struct {
	// Ahead is the offset in seconds. It is negative if the node's clock is behind.
	Ahead float64 `json:"aheadSeconds"`
	// Error is the maximum error of Ahead, which is half the round-trip time of the request.
	Error float64 `json:"errorSeconds"`
}

// TimeSync is the time synchronization configuration of a node.
type TimeSync struct {
	// Disabled is true if Talos does not synchronize the clock. A booting node then does not wait for a time
	// server.
	Disabled bool `json:"disabled,omitempty"`
	// Servers lists the hostnames and addresses of the time servers, and devices such as /dev/ptp0.
	Servers []string `json:"servers"`
}

// Version is the Talos version and platform of a node.
type Version struct {
	Tag      string `json:"tag"`      // the release, such as v1.13.9
	Platform string `json:"platform"` // the platform, such as metal or hcloud
	Mode     string `json:"mode"`     // the platform mode: metal, cloud or container
}

// Stage is the machine's stage: booting, running, rebooting, ...
type Stage struct {
	Stage string `json:"stage"`
	Ready bool   `json:"ready"`
	// Unmet lists the unmet readiness conditions, in the form "name: reason". Conditions decodes the list.
	Unmet []string `json:"unmet,omitempty"`
}

// Address is an IP address on an interface of a node.
type Address struct {
	Prefix    netip.Prefix `json:"prefix"`
	Link      string       `json:"link"`
	Broadcast netip.Addr   `json:"broadcast,omitzero"` // the zero value if it has none
	// Flags holds the kernel's address flags, separated by commas, such as "permanent" or "dadfailed".
	Flags string `json:"flags,omitempty"`
	// Since is when the address was assigned, by the node's clock. It is zero if unknown.
	Since time.Time `json:"since,omitzero"`
}

// Link is a network interface of a node.
type Link struct {
	Name  string `json:"name"`
	State string `json:"state"`          // operational state: up, down, unknown, ...
	Type  string `json:"type"`           // hardware type: ether, loopback, ...
	Kind  string `json:"kind,omitempty"` // virtual interface kind: bond, vlan, ...; "" for a physical interface
	// HardwareAddr is the MAC address in the form aa:bb:cc:dd:ee:ff, or "" if the interface has none.
	HardwareAddr string `json:"hardwareAddr,omitempty"`
	// MTU is the size of the largest packet in bytes, 0 if it is unknown.
	MTU uint32 `json:"mtu,omitempty"`
	// Master is the bond or bridge that the link belongs to, "" if none.
	Master string `json:"master,omitempty"`
}

// Service is a Talos service. ID is its name, such as kubelet, and State is as talosctl shows it, such as
// Running.
type Service struct {
	ID      string `json:"id"`
	State   string `json:"state"`
	Healthy bool   `json:"healthy"`
	// HealthKnown is false if the service has no health check, or the check has not run yet.
	HealthKnown bool `json:"healthKnown"`
	// Since is when the service entered its state, by the node's clock. It is zero if Talos does not report
	// the time.
	Since time.Time `json:"since,omitzero"`
	// Why is Talos's last message about a service that is not running, such as an image pull error. It is ""
	// for a running service.
	Why string `json:"why,omitempty"`
	// EndedAt lists the unexpected exits after which Talos restarted the service, oldest first and by the
	// node's clock. It is limited to the event history that Talos keeps.
	EndedAt Times `json:"endedAt,omitempty"`
}

// Member is an etcd member, as one node lists it.
type Member struct {
	ID         string   `json:"id"` // hexadecimal, lower case
	Hostname   string   `json:"hostname"`
	PeerURLs   []string `json:"peerURLs,omitempty"`
	ClientURLs []string `json:"clientURLs,omitempty"`
	Learner    bool     `json:"learner"`
}

// EtcdStatus is the status that an etcd member reports. IDs are formatted as in Member.
type EtcdStatus struct {
	MemberID     string   `json:"memberID"`
	Leader       string   `json:"leader"` // "" if the member has no leader
	Term         uint64   `json:"term"`
	Index        uint64   `json:"index"`
	AppliedIndex uint64   `json:"appliedIndex"`
	DBSize       int64    `json:"dbSizeBytes"`
	DBInUse      int64    `json:"dbInUseBytes"`
	Learner      bool     `json:"learner"`
	Version      string   `json:"version,omitempty"`
	Errors       []string `json:"errors,omitempty"` // the errors that the member reports, excluding alarms
	// StorageVersion is the version of the member's data, such as 3.6.0. It requires Talos 1.11 or later.
	StorageVersion string `json:"storageVersion,omitempty"`
	// Alarms lists the alarms of all members, as known to this member. Unlike the alarm list, the status can
	// be read without quorum.
	Alarms []Alarm `json:"alarms,omitempty"`
}

// Alarm is an etcd alarm. It stays active until it is disarmed.
type Alarm struct {
	MemberID string `json:"memberID"`
	Alarm    string `json:"alarm"` // the alarm type, such as NOSPACE or CORRUPT
}

// APIServer is the result of probing a kube-apiserver port.
type APIServer struct {
	// Answered is true if there was an HTTP response.
	Answered bool `json:"answered"`
	// Status is the HTTP status of /readyz: 200 if ready, 401 or 403 if credentials are required, and 500 if
	// not ready. It is 0 if there was no response.
	Status int `json:"status"`
	// Certificate is the serving certificate. It is zero if the TLS handshake failed before the certificate
	// arrived.
	Certificate Certificate `json:"certificate"`
	// Clock is the offset of the server's clock, from the Date header of the response. It is zero if there
	// was no such header.
	Clock Clock `json:"clock,omitzero"`
	// Reason and Error explain why there was no response. Both are "" if there was a response.
	Reason Reason `json:"reason,omitempty"`
	Error  string `json:"error,omitempty"`
	// Tried is the number of connections that were opened from different source ports, and Lost the number
	// that failed. Both are 0 if one connection was enough.
	Tried int `json:"tried,omitempty"`
	Lost  int `json:"lost,omitempty"`
}

// HandshakeOnly reports whether the server presented a certificate and no HTTP request was sent.
func (s APIServer) HandshakeOnly() bool {
	return !s.Answered && s.Error == "" && s.Certificate.Fingerprint != ""
}

// Certificate is a serving certificate.
type Certificate struct {
	// Fingerprint is the SHA-256 hash of the DER encoding, in lower-case hexadecimal.
	Fingerprint string       `json:"fingerprint,omitempty"`
	Addresses   []netip.Addr `json:"addresses,omitempty"`
	DNSNames    []string     `json:"dnsNames,omitempty"`
	NotAfter    time.Time    `json:"notAfter,omitzero"`
}

// APIServerPod is the status of the kube-apiserver static pod, as the kubelet reported it to Talos. Phase is
// the pod phase, such as Running, and Ready is the pod's Ready condition.
type APIServerPod struct {
	Phase string `json:"phase"`
	Ready bool   `json:"ready"`
	// Message is the kubelet's reason for rejecting or evicting the pod, or "".
	Message string `json:"message,omitempty"`
	// Restarts is the container's restart count, or 0 if unknown.
	Restarts int `json:"restarts,omitempty"`
	// StartedAt is when the container last started, by the node's clock. It is zero if unknown.
	StartedAt time.Time `json:"startedAt,omitzero"`
	// Ended describes the termination of the previous container. It is zero if there was none or it is
	// unknown.
	Ended ContainerEnd `json:"ended,omitzero"`
}

// ContainerEnd describes the termination of a container.
type ContainerEnd struct {
	// Reason is the Kubernetes termination reason, such as Completed, Error or OOMKilled. Unknown means that
	// the container had disappeared when the container runtime restarted.
	Reason   string `json:"reason"`
	ExitCode int    `json:"exitCode"`
	// StartedAt and At are the start and end times, by the node's clock. If Reason is Unknown, At is when the
	// container runtime detected the termination.
	StartedAt time.Time `json:"startedAt"`
	At        time.Time `json:"at"`
}

// PeerAddress is a machine in Talos cluster discovery. Addresses can include a VIP.
type PeerAddress struct {
	NodeID       string       `json:"nodeId,omitempty"`
	Hostname     string       `json:"hostname"`
	ControlPlane bool         `json:"controlPlane"`
	Addresses    []netip.Addr `json:"addresses,omitempty"`
}

// Node returns the node with the given name, or nil.
func (s *Snapshot) Node(name string) *Node {
	for i := range s.Nodes {
		if s.Nodes[i].Name == name {
			return &s.Nodes[i]
		}
	}
	return nil
}

// VIP returns the VIP with the given address, or nil.
func (s *Snapshot) VIP(addr netip.Addr) *VIP {
	for i := range s.VIPs {
		if s.VIPs[i].Addr == addr {
			return &s.VIPs[i]
		}
	}
	return nil
}

// InKubernetes returns the node's name in Kubernetes. For older snapshots, which do not record that name, it
// returns the hostname.
func (n *Node) InKubernetes() string {
	return cmp.Or(n.KubernetesName.Value, n.Hostname.Value, n.Name)
}

// Alarms returns the distinct etcd alarms that any node reports. Each node reports the alarms of the whole
// cluster, both in the alarm list, which requires quorum, and in its member's status, which does not.
func (s *Snapshot) Alarms() []Alarm {
	list, isListed := []Alarm{}, map[Alarm]bool{}
	for i := range s.Nodes {
		for _, a := range slices.Concat(s.Nodes[i].Alarms.Value, s.Nodes[i].LatestEtcd().Value.Alarms) {
			if !isListed[a] {
				isListed[a] = true
				list = append(list, a)
			}
		}
	}
	return list
}

// LatestEtcd returns the node's most recent etcd status sample.
func (n *Node) LatestEtcd() Fact[EtcdStatus] {
	if n.EtcdLater.Reason != NotAsked {
		return n.EtcdLater
	}
	return n.Etcd
}

// IsServiceLink reports whether the name is that of the dummy interface to which kube-proxy in IPVS mode or
// kube-router assigns the external addresses of Services on every node.
func IsServiceLink(name string) bool { return name == "kube-ipvs0" || name == "kube-dummy-if" }

// Holds reports whether the node has the address, and on which interface. It is false if the node's addresses
// are unknown. An address on a Service interface does not count.
func (n *Node) Holds(addr netip.Addr) (link string, holds bool) {
	for _, a := range n.Addresses.Value {
		if a.Prefix.Addr() == addr && !IsServiceLink(a.Link) {
			return a.Link, true
		}
	}
	return "", false
}

// At returns the value that selects the node in talosctl: its address if known, and otherwise its name.
func (n *Node) At() string {
	if n.Addr.IsValid() {
		return n.Addr.String()
	}
	return n.Name
}
