package profile

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Fault is a fault that every profile is crossed with.
type Fault struct {
	Name string
	// Nodes lists the nodes on which to try the fault: a follower and, unless the fault is cluster-wide, the VIP owner.
	Nodes []int
	// On returns the fault for node i.
	On func(i int) snap.Change
}

// Faults returns every fault that package snap can build.
func Faults() (faults []Fault) {
	for _, table := range []map[string]func(int) snap.Change{snap.Faults, nodeFaults} {
		for _, name := range slices.Sorted(maps.Keys(table)) {
			on := func(i int) snap.Change { return together(table[name](i), serveVIPFromOwner) }
			faults = append(faults, Fault{Name: name, Nodes: []int{2, 1}, On: on})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(clusterFaults)) {
		faults = append(faults, Fault{Name: name, Nodes: []int{2}, On: func(int) snap.Change { return clusterFaults[name] }})
	}
	return faults
}

var refused = cluster.APIServer{Reason: cluster.Refused, Error: "connection refused"}

// nodeFaults has the single-node faults that snap.Faults lacks.
var nodeFaults = map[string]func(i int) snap.Change{
	"etcd starting": snap.EtcdStarting,
	"etcd exited after removal": func(i int) snap.Change {
		return together(snap.NonMember(i, "Waiting"), snap.EtcdError(i, snap.WasRemoved))
	},
	"rejected by etcd members":     func(i int) snap.Change { return snap.WaitingToJoin(i, time.Hour) },
	"separate etcd cluster":        snap.SeparateCluster,
	"second etcd sample times out": snap.SecondSampleTimesOut,
	"database nearly full":         func(i int) snap.Change { return snap.SetDatabaseSize(i, 2000) },
	"database fragmented": func(i int) snap.Change {
		return together(snap.SetDatabaseSize(i, 1800), snap.SetDatabaseSizeInUse(i, 100))
	},
	"database over quota": func(i int) snap.Change {
		return together(snap.SetDatabaseSize(i, 100), snap.SetEtcdQuota(i, "1048576"))
	},
	"resurrected members":   snap.ResurrectedMembers,
	"member lists differ":   func(i int) snap.Change { return snap.EditMemberList(i, snap.WithoutLast) },
	"etcd status forbidden": snap.EtcdStatusForbidden,
	"inbound peers blocked": snap.BlocksInboundPeers,
	"downgraded too far":    snap.DowngradedTooFar,
	"outdated etcd image": func(i int) snap.Change {
		return together(snap.RunsEtcd(i, "v1.13.9", "3.6.12", "3.6.0"), snap.PinEtcdImage(i, "registry.k8s.io/etcd:v3.4.37"))
	},
	"firewall blocks peers": snap.FirewallBlocksPeers,
	"retransmissions": func(i int) snap.Change {
		return together(snap.Retransmitting(i, 3, 6), snap.Retransmitting(3, i, 6))
	},
	"unacknowledged close":    func(i int) snap.Change { return snap.UnacknowledgedClose(i, 3) },
	"unknown peer":            func(i int) snap.Change { return snap.PendingConnectionTo(i, "198.51.100.7:2380") },
	"new address":             func(i int) snap.Change { return snap.ChangeNodeAddresses(i) },
	"public address":          snap.PublicAddress,
	"DHCP address":            snap.WithDHCP,
	"VPN address":             snap.OnVPN,
	"other subnet":            snap.InOtherSubnet,
	"two links in the subnet": snap.AddSecondLink,
	"link down": func(i int) snap.Change {
		return together(snap.SetLinkState(i, "down"), snap.SetCampaigningLinks(i))
	},
	"second link down": func(i int) snap.Change {
		return together(snap.VIPsOnTwoLinks, snap.SecondLinkDown(i))
	},
	"VIP on VLAN parent": snap.VIPOnVLANParent,
	"VIP not configured": func(i int) snap.Change {
		return together(snap.SetConfiguredVIPs(i), snap.SetCampaigningLinks(i))
	},
	"blocked boot": snap.BlockedBoot,
	"mount limit":  snap.MountLimitReached,
	"kubelet waiting": func(i int) snap.Change {
		return snap.KubeletWaiting(i, `Waiting for service "cri" to be "up"`)
	},
	"no kube-apiserver definition": snap.NoAPIServerDefinition,
	"kube-apiserver pod failed": func(i int) snap.Change {
		return together(snap.SetAPIServerPodPhase(i, "Failed"), snap.SetNodeResponse(i, refused))
	},
	"kube-apiserver just exited": func(i int) snap.Change { return snap.SetNodeResponse(i, refused) },
	"kube-apiserver pod unknown": func(i int) snap.Change { return snap.APIServerPodUnknown(i, cluster.Silent) },
	"kube-apiserver killed":      snap.APIServerKilled,
	"OOM kills":                  snap.RepeatedOOMKills,
	"certificate expired":        func(i int) snap.Change { return snap.CertificateExpiresIn(i, -time.Hour) },
	"kubeconfig rejected":        snap.RequiresAuthentication,
	"talosconfig rejected":       snap.RejectsTalosconfig,
	"Talos API times out":        snap.TalosAPITimesOutDirectly,
	"no time server":             snap.NoTimeServer("ntp.example"),
	"clock skew":                 func(i int) snap.Change { return snap.SetClockOffset(i, 90, 0.02) },
	"duplicate hostname":         func(i int) snap.Change { return snap.SetHostname(i, "cp-3") },
	"old release":                func(i int) snap.Change { return snap.SetTalosRelease(i, "v1.10.0") },
	"disk full":                  func(i int) snap.Change { return snap.SetEphemeralSpace(i, 100_000, 10) },
	"etcd partition full":        func(i int) snap.Change { return snap.AddEtcdPartition(i, 4000, 10) },
	"low memory":                 func(i int) snap.Change { return snap.SetAvailableMemory(i, 20) },
	"failed volume": func(i int) snap.Change {
		return snap.FailedVolume(i, cluster.EphemeralVolume, "no key")
	},
	"address overlap": snap.AddressOverlap,
	"agent fails": func(i int) snap.Change {
		return together(snap.SetAgentsRunning(true, true, true), snap.AgentError(i, "etcd is unreachable"))
	},
	"rejected kubelet field": func(i int) snap.Change {
		return snap.FailingController(i, "k8s.KubeletSpecController", `unknown field "maxPod"`)
	},
	"rejected address": func(i int) snap.Change {
		return snap.FailingController(i, "network.AddressSpecController", "invalid argument")
	},
	"rejected sysctl": func(i int) snap.Change {
		return snap.FailingController(i, staleSysctl.Controller, "1 error occurred: * write /proc/sys/vm/swappiness: invalid argument")
	},
	"rejected route": func(i int) snap.Change {
		return snap.FailingController(i, duplicateRoute.Controller, "1 error occurred: * error adding route: network is unreachable")
	},
	"NotReady in Kubernetes": notReadyInKubernetes,
	"scheduler down":         schedulerDown,
	"service down":           serviceDown("trustd"),
	"extension service down": serviceDown("ext-tailscale"),
}

var clusterFaults = map[string]snap.Change{
	"quorum lost":                together(snap.ForEachNode(offUnlessFirst), snap.SimulateReactionToFault),
	"owner off after failover":   together(snap.PoweredOff(1), snap.ForEachNode(followSecond), snap.SimulateReactionToFault),
	"nodes not found":            snap.OnlyNodes(1),
	"stale member":               snap.AddStaleMember("192.0.2.33"),
	"stuck learner":              func(s *cluster.Snapshot) { snap.LearnerStuck(len(s.Nodes))(s) },
	"misspelled etcd flag":       snap.SetEtcdArgumentOnAll("electoin-timeout", "5000"),
	"MTU mismatch":               snap.JumboFramesOnOneNode,
	"no owner":                   together(snap.ReleaseVIP(), snap.VIPUnreachable),
	"no VIP":                     together(snap.VIPManagedByKubeVIP, snap.ReleaseVIP(), snap.NoVIPs),
	"kube-vip":                   snap.VIPManagedByKubeVIP,
	"VIP unreachable":            snap.VIPUnreachable,
	"VIP served by another node": snap.SetVIPResponse(snap.APIServerResponse(2, 200)),
	"Leases not renewed":         snap.StopLeaseRenewal(24*time.Hour, "Failed to update lock: Unauthorized"),
	"foreign ARP reply":          snap.SetARPReplies(snap.MAC(1), snap.MAC(99)),
	"Service has the VIP":        together(snap.SetARPReplies(snap.MAC(99)), snap.SetVIPResponse(refused), snap.ServiceWithVIP("default/ingress")),
	"stale election key":         together(snap.AddElectionView(900, "cp-1", "cp-2", "cp-3", "cp-2"), snap.EditCandidate(2, expireSoon)),
	"endpoint does not resolve":  snap.EndpointResolvesTo(),
	"endpoint is one node":       snap.SetClusterEndpoint("https://192.0.2.2:6443"),
	"load balancer fails":        snap.ExternalClusterEndpoint(503, "kubernetes"),
	"kubeconfig name not in certificate": together(
		snap.AddKubeconfig("https://k8s.example:6443", cluster.Endpoint{ServerName: "k8s.example"}), serveVIPFromOwner),
	"talosconfig expires":      snap.TalosconfigExpiresIn(2),
	"talosconfig uses the VIP": snap.SetTalosconfigEndpoint(cluster.Endpoint{Name: "192.0.2.50", Addresses: []netip.Addr{snap.TestVIP}}),
}

func together(changes ...snap.Change) snap.Change {
	return func(s *cluster.Snapshot) {
		for _, change := range changes {
			change(s)
		}
	}
}

// serveVIPFromOwner makes a fault of the owner's kube-apiserver show at the VIP too.
func serveVIPFromOwner(s *cluster.Snapshot) { s.VIPs[0].APIServer = s.Nodes[0].APIServer }

func offUnlessFirst(i int) snap.Change {
	if i == 1 {
		return together()
	}
	return snap.PoweredOff(i)
}

func followSecond(i int) snap.Change {
	if i == 1 {
		return together()
	}
	return snap.SetEtcdLeader(i, snap.MemberID(2))
}

func expireSoon(c *cluster.Candidate) { c.Remaining = cluster.Got(10.0) }

func notReadyInKubernetes(i int) snap.Change {
	return snap.EditNode(i, func(n *cluster.Node) {
		n.KubernetesReady = cluster.Got(false)
		n.Stage.Value = cluster.Stage{Stage: cluster.StageRunning, Unmet: []string{`nodeReady: node "` + n.Name + `" is not ready`}}
	})
}

func schedulerDown(i int) snap.Change {
	unmet := "staticPods: kube-system/kube-scheduler-" + snap.NodeName(i) + " not ready"
	return snap.SetStage(i, cluster.Stage{Stage: cluster.StageRunning, Unmet: []string{unmet}})
}

func serviceDown(id string) func(i int) snap.Change {
	return func(i int) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) {
			n.Services.Value = append(n.Services.Value, cluster.Service{ID: id, State: "Failed"})
			n.Stage.Value = cluster.Stage{Stage: cluster.StageRunning, Unmet: []string{"services: " + id + " not running"}}
		})
	}
}
