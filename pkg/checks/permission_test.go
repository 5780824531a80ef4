package checks

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/internal/testutil/golden"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// A node with packet loss does not count toward quorum, although it reports itself healthy.
func TestNodeWithPacketLoss(t *testing.T) {
	a := Assess(snapshot(t, "nic-drops-large-packets"))
	for node, want := range map[string]string{"cp-1": CannotSay, "cp-2": CannotSay, "cp-3": Yes} {
		if permission, err := a.CanI(Reboot, node); err != nil || permission.Answer != want {
			t.Errorf("can I reboot %s? %+v, %v; want %s", node, permission, err, want)
		}
	}
	problems := a.Problems(a.Run(All()))
	if len(problems) == 0 || problems[0].ID != "nodes-answer" || problems[0].Severity != string(Fail) || strings.Join(problems[0].Nodes, " ") != "cp-3" {
		t.Errorf("problems are %+v; want packet loss on cp-3 first", problems)
	}
}

func TestCanI(t *testing.T) {
	noCampaigns := snap.ForEachNode(func(i int) snap.Change { return snap.SetCampaigningLinks(i) })
	campaignsUnknown := func(i int) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) { n.Campaigns = snap.Missing[[]string](cluster.Silent) })
	}
	peersUnknown := func(i int) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) { n.Peers = snap.Missing[[]cluster.Connection](cluster.Silent) })
	}
	restarts := func(times int) func(*cluster.Node) {
		return func(n *cluster.Node) { n.StaticPod.Value.Restarts = times }
	}
	secondVIP := func(s *cluster.Snapshot) {
		addr := netip.MustParseAddr("198.51.100.50")
		s.VIPs = append(s.VIPs, cluster.VIP{Addr: addr})
		for i := range 2 {
			snap.AddAddress(i+1, fmt.Sprintf("198.51.100.%d/24", i+1), "eth1")(s)
			snap.SetConfiguredVIPs(i+1, snap.TestVIP, addr)(s)
		}
		snap.AddAddress(2, "198.51.100.50/32", "eth1")(s)
	}
	var messages strings.Builder
	for _, tt := range []struct {
		name   string
		s      *cluster.Snapshot
		action string
		node   string
		want   string // the answer, the ID of the first blocker, and where each VIP moves
	}{
		{"one of three nodes", snap.Healthy(3), "reboot", "cp-2", "yes"},
		{"the target is given by address", snap.Healthy(3), "shutdown", "192.0.2.2", "yes"},
		{"the owner", snap.Healthy(3), "upgrade", "cp-1", "yes; 192.0.2.50 to [cp-2 cp-3]"},
		{"the owner of a cloud-managed VIP", snap.Healthy(3, snap.EditNode(1, func(n *cluster.Node) { n.Version.Value.Platform = "hcloud" })), "reboot", "cp-1",
			"yes; 192.0.2.50 to [cp-2 cp-3]"},
		{"a learner occupies the only learner slot", snap.Healthy(4, snap.EditAllMemberLists(snap.LastIsLearner)), "reset", "cp-2", "no reset"},
		{"the target is the learner", snap.Healthy(4, snap.EditAllMemberLists(snap.LastIsLearner)), "reset", "cp-4", "yes"},
		{"another node has the same hostname", snap.Healthy(3, snap.SetHostname(2, "cp-1")), "reboot", "cp-1", "yes; 192.0.2.50 to [cp-2 cp-3]"},
		{"another node is powered off", snap.Healthy(3, snap.PoweredOff(3)), "reboot", "cp-2", "no quorum"},
		{"the target is powered off", snap.Healthy(3, snap.PoweredOff(3)), "reboot", "cp-3", "yes"},
		{"one of five nodes is powered off", snap.Healthy(5, snap.PoweredOff(5)), "reboot", "cp-2", "yes"},
		{"etcd is stopped on another node", snap.Healthy(3, snap.EtcdStopped(3)), "reboot", "cp-2", "no quorum"},
		{"another node lists removed members", snap.Healthy(3, snap.ResurrectedMembers(3)), "upgrade", "cp-2", "no quorum"},
		{"another node is rebooting but still responds", snap.Healthy(3, snap.SetStage(3, cluster.Stage{Stage: "rebooting"})), "reboot", "cp-2", "no quorum"},
		{"the other two members are partitioned from each other", snap.Healthy(3, snap.Partitioned(2, 3)), "reboot", "cp-1", "no quorum; 192.0.2.50 to [cp-2 cp-3]"},
		{"the target is one of two partitioned members", snap.Healthy(3, snap.Partitioned(2, 3)), "reboot", "cp-2", "yes"},
		{"a single node", snap.Healthy(1), "reboot", "cp-1", "no, never quorum; 192.0.2.50 to []"},
		{"the first of three nodes, while the others wait to join", snap.Healthy(3, snap.NonMember(2, "Preparing"), snap.NonMember(3, "Preparing")), "reboot", "cp-1", "no quorum; 192.0.2.50 to []"},
		{"the first of two nodes, while the other is a learner", snap.Healthy(2, snap.EditAllMemberLists(snap.LastIsLearner)), "reboot", "cp-1", "no quorum; 192.0.2.50 to [cp-2]"},
		{"one of two nodes", snap.Healthy(2), "reboot", "cp-2", "no, never quorum"},
		{"an alarm", snap.Healthy(3, snap.RaiseAlarm("a1", "NOSPACE")), "reboot", "cp-2", "no etcd-alarms"},
		{"a connection between the other two members is retransmitting", snap.Healthy(3, snap.Retransmitting(3, 2, 11)), "reboot", "cp-1", "no quorum; 192.0.2.50 to [cp-2 cp-3]"},
		{"the other nodes do not report their connections", snap.Healthy(3, peersUnknown(2), peersUnknown(3)), "reboot", "cp-1", "unknown quorum; 192.0.2.50 to [cp-2 cp-3]"},
		{"the other nodes do not report their connections, and one is the leader", snap.Healthy(3, peersUnknown(1), peersUnknown(2)), "reboot", "cp-3", "yes"},
		{"only one other node reports its connections", snap.Healthy(3, peersUnknown(3)), "reboot", "cp-1", "unknown quorum; 192.0.2.50 to [cp-2 cp-3]"},
		{"the Talos release does not report connections", snap.Healthy(3, snap.ForEachNode(func(i int) snap.Change {
			return snap.EditNode(i, func(n *cluster.Node) { n.Peers = snap.Missing[[]cluster.Connection](cluster.Unsupported) })
		})), "reboot", "cp-1", "yes; 192.0.2.50 to [cp-2 cp-3]"},
		{"the target cannot reach a time server", snap.Healthy(3, snap.NoTimeServer("192.0.2.9")(2)), "reboot", "cp-2", "no time-server-answers"},
		{"the target's kubelet has failed", snap.Healthy(3, snap.SetKubeletState(2, "Failed")), "reboot", "cp-2", "no return"},
		{"only the target's stage shows that its kubelet is not running", snap.Healthy(3, snap.EditNode(2, func(n *cluster.Node) {
			n.Services, n.Stage.Value = snap.Missing[[]cluster.Service](cluster.Silent), cluster.Stage{Stage: "running", Unmet: []string{"services: kubelet not running"}}
		})), "reboot", "cp-2", "unknown return"},
		{"another node's stage is unknown", snap.Healthy(3, snap.EditNode(3, func(n *cluster.Node) { n.Stage = snap.Missing[cluster.Stage](cluster.Silent) })), "reboot", "cp-2", "unknown quorum"},
		{"another node is booting, and its boot time is unknown", snap.Healthy(3, snap.BlockedBoot(3), snap.EditNode(3, func(n *cluster.Node) { n.BootTime = snap.Missing[time.Time](cluster.Silent) })), "reboot", "cp-2", "unknown quorum"},
		{"the target's etcd arguments are unknown", snap.Healthy(3, snap.EditNode(2, func(n *cluster.Node) { n.EtcdConfig = snap.Missing[cluster.EtcdConfig](cluster.Silent) })), "reboot", "cp-2", "unknown return"},
		{"the target's etcd status request times out", snap.Healthy(3, snap.EditNode(3, func(n *cluster.Node) { n.Etcd = snap.Missing[cluster.EtcdStatus](cluster.Silent) })), "remove", "cp-3", "unknown remove"},
		{"another node's kubelet has failed", snap.Healthy(3, snap.SetKubeletState(2, "Failed")), "reboot", "cp-3", "yes"},
		{"the target's kubelet has stopped for a reboot", snap.Healthy(3, snap.SetKubeletState(2, "Finished"), snap.SetStage(2, cluster.Stage{Stage: "rebooting"})), "reboot", "cp-2", "yes"},
		{"a failed kubelet does not block a reset", snap.Healthy(3, snap.SetKubeletState(2, "Failed")), "reset", "cp-2", "yes"},
		{"another node crashes repeatedly", snap.Healthy(3, snap.BootedAfterCrash(2, 2, time.Minute)), "reboot", "cp-3", "unknown stability"},
		{"the target crashes repeatedly", snap.Healthy(3, snap.BootedAfterCrash(2, 2, time.Minute)), "reboot", "cp-2", "yes"},
		{"one of five nodes crashes repeatedly", snap.Healthy(5, snap.BootedAfterCrash(2, 2, time.Minute)), "reboot", "cp-3", "yes"},
		{"another node crashed after a long uptime", snap.Healthy(3, snap.BootedAfterCrash(2, 1, 1000*time.Hour)), "reboot", "cp-3", "yes"},
		{"another node crashes every two hours", snap.Healthy(3, snap.BootedAfterCrash(2, 9, 2*time.Hour)), "reboot", "cp-3", "unknown stability"},
		{"another node crashed hours after a reboot, and all nodes were rebooted often", snap.Healthy(3, snap.BootedAfterCrash(2, 9, 2*time.Hour), snap.EditNode(1, func(n *cluster.Node) { n.StaticPod.Value.Restarts = 9 }), snap.EditNode(3, func(n *cluster.Node) { n.StaticPod.Value.Restarts = 8 })), "reboot", "cp-3", "yes"},
		{"Talos will reboot another node whose boot is blocked", snap.Healthy(3, snap.BlockedBoot(2)), "reboot", "cp-3", "no quorum"},
		{"the target's boot is blocked", snap.Healthy(3, snap.BlockedBoot(2)), "reboot", "cp-2", "yes"},
		{"the boot of one of five nodes is blocked", snap.Healthy(5, snap.BlockedBoot(2)), "reboot", "cp-3", "yes"},
		{"the target's kubelet needs a reboot", snap.Healthy(3, snap.MountLimitReached(2)), "reboot", "cp-2", "yes"},
		{"no node has a kube-apiserver definition", snap.Healthy(3, snap.ForEachNode(snap.NoAPIServerDefinition)), "upgrade", "cp-1", "yes; 192.0.2.50 to [cp-2 cp-3]"},
		{"a drill crashed another node", snap.Healthy(3, snap.BootedAfterCrash(2, 2, time.Minute), snap.EditNode(2, func(n *cluster.Node) { n.Drilled = true })), "reboot", "cp-3", "yes"},
		{"another node was rebooted on purpose", snap.Healthy(3, snap.BootedAfterCrash(2, 2, time.Minute), snap.EditNode(2, func(n *cluster.Node) { n.StaticPod.Value.Ended.Reason = "Completed" })), "reboot", "cp-3", "yes"},
		{"etcd exits repeatedly on another node", snap.Healthy(3, snap.EtcdExits(2, 5*time.Minute, 20*time.Second)), "reboot", "cp-3", "unknown stability"},
		{"etcd recently exited once on another node", snap.Healthy(3, snap.EtcdExits(2, time.Hour, 20*time.Second)), "reboot", "cp-3", "yes"},
		{"a possible successor's kube-apiserver is crash-looping", snap.Healthy(3, snap.EditNode(2, func(n *cluster.Node) {
			n.StaticPod.Value.Restarts, n.StaticPod.Value.StartedAt = 5, snap.TestTime.Add(-20*time.Second)
		})), "reboot", "cp-1", "unknown successor; 192.0.2.50 to [cp-2 cp-3]"},
		{"the other kube-apiservers are crash-looping", snap.Healthy(3, snap.RepeatedOOMKills(1), snap.RepeatedOOMKills(3)), "reboot", "cp-2", "unknown stability"},
		{"the other kube-apiservers restarted three times", snap.Healthy(3, snap.RepeatedOOMKills(1), snap.RepeatedOOMKills(3), snap.EditNode(1, restarts(3)), snap.EditNode(3, restarts(3))), "reboot", "cp-2", "unknown stability"},
		{"the other kube-apiservers restarted twice, as in an upgrade", snap.Healthy(3, snap.RepeatedOOMKills(1), snap.RepeatedOOMKills(3), snap.EditNode(1, restarts(2)), snap.EditNode(3, restarts(2))), "reboot", "cp-2", "yes"},
		{"one other kube-apiserver is stable", snap.Healthy(3, snap.RepeatedOOMKills(1)), "reboot", "cp-2", "yes"},
		{"no other kube-apiserver is ready, including the owner's", snap.Healthy(3, snap.MoveVIP(2), snap.SetNodeResponse(2, snap.APIServerResponse(2, 500)), snap.SetNodeResponse(3, snap.APIServerResponse(3, 500))), "reboot", "cp-1", "no successor"},
		{"no kube-apiserver is ready, including the target's", snap.Healthy(3, snap.ForEachNode(func(i int) snap.Change { return snap.SetNodeResponse(i, snap.APIServerResponse(i, 500)) })), "reboot", "cp-2", "yes"},
		{"the target's etcd still runs with a removed argument", snap.Healthy(3, snap.SetEtcdArgument(2, "enable-v2")), "reboot", "cp-2", "no return"},
		{"the next Talos release removes an etcd argument", snap.Healthy(3, snap.SetEtcdArgument(2, "enable-v2"), snap.SetTalosRelease(2, "v1.10.7")), "upgrade", "cp-2", "unknown upgrade"},
		{"a Talos release after the next one removes an etcd argument", snap.Healthy(3, snap.SetEtcdArgument(2, "enable-v2"), snap.SetTalosRelease(2, "v1.9.5")), "upgrade", "cp-2", "yes"},
		{"an unreachable time server does not block a reset", snap.Healthy(3, snap.NoTimeServer("192.0.2.9")(2)), "reset", "cp-2", "yes"},
		{"the role may not read alarms", snap.Healthy(3, snap.ForEachNode(snap.EtcdStatusForbidden)), "reboot", "cp-2", "unknown etcd-alarms"},
		{"only one node reports alarms", snap.Healthy(3, snap.EtcdStatusForbidden(1), snap.EtcdStatusForbidden(2)), "reboot", "cp-2", "yes"},
		{"a node is powered off, and the role may not read the etcd status", snap.Healthy(3, snap.ForEachNode(snap.EtcdStatusForbidden), snap.PoweredOff(3)), "reboot", "cp-2", "no quorum"},
		{"the target is unreachable, its peer connections are unknown, and there is an alarm", snap.Healthy(3, snap.Down(3, cluster.NoConnection), peersUnknown(1), peersUnknown(2), snap.RaiseAlarm(snap.MemberID(1), "NOSPACE")), "reboot", "cp-3",
			"unknown etcd-alarms"},
		{"no kube-apiserver runs on the reachable nodes, and another node times out", snap.Healthy(3, snap.ForEachNode(func(i int) snap.Change {
			return snap.EditNode(i, func(n *cluster.Node) {
				n.APIServer, n.StaticPod.Value.Ready = cluster.Got(cluster.APIServer{Reason: cluster.Refused, Error: "refused"}), false
			})
		}), snap.Down(3, cluster.Silent)), "reboot", "cp-1", "unknown quorum; 192.0.2.50 to [cp-2 cp-3]"},
		{"no other node campaigns", snap.Healthy(3, noCampaigns), "reboot", "cp-1", "no successor; 192.0.2.50 to []"},
		{"no other kube-apiserver is ready", snap.Healthy(3, snap.SetNodeResponse(2, snap.APIServerResponse(2, 500)), snap.SetNodeResponse(3, cluster.APIServer{Error: "refused"})), "reboot", "cp-1", "no successor; 192.0.2.50 to [cp-2 cp-3]"},
		{"a possible successor's kube-apiserver is not ready", snap.Healthy(3, snap.SetNodeResponse(3, snap.APIServerResponse(3, 500))), "reboot", "cp-1", "no successor; 192.0.2.50 to [cp-2 cp-3]"},
		{"a possible successor is in another subnet", snap.Healthy(3, snap.InOtherSubnet(2)), "reboot", "cp-1", "no successor; 192.0.2.50 to [cp-2 cp-3]"},
		{"a node in another subnet does not matter if the target owns no VIP", snap.Healthy(3, snap.InOtherSubnet(2)), "reboot", "cp-3", "yes"},
		{"another node is running, but its Talos API is down", snap.Healthy(3, snap.TalosAPIDown(3)), "reboot", "cp-1", "unknown quorum; 192.0.2.50 to [cp-2 cp-3]"},
		{"another node is reachable from its peers but not from here", snap.Healthy(3, snap.Down(3, cluster.NoConnection)), "reboot", "cp-2", "unknown quorum"},
		{"one of five nodes is running, but its Talos API is down", snap.Healthy(5, snap.TalosAPIDown(5)), "reboot", "cp-1", "unknown successor; 192.0.2.50 to [cp-2 cp-3 cp-4 cp-5]"},
		{"one of five nodes is powered off and cannot be the successor", snap.Healthy(5, snap.PoweredOff(5)), "reboot", "cp-1", "yes; 192.0.2.50 to [cp-2 cp-3 cp-4]"},
		{"a foreign host has the VIP", snap.Healthy(3, snap.SetARPReplies(snap.MAC(1), "02:00:00:00:00:99")), "reboot", "cp-1", "unknown successor; 192.0.2.50 to [cp-2 cp-3]"},
		{"the target has the VIP as a static address", snap.Healthy(3, snap.AddAddressSpec(1, "192.0.2.50/32", "eth0", "configuration")), "reboot", "cp-1", "unknown successor; 192.0.2.50 to [cp-2 cp-3]"},
		{"the VIP failed duplicate address detection on the target", snap.Healthy(3, snap.EditNode(1, func(n *cluster.Node) { n.Addresses.Value[0].Flags = "permanent,dadfailed" })), "reboot", "cp-1",
			"unknown successor; 192.0.2.50 to [cp-2 cp-3]"},
		{"the other nodes' campaigns are unknown", snap.Healthy(3, campaignsUnknown(2), campaignsUnknown(3)), "reboot", "cp-1", "unknown successor; 192.0.2.50 to [cp-2 cp-3]"},
		{"a node with unknown campaigns is not ready", snap.Healthy(3, campaignsUnknown(3), snap.SetNodeResponse(3, snap.APIServerResponse(3, 500))), "reboot", "cp-1", "no successor; 192.0.2.50 to [cp-2 cp-3]"},
		{"a second VIP is configured on only two nodes", snap.Healthy(3, secondVIP), "reboot", "cp-1", "yes; 192.0.2.50 to [cp-2 cp-3]"},
		{"another program manages the VIP", snap.Healthy(3, snap.VIPManagedByKubeVIP), "reboot", "cp-1", "unknown successor; 192.0.2.50 to []"},
		{"the VIP's interface is down on a node that campaigns for another VIP", snap.Healthy(3, snap.VIPsOnTwoLinks, snap.SecondLinkDown(3)), "reboot", "cp-2", "yes; 198.51.100.50 to [cp-1]"},
		{"another member reports a different leader", snap.Healthy(3, snap.SetEtcdLeader(3, "a3")), "reboot", "cp-2", "unknown quorum"},
		{"two of five nodes are powered off, and a third has no Talos API", snap.Healthy(5, snap.PoweredOff(4), snap.PoweredOff(5), snap.TalosAPIDown(3)), "reboot", "cp-2", "no quorum"},
		{"there is no quorum", snap.Healthy(3, snap.ForEachNode(snap.Leaderless)), "reboot", "cp-1", "no quorum; 192.0.2.50 to [cp-2 cp-3]"},
		{"no node lists the members", snap.Healthy(1, snap.PoweredOff(1)), "reboot", "cp-1", "unknown quorum"},
		{"a reset node leaves etcd", snap.Healthy(3), "reset", "cp-3", "yes"},
		{"one of two members may leave", snap.Healthy(2), "reset", "cp-2", "yes"},
		{"the only member may not leave", snap.Healthy(1), "reset", "cp-1", "no, never quorum; 192.0.2.50 to []"},
		{"without quorum, the target may have the last copy of the data", snap.Healthy(3, snap.PoweredOff(2), snap.PoweredOff(3), snap.Leaderless(1)), "reset", "cp-1", "no quorum; 192.0.2.50 to []"},
		{"some connections to another node stall", snap.Healthy(3, snap.TalosAPITimesOutDirectly(3)), "reboot", "cp-2", "unknown quorum"},
		{"some connections to the target stall", snap.Healthy(3, snap.TalosAPITimesOutDirectly(3)), "reboot", "cp-3", "yes"},
		{"some connections to another node stalled in the first snapshot", snap.Healthy(3, func(s *cluster.Snapshot) { s.Earlier = snap.Healthy(3, snap.TalosAPITimesOutDirectly(3)) }), "reboot", "cp-2", "unknown quorum"},
		{"a firewall blocks the Talos API of all nodes but one", snap.Healthy(3, snap.TalosAPITimesOutDirectly(2), snap.TalosAPITimesOutDirectly(3)), "reboot", "cp-2", "yes"},
		{"connections to one of five nodes stall, and another node is powered off", snap.Healthy(5, snap.TalosAPITimesOutDirectly(3), snap.PoweredOff(5)), "reboot", "cp-2", "unknown quorum"},
		{"a firewall blocks the Talos API of one node", snap.Healthy(3, snap.TalosAPITimesOutDirectly(3), snap.EditNode(3, func(n *cluster.Node) { n.ViaCause = cluster.NoConnection })), "reboot", "cp-2", "yes"},
		{"a healthy member", snap.Healthy(3), "remove", "cp-3", "no remove"},
		{"a running member whose Talos API is down", snap.Healthy(3, snap.TalosAPIDown(3)), "remove", "cp-3", "no remove"},
		{"a powered-off member", snap.Healthy(3, snap.PoweredOff(3)), "remove", "cp-3", "yes"},
		{"a stale member, by ID", snap.Healthy(3, snap.AddStaleMember("192.0.2.33")), "remove", "0ld", "yes"},
	} {
		i := 0
		for Actions[i].Name != tt.action {
			i++
		}
		p, err := Assess(tt.s).CanI(Actions[i], tt.node)
		if err != nil {
			t.Fatal(err)
		}
		got := p.Answer
		if p.Never {
			got += ", never"
		}
		if len(p.Blockers) > 0 {
			got += " " + p.Blockers[0].ID
		}
		fmt.Fprintf(&messages, "%s (%s %s)\n  %s: %s\n", tt.name, tt.action, tt.node, got, p.Reason)
		for _, v := range p.VIPs {
			got += fmt.Sprintf("; %s to %v", v.VIP, v.To)
		}
		if got != tt.want {
			t.Errorf("%s: can I %s %s? %s; want %s", tt.name, tt.action, tt.node, got, tt.want)
		}
	}
	var unknown *UnknownNameError
	if _, err := Assess(snap.Healthy(3)).CanI(Reboot, "cp-9"); !errors.As(err, &unknown) || !strings.Contains(unknown.Hint(), "cp-1") {
		t.Errorf("CanI(cp-9) = %v; want an error that names the nodes", err)
	}
	golden.Compare(t, "testdata/can-i.txt", messages.String())
}

// A move of an IPv6 address is announced only if ndisc_notify is enabled.
func TestUnannouncedMove(t *testing.T) {
	vip6 := netip.MustParseAddr("fd10:5::50")
	ipv6 := func(s *cluster.Snapshot) {
		s.VIPs[0].Addr = vip6
		for i := range s.Nodes {
			s.Nodes[i].VIPs.Value = []netip.Addr{vip6}
			s.Nodes[i].Addresses.Value = []cluster.Address{{Prefix: netip.MustParsePrefix(fmt.Sprintf("fd10:5::%d/64", i+1)), Link: "eth0"}}
		}
		snap.AddAddress(1, "fd10:5::50/128", "eth0")(s)
	}
	ndiscNotify := snap.ForEachNode(func(i int) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) { n.NDISCNotify = cluster.Got(true) })
	})
	for _, tt := range []struct {
		name string
		s    *cluster.Snapshot
		want float64
	}{
		{"IPv4", snap.Healthy(3), 1},
		{"IPv6", snap.Healthy(3, ipv6), 53},
		{"IPv6 with ndisc_notify", snap.Healthy(3, ipv6, ndiscNotify), 1},
		{"IPv6 with ndisc_notify on one node", snap.Healthy(3, ipv6, snap.EditNode(2, func(n *cluster.Node) { n.NDISCNotify = cluster.Got(true) })), 53},
	} {
		p, err := Assess(tt.s).CanI(Reboot, "cp-1")
		if err != nil || len(p.VIPs) != 1 || p.VIPs[0].Seconds == nil || *p.VIPs[0].Seconds != tt.want {
			t.Errorf("%s: CanI = %+v, %v; want a downtime of %vs", tt.name, p, err, tt.want)
		}
	}
}

// The etcd leader and the VIP owner come last.
func TestInOrder(t *testing.T) {
	list, err := Assess(snap.Healthy(3, snap.MoveVIP(2))).InOrder(Reboot)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, p := range list {
		got = append(got, p.Node)
	}
	if strings.Join(got, " ") != "cp-3 cp-1 cp-2" {
		t.Errorf("InOrder = %v; want cp-3, then cp-1 (etcd leader), then cp-2 (VIP owner)", got)
	}
}

// In any cluster, a drill is allowed only if can-i returns yes.
func TestDrillRequiresCanIYes(t *testing.T) {
	drills := 0
	rapid.Check(t, func(t *rapid.T) {
		s := snap.Healthy(rapid.IntRange(1, 5).Draw(t, "nodes"))
		for range rapid.IntRange(0, 3).Draw(t, "faults") {
			fault := rapid.SampledFrom(sortedFaults()).Draw(t, "fault")
			snap.Faults[fault](rapid.IntRange(1, len(s.Nodes)).Draw(t, "node"))(s)
		}
		a := Assess(s)
		target := rapid.SampledFrom(s.Nodes).Draw(t, "target").Name
		permission, err := a.CanI(Reboot, target)
		if err != nil {
			t.Fatal(err)
		}
		isRecentFailure := func(s *rules.Symptom) bool { return s.Severity == rules.Note }
		if slices.ContainsFunc(a.diagnosis.BlockingSymptoms(Reboot.Name, target), isRecentFailure) {
			t.Skip("drills and rolls make nodes fail shortly after each other")
		}
		guardErr := a.Guard(Aim{VIP: snap.TestVIP, Target: target})
		if guardErr == nil {
			drills++
		}
		if guardErr == nil && permission.Answer != Yes {
			t.Fatalf("a drill on %s is allowed, but can-i returns %s: %s", target, permission.Answer, permission.Reason)
		}
	})
	if drills == 0 {
		t.Error("no generated cluster allowed a drill; want at least one")
	}
}

// The doctor, etcd and can-i commands must name the same nodes as unsafe to reboot.
func TestCommandsAgreeOnSafeReboots(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := snap.Healthy(rapid.IntRange(3, 5).Draw(t, "nodes"))
		for range rapid.IntRange(0, 3).Draw(t, "faults") {
			fault := rapid.SampledFrom(sortedFaults()).Draw(t, "fault")
			snap.Faults[fault](rapid.IntRange(1, len(s.Nodes)).Draw(t, "node"))(s)
		}
		a := Assess(s)
		e := a.Etcd()
		for _, name := range slices.Concat(e.Indispensable, e.Doubtful) {
			permission, _ := a.CanI(Reboot, name)
			loss, _ := a.Without(name)
			if permission.Answer == Yes || loss.Quorum == Pass {
				t.Fatalf("etcd needs %v, and may need %v; for %s, can-i returns %s: %s, and etcd --without returns %s", e.Indispensable, e.Doubtful, name, permission.Answer, permission.Reason, loss.Quorum)
			}
		}
		anyMayFail := strings.Contains(fmt.Sprint(a.Summary(a.Run(All()))), "any one node can fail")
		list, _ := a.InOrder(Reboot)
		for _, p := range list {
			if anyMayFail && p.Answer != Yes {
				t.Fatalf("the summary reports that any one node can fail, but for %s can-i returns %s: %s", p.Node, p.Answer, p.Reason)
			}
		}
	})
}

func sortedFaults() []string {
	var names []string
	for name := range snap.Faults {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}
