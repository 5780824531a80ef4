package rules_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/health/rules/nodes"
	"github.com/vipctl/vipctl/internal/health/rules/vips"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

const apiPortFiltered = "port 6443 is filtered"

// factLosses lists the ways in which facts go missing in practice. The sorted keys determine the random sequence.
var factLosses = map[string]func(s *cluster.Snapshot, n *cluster.Node){
	"the node cannot be reached from here": func(_ *cluster.Snapshot, n *cluster.Node) {
		unreachable := snap.Missing[bool](cluster.NoConnection)
		*n = cluster.Node{
			Name:      n.Name,
			Addr:      n.Addr,
			Reachable: unreachable,
			APIServer: cluster.Got(cluster.APIServer{Reason: cluster.NoConnection, Error: "no connection"}),
		}
	},
	"port 50000 is filtered": func(_ *cluster.Snapshot, n *cluster.Node) {
		*n = cluster.Node{
			Name:      n.Name,
			Addr:      n.Addr,
			Reachable: snap.Missing[bool](cluster.NoConnection),
			APIServer: n.APIServer,
			Neighbour: n.Neighbour,
		}
	},
	"port 50000 refuses": func(_ *cluster.Snapshot, n *cluster.Node) {
		*n = cluster.Node{
			Name:      n.Name,
			Addr:      n.Addr,
			Reachable: snap.Missing[bool](cluster.Refused),
			APIServer: n.APIServer,
			Neighbour: n.Neighbour,
		}
	},
	"large packets are lost": func(_ *cluster.Snapshot, n *cluster.Node) {
		*n = cluster.Node{
			Name:      n.Name,
			Addr:      n.Addr,
			Reachable: snap.Missing[bool](cluster.Silent),
			APIServer: cluster.Got(cluster.APIServer{Reason: cluster.Silent, Error: "no answer"}),
		}
	},
	apiPortFiltered: func(s *cluster.Snapshot, _ *cluster.Node) { // the apid certificate then identifies the VIP owner
		filtered := cluster.Got(cluster.APIServer{Reason: cluster.NoConnection, Error: "no connection"})
		for i := range s.Nodes {
			s.Nodes[i].APIServer = filtered
			if s.Nodes[i].Reachable.Known() {
				s.Nodes[i].Apid = cluster.Got(cluster.Certificate{Fingerprint: "apid of " + s.Nodes[i].Name})
			}
		}
		for i := range s.VIPs {
			s.VIPs[i].APIServer = filtered
			for _, n := range s.Nodes {
				if _, owns := n.Holds(s.VIPs[i].Addr); owns {
					s.VIPs[i].Apid = n.Apid
				}
			}
		}
	},
	"etcd is slow to answer": func(_ *cluster.Snapshot, n *cluster.Node) {
		n.Members, n.Alarms = snap.Missing[[]cluster.Member](cluster.Silent), snap.Missing[[]cluster.Alarm](cluster.Silent)
	},
	"the segment cannot be asked": func(s *cluster.Snapshot, _ *cluster.Node) {
		for i := range s.VIPs {
			s.VIPs[i].ARP = snap.Missing[[]cluster.ARPReply](cluster.Unauthorized)
		}
	},
	"a weaker role": func(s *cluster.Snapshot, _ *cluster.Node) {
		for i := range s.VIPs {
			s.VIPs[i].Elections = nil
		}
	},
	"the stage comes too late": func(_ *cluster.Snapshot, n *cluster.Node) {
		n.Stage = snap.Missing[cluster.Stage](cluster.Silent)
	},
	"the settings and the boot time come too late": func(_ *cluster.Snapshot, n *cluster.Node) {
		n.EtcdConfig, n.BootTime = snap.Missing[cluster.EtcdConfig](cluster.Silent), snap.Missing[time.Time](cluster.Silent)
	},
	"a source was not asked": func(_ *cluster.Snapshot, n *cluster.Node) {
		n.Peers, n.Services, n.StaticPod = cluster.Fact[[]cluster.Connection]{}, cluster.Fact[[]cluster.Service]{}, cluster.Fact[cluster.APIServerPod]{}
	},
}

// singleFactSnapshots lists the snapshots whose diagnosis depends on a single fact, with the reason why no other
// fact can replace it.
var singleFactSnapshots = map[string]string{
	"etcd-inbound-blocked.json":                          "one direction is blocked: only both nodes together prove that the other direction works",
	"requests-time-out.json":                             "high latency: without the repeated connections, the kube-apiserver appears to hang",
	"kubelet-1.34-just-bootstrapped.json":                "only the services show that the node has just started",
	"kubelet-1.34-crashing-kubelet-owns-vip.json":        "only the services show that the kubelet keeps exiting",
	"firewall-next-owner.json":                           needsLocalProbe,
	"delay-owner.json":                                   "high latency: without the member lists and the direct probes, a slow node appears to have failed",
	"kubelet-1.34-healthy-after-apiserver-restart.json":  needsDirectProbe,
	"kubelet-1.34-firewall-2380-all.json":                needsDirectProbe,
	"talos-main-quorum-just-restored.json":               needsDirectProbe,
	"partition-persistent.json":                          needsBothPeers,
	"large-packets-lost-between-members-leader-off.json": needsPeerConnections,
	"talos-main-partition.json":                          needsPartitionedNode,
	"talos-1.14-partition.json":                          needsPartitionedNode,
	"talos-1.14-partition-on-one-side.json":              needsPartitionedNode,
}

const (
	needsLocalProbe      = "a firewall blocks clients from a healthy kube-apiserver, which only connections from this machine reveal"
	needsDirectProbe     = "a kube-apiserver has just become ready: the kubelet reports readiness up to 15s later than a direct probe"
	needsPeerConnections = "one member responds, and only its connections show that another member is running"
	needsBothPeers       = "one node is partitioned from both peers: if the peers are unreachable too, they appear to be powered off"
	needsPartitionedNode = "two nodes are partitioned: this snapshot lacks retransmissions, so the connections resemble those to a powered-off node"
)

// A node that is stuck in its boot has no kube-apiserver to lose, but only a probe can show that.
func TestStoppedKubeletIsNoCertainBlockerWithoutProbe(t *testing.T) {
	s := snapshot(t, "quota-check-blocks-the-boot")
	factLosses[apiPortFiltered](s, nil)
	if p, _ := checks.Assess(s).CanI(checks.Reboot, "cp-3"); p.Answer != checks.CannotSay {
		t.Errorf("can-i reboot cp-3 = %s (%s); want %s", p.Answer, p.Reason, checks.CannotSay)
	}
}

// evaluation holds the results of the commands for one cluster.
type evaluation struct {
	vips     []checks.VIP
	etcd     string
	reboot   map[string]checks.Permission // by node
	checks   map[string]checks.Status     // by ID
	problems []checks.Problem
}

func evaluate(a *checks.Assessment) evaluation {
	result := evaluation{vips: a.VIPs, etcd: a.Etcd().Verdict, reboot: map[string]checks.Permission{}, checks: map[string]checks.Status{}}
	list, _ := a.InOrder(checks.Reboot)
	for _, p := range list {
		result.reboot[p.Node] = p
	}
	results := a.Run(checks.All())
	for _, r := range results {
		result.checks[r.ID] = r.Status
	}
	result.problems = a.Problems(results)
	return result
}

// ownershipConflicts lists the findings that another machine has the VIP or responds for it. With fewer facts, it
// may be unclear which finding applies.
var ownershipConflicts = []vip.Trouble{
	vip.TwoOwners,
	vip.ForeignHost,
	vip.LeftoverAddress,
	vip.StaticAddress,
	vip.StaleARP,
	vip.ProxyARP,
	vip.AnsweredElsewhere,
}

// unfoundedClaims returns the results that appear with fewer facts but not with all facts.
func unfoundedClaims(full, partial evaluation) (claims []string) {
	report := func(format string, args ...any) { claims = append(claims, fmt.Sprintf(format, args...)) }
	for i, v := range partial.vips {
		old := full.vips[i]
		isContradicted := slices.ContainsFunc(old.Findings, func(f checks.VIPFinding) bool {
			return slices.Contains(ownershipConflicts, f.Kind)
		})
		isWeaker := v.Verdict == vip.Unknown || (v.Verdict == vip.Owned && slices.Contains(old.Owners, v.Owner)) ||
			(v.Verdict == vip.Disputed && isContradicted)
		if v.Verdict != old.Verdict && old.Verdict != vip.Unknown && !isWeaker {
			report("verdict: %s is %s (%s); with all facts: %s (%s)", v.Addr, v.Verdict, v.Reason, old.Verdict, old.Reason)
		}
		for _, f := range v.Findings {
			known := slices.ContainsFunc(old.Findings, func(known checks.VIPFinding) bool { return known.Kind == f.Kind })
			if !known && (!isContradicted || !slices.Contains(ownershipConflicts, f.Kind)) {
				report("finding %s: %s", f.Kind, f.Message)
			}
		}
	}
	if partial.etcd == checks.EtcdNoQuorum && full.etcd != checks.EtcdNoQuorum {
		report("etcd: no quorum; with all facts: %s", full.etcd)
	}
	for name, now := range partial.reboot {
		before, ok := full.reboot[name]
		isUnreachable := now.Answer == checks.Yes &&
			strings.HasPrefix(now.Reason, name+" is unreachable") // the node's own blockers are unknown
		if ok && !isUnreachable && before.Answer != checks.CannotSay && now.Answer != checks.CannotSay && before.Answer != now.Answer {
			report("can-i returns %s: %s: %s; with all facts %s: %s", now.Answer, name, now.Reason, before.Answer, before.Reason)
		}
	}
	for _, p := range partial.problems {
		isExpected := p.ID == nodes.ReachableID ||
			(p.ID == vips.SourcesID && full.checks[vips.OwnerID] == checks.Fail) // fewer sources can turn an ownership failure into a disagreement
		if p.Severity == string(checks.Fail) && !isExpected && full.checks[p.ID] != checks.Fail && !full.hasFailureOn(p.Nodes) {
			report("problem %s: %s; with all facts: %s", p.ID, p.What, full.checks[p.ID])
		}
	}
	for _, step := range partial.disruptiveSteps() {
		if !slices.Contains(full.disruptiveSteps(), step) {
			report("disruptive step %s", step)
		}
	}
	return claims
}

// disruptiveStepPattern matches the steps that stop, wipe or restore something.
var disruptiveStepPattern = regexp.MustCompile(
	`talosctl .*(reboot|shutdown|reset|upgrade|remove-member|bootstrap|apply-config|service \w+ (stop|restart)|db \.)|power-cycle|power button|power \S+ off`,
)

// nodeFlagPattern matches the target node and the endpoint of a command.
var nodeFlagPattern = regexp.MustCompile(` -[ne] \S+`)

// disruptiveSteps returns the steps that stop, wipe or restore something.
func (e evaluation) disruptiveSteps() (steps []string) {
	collect := func(do []string) {
		for _, step := range do {
			if disruptiveStepPattern.MatchString(step) {
				steps = append(steps, nodeFlagPattern.ReplaceAllString(step, ""))
			}
		}
	}
	for _, p := range e.problems {
		collect(p.Do)
	}
	for _, v := range e.vips {
		for _, f := range v.Findings {
			collect(f.Do)
		}
	}
	return steps
}

// hasFailureOn reports whether any check fails on one of the nodes. With fewer facts, a different check may
// report the same fault.
func (e evaluation) hasFailureOn(nodes []string) bool {
	return slices.ContainsFunc(e.problems, func(p checks.Problem) bool {
		return p.Severity == string(checks.Fail) &&
			slices.ContainsFunc(nodes, func(name string) bool { return slices.Contains(p.Nodes, name) })
	})
}
