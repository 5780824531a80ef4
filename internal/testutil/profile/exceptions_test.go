package profile

const (
	onlyOwnerIsProbed = "only the owner's kube-apiserver can be probed, and the pod of a follower is still reported as ready"
	ownerLeftElection = "until Talos removes the owner's address, only the election in etcd shows that another node has won"
	threeVotersRemain = "three healthy voters remain, so one can go down"
	quorumIsConnected = "three of the remaining members still reach each other"
)

// exceptions lists the pairs in which the profile makes the fault invisible or harmless.
var exceptions = []Exception{
	{"no-kubeconfig", "dead kube-apiserver", "owner doctor can-i preflight recovery roll",
		"/readyz always returns 401, and the pod has no readiness probe"},
	{"no-kubeconfig", "kubeconfig name not in certificate", "doctor", "the fault is in the kubeconfig"},
	{"no-kubeconfig", "load balancer fails", "doctor", "only a warning, because nothing shows that this machine uses the endpoint"},
	{"no-kubeconfig", "Leases not renewed", "doctor", "reading a Lease requires credentials"},
	{"least-role", "stale election key", "can-i preflight recovery roll", "only the election in etcd shows its keys"},
	{"least-role", "VIP not configured", "preflight recovery", ownerLeftElection},
	{"least-role", "does not campaign", "preflight recovery", ownerLeftElection},
	{"least-role", "link down", "preflight recovery", ownerLeftElection},
	{"etcd-port-closed", "stale election key", "can-i preflight recovery roll", "only the election in etcd shows its keys"},
	{"etcd-port-closed", "VIP not configured", "preflight recovery", ownerLeftElection},
	{"etcd-port-closed", "does not campaign", "preflight recovery", ownerLeftElection},
	{"etcd-port-closed", "link down", "preflight recovery", ownerLeftElection},
	{"api-only-at-vip", "certificate expired", "doctor can-i preflight recovery roll", onlyOwnerIsProbed},
	{"api-only-at-vip", "dead kube-apiserver", "doctor can-i preflight recovery roll", onlyOwnerIsProbed},
	{"api-only-at-vip", "kube-apiserver just exited", "doctor can-i preflight recovery roll", onlyOwnerIsProbed},
	{"api-only-at-vip", "VIP unreachable", "doctor", "only a warning, because the firewall may also cover the VIP"},
	{"api-only-at-vip", "Leases not renewed", "doctor", "Kubernetes objects are read only at node addresses"},
	{"api-only-at-vip", "does not speak", "doctor",
		"only a warning, because the node's etcd peers are connected and its kube-apiserver cannot be probed"},
	{"proxy", "foreign ARP reply", "owner doctor can-i preflight recovery roll", "only ARP shows a host that receives no connections"},
	{"proxy", "Service has the VIP", "can-i roll",
		"without ARP, a refused connection looks like a firewall. The probes of a drill still fail"},
	{"routed", "foreign ARP reply", "owner doctor can-i preflight recovery roll", "only ARP shows a host that receives no connections"},
	{"routed", "Service has the VIP", "can-i roll",
		"without ARP, a refused connection looks like a firewall. The probes of a drill still fail"},

	{"five-nodes", "waits to join", "can-i", threeVotersRemain},
	{"five-nodes", "was removed", "can-i", threeVotersRemain},
	{"five-nodes", "rejected by etcd members", "can-i", threeVotersRemain},
	{"five-nodes", "etcd exited after removal", "can-i", threeVotersRemain},
	{"five-nodes", "does not reach the next", "can-i", quorumIsConnected},
	{"five-nodes", "retransmissions", "can-i", quorumIsConnected},
	{"five-nodes", "peers not asked", "doctor preflight recovery", quorumIsConnected},
	{"five-nodes", "Talos API times out", "can-i", "timeouts to two nodes point to the path from this machine"},
	{"talos-1.8", "an argument of etcd is gone", "etcd doctor can-i preflight roll", "etcd supports the flag before Talos 1.11"},
	{"talos-1.8", "kube-apiserver killed", "doctor", "the warning is about a bug of Talos 1.12 and later"},

	{"failing-extension", "kube-apiserver killed", "doctor", "the advice to upgrade is only a note while a node is not ready"},
}
