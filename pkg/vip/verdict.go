package vip

// Ownership is the ownership state of a VIP. The zero value is not a valid state.
type Ownership string

// These are the possible values of [Ownership].
const (
	Owned      Ownership = "owned"      // one node has the address, and no source contradicts
	Unowned    Ownership = "unowned"    // every node responded, and none has the address
	Disputed   Ownership = "disputed"   // the sources contradict each other
	SplitBrain Ownership = "splitBrain" // two nodes have the address, and had it in both checks
	Unknown    Ownership = "unknown"    // no node reports the address, and some nodes did not respond
)

// Verdict is the result of evaluating the observations of a VIP.
type Verdict struct {
	Ownership Ownership
	// Owners are the nodes that have the address, in the order of the observations: one if Owned, two or more
	// if SplitBrain, and any number if Disputed.
	Owners []string
	// Silent lists the nodes that did not report whether they have the address.
	Silent []string
	// Findings lists the problems, most severe first.
	Findings []Finding
	// OldEntry is true if the only contradiction is an outdated entry in this machine's neighbor table.
	OldEntry bool
	// Reason is a human-readable explanation, in lower case and without a final period.
	Reason string
}

// Trouble identifies a type of problem with a VIP.
type Trouble string

// The problem types, most severe first. Evaluate detects the types up to KeyWithoutOwner. The others require
// more facts and do not change the verdict.
const (
	TwoOwners         Trouble = "twoOwners"         // two nodes have the address
	NoOwner           Trouble = "noOwner"           // every node responded, and none has the address
	ForeignHost       Trouble = "foreignHost"       // a host other than a control plane node responds for the VIP
	LeftoverAddress   Trouble = "leftoverAddress"   // a node has the address although Talos did not assign it
	StaticAddress     Trouble = "staticAddress"     // a node has the VIP as a static or DHCP address, regardless of the election
	StaleARP          Trouble = "staleARP"          // ARP replies or this machine's active neighbor entry point to a former owner
	ProxyARP          Trouble = "proxyARP"          // a node without the address replies to ARP in addition to the owner
	AnsweredElsewhere Trouble = "answeredElsewhere" // connections from this machine reach a node other than the owner
	OwnerWithoutKey   Trouble = "ownerWithoutKey"   // the owner is not the elected node
	KeyWithoutOwner   Trouble = "keyWithoutOwner"   // the elected node does not have the address
	DuplicateAddress  Trouble = "duplicateAddress"  // duplicate address detection failed, so the owner does not use the address
	Unreachable       Trouble = "unreachable"       // the VIP has an owner, but is unreachable from this machine
	OwnerNotServing   Trouble = "ownerNotServing"   // the owner's kube-apiserver is not serving
	NoMajority        Trouble = "noMajority"        // etcd has no quorum, so the owner will soon release the VIP
	ServiceAddress    Trouble = "serviceAddress"    // a Service has the same address, so Kubernetes assigns it on every node
	GhostKey          Trouble = "ghost"             // the election has a stale key, with which no node campaigns

	// StaleKey is an alias for GhostKey.
	//
	// Deprecated: use GhostKey.
	StaleKey = GhostKey
)

// Troubles lists all problem types, most severe first.
var Troubles = []Trouble{
	TwoOwners, NoOwner, ForeignHost, LeftoverAddress, StaticAddress, StaleARP, ProxyARP, AnsweredElsewhere,
	OwnerWithoutKey, KeyWithoutOwner, DuplicateAddress, Unreachable, OwnerNotServing, NoMajority, ServiceAddress, GhostKey,
}

// Finding is an observed problem with a VIP. An unavailable source is not a finding.
type Finding struct {
	Kind Trouble
	// Node is the node to investigate, or "" if the problem is not specific to one node.
	Node string
	// Text is a human-readable description, in lower case and without a final period.
	Text string
}
