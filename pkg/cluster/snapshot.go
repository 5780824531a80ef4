// Package cluster describes a Talos control plane as it was seen at one moment. A Snapshot is plain data:
// adapters collect it, pkg/checks judges it, and it can be saved and read back. It never holds a secret.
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

// Snapshot is one look at a cluster.
type Snapshot struct {
	APIVersion string    `json:"apiVersion"`
	Kind       string    `json:"kind"`
	TakenAt    time.Time `json:"takenAt"`
	// Context is the talosconfig context, "" if none was named.
	Context string `json:"context,omitempty"`
	// Endpoints are those of the talosconfig or of --endpoints, as written, with the addresses that they
	// resolve to.
	Endpoints []Endpoint `json:"endpoints"`
	// Forwarded says that the context reaches the nodes only through a proxy such as Omni. Then only the
	// Talos API is asked: at the nodes' addresses, another network's hosts may answer.
	Forwarded bool `json:"forwarded,omitempty"`
	// Named are the nodes that the talosconfig or --nodes gives by name, with the addresses that these
	// resolve to.
	Named []Endpoint `json:"named,omitempty"`
	// Nodes are all control-plane nodes, whatever the nodes of the talosconfig are, sorted by name.
	Nodes []Node `json:"nodes"`
	// VIPs are the virtual IPs of the cluster, in ascending order: those that any node has configured, and
	// those of --vip.
	VIPs []VIP `json:"vips"`
	// NoKubeconfig is why the kubeconfig of the environment could not be used to ask the kube-apiservers.
	// It is "" if it could be used, or if there is none or none was needed. It reveals nothing of the
	// file's contents.
	NoKubeconfig string `json:"noKubeconfig,omitempty"`
	// Kubeconfig is the server that the kubeconfig names, such as https://192.0.2.50:6443, with the
	// addresses that it resolves to; nil if no kubeconfig was used.
	Kubeconfig *Endpoint `json:"kubeconfig,omitempty"`
	// ClusterEndpoint is the cluster's endpoint, such as https://k8s.example.org:6443, with the addresses
	// that it resolves to from here; nil if it was not asked for. If no node responds, it is the server of
	// the kubeconfig.
	ClusterEndpoint *Endpoint `json:"clusterEndpoint,omitempty"`
	// EndpointServer is what answers at ClusterEndpoint from here. It is asked for only if that leads
	// neither to a VIP nor to a node but, for example, to a load balancer.
	EndpointServer Fact[APIServer] `json:"endpointServer,omitzero"`
	// CredentialsExpire is when the client certificate of the talosconfig expires; zero if there is none,
	// or if it was issued for a short time.
	CredentialsExpire time.Time `json:"credentialsExpire,omitzero"`
	// LeaseTTL is the lease of a VIP's owner in seconds, as set in vipctl's configuration file; 0 means
	// Talos's own.
	LeaseTTL float64 `json:"leaseTTLSeconds,omitempty"`
	// EtcdLaterAfter is how many seconds after Node.Etcd its EtcdLater was asked for; 0 if it was not.
	EtcdLaterAfter float64 `json:"etcdLaterAfterSeconds,omitempty"`
	// Earlier is the first look, if what it showed called for a second one; else nil. It has no Earlier
	// itself.
	Earlier *Snapshot `json:"earlier,omitempty"`
}

// Each returns pointers to the nodes, so that ranging over them copies none.
func (s *Snapshot) Each() []*Node {
	nodes := make([]*Node, len(s.Nodes))
	for i := range s.Nodes {
		nodes[i] = &s.Nodes[i]
	}
	return nodes
}

// Endpoint is an address or a name that the talosconfig gives as an endpoint.
type Endpoint struct {
	Name      string       `json:"name"`
	Addresses []netip.Addr `json:"addresses,omitempty"`
	// Error is why it leads to no node: its name has no address, or no member of the cluster answers
	// there; "" if one does.
	Error string `json:"error,omitempty"`
	// ServerName is the name that the certificate there must have, "*" if any will do; "" if that is
	// unknown.
	ServerName string `json:"serverName,omitempty"`
	// ClientExpires is when the client certificate of the kubeconfig expires; zero if there is none.
	ClientExpires time.Time `json:"clientExpires,omitzero"`
	// Certificate is the one that a client gets there which asks for ServerName. A server can have several.
	// The zero value means that nobody asked.
	Certificate Certificate `json:"certificate,omitzero"`
}

// Subject is an address that a source is asked about: a VIP, or a node's own.
type Subject struct {
	Addr netip.Addr
	VIP  bool
	// Port is that of the kube-apiserver there, 0 for 6443.
	Port uint16
}

// DefaultAPIServerPort is the port of a kube-apiserver unless the machine configuration has another one.
const DefaultAPIServerPort = 6443

// APIServerPort returns the port of the kube-apiserver at a node's own address or at a VIP. If the node
// there does not report one, it is that of another node.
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

// VIP is one virtual IP, and what answers there.
type VIP struct {
	Addr netip.Addr `json:"addr"`
	// APIServer is what answers on the port of the kube-apiservers, at the VIP.
	APIServer Fact[APIServer] `json:"apiServer"`
	// Apid is the certificate that apid presents on port 50000 of the VIP. It is asked for if APIServer
	// shows no certificate.
	Apid Fact[Certificate] `json:"apid"`
	// ARP are the hardware addresses that answered for the VIP on the segment, by ARP or NDP, in the order
	// of their first answers; empty if none did.
	ARP Fact[[]ARPReply] `json:"arp"`
	// Neighbour is what this machine's kernel knows of the VIP.
	Neighbour Fact[Neighbour] `json:"neighbour"`
	// Service is the Kubernetes Service that has the address too, as namespace/name; "" if there is none.
	// It is asked for if a host other than a control-plane node answers for the VIP.
	Service Fact[string] `json:"service"`
	// Moved are the times at which nodes took the VIP within the last hour, by their logs; nil if these were not read.
	Moved []time.Time `json:"moved,omitempty"`
	// Elections are the views of the election that the members of etcd have; empty if they were not asked.
	Elections []ElectionView `json:"elections,omitempty"`
}

// ARPReply is a hardware address that answered for a VIP.
type ARPReply struct {
	HardwareAddr string `json:"hardwareAddr"` // lower case, with colons
	// AfterSeconds is the time from the question to the first answer.
	AfterSeconds float64 `json:"afterSeconds"`
	// Announced says that the host also announced the address unasked in that time, as a new owner does:
	// by gratuitous ARP or an unsolicited neighbour advertisement.
	Announced bool `json:"announced,omitempty"`
}

// Neighbour is an entry of the kernel's neighbour table.
type Neighbour struct {
	// HardwareAddr is "" if there is no entry, or an unresolved one.
	HardwareAddr string `json:"hardwareAddr"`
	// State is the kernel's word: reachable, stale, delay, probe, failed, permanent, ...; "" if there is
	// no entry.
	State string `json:"state,omitempty"`
	Link  string `json:"link,omitempty"`
}

// InUse says whether the kernel now sends by this entry. A stale entry is only remembered, and a failed or
// incomplete one has no address.
func (n Neighbour) InUse() bool {
	inUse := []string{"reachable", "delay", "probe", "permanent"}
	return n.HardwareAddr != "" && slices.Contains(inUse, strings.ToLower(n.State))
}

// ElectionView is a VIP's election as the member of etcd on one node sees it.
type ElectionView struct {
	Node     string         `json:"node"`
	Election Fact[Election] `json:"election"`
}

// Election is the queue for a VIP at one revision of etcd.
type Election struct {
	Revision int64 `json:"revision"`
	// Candidates are in the order in which they get the VIP: the first is the owner, the second is next.
	Candidates []Candidate `json:"candidates"`
}

// Candidate is a key in the queue.
type Candidate struct {
	Key      string `json:"key"`
	Hostname string `json:"hostname"` // its value: the kernel's host name of the node that wrote it
	Lease    string `json:"lease"`    // hexadecimal, lower case
	// CreateRevision orders the queue.
	CreateRevision int64 `json:"createRevision"`
	// TTL is the full length of the lease and Remaining what is left of it, both in seconds.
	TTL       Fact[float64] `json:"ttlSeconds"`
	Remaining Fact[float64] `json:"remainingSeconds"`
}

// Node is one control-plane node. Name is its host name if that is known, else its address; names are
// unique in a snapshot.
type Node struct {
	Name string `json:"name"`
	// ID is the machine's identity in Talos's discovery; "" if it is unknown.
	ID string `json:"nodeId,omitempty"`
	// Addr is an address of its own, never a VIP; the zero value if none is known.
	Addr netip.Addr `json:"addr"`
	// Via is the endpoint through which its facts were read, "" if it was asked directly.
	Via string `json:"via,omitempty"`
	// ViaReason is why it was not asked directly, "" if it was.
	ViaReason string `json:"viaReason,omitempty"`
	// ViaCause is the kind of ViaReason. Older snapshots do not have it.
	ViaCause Reason `json:"viaCause,omitempty"`
	// Reachable says whether the Talos API answered at all: true, or the error.
	Reachable Fact[bool] `json:"reachable"`

	Hostname Fact[string]    `json:"hostname"`
	Cluster  Fact[string]    `json:"cluster"` // the cluster's ID
	Type     Fact[string]    `json:"type"`    // controlplane, worker, init
	Version  Fact[Version]   `json:"version"`
	Stage    Fact[Stage]     `json:"stage"`
	BootTime Fact[time.Time] `json:"bootTime"` // by our clock: the time of the answer, less the uptime
	Kernel   Fact[Kernel]    `json:"kernel,omitzero"`
	// Drilled says that vipctl took the node down from this machine before its last boot, so that its crashes
	// mean nothing.
	Drilled   bool                `json:"drilled,omitempty"`
	BootID    Fact[string]        `json:"bootID"` // the kernel's, new with each boot; from Talos 1.14 on
	Addresses Fact[[]Address]     `json:"addresses"`
	Links     Fact[[]Link]        `json:"links"`
	VIPs      Fact[[]netip.Addr]  `json:"vips"`    // configured here: EtcdConfig.advertiseExcludeSubnets
	NodeIPs   Fact[[]netip.Addr]  `json:"nodeIPs"` // what the kubelet uses
	Services  Fact[[]Service]     `json:"services"`
	Members   Fact[[]Member]      `json:"members"` // etcd's members as this node lists them
	Etcd      Fact[EtcdStatus]    `json:"etcd"`
	Alarms    Fact[[]Alarm]       `json:"alarms"`
	Advertise Fact[[]netip.Addr]  `json:"advertise"` // EtcdSpec.advertisedAddresses
	APIServer Fact[APIServer]     `json:"apiServer"` // what answers on APIServerPort of Addr
	StaticPod Fact[APIServerPod]  `json:"staticPod"` // the kube-apiserver pod as the kubelet reports it
	Discovery Fact[[]PeerAddress] `json:"discovery"` // the cluster's members as this node's discovery lists them
	Peers     Fact[[]Connection]  `json:"peers"`     // of its etcd: connections to and from port 2380

	// APIServerPort is cluster.controlPlane.localAPIServerPort of the machine configuration.
	APIServerPort Fact[uint16]     `json:"apiServerPort,omitzero"`
	EtcdConfig    Fact[EtcdConfig] `json:"etcdConfig"`
	// Endpoint is the cluster's, as the node's kube-apiserver has it: https://192.0.2.50:6443.
	Endpoint Fact[string] `json:"endpoint"`
	// KubePrism says whether KubePrism, the node's own load balancer for all kube-apiservers, is on.
	KubePrism Fact[bool] `json:"kubePrism"`
	// PrismServers are the hosts of the kube-apiservers that KubePrism knows. Without discovery, these are only the node itself and the
	// cluster's endpoint.
	PrismServers Fact[[]string] `json:"prismServers,omitzero"`
	// NDISCNotify says whether the kernel announces a new IPv6 address to its neighbours: the sysctl
	// net.ipv6.conf.all.ndisc_notify, or that of a link.
	NDISCNotify Fact[bool] `json:"ndiscNotify"`
	// ProxyARP are the links on which the kernel answers ARP for every address of their subnets, by the sysctl
	// proxy_arp_pvlan of the machine configuration; "all" stands for all links.
	ProxyARP Fact[[]string] `json:"proxyARP,omitzero"`
	// KubernetesReady says whether Kubernetes considers the node ready.
	KubernetesReady Fact[bool] `json:"kubernetesReady"`
	// Cordoned says whether Kubernetes starts no new pods there because somebody wants it so.
	Cordoned Fact[bool] `json:"cordoned,omitzero"`
	// KubernetesName is the node's name in Kubernetes: its host name, with the domain if registerWithFQDN
	// is set.
	KubernetesName Fact[string] `json:"kubernetesName,omitzero"`

	Layers    Fact[[]Layered]  `json:"layers"`    // which layer of the configuration wants which address: AddressSpecs
	Campaigns Fact[[]string]   `json:"campaigns"` // links on which it campaigns for a VIP or has one: the "vip/" finalizers of KubeletLifecycle
	EtcdLater Fact[EtcdStatus] `json:"etcdLater"` // a second sample, Snapshot.EtcdLaterAfter later
	// EtcdTook is how many seconds its etcd took to answer once the node itself had; the longest of
	// several answers. A list of members waits for the node's disk.
	EtcdTook Fact[float64] `json:"etcdTookSeconds"`
	// EtcdError is why its etcd does not run or is not healthy, in the words of etcd's log or else of Talos; "" if
	// neither says it. It is asked for only if Talos says that etcd does not run, or is not healthy.
	EtcdError Fact[string]      `json:"etcdError,omitzero"`
	Clock     Fact[Clock]       `json:"clock"` // known only if a time server answers the node
	TimeSync  Fact[TimeSync]    `json:"timeSync"`
	Apid      Fact[Certificate] `json:"apid"` // what apid presents on port 50000 of Addr; asked for if APIServer shows no certificate
	// Machine is what its firmware reports of the hardware.
	Machine Fact[Machine] `json:"machine"`
	// Neighbour is what this machine's kernel knows of Addr. It gives the hardware address of a node that
	// does not report its links.
	Neighbour Fact[Neighbour] `json:"neighbour"`
	// ARP are the answers of the segment for Addr.
	ARP Fact[[]ARPReply] `json:"arp,omitzero"`
	// Agent says whether a vipctl agent runs on the node.
	Agent Fact[bool] `json:"agent,omitzero"`
	// AgentTrouble is why that agent is unable to move the VIPs, by its log; "" if it is able.
	AgentTrouble string `json:"agentTrouble,omitempty"`
	// Tries are further connections to its ports; none unless a connection to some node was slow or failed.
	Tries []Tries `json:"tries,omitempty"`
	// SilentSince is when another node's etcd began to complain that it does not reach that of this node, by the other's clock; zero if it
	// does, or if its log was not read.
	SilentSince time.Time `json:"silentSince,omitzero"`
	// Past is what the log of its etcd says of the time since it booted, the oldest event first.
	Past Fact[[]Event] `json:"past,omitzero"`
	// Logs are lines that say why something does not run; none if all does, or if no log says it.
	Logs []LogLine `json:"logs,omitempty"`
}

// Event is something that a node's etcd has noticed, and that is over. Its times are by the node's clock.
type Event struct {
	What EventKind `json:"what" jsonschema:"enum=peerLost,enum=leaderLost,enum=etcdEnded,enum=spaceAlarm"`
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
	// Of is the ID of the member that it is about, as in Member, or why etcd ended.
	Of string `json:"of"`
	// Why is the error if it did not reach the member because a certificate had expired, else "".
	Why string `json:"why,omitempty"`
	// Transferred is set on a LeaderLost event if the leader handed over its leadership on request. Only the former
	// and the new leader log a transfer.
	Transferred bool `json:"transferred,omitempty"`
}

// EventKind is a kind of Event.
type EventKind string

// The kinds of events.
const (
	PeerLost   EventKind = "peerLost"   // it did not reach another member; noticed up to half a minute late
	LeaderLost EventKind = "leaderLost" // it had no leader after that one
	EtcdEnded  EventKind = "etcdEnded"  // it ended by itself, and was started again
	SpaceAlarm EventKind = "spaceAlarm" // its database had reached its quota; when that was over is not logged
)

// Tries counts the connections that were opened to a port at once, and what became of them.
type Tries struct {
	Port  uint16 `json:"port"`
	Tried int    `json:"tried"`
	// Lost got no answer at all, also if a firewall drops them. Those that the port refuses do not count.
	Lost int `json:"lost,omitempty"`
	// Stalled were established, but then no certificate arrived, which is the first large packet.
	Stalled int `json:"stalled,omitempty"`
	// Quickest and Slowest are how many seconds the others took at least and at most; 0 if there were none.
	Quickest float64 `json:"quickestSeconds,omitempty"`
	Slowest  float64 `json:"slowestSeconds,omitempty"`
}

// LogLine is the one line of a log that says why something has ended, or what is broken.
type LogLine struct {
	// Of is a service or a container, such as kubelet or kube-apiserver, or KernelLog.
	Of   string `json:"of"`
	Line string `json:"line"`
	// Times is how many lines are alike, 0 if that was not counted.
	Times int `json:"times,omitempty"`
}

// KernelLog is LogLine.Of for the kernel's log, into which Talos writes too.
const KernelLog = "kernel"

// Kernel is what a node's kernel reports of its boot, without its version.
type Kernel struct {
	// BootedAt is by the node's own clock, in whole seconds. It moves when that clock is set.
	BootedAt time.Time `json:"bootedAt"`
	// Uptime is in seconds. It is calculated from the time of the processors, and can be off by 0.5 %.
	Uptime float64 `json:"uptimeSeconds"`
}

// BootJitter is how far apart two readings of the same boot's time can be, because an answer takes time.
const BootJitter = 2 * time.Second

// uptimeError is more than the relative error of an uptime.
const uptimeError = 0.01

// BootedSince says that the node has booted since the state in before; false if that is unknown. Nothing
// else decides whether a node has rebooted.
//
// Talos 1.14 reports the kernel's boot ID. Without it, two signs are needed, because each can mislead: the
// uptime is shorter than before or than the time since then, by our clock; and the kernel reports another
// boot time, by the node's clock.
func (n *Node) BootedSince(before *Node) bool {
	if n.BootID.Known() && before.BootID.Known() {
		return n.BootID.Value != before.BootID.Value
	}
	if !n.BootTime.Known() || !before.BootTime.Known() {
		return false
	}
	if !n.Kernel.Known() || !before.Kernel.Known() { // in a snapshot of a release that did not ask for it
		return n.BootTime.Value.Sub(before.BootTime.Value) > BootJitter
	}
	is, was := n.Kernel.Value, before.Kernel.Value
	seconds := func(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }
	asked := before.BootTime.Value.Add(seconds(was.Uptime))
	isShorter := is.Uptime < was.Uptime*(1-uptimeError) || n.BootTime.Value.After(asked.Add(-BootJitter-seconds(is.Uptime*uptimeError)))
	return isShorter && is.BootedAt.Sub(was.BootedAt).Abs() > BootJitter
}

// Connection is a TCP connection of a node.
type Connection struct {
	Local  netip.AddrPort `json:"local"`
	Remote netip.AddrPort `json:"remote"`
	// State is the kernel's word, such as ESTABLISHED or SYN_SENT.
	State string `json:"state"`
	// Timer is what the kernel waits for, as Talos names it: ON for an acknowledgement, KEEPALIVE to check
	// that the other side is still there; "" if nothing, or unknown.
	Timer string `json:"timer,omitempty"`
	// Retransmits is how often the kernel has resent the same data without an acknowledgement; 0 also if
	// that is unknown.
	Retransmits uint64 `json:"retransmits,omitempty"`
}

// EtcdConfig is the part of a node's machine configuration that concerns etcd.
type EtcdConfig struct {
	// AdvertisedSubnets are those from which etcd's address is chosen; none if any will do.
	AdvertisedSubnets []string `json:"advertisedSubnets,omitempty"`
	// ExtraArgs are additional flags without dashes, with the last value of each.
	ExtraArgs map[string]string `json:"extraArgs,omitempty"`
	// ChangedAt is when it last changed, by the node's clock; zero if unknown. Etcd uses it from its next start on.
	ChangedAt time.Time `json:"changedAt,omitzero"`
}

// Layered is an address that a part of Talos wants on a link.
type Layered struct {
	Prefix netip.Prefix `json:"prefix"`
	Link   string       `json:"link"`
	// Layer is the part that wants it: operator (the VIP operator, and DHCP), configuration, cmdline,
	// platform or default.
	Layer string `json:"layer"`
}

// Clock compares a node's clock with ours.
type Clock struct {
	// Ahead is how many seconds it is ahead of ours; negative if behind.
	Ahead float64 `json:"aheadSeconds"`
	// Error is the maximum error of Ahead: half of the time that the question took.
	Error float64 `json:"errorSeconds"`
}

// TimeSync is how Talos sets a node's clock.
type TimeSync struct {
	// Disabled says that Talos does not set it, so that a booting node waits for no time server.
	Disabled bool `json:"disabled,omitempty"`
	// Servers are the host names and addresses of its time servers, and devices such as /dev/ptp0.
	Servers []string `json:"servers"`
}

// Version is what a node runs.
type Version struct {
	Tag      string `json:"tag"`      // v1.13.9
	Platform string `json:"platform"` // metal, hcloud, ...
	Mode     string `json:"mode"`     // metal, cloud, container
}

// Stage is the machine's stage: booting, running, rebooting, ...
type Stage struct {
	Stage string `json:"stage"`
	Ready bool   `json:"ready"`
	// Unmet are the conditions that keep it from being ready, as "name: reason".
	Unmet []string `json:"unmet,omitempty"`
}

// Address is an address on a link of a node.
type Address struct {
	Prefix    netip.Prefix `json:"prefix"`
	Link      string       `json:"link"`
	Broadcast netip.Addr   `json:"broadcast,omitzero"` // the zero value if it has none
	// Flags are the kernel's, as Talos joins them: "permanent", "dadfailed,...".
	Flags string `json:"flags,omitempty"`
	// Since is when the node got it, by its own clock; zero if that is unknown.
	Since time.Time `json:"since,omitzero"`
}

// Link is a network link of a node.
type Link struct {
	Name  string `json:"name"`
	State string `json:"state"`          // operational state: up, down, unknown, ...
	Type  string `json:"type"`           // of hardware: ether, loopback, ...
	Kind  string `json:"kind,omitempty"` // of virtual link: bond, vlan, ...; "" for a real one
	// HardwareAddr is written as aa:bb:cc:dd:ee:ff; "" if the link has none.
	HardwareAddr string `json:"hardwareAddr,omitempty"`
	// MTU is the size of the largest packet in bytes, 0 if it is unknown.
	MTU uint32 `json:"mtu,omitempty"`
	// Master is the bond or bridge that the link belongs to, "" if none.
	Master string `json:"master,omitempty"`
}

// Service is a Talos service, with its ID, such as kubelet, and its State as talosctl shows it, such as
// Running.
type Service struct {
	ID      string `json:"id"`
	State   string `json:"state"`
	Healthy bool   `json:"healthy"`
	// HealthKnown is false if the service has no health check, or it has not run yet.
	HealthKnown bool `json:"healthKnown"`
	// Since is when it entered this state, by the node's clock; zero if Talos does not report it.
	Since time.Time `json:"since,omitzero"`
	// Why is Talos's last message about a service that is not running, such as that its image does not
	// exist; "" if it is running.
	Why string `json:"why,omitempty"`
	// EndedAt is when it ended by itself and Talos was about to restart it, by the node's clock, oldest
	// first, as far back as Talos remembers.
	EndedAt Times `json:"endedAt,omitempty"`
}

// Member is a member of etcd, as one node lists it.
type Member struct {
	ID         string   `json:"id"` // hexadecimal, lower case
	Hostname   string   `json:"hostname"`
	PeerURLs   []string `json:"peerURLs,omitempty"`
	ClientURLs []string `json:"clientURLs,omitempty"`
	Learner    bool     `json:"learner"`
}

// EtcdStatus is what a member reports of itself. IDs are written as in Member.
type EtcdStatus struct {
	MemberID     string   `json:"memberID"`
	Leader       string   `json:"leader"` // "" if it knows of none
	Term         uint64   `json:"term"`
	Index        uint64   `json:"index"`
	AppliedIndex uint64   `json:"appliedIndex"`
	DBSize       int64    `json:"dbSizeBytes"`
	DBInUse      int64    `json:"dbInUseBytes"`
	Learner      bool     `json:"learner"`
	Version      string   `json:"version,omitempty"`
	Errors       []string `json:"errors,omitempty"` // without alarms
	// Alarms are those of all members that it knows of. Unlike the list of alarms, they can be read
	// without a quorum.
	Alarms []Alarm `json:"alarms,omitempty"`
}

// Alarm is an alarm of etcd. It stays until it is disarmed.
type Alarm struct {
	MemberID string `json:"memberID"`
	Alarm    string `json:"alarm"` // NOSPACE, CORRUPT
}

// APIServer is what the port of a kube-apiserver answered.
type APIServer struct {
	// Answered says that there was an HTTP response.
	Answered bool `json:"answered"`
	// Status is the HTTP status of /readyz: 200 if ready, 401 or 403 if the kube-apiserver wants
	// credentials, 500 if not ready; 0 if there was no response.
	Status int `json:"status"`
	// Certificate is its serving certificate; the zero value if the TLS handshake did not get that far.
	Certificate Certificate `json:"certificate"`
	// Clock compares the machine's clock with ours, by the date of the response; the zero value if that
	// had none.
	Clock Clock `json:"clock,omitzero"`
	// Reason and Error are why there was no response; both are "" if there was one.
	Reason Reason `json:"reason,omitempty"`
	Error  string `json:"error,omitempty"`
	// Tried is how many connections were opened, from different ports, and Lost how many of them failed;
	// both are 0 if one was enough.
	Tried int `json:"tried,omitempty"`
	Lost  int `json:"lost,omitempty"`
}

// HandshakeOnly says that the server showed a certificate and was not asked for more.
func (s APIServer) HandshakeOnly() bool {
	return !s.Answered && s.Error == "" && s.Certificate.Fingerprint != ""
}

// Certificate is a serving certificate.
type Certificate struct {
	// Fingerprint is the SHA-256 of its DER form, in lower-case hexadecimal.
	Fingerprint string       `json:"fingerprint,omitempty"`
	Addresses   []netip.Addr `json:"addresses,omitempty"`
	DNSNames    []string     `json:"dnsNames,omitempty"`
	NotAfter    time.Time    `json:"notAfter,omitzero"`
}

// APIServerPod is the kube-apiserver's static pod as the kubelet reported it to Talos. Phase is
// Kubernetes' own, such as Running; Ready is the condition.
type APIServerPod struct {
	Phase string `json:"phase"`
	Ready bool   `json:"ready"`
	// Restarts is how often its container was restarted; 0 also if that is unknown.
	Restarts int `json:"restarts,omitempty"`
	// StartedAt is when its container last started, by the node's clock; zero if that is unknown.
	StartedAt time.Time `json:"startedAt,omitzero"`
	// Ended is how the previous container ended; the zero value if there was none, or if that is unknown.
	Ended ContainerEnd `json:"ended,omitzero"`
}

// ContainerEnd is how a container ended.
type ContainerEnd struct {
	// Reason is Kubernetes' word: Completed, Error, OOMKilled. Unknown means that the container runtime
	// did not see the end: when it started again, the container was gone.
	Reason   string `json:"reason"`
	ExitCode int    `json:"exitCode"`
	// StartedAt and At are when it started and ended, by the node's clock. If Reason is Unknown, At is
	// when the container runtime noticed.
	StartedAt time.Time `json:"startedAt"`
	At        time.Time `json:"at"`
}

// PeerAddress is a machine that discovery knows of. Addresses can include a VIP.
type PeerAddress struct {
	NodeID       string       `json:"nodeId,omitempty"`
	Hostname     string       `json:"hostname"`
	ControlPlane bool         `json:"controlPlane"`
	Addresses    []netip.Addr `json:"addresses,omitempty"`
}

// Node returns the node of that name, or nil.
func (s *Snapshot) Node(name string) *Node {
	for i := range s.Nodes {
		if s.Nodes[i].Name == name {
			return &s.Nodes[i]
		}
	}
	return nil
}

// VIP returns the VIP of that address, or nil.
func (s *Snapshot) VIP(addr netip.Addr) *VIP {
	for i := range s.VIPs {
		if s.VIPs[i].Addr == addr {
			return &s.VIPs[i]
		}
	}
	return nil
}

// InKubernetes returns the node's name in Kubernetes. Snapshots of earlier releases do not have it; the
// host name stands in.
func (n *Node) InKubernetes() string {
	return cmp.Or(n.KubernetesName.Value, n.Hostname.Value, n.Name)
}

// Alarms returns etcd's alarms. Each node reports those of the whole cluster: the list goes through raft,
// while a member's own status needs no quorum. One answer is enough.
func (s *Snapshot) Alarms() []Alarm {
	list := []Alarm{}
	for i := range s.Nodes {
		for _, a := range slices.Concat(s.Nodes[i].Alarms.Value, s.Nodes[i].LatestEtcd().Value.Alarms) {
			if !slices.Contains(list, a) {
				list = append(list, a)
			}
		}
	}
	return list
}

// LatestEtcd returns the node's status of etcd, the later sample if there is one.
func (n *Node) LatestEtcd() Fact[EtcdStatus] {
	if n.EtcdLater.Reason != NotAsked {
		return n.EtcdLater
	}
	return n.Etcd
}

// IsServiceLink says that a link does not lead to the network: on every node, Kubernetes puts the external
// addresses of Services there. It belongs to kube-proxy in IPVS mode or to kube-router.
func IsServiceLink(name string) bool { return name == "kube-ipvs0" || name == "kube-dummy-if" }

// Holds says whether the node itself reports the address, and on which link; false if its addresses are
// unknown. An address that it has because of a Service does not count.
func (n *Node) Holds(addr netip.Addr) (link string, holds bool) {
	for _, a := range n.Addresses.Value {
		if a.Prefix.Addr() == addr && !IsServiceLink(a.Link) {
			return a.Link, true
		}
	}
	return "", false
}

// At is what to give talosctl for the node: its address if that is known, else its name.
func (n *Node) At() string {
	if n.Addr.IsValid() {
		return n.Addr.String()
	}
	return n.Name
}
