package roll

import "github.com/vipctl/vipctl/internal/testutil/profile"

// profileExceptions lists the pairs in which the profile makes the fault invisible or harmless.
var profileExceptions = []profile.Exception{
	{
		Profile: "no-kubeconfig", Fault: "kubeconfig name not in certificate", Commands: "roll",
		Reason: "the fault is in the kubeconfig",
	},
	{
		Profile: "routed", Fault: "foreign ARP reply", Commands: "roll",
		Reason: "only ARP shows a host that receives no connections",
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

const (
	sameCheckAndNode = "a known problem excuses every new problem of the same check on the same node"
	noCaveat         = "the fault is invisible, but no caveat states that the node's kube-apiserver was not verified"
)

// knownDefects lists the violations that are bugs in vipctl. Fix them, and do not add to them.
var knownDefects = []profile.Exception{
	{
		Profile: "duplicate-route", Fault: profile.Alone, Commands: "roll",
		Reason: "a controller that has failed since the boot counts as a threat to the next boot",
	},
	{
		Profile: "failing-extension", Fault: profile.Alone, Commands: "roll",
		Reason: "a roll requires --accept nodes-ready",
	},
	{
		Profile: "stale-sysctl", Fault: "rejected address", Commands: "roll",
		Reason: sameCheckAndNode,
	},
	{
		Profile: "stale-sysctl", Fault: "rejected kubelet field", Commands: "roll",
		Reason: sameCheckAndNode,
	},
	{
		Profile: "duplicate-route", Fault: "rejected address", Commands: "roll",
		Reason: sameCheckAndNode,
	},
	{
		Profile: "duplicate-route", Fault: "rejected kubelet field", Commands: "roll",
		Reason: sameCheckAndNode,
	},
	{
		Profile: "failing-extension", Fault: "NotReady in Kubernetes", Commands: "roll",
		Reason: sameCheckAndNode,
	},
	{
		Profile: "failing-extension", Fault: "blocked boot", Commands: "roll",
		Reason: sameCheckAndNode,
	},
	{
		Profile: "failing-extension", Fault: "extension service down", Commands: "roll",
		Reason: sameCheckAndNode,
	},
	{
		Profile: "failing-extension", Fault: "service down", Commands: "roll",
		Reason: sameCheckAndNode,
	},
	{
		Profile: "failing-extension", Fault: "scheduler down", Commands: "roll",
		Reason: sameCheckAndNode,
	},
	{
		Profile: "no-kubeconfig", Fault: "dead kube-apiserver", Commands: "roll",
		Reason: noCaveat,
	},
	{
		Profile: "api-only-at-vip", Fault: "dead kube-apiserver", Commands: "roll",
		Reason: noCaveat,
	},
	{
		Profile: "api-only-at-vip", Fault: "certificate expired", Commands: "roll",
		Reason: noCaveat,
	},
	{
		Profile: "api-only-at-vip", Fault: "kube-apiserver just exited", Commands: "roll",
		Reason: noCaveat,
	},
}
