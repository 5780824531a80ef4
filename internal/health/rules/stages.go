package rules

import (
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// NodesUp is a check.
const NodesUp = "nodes-up"

var nodesUpCheck = Check{
	ID:       NodesUp,
	Category: CategoryNodes,
	Title:    "no control plane node is rebooting, upgrading, or waiting for time sync or the network",
	Impact:   "the node cannot join the VIP election until it is up",
	Requires: nodesReport(itsStage),
	Rules:    []Rule{findNotUp, findCommonEnd, findUnsteady, findFollowingReboots, findPast, findDisks},
	Details: []string{
		"`--mode force` requires Talos 1.12. A reboot cannot interrupt an upgrade or a shutdown.",
		"A crash or a loss of power is a note for ten minutes after the boot. Planned reboots and drills from " +
			"this machine do not count. After a second crash, leave the other nodes up until it has run for ten " +
			"minutes.",
	},
}

var (
	waitsForTime = &symptomType{Check: NodesUp, Grade: Fail, breaks: allOfNode | timeServer, needs: network,
		what:  "{nodes} {is|are} {1} and {waits|wait}: {2}",
		means: "Talos starts neither etcd nor the kubelet before that", impactMode: impactAndEffects,
		do: findTimeServer}
	waitsForNetwork = &symptomType{Check: NodesUp, Grade: Fail, breaks: allOfNode,
		what:  "{nodes} {is|are} {1} and {waits|wait}: {2}",
		means: "Talos starts neither etcd nor the kubelet before that", impactMode: impactAndEffects,
		do: []remedy.Step{remedy.Run("talosctl -n {at} get addresses"), remedy.Run("talosctl -n {at} get routes")}}
	goesDown = &symptomType{Check: NodesUp, Grade: Fail, breaks: allOfNode,
		what:  "{nodes} {is|are} {1}",
		means: "meanwhile {it has|they have} neither the VIP nor a vote in etcd"}
	stuckGoingDown = &symptomType{Check: NodesUp, Grade: Fail, breaks: allOfNode,
		what:  "{nodes} {has|have} been {1} for {2}{3}",
		means: "meanwhile {it has|they have} neither the VIP nor a vote in etcd",
		do:    []remedy.Step{remedy.Run("talosctl -n {at} dmesg")}}
)

// leaving says what to do about a node that goes down, by its stage: while waiting makes sense, and if it hangs. A
// reboot can replace another reboot, but not an upgrade or a shutdown (Talos v1.13.9).
var leaving = map[string]struct {
	wait  []remedy.Step
	hangs remedy.Step
}{
	"rebooting": {
		wait: []remedy.Step{
			remedy.Run("talosctl -n {at} get machinestatus -w"),
			remedy.Say("wait until it is running, for ten minutes at most"),
		},
		hangs: forceReboot,
	},
	"upgrading": {
		wait: []remedy.Step{
			remedy.Run("talosctl -n {at} get machinestatus -w"),
			remedy.Say("wait until it is running; do not power it off meanwhile"),
		},
		hangs: remedy.Say("power-cycle {node}, then upgrade again"),
	},
	"shutting down": {
		wait:  []remedy.Step{remedy.Say("power it on again when it should come back")},
		hangs: remedy.Say("power {node} off"),
	},
	"resetting": {
		wait:  []remedy.Step{remedy.Say("it is being wiped, and needs its configuration again after that")},
		hangs: remedy.Say("power-cycle {node}"),
	},
}

// forceReboot is what Talos has from 1.12 on. An older one takes it for a normal reboot.
var forceReboot = remedy.Run("talosctl -n {node} reboot --mode force")

// leavingLimit is how long a node can take to go down: its pods have minutes to end.
const leavingLimit = 10 * time.Minute

// findNotUp finds what keeps a node from starting its services, whatever those need of each other. Talos names it in its
// MachineStatus (v1.13.9 internal/app/machined/pkg/controllers/runtime/machine_status.go).
func findNotUp(d *Diagnosis, found *Symptoms) {
	for _, n := range d.Snapshot.Each() {
		stage := n.Stage.Value.Stage
		for _, unmet := range n.Stage.Value.Unmet {
			if k := waitsFor(n, unmet); k != nil {
				_, why, _ := strings.Cut(unmet, ": ")
				found.add(k, []string{n.Name}, stage, why)
			}
		}
		if slices.Contains([]string{"", "running", "booting"}, stage) {
			continue
		}
		way, ok := leaving[stage]
		if !ok {
			way = leaving["rebooting"]
		}
		if way.hangs == forceReboot && !analysis.HasRelease(n, 12) {
			way.hangs = remedy.Say("power-cycle {node}")
		}
		since, holding := analysis.Stopping(n)
		if since.IsZero() || d.Nodes.Ago(n, since) <= leavingLimit {
			found.add(goesDown, []string{n.Name}, stage).steps = way.wait
			continue
		}
		symptom := found.add(stuckGoingDown, []string{n.Name}, stage, text.Roughly(d.Nodes.Ago(n, since)), holding)
		symptom.steps = append(symptom.steps, d.takeDown(n, remedy.OnlyIf("nothing changes there any more"), way.hangs)...)
	}
}

// vipsReturnByThemselves reports whether all nodes booted within the last minutes, as after a power cut, and nothing
// keeps etcd from granting a lease. The VIP is free once the lease of its former owner has expired, which etcd renews
// when it starts.
func (d *Diagnosis) vipsReturnByThemselves() bool {
	hasBooted := func(n *cluster.Node) bool { return d.Nodes.HasBootedWithin(bootsWithVIP, n) }
	etcdKeepsExiting := func(n *cluster.Node) bool { return analysis.EndsByItself(analysis.Service(n, "etcd")) }
	nodes := len(d.Snapshot.Nodes)
	if nodes < 2 || d.Nodes.Count(hasBooted) < nodes {
		return false
	}
	// An alarm or a crashing etcd explains the outage better than the recent boot does.
	if len(d.Snapshot.Alarms()) > 0 || d.Nodes.Count(etcdKeepsExiting) > 0 {
		return false
	}
	return d.Nodes.Count(d.isHeldBack) < nodes
}

// isHeldBack reports whether something that does not pass by itself keeps a node from having the VIP.
func (d *Diagnosis) isHeldBack(n *cluster.Node) bool {
	kubelet := analysis.Service(n, "kubelet")
	trouble := analysis.TroubleOf(kubelet)
	lacksLink := analysis.CampaignsNowhere(n) && d.WhyNoCampaign(n) == "" && !kubelet.Since.IsZero() && !d.Nodes.IsRestarting(n)
	return kubelet.State == "Failed" || trouble != "" && trouble != analysis.OtherService || lacksLink
}

// bootsWithVIP is how long after a boot a VIP can take to come up: the start of etcd and the kubelet, and a lease.
const bootsWithVIP = analysis.StartingLimit + time.Minute

// IsInTransition reports whether a node has just booted, waits for time or network, or is rebooting, upgrading,
// shutting down or being wiped.
func (d *Diagnosis) IsInTransition(n *cluster.Node) bool {
	waits := slices.ContainsFunc(n.Stage.Value.Unmet, func(unmet string) bool { return waitsFor(n, unmet) != nil })
	return waits || leaving[n.Stage.Value.Stage].wait != nil || d.Nodes.IsStarting(n)
}

// waitsFor is the kind of trouble for a condition that keeps a node from starting its services, nil for any other condition.
func waitsFor(n *cluster.Node, unmet string) *symptomType {
	if analysis.LacksOnlyRoute(n) {
		return nil
	}
	what, _, _ := strings.Cut(unmet, ": ")
	return map[string]*symptomType{"time": waitsForTime, "network": waitsForNetwork}[what]
}
