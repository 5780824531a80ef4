package lab

import "cmp"

// PowerState is the state of a node's power.
type PowerState string

// The power states.
const (
	PowerOn      PowerState = "on"      // its processes run
	PowerBooting PowerState = "booting" // powered, but the firmware is still at work
	PowerOff     PowerState = "off"
)

// Status is a lab at one moment.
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
	// Segments are the lab's networks, the main one first.
	Segments []SegmentStatus `json:"segments"`
	Nodes    []NodeStatus    `json:"nodes"`
	// Faults are those that affect the network or all nodes.
	Faults []string `json:"faults"`
	// Dir is the directory of the lab's files. Only processes in the lab can see it.
	Dir string `json:"dir"`
}

// VIPStatus shows which nodes have a VIP's address, according to the event log.
type VIPStatus struct {
	Address string   `json:"address"`
	Holders []string `json:"holders"`
	// Eligible are the nodes that can win it: control planes that have it configured on an existing link.
	Eligible []string `json:"eligible"`
	// Note explains why no node can hold the VIP, or why some cannot reach it.
	Note string `json:"note,omitempty"`
}

// SegmentStatus is one of the lab's Ethernet segments.
type SegmentStatus struct {
	Name    string   `json:"name"`
	Subnets []string `json:"subnets"`
	VLAN    uint16   `json:"vlan,omitempty"`
}

// LinkStatus is a link of a node with the node's own addresses on it.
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

// NodeStatus is a node at one moment.
type NodeStatus struct {
	Name    string     `json:"name"`
	Role    string     `json:"role"` // RoleControlPlane or RoleWorker
	Address string     `json:"address"`
	BMC     string     `json:"bmc"`
	Power   PowerState `json:"power"`
	PID     int        `json:"pid,omitempty"` // of its first process, in the lab
	VIPs    []string   `json:"vips"`          // that it holds
	// VIPLinks are the links that VIPs are configured on, separated by commas, by VIP.
	VIPLinks map[string]string `json:"vipLinks,omitempty"`
	Links    []LinkStatus      `json:"links"`
	Faults   []string          `json:"faults"`
}

// segmentStatus describes the segments.
func (s Spec) segmentStatus() (all []SegmentStatus) {
	for _, seg := range s.segments() {
		st := SegmentStatus{Name: seg.Name, VLAN: seg.VLAN, Subnets: []string{seg.IPv4.String()}}
		if s.hasIPv6() {
			st.Subnets = append(st.Subnets, seg.IPv6.String())
		}
		all = append(all, st)
	}
	return all
}

// nodeStatus describes the node, without the fields that change.
func (s Spec) nodeStatus(p place) NodeStatus {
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
	for _, vip := range s.vipsOf(p) {
		if n.VIPLinks == nil {
			n.VIPLinks = make(map[string]string)
		}
		n.VIPLinks[vip.Addr.String()] = cmp.Or(vip.Link, nodeLink+","+secondLink)
	}
	return n
}
