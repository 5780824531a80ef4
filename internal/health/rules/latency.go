package rules

import (
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Nodes that work, but more slowly than the others.
var (
	slowDisk = &symptomType{Check: EtcdVoters, Grade: Warn, needs: memberNeeds | localEtcd,
		what:  "the disk of {nodes} is slow: etcd had to wait for it {1}",
		means: "every change in Kubernetes waits for it, and etcd can lose its leader", impactMode: impactAndEffects,
		do: []remedy.Step{
			remedy.Run("talosctl -n {at} logs etcd"),
			remedy.Say("compare the times of \"slow fdatasync\" with what else uses the disk, such as a backup, other virtual machines, or the pods of that node"),
		}}
	slowPathHits = &symptomType{Check: NodesAnswer, Grade: Fail, breaks: network, needs: machine,
		what:  "connections from here to {nodes} take up to {1}, and those to the other nodes less than a quarter of that",
		means: "what goes through {it|them} is slow, and etcd waits for {it|them}: its members should be within some milliseconds of each other", impactMode: impactAndEffects,
		supersedes: []*symptomType{losesPackets}, // what waits for its answers is only late
		do: []remedy.Step{
			remedy.Say("if {nodes} {is|are} at another site, another node should lead etcd (talosctl etcd forfeit-leadership); if not, compare {its|their} load with that of the others, then the link and the switch port:"),
			remedy.Run("talosctl -n {at} dashboard"),
		}}
	slowPath = like(slowPathHits, func(k *symptomType) { k.Grade, k.IsLatent = Warn, true }) // etcd copes with it

	requestsTimeOut = &symptomType{Check: NodesAnswer, Grade: Warn, breaks: talosAPI, needs: machine | network,
		what:       "the Talos API on {nodes} responds, but requests for {1} timed out",
		means:      "the checks that need this data are inconclusive",
		impactMode: impactAndEffects,
		do: []remedy.Step{
			remedy.Say("run vipctl doctor again; if requests still time out, check the CPU, memory and disk load:"),
			remedy.Run("talosctl -n {at} dashboard"),
		}}
)

// timedOutRequests names the Talos API requests that timed out on a node. Each request depends on a different component,
// so a single timeout points to that component, and several point to the node or the path to the node.
func timedOutRequests(n *cluster.Node) (requests []string) {
	if n.LatestEtcd().Reason == cluster.Silent {
		requests = append(requests, "etcd status")
	}
	if n.Peers.Reason == cluster.Silent {
		requests = append(requests, "network connections")
	}
	if n.Agent.Reason == cluster.Silent {
		requests = append(requests, "containers")
	}
	return requests
}

func findSlow(d *Diagnosis, found *Symptoms) {
	for _, n := range d.Snapshot.Each() {
		i := slices.IndexFunc(n.Logs, func(l cluster.LogLine) bool { return l.Of == "etcd" && l.Line != "" })
		if i >= 0 && !analysis.StoppedEtcd(n) {
			found.addAlike("", slowDisk, []string{n.Name}, n.Logs[i].Line)
		}
		isStageKnown := n.Stage.Known() // otherwise findSilent reports the node
		if requests := timedOutRequests(n); isStageKnown && len(requests) > 1 {
			found.add(requestsTimeOut, []string{n.Name}, text.List(requests))
		}
		if d.Nodes.IsFarFromHere(n) {
			late, k := d.Etcd.LateMembers(), slowPath
			if len(late) > 0 {
				k = slowPathHits
			}
			found.add(k, []string{n.Name}, text.Seconds(analysis.Seconds(analysis.Slowest(n)).Round(100*time.Millisecond))).affected = late
		}
	}
}
