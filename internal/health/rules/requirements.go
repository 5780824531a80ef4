package rules

import (
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// Requirement reports whether a check can be judged with what was collected: Pass means that it can, Skip that it does not
// apply or was not asked for, Unknown that a fact is missing. For the latter two it says why, and on which nodes.
type Requirement func(*Diagnosis) (status Grade, why string, nodes []string)

func requireNothing(*Diagnosis) (Grade, string, []string) { return Pass, "", nil }

// requireFacts requires those facts of each control-plane node. One that does not respond is reported once, not once per
// fact.
func requireFacts(facts ...fact) Requirement {
	return func(d *Diagnosis) (Grade, string, []string) {
		missing := map[Grade]*absences{Unknown: {}, Skip: {}}
		for _, n := range d.Snapshot.Each() {
			m := d.Etcd.MemberOn(n)
			hasVoter := m != nil && !m.Learner
			for _, f := range facts {
				reason, detail := f.reported(n)
				switch unknown := ": " + f.name + " unknown: " + detail; {
				case reason == cluster.Known, f.ofVoters && len(d.Etcd.Members) > 0 && !hasVoter:
				case analysis.IsUnreachable(n):
					missing[Unknown].add(n.Name, " is unreachable", " are unreachable")
				case reason == cluster.NotAsked && n.Reachable.Known():
					missing[Skip].add(n.Name, ": "+f.name+" not collected", ": "+f.name+" not collected")
				case reason == cluster.Unauthorized || reason == cluster.Unsupported:
					missing[Skip].add(n.Name, unknown, unknown)
				default:
					missing[Unknown].add(n.Name, unknown, unknown)
				}
			}
		}
		if whys, nodes := missing[Unknown].words(); len(whys) > 0 {
			return Unknown, strings.Join(whys, "; "), nodes
		}
		if whys, _ := missing[Skip].words(); len(whys) > 0 {
			return Skip, strings.Join(whys, "; "), nil
		}
		if len(d.Snapshot.Nodes) == 0 {
			return Unknown, "no control plane nodes found", nil
		}
		return Pass, "", nil
	}
}

// absences say why facts are missing, each for all nodes where that is so.
type absences []*absence

type absence struct {
	one, several string // what follows the name of one node, and the names of several
	nodes        []string
}

func (all *absences) add(node, one, several string) {
	i := slices.IndexFunc(*all, func(other *absence) bool { return other.one == one })
	if i < 0 {
		i = len(*all)
		*all = append(*all, &absence{one: one, several: several})
	}
	(*all)[i].nodes = text.Add((*all)[i].nodes, node)
}

func (all *absences) words() (whys, nodes []string) {
	for _, a := range *all {
		whys, nodes = append(whys, text.List(a.nodes)+text.Verb(a.nodes, a.one, a.several)), text.Add(nodes, a.nodes...)
	}
	return whys, nodes
}

// withDirectAccess is for a check of what this machine sees by itself. Through a proxy, it sees another network.
func withDirectAccess(rest Requirement) Requirement {
	return func(d *Diagnosis) (Grade, string, []string) {
		if d.Snapshot.Forwarded {
			return Skip, "the nodes are accessed through a proxy", nil
		}
		return rest(d)
	}
}

// withVIP is for a check that does not apply without a VIP.
func withVIP(rest Requirement) Requirement {
	return func(d *Diagnosis) (Grade, string, []string) {
		if len(d.VIPs) == 0 {
			return Skip, "no VIP found", nil
		}
		return rest(d)
	}
}

// withEtcdMembers is for a check of etcd's members. A control-plane node without a member has nothing to report.
func withEtcdMembers(rest Requirement) Requirement {
	return func(d *Diagnosis) (Grade, string, []string) {
		switch {
		case len(d.Etcd.Members) > 0:
			return rest(d)
		case !d.Nodes.WasEtcdQueried():
			return Skip, "etcd data was not collected", nil
		default:
			return Unknown, "the etcd member list is unavailable", nil
		}
	}
}

// requireVIPInterfaces says whether each VIP has a link on every node.
func requireVIPInterfaces(d *Diagnosis) (Grade, string, []string) {
	status, why, nodes := requireFacts(nodeAddresses, nodeInterfaces)(d)
	for _, v := range d.VIPs {
		for _, n := range d.Snapshot.Each() {
			_, link := analysis.SegmentOf(n, v.Addr)
			if _, holds := n.Holds(v.Addr); status == Pass && link == "" && !holds {
				return Unknown, "cannot determine the interface for " + v.Addr.String() + " on " + n.Name, []string{n.Name}
			}
		}
	}
	return status, why, nodes
}

// requireSeveralVoters skips the check for a single node, which is fine as it is.
func requireSeveralVoters(d *Diagnosis) (Grade, string, []string) {
	if len(d.Etcd.Quorum.Voters.Votes) == 1 && len(d.Snapshot.Nodes) == 1 {
		return Skip, "the cluster has only one control plane node", nil
	}
	if !d.Nodes.WasEtcdQueried() {
		return Skip, "etcd data was not collected", nil
	}
	return Pass, "", nil
}

func requireAlarms(d *Diagnosis) (Grade, string, []string) {
	switch {
	case d.Nodes.Count(analysis.ReportsAlarms) > 0:
		return Pass, "", nil
	case !d.Nodes.WasEtcdQueried():
		return Skip, "etcd data was not collected", nil
	case d.Nodes.AreAlarmsForbidden():
		return Skip, AlarmsHidden, nil
	default:
		return Unknown, "no etcd member returned the alarm list", nil
	}
}

// AlarmsHidden is said if our role may not read etcd's alarms on any node.
const AlarmsHidden = "cannot read etcd alarms without the os:operator role on Talos 1.10.0 and releases before 1.9.6"

// requireClocks: Talos reports the time of a node only if a time server answers it, but its kube-apiserver always does if
// it runs.
func requireClocks(d *Diagnosis) (Grade, string, []string) {
	status, why, nodes := requireFacts(fact{name: "clock", reported: func(n *cluster.Node) (cluster.Reason, string) {
		if analysis.ClockOf(n) != (cluster.Clock{}) {
			return cluster.Known, ""
		}
		return n.Clock.Reason, n.Clock.Why()
	}})(d)
	for _, name := range nodes {
		if n := d.Snapshot.Node(name); !analysis.IsUnreachable(n) && n.Reachable.Known() {
			return Skip, why, nil
		}
	}
	return status, why, nodes
}

func requireClientCertificate(d *Diagnosis) (Grade, string, []string) {
	if d.Snapshot.CredentialsExpire.IsZero() {
		return Skip, "the talosconfig has no long-lived client certificate", nil
	}
	return Pass, "", nil
}

func requireEndpoints(d *Diagnosis) (Grade, string, []string) {
	switch {
	case d.Snapshot.Forwarded:
		return Skip, "the talosconfig endpoint is a proxy", nil
	case len(d.Snapshot.Endpoints) == 0:
		return Unknown, "no talosconfig endpoints found", nil
	default:
		return Pass, "", nil
	}
}

// requireOtherSources skips the check if only the nodes themselves were asked: then there is nothing to compare.
func requireOtherSources(d *Diagnosis) (Grade, string, []string) {
	status, why := Skip, "the nodes' address lists are the only available source"
	for i := range d.VIPs {
		v := &d.VIPs[i]
		for _, w := range v.Observations {
			switch {
			case w.Source == vip.Address, v.MayBeOwner(w):
			case w.Silence == vip.Unclear:
				return Unknown, string(w.Source) + ": " + w.Error, nil
			case w.Silence == "":
				status, why = Pass, ""
			}
		}
	}
	return status, why, nil
}

// requireVIPResponse reports whether each VIP was asked what answers there.
func requireVIPResponse(d *Diagnosis) (Grade, string, []string) {
	for _, v := range d.Snapshot.VIPs {
		switch server, asked := v.APIServer.Get(); {
		case !asked:
			return Skip, v.Addr.String() + " was not probed", nil
		case server.HandshakeOnly():
			return Skip, v.Addr.String() + " presented a certificate, but its readiness was not checked", nil
		case analysis.IsPortBlocked(v.APIServer, v.Apid.Known()):
			return Skip, d.APIServerAt(v.Addr) + " is unreachable from this machine", nil
		}
	}
	return Pass, "", nil
}

// requireVIPCertificate reports whether each VIP showed a certificate and its owner is known.
func requireVIPCertificate(d *Diagnosis) (Grade, string, []string) {
	for i, v := range d.Snapshot.VIPs {
		server := v.APIServer.Value
		switch {
		case v.APIServer.Reason == cluster.NotAsked, analysis.IsPortBlocked(v.APIServer, v.Apid.Known()):
			return Skip, "the certificate on " + v.Addr.String() + " was not checked", nil
		case server.Certificate.Fingerprint == "":
			return Unknown, v.Addr.String() + " presented no certificate", nil
		case len(d.VIPs[i].Owners) == 0:
			return Unknown, "the owner of " + v.Addr.String() + " is unknown", nil
		}
	}
	return Pass, "", nil
}

// requireEndpointAddress skips the check if the endpoint is a name, which can lead anywhere.
func requireEndpointAddress(d *Diagnosis) (Grade, string, []string) {
	if analysis.HostOf(d.Nodes.ClientEndpoints.Configured()).IsValid() {
		return Pass, "", nil
	}
	return Skip, "the IP address of the cluster endpoint is unknown", nil
}

// requireAgents skips the check unless an agent is known to run.
func requireAgents(d *Diagnosis) (Grade, string, []string) {
	isStarting := func(n *cluster.Node) bool {
		return n.Agent.Known() && !n.Agent.Value && !d.Nodes.LacksAgent(n)
	}
	switch {
	case d.Nodes.Count(analysis.HasAgent) == 0 && d.Nodes.Count(nodeAgent.isKnown) > 0:
		return Skip, "no agent is running on " + text.List(d.Nodes.NamesOf(nodeAgent.isKnown)), nil
	case d.Nodes.Count(analysis.HasAgent) == 0:
		return Skip, "the agent status is unknown", nil
	case d.Nodes.Count(isStarting) > 0:
		return Skip, text.List(d.Nodes.NamesOf(isStarting)) + " booted recently, so the agent may still be starting", nil
	default:
		return requireFacts(nodeAgent)(d)
	}
}
