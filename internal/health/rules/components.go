package rules

import "strings"

// parts are the parts of a cluster that depend on each other. One trouble explains another if it breaks a part that the
// other needs: on the same node, for the same VIP, or for the entire cluster. All others are reported separately,
// however close they seem.
type components uint32

// The parts of a node.
const (
	machine        components = 1 << iota // it has power, has booted, and stays up
	controlPlane                          // it has the configuration of a control-plane node
	network                               // its packets get through in both directions
	rightTime                             // its clock is right
	talosAPI                              // its Talos API answers vipctl
	etcdArguments                         // its etcd starts with its arguments
	peerAddress                           // the other members of etcd know its address
	peerLinks                             // its etcd reaches the others
	largePackets                          // and large packets get through between them
	localEtcd                             // its etcd takes part
	localKubelet                          // its kubelet runs
	localAPIServer                        // its kube-apiserver serves
	linkUp                                // the link of the VIP is up
	vipSubnet                             // the VIP is in a subnet of that link
	readiness                             // Talos finds its services healthy
	candidacy                             // it campaigns for the VIP
	endOfNode
)

// The parts of a VIP.
const (
	vipOwner = endOfNode << iota // one node has it
	vipARP                       // neighbours send its packets to that node
	endOfVIP
)

// The parts of the entire cluster. It survives the loss of a node or two, so they are broken only by troubles of their own,
// such as a lost majority.
const (
	etcdData     = endOfVIP << iota // etcd was bootstrapped
	votes                           // etcd's list has only members that can vote
	learnerPlace                    // another node can join etcd: it takes one learner at a time
	majority                        // etcd has one
	leases                          // etcd grants them
	hostNames                       // no two nodes have the same
	timeServer                      // one answers
	endOfCluster
)

// All parts of each place.
const (
	allOfNode    = endOfNode - 1
	allOfVIP     = endOfVIP - endOfNode
	allOfCluster = endOfCluster - endOfVIP
)

// What several kinds of trouble need.
const (
	etcdNeeds      = machine | controlPlane | etcdArguments | etcdData // to run
	memberNeeds    = etcdNeeds | network | peerLinks                   // to take part
	followerNeeds  = memberNeeds | largePackets | peerAddress          // to follow a leader
	majorityNeeds  = machine | controlPlane | talosAPI | peerLinks | peerAddress | localEtcd | votes | etcdData
	apiServerNeeds = machine | controlPlane | network | localEtcd | localKubelet | majority | etcdData
	candidateNeeds = machine | controlPlane | readiness | localEtcd | localKubelet | localAPIServer | linkUp | majority | leases | etcdData
	ownerNeeds     = machine | candidacy | majority | leases | etcdData | hostNames
	answerNeeds    = machine | network | localEtcd | localAPIServer | linkUp | vipSubnet | vipOwner | vipARP | majority | etcdData
)

// unmetNeeds is what must work for a node to meet the conditions that Talos misses, in its words, such as "services:
// etcd not running, kubelet not running". If one of them depends on nothing that a check looks at, it has a cause of its own.
func unmetNeeds(unmet []string) components {
	if len(unmet) == 0 { // it does not say why
		return allOfNode
	}
	needs := machine
	for _, condition := range unmet {
		what, which, _ := strings.Cut(condition, ": ")
		switch what {
		case "services":
			for service := range strings.SplitSeq(which, ", ") {
				switch id, _, _ := strings.Cut(service, " "); id {
				case "etcd":
					needs |= localEtcd | majority | etcdData
				case "kubelet", "cri":
					needs |= localKubelet
				default:
					return machine
				}
			}
		case "nodeReady", "staticPods":
			needs |= network | localEtcd | localKubelet | localAPIServer | majority | etcdData
		}
	}
	return needs
}
