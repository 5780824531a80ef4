package nodes

import (
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/evidence"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// UpID is the ID of UpCheck.
const UpID = "nodes-up"

// UpCheck verifies that no control plane node is rebooting, upgrading, or waiting for time sync or the network.
var UpCheck = diagnosis.Check{
	ID:       UpID,
	Category: diagnosis.CategoryNodes,
	Title:    "no control plane node is rebooting, upgrading, or waiting for time sync or the network",
	Impact:   "The node cannot join the VIP election until it is up.",
	Evidence: []diagnosis.Evidence{diagnosis.Stage.Required(), diagnosis.Services, bootTime},
	Rules:    []diagnosis.Rule{checkStages, checkSimultaneousBoots, checkCrashes, checkFollowUpReboots, checkDisks},
	Details: []string{
		"`talosctl reboot --mode force` requires Talos 1.12 or later. The command can end a stuck reboot, but " +
			"not a stuck upgrade or shutdown.",
		"A crash or power loss is reported as a note for a day after the node boots. Graceful reboots do not " +
			"count as crashes, and neither do drills that were started from this machine.",
		"If a node crashes again within minutes of booting, keep the other nodes up until that node has run for " +
			"ten minutes. For a node that keeps crashing at longer intervals, the wait is twice its previous uptime.",
		"The check also reports disk errors that the kernel or a service has logged, but only while a service on " +
			"that node is down.",
	},
}

var bootTime = diagnosis.FromEachNode("boot time", func(n *cluster.Node) cluster.Fact[time.Time] { return n.BootTime }).
	Confirms(diagnosis.NoRebootIsPending).OnlyForActions()

var (
	waitingToStart = diagnosis.Type{
		Check: UpID, Severity: diagnosis.Fail, Breaks: diagnosis.AllOfNode,
		Summary:  "{nodes} {is|are} waiting for {awaited}",
		Evidence: `Talos reports "{condition}".`,
		Impact:   "Talos does not start etcd or the kubelet while it is waiting for {awaited}.",
	}
	goingDown = diagnosis.Type{
		Check: UpID, Severity: diagnosis.Fail, Breaks: diagnosis.AllOfNode,
		Summary: "{nodes} {is|are} {stage}",
		Impact:  goingDownImpact,
	}
	stuckGoingDown = diagnosis.Type{
		Check: UpID, Severity: diagnosis.Fail, Breaks: diagnosis.AllOfNode, Logs: evidence.Boot,
		Summary: "{nodes} {has|have} been {stage} for {elapsed}",
		Impact:  goingDownImpact,
	}
)

const goingDownImpact = "{nodes} cannot own the VIP or vote in etcd until {it is|they are} back up."

// readProgress also serves a stage that is stuck before any service has stopped, which stuckGoingDown cannot detect.
var readProgress = []string{"Find the last task that Talos has started:", "$ talosctl -n {addresses} dmesg"}

// waitReasons holds the stages that end automatically.
var waitReasons = map[string]string{
	cluster.StageRebooting: "The pods can take minutes to terminate.",
	cluster.StageUpgrading: "Do not power off {nodes} during the upgrade.",
	cluster.StageResetting: "Talos drains a node before a graceful reset.",
}

// checkStages reports nodes that are going down, and nodes that cannot start any service.
func checkStages(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	for _, n := range d.Nodes.Each() {
		if condition := analysis.StartupCondition(n); condition != nil {
			reportWaitingNode(found, n, condition)
		}
		stage := n.Stage.Value.Stage
		if slices.Contains([]string{"", cluster.StageRunning, cluster.StageBooting}, stage) {
			continue
		}
		since, stuckService := analysis.StoppingSince(n)
		if since.IsZero() || d.Nodes.Clocks.Since(n, since) <= analysis.ShutdownLimit {
			reportNodeGoingDown(found, n, since)
			continue
		}
		s := found.Add(&stuckGoingDown, n.Name).With("stage", stage).With("elapsed", d.Nodes.Clocks.Since(n, since))
		if stuckService != "" {
			s.With("service", stuckService).Evidence = "The {service} service is not stopping."
		}
		s.AddDisruptiveSteps(remedy.OnlyIf("the console shows no more progress"), endStuckStageSteps(n)...)
	}
}

// reportNodeGoingDown reports a node that began to stop its services at the given time, which may be zero.
func reportNodeGoingDown(found *diagnosis.Report, n *cluster.Node, since time.Time) {
	stage := n.Stage.Value.Stage
	s := found.Add(&goingDown, n.Name).With("stage", stage)
	if stage == cluster.StageShuttingDown {
		s.AddFix("Power on {nodes} when {it|they} should return to service.")
	}
	if reason := waitReasons[stage]; reason != "" {
		s.Wait, s.Fix = diagnosis.Wait{Reason: reason, Limit: analysis.ShutdownLimit}, readProgress
		s.StartWaitAt(n, since)
	}
	if stage == cluster.StageResetting {
		s.AddFix("When the reset has finished, get the next step:", diagnosis.CheckAgain)
	}
}

func reportWaitingNode(found *diagnosis.Report, n *cluster.Node, condition *cluster.Condition) {
	s := found.Add(&waitingToStart, n.Name).With("condition", condition.Reason)
	if condition.Name == cluster.ConditionTime {
		s.With("awaited", "time sync")
		s.Breaks, s.Needs, s.Logs, s.Fix = s.Breaks|diagnosis.TimeServer, diagnosis.Network, evidence.Time, timeServerFix
		return
	}
	s.With("awaited", "the network").Logs = evidence.Network
	s.AddFix("Check the interfaces, addresses and routes:",
		"$ talosctl -n {addresses} get links", "$ talosctl -n {addresses} get addresses", "$ talosctl -n {addresses} get routes")
}

// endStuckStageSteps returns the step that ends a stuck stage. A reboot can replace another reboot, but not an upgrade or
// a shutdown (Talos v1.13.9).
func endStuckStageSteps(n *cluster.Node) []string {
	switch n.Stage.Value.Stage {
	case cluster.StageRebooting:
		return diagnosis.ForcedRebootSteps(n)
	case cluster.StageUpgrading:
		return []string{"Power-cycle {node}, and then repeat the upgrade."}
	case cluster.StageShuttingDown:
		return []string{"Power off {node}."}
	default:
		return []string{"Power-cycle {node}."}
	}
}
