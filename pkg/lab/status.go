package lab

import "cmp"

// PowerState is the state of a node's power.
type PowerState string

// These are the possible values of [PowerState].
const (
	PowerOn      PowerState = "on"      // the node's processes are running
	PowerBooting PowerState = "booting" // powered on, but still in the firmware delay
	PowerOff     PowerState = "off"
)

// Status is a snapshot of a lab's state.
type Status struct {
	Name            string      `json:"name"`
	Ready           bool        `json:"ready"` // every node has booted and every VIP has had an owner
	VIPs            []VIPStatus `json:"vips"`
	LeaseTTLSeconds float64     `json:"leaseTTLSeconds"`
	BootTimeSeconds float64     `json:"bootTimeSeconds"`
	TalosTiming     bool        `json:"talosTiming"`
	TalosVersion    string      `json:"talosVersion"`
	ConfigStyle     string      `json:"configStyle"` // legacy or documents
	// ClusterID is the Talos cluster ID, which is unique to this lab.
	ClusterID string `json:"clusterID"`
	// Segments lists the lab's network segments, starting with the main segment.
	Segments []SegmentStatus `json:"segments"`
	Nodes    []NodeStatus    `json:"nodes"`
	// Faults lists the active faults that affect the network or all nodes.
	Faults []string `json:"faults"`
	// Dir is the directory of the lab's files. Only processes in the lab can see it.
	Dir string `json:"dir"`
}

// VIPStatus shows which nodes have a VIP's address, according to the event log.
type VIPStatus struct {
	Address string   `json:"address"`
	Holders []string `json:"holders"`
	// Eligible lists the nodes that can win the VIP election: the control plane nodes that have the VIP
	// configured on an existing interface.
	Eligible []string `json:"eligible"`
	// Note explains why no node can own the VIP, or why the VIP can be unreachable.
	Note string `json:"note,omitempty"`
}

// SegmentStatus is one of the lab's Ethernet segments.
type SegmentStatus struct {
	Name    string   `json:"name"`
	Subnets []string `json:"subnets"`
	VLAN    uint16   `json:"vlan,omitempty"`
}

// LinkStatus describes a node's interface and its addresses, excluding VIPs.
type LinkStatus struct {
	Name      string   `json:"name"`
	Segment   string   `json:"segment"`
	Addresses []string `json:"addresses"`
}

// The roles of a node.
const (
	RoleControlPlane = "controlplane"
	RoleWorker       = "worker"
)

// NodeStatus is a snapshot of a node's state.
type NodeStatus struct {
	Name    string     `json:"name"`
	Role    string     `json:"role"` // RoleControlPlane or RoleWorker
	Address string     `json:"address"`
	BMC     string     `json:"bmc"`
	Power   PowerState `json:"power"`
	PID     int        `json:"pid,omitempty"` // PID of the node's init process in the lab's PID namespace
	VIPs    []string   `json:"vips"`          // VIPs that the node owns
	// VIPLinks maps each VIP to the comma-separated interfaces on which the VIP is configured.
	VIPLinks map[string]string `json:"vipLinks,omitempty"`
	Links    []LinkStatus      `json:"links"`
	Faults   []string          `json:"faults"`
}

// segmentStatuses returns the status of every segment.
func (s Spec) segmentStatuses() (all []SegmentStatus) {
	for _, seg := range s.segments() {
		st := SegmentStatus{Name: seg.Name, VLAN: seg.VLAN, Subnets: []string{seg.IPv4.String()}}
		if s.hasIPv6() {
			st.Subnets = append(st.Subnets, seg.IPv6.String())
		}
		all = append(all, st)
	}
	return all
}

// staticNodeStatus returns the fields of a node's status that do not change while the lab runs.
func (s Spec) staticNodeStatus(p nodeLayout) NodeStatus {
	n := NodeStatus{Name: p.Name, Role: RoleControlPlane, Address: p.Addr.String(), BMC: p.BMC.String()}
	if p.Worker {
		n.Role = RoleWorker
	}
	for _, l := range p.Links {
		st := LinkStatus{Name: l.Name, Segment: s.segments()[l.Segment].Name}
		for _, a := range l.Addrs {
			st.Addresses = append(st.Addresses, a.String())
		}
		n.Links = append(n.Links, st)
	}
	for _, vip := range s.configuredVIPs(p) {
		if n.VIPLinks == nil {
			n.VIPLinks = make(map[string]string)
		}
		n.VIPLinks[vip.Addr.String()] = cmp.Or(vip.Link, nodeLink+","+secondLink)
	}
	return n
}
