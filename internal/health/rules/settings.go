package rules

import (
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Hostnames is a check.
const Hostnames = "hostnames-differ"

var hostnamesCheck = Check{
	ID:       Hostnames,
	Category: CategoryNodes,
	Title:    "every control plane node has a unique hostname",
	Impact:   "nodes with the same hostname evict each other from the VIP election",
	Requires: nodesReport(itsHostname),
	Rules:    []Rule{findHostnames, findUnusualNames},
	Details: []string{
		"Two nodes with the same hostname usually have the same configuration.",
		"A node can also lose a name that it had from the platform or DHCP, often in an upgrade. Talos then " +
			"makes one up, such as `talos-u4e-prh`, and Kubernetes takes it for another node.",
	},
}

var (
	sameHostname = &symptomType{Check: Hostnames, Grade: Fail, breaks: hostNames,
		what: "{1} are both called {2}",
		do:   []remedy.Step{editConfig, remedy.Say("give it a host name of its own")}}
	noHostname = &symptomType{Check: Hostnames, Grade: Fail, breaks: candidacy,
		what: "{at} has no host name and will not campaign for a VIP", means: "{it does|they do} not take the VIP over",
		do: []remedy.Step{editConfig, remedy.Say("give it a host name of its own")}}
)

func findHostnames(d *Diagnosis, found *Symptoms) {
	called := map[string]*cluster.Node{}
	for _, n := range d.Snapshot.Each() {
		switch name, ok := n.Hostname.Get(); {
		case !ok:
		case name == "":
			found.add(noHostname, []string{n.Name})
		case called[name] != nil:
			found.add(sameHostname, []string{n.Name}, called[name].At()+" and "+n.At(), name)
		default:
			called[name] = n
		}
	}
}

// documents is the release of Talos 1 from which on new clusters have most settings in separate documents. Upgraded
// clusters keep them where they are.
const documents = 14

// settingPlaces are the names of settings in the words of a kind: where each setting is in older configurations, and
// which document can have it instead from which release of Talos 1 on. If a node has the document, Talos refuses the old setting.
var settingPlaces = map[string]struct {
	old, document string
	since         int
}{
	"endpointSetting": {"cluster.controlPlane.endpoint", "endpoint of KubeClusterConfig", documents},
	"sansSetting":     {"cluster.apiServer.certSANs", "certExtraSANs of KubeAPIServerConfig", documents},
	"nodeIPSetting":   {"machine.kubelet.nodeIP.validSubnets", "nodeIP.validSubnets of KubeNodeConfig", documents},
	"prismSetting":    {"machine.features.kubePrism", "KubePrismConfig", documents},
	"timeSetting":     {"machine.time.servers", "ntp.servers of TimeSyncConfig", 12},
}

// setting says where a setting is. If the cluster is new enough, it can be in either place.
func (d *Diagnosis) setting(name string) string {
	at := settingPlaces[name]
	if slices.ContainsFunc(d.Snapshot.Each(), func(n *cluster.Node) bool { return analysis.HasRelease(n, at.since) }) {
		return at.old + " (or " + at.document + ")"
	}
	return at.old
}
