package roll

import "github.com/vipctl/vipctl/internal/testutil/profile"

// profileExceptions lists the pairs in which the profile makes the fault invisible or harmless.
var profileExceptions = []profile.Exception{
	{
		Profile: "no-kubeconfig", Fault: "dead kube-apiserver", Commands: "roll",
		Reason: "/readyz always returns 401, for which the command adds a caveat to every result",
	},
	{
		Profile: "no-kubeconfig", Fault: "kubeconfig name not in certificate", Commands: "roll",
		Reason: "the fault is in the kubeconfig",
	},
	{
		Profile: "routed", Fault: "foreign ARP reply", Commands: "roll",
		Reason: "only ARP shows a host that receives no connections",
	},
	{
		Profile: "proxy", Fault: "foreign ARP reply", Commands: "roll",
		Reason: "only ARP shows a host that receives no connections",
	},
	{
		Profile: "talos-1.8", Fault: "old release", Commands: "roll",
		Reason: "the release is not older than that of the profile, so the node is not downgraded",
	},
	{
		Profile: "talos-1.8", Fault: "an argument of etcd is gone", Commands: "roll",
		Reason: "etcd supports the flag before Talos 1.11",
	},
	{
		Profile: "api-only-at-vip", Fault: "kubeconfig name not in certificate", Commands: "roll",
		Reason: "only the owner's certificate can be read, and the target is a follower",
	},
}

// unverifiedReadiness lists, by profile, the faults that only /readyz at the node's own address shows. The roll may pass
// with a caveat.
var unverifiedReadiness = map[string][]string{
	"api-only-at-vip": {"dead kube-apiserver", "certificate expired", "kube-apiserver just exited"},
}
