package diagnosis

// Components is a set of cluster components that can depend on each other. One symptom explains another if it
// breaks a component that the other needs: on the same node, for the same VIP, or cluster-wide. Symptoms
// without such a dependency are reported separately, however related they seem.
type Components uint32

// The components of a node. Each comment states what holds if the component works.
const (
	Machine        Components = 1 << iota // the node is powered on, has booted, and stays up
	ControlPlane                          // the node is configured as a control plane node
	Network                               // packets get through in both directions
	CorrectTime                           // the clock is correct
	TalosAPI                              // the Talos API responds to vipctl
	EtcdArguments                         // etcd accepts its arguments
	EtcdStorage                           // etcd's volume is available and has free space
	FastWrites                            // etcd's disk syncs are fast enough for clients to renew their leases
	Memory                                // the node has memory available
	VPNAddress                            // the extension that provides a VPN address is running
	PeerAddress                           // the other etcd members have the node's current address
	PeerLinks                             // etcd reaches its peers
	LargePackets                          // large packets get through between the peers
	LocalEtcd                             // the etcd member participates in the cluster
	LocalKubelet                          // the kubelet is running
	LocalAPIServer                        // kube-apiserver is serving
	LinkUp                                // the VIP's interface is up
	VIPSubnet                             // the VIP is in a subnet of that interface
	Readiness                             // Talos considers the services healthy
	Candidacy                             // the node is in the VIP election
	endOfNode
)

// The components of a VIP.
const (
	VIPOwner = endOfNode << iota // exactly one node owns the VIP
	VIPARP                       // neighbors send the VIP's packets to the owner
	endOfVIP
)

// The cluster-wide components. The cluster tolerates the loss of some nodes, so only cluster-wide symptoms,
// such as a loss of quorum, break these components.
const (
	EtcdData        = endOfVIP << iota // etcd was bootstrapped
	Votes                              // every listed voter is able to vote
	LearnerSlot                        // another node can join etcd, which allows one learner at a time
	EtcdQuorum                         // etcd has quorum
	Leases                             // etcd grants leases
	UniqueHostnames                    // every node has a unique hostname
	TimeServer                         // a time server responds
	Endpoints                          // the nodes that the talosconfig lists exist
	endOfCluster
)

// These bit masks select every component of a node, a VIP or the cluster.
const (
	AllOfNode    = endOfNode - 1
	AllOfVIP     = endOfVIP - endOfNode
	AllOfCluster = endOfCluster - endOfVIP
)

// The dependencies that several symptom types share.
const (
	Hardware       = FastWrites | Memory                                             // to respond in time
	EtcdNeeds      = Machine | ControlPlane | EtcdArguments | EtcdStorage | EtcdData // to run etcd
	MemberNeeds    = EtcdNeeds | Network | PeerLinks                                 // to participate in etcd
	FollowerNeeds  = MemberNeeds | LargePackets | PeerAddress                        // to follow a leader
	QuorumNeeds    = Machine | ControlPlane | TalosAPI | PeerLinks | PeerAddress | LocalEtcd | Votes | EtcdData
	APIServerNeeds = Machine | ControlPlane | Network | LocalEtcd | Hardware | LocalKubelet | EtcdQuorum | EtcdData
	CandidateNeeds = Machine | ControlPlane | Readiness | LocalEtcd | LocalKubelet | LocalAPIServer | LinkUp | EtcdQuorum | Leases | EtcdData
	OwnerNeeds     = Machine | Candidacy | EtcdQuorum | Leases | EtcdData | UniqueHostnames
	ResponseNeeds  = Machine | Network | LocalEtcd | LocalAPIServer | LinkUp | VIPSubnet | VIPOwner | VIPARP | EtcdQuorum | EtcdData
)
