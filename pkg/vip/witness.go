// Package vip models a Talos virtual (shared) IP. It determines the owner from the observations of several
// sources, reconstructs past moves from logs, and predicts the failover time.
//
// The package does no I/O. The caller collects the observations.
package vip

// Source is a method of determining the VIP owner. The zero value is not a valid source.
type Source string

// The sources, from the most to the least direct.
const (
	// Address is a node's own address list. It shows only whether that node has the VIP.
	Address Source = "address"
	// Certificate is the serving certificate that the VIP presents, compared with the certificate of each
	// node. It identifies the node that this machine reaches.
	Certificate Source = "certificate"
	// ARP is a MAC address that replies to ARP or NDP requests for the VIP. Each such address is a separate
	// Witness.
	ARP Source = "arp"
	// Neighbour is the entry for the VIP in this machine's neighbor table, if the entry is in use. The entry
	// can predate the last move.
	Neighbour Source = "neighbour"
	// Election is the first key in the VIP election in etcd.
	Election Source = "election"
)

// Sources lists all sources, from the most to the least direct.
var Sources = []Source{Address, Certificate, ARP, Neighbour, Election}

// Silence is the reason why an observation is inconclusive: the source was not queried, did not respond, or gave an
// ambiguous response. The zero value means that the observation is conclusive.
type Silence string

// The reasons for an inconclusive observation.
const (
	NotAsked Silence = "notAsked" // the query was not permitted, possible or necessary
	NoAnswer Silence = "noAnswer" // the query timed out or was refused
	Unclear  Silence = "unclear"  // the response is ambiguous
)

// Witness is one source's observation of one VIP. If Silence is set, the observation is inconclusive and does
// not rule out any owner.
type Witness struct {
	Source Source `json:"witness" jsonschema:"enum=address,enum=certificate,enum=arp,enum=neighbour,enum=election"`
	// From is the node that was queried, or "here" for this machine.
	From string `json:"from"`
	// Owner is the node that has the VIP according to the source. It is "" if the queried node does not have
	// the VIP (Address), or if no node was elected (Election).
	Owner string `json:"owner"`
	// Stranger identifies an unknown host. It is a MAC address, certificate fingerprint or hostname that no
	// control plane node is known to have.
	Stranger string `json:"stranger,omitempty"`
	// Perhaps lists the nodes that Stranger may belong to, because they did not report their own identifier.
	Perhaps []string `json:"perhaps,omitempty"`
	// By is how the node got the address. It is set only for the source Address, and is "" if unknown.
	By    Origin `json:"by,omitempty" jsonschema:"enum=election,enum=configuration,enum=nobody"`
	Error string `json:"error,omitempty"`
	// Silence is the reason why the observation is inconclusive, or "" if it is conclusive.
	Silence Silence `json:"silence,omitempty" jsonschema:"enum=notAsked,enum=noAnswer,enum=unclear"`
}

// Origin is how a node got an address. The zero value means that the origin is unknown.
type Origin string

// These are the possible values of [Origin].
const (
	ByElection Origin = "election"      // the VIP operator assigned the address
	ByConfig   Origin = "configuration" // the machine configuration, the kernel command line or DHCP assigned the address
	ByNobody   Origin = "nobody"        // a leftover address: the kernel has it, but Talos did not assign it
)
