package safety

import (
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/rules/etcd"
	"github.com/vipctl/vipctl/internal/health/rules/nodes"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// condition is something that an action depends on, but whose absence from a snapshot does not block the action.
type condition struct {
	// description completes "could not check that". The node of the action precedes it if isAboutBoot is set.
	description string
	// isAboutBoot means that the condition concerns only the node's next boot. Other conditions concern every node.
	isAboutBoot bool
	inputs      []diagnosis.Input
}

var conditions = []condition{
	{description: "can reach a time server, which it needs to start etcd after a boot", isAboutBoot: true,
		inputs: []diagnosis.Input{nodes.TimeServerResponse}},
	{description: "can boot with its current configuration", isAboutBoot: true,
		inputs: []diagnosis.Input{diagnosis.EtcdConfig, diagnosis.Addresses, controllerFailures}},
	{description: "no other node is about to reboot",
		inputs: []diagnosis.Input{diagnosis.Stage, bootTime}},
	{description: "no kube-apiserver is about to restart",
		inputs: []diagnosis.Input{podManifests}},
	{description: "the etcd members agree and can reach each other",
		inputs: []diagnosis.Input{diagnosis.EtcdPeers, diagnosis.EtcdStatus, diagnosis.EachEtcdMemberList}},
	{description: "the etcd leader is stable",
		inputs: []diagnosis.Input{etcd.LogInput}},
	{description: "clients can reach the other kube-apiservers",
		inputs: []diagnosis.Input{diagnosis.APIServerProbe}},
}

var (
	bootTime           = diagnosis.FromEachNode("boot time", func(n *cluster.Node) cluster.Fact[time.Time] { return n.BootTime })
	podManifests       = diagnosis.FromEachNode("static pod manifests", func(n *cluster.Node) cluster.Fact[[]cluster.StaticPod] { return n.StaticPods })
	controllerFailures = diagnosis.FromEachNode("controller log", func(n *cluster.Node) cluster.Fact[[]cluster.ControllerFailure] {
		return n.FailingControllers
	})
)

// uncheckedConditions returns a warning for each condition of the action whose facts could not be read.
func (p *Policy) uncheckedConditions(action Action, n *cluster.Node) (warnings []string) {
	boots := slices.Contains(diagnosis.WithBoot, action.Name) && !analysis.IsUnreachable(n)
	for _, c := range conditions {
		description := c.description
		if c.isAboutBoot {
			description = n.Name + " " + description
		}
		isRelevant := func(gap diagnosis.Gap) bool { return !c.isAboutBoot || (boots && gap.Node == n.Name) }
		gaps := p.diagnosis.Gaps(c.inputs...)
		if i := slices.IndexFunc(gaps, isRelevant); i >= 0 {
			warnings = append(warnings, "could not check that "+description+" ("+gaps[i].Node+gaps[i].Description()+")")
		}
	}
	return warnings
}
