package nodes

import (
	"math"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// ClocksID is the ID of ClocksCheck.
const ClocksID = "clocks-agree"

// ClocksCheck verifies that the clocks of all control plane nodes are in sync.
var ClocksCheck = diagnosis.Check{
	ID:       ClocksID,
	Category: diagnosis.CategoryNodes,
	Title:    "the clocks of all control plane nodes are in sync",
	Impact:   "etcd logs warnings when clock skew exceeds 1s. Certificates and tokens can be rejected when it exceeds 1m.",
	Evidence: []diagnosis.Evidence{diagnosis.Condition(requireClocks)},
	Rules:    []diagnosis.Rule{checkClockSkew},
	Details: []string{
		"vipctl compares each node's clock with the median of the node clocks, and subtracts the measurement error. " +
			"The check warns above 1s, and fails above 1m.",
		"If this machine's clock differs from the node clocks by more than a minute, certificates can appear " +
			"invalid only on this machine, so doctor prints a note.",
	},
}

// TimeServersID is the ID of TimeServersCheck.
const TimeServersID = "time-server-answers"

// TimeServersCheck verifies that every control plane node can reach a time server.
var TimeServersCheck = diagnosis.Check{
	ID:       TimeServersID,
	Category: diagnosis.CategoryNodes,
	Title:    "every control plane node can reach a time server",
	Impact:   "After a reboot, the node will not start etcd or the kubelet until its clock is synchronized.",
	Evidence: []diagnosis.Evidence{diagnosis.FromEachNode("time sync status", timeServerQuery).Required(), timeServerResponse},
	Rules:    []diagnosis.Rule{checkTimeServers},
	Details: []string{
		"A running node keeps working without a time server, so the check only warns. However, `vipctl can-i " +
			"reboot` returns no for that node, and drills that would reboot it are refused.",
		"Since Talos v1.13.11 and v1.14.3, `os:reader` can query only the first configured time server, and none from DHCP. " +
			"If that is inconclusive and the node logs no failures, the check is skipped.",
		"Time sync uses UDP port 123. If the nodes do not need a time server, set `machine.time.disabled` to " +
			"`true`. The check is then skipped.",
	},
}

var (
	clockSkew = diagnosis.Type{
		Check: ClocksID, Severity: diagnosis.Warn,
		Summary:  "the {clock|clocks} on {nodes} {is|are} out of sync",
		Evidence: "{nodes} {is|are} {offset} {inSync}.",
		Fix:      []string{"Check the time sync status:", "$ talosctl -n {cluster} get timestatus"},
	}
	localClockSkew = diagnosis.Type{
		Check: ClocksID, Severity: diagnosis.Note,
		Summary: "this machine's clock is {offset} the cluster",
		Impact:  "The nodes' certificates can appear expired or not yet valid on this machine.",
	}
	timeServerUnreachable = diagnosis.Type{
		Check: TimeServersID, Severity: diagnosis.Warn,
		Needs: diagnosis.Machine | diagnosis.Network | diagnosis.TimeServer, Blocks: diagnosis.WithBoot,
		Summary:     "{nodes} {cannot} reach a time server",
		BlockReason: "the node {cannot} reach a time server, without which it does not start etcd after a boot, unless machine.time.bootTimeout is set",
		Fix:         timeServerFix,
	}
	timeSyncDisabled = diagnosis.Type{
		Check: TimeServersID, Severity: diagnosis.Note, IsExemption: true,
		Summary: "time synchronization is disabled on {nodes}",
		Impact:  "Certificates and etcd still require accurate clocks.",
	}
)

var timeServerFix = []string{
	"List the configured time servers:",
	"$ talosctl -n {addresses} get timeservers",
	"Make one of these servers reachable on UDP port 123, or configure different servers in {timeSetting}.",
}

// maxEtcdClockSkew is the clock skew, in seconds, above which etcd logs warnings
// (server/etcdserver/api/rafthttp/probing_status.go, v3.6.12).
const maxEtcdClockSkew = 1.0

// requireClocks requires the time of every node. Talos reports the time only if the node reaches a time
// server, and kube-apiserver only while it runs. The check is skipped if a reachable node has neither source.
func requireClocks(d *diagnosis.Diagnosis) diagnosis.Outcome {
	outcome := diagnosis.RequireFact(d.Nodes.Each(), "clock", func(n *cluster.Node) cluster.Fact[cluster.Clock] {
		if clock := analysis.ClockOf(n); clock != (cluster.Clock{}) {
			return cluster.Got(clock)
		}
		return n.Clock
	})
	if d.IsAnyReachable(outcome.Nodes) {
		return diagnosis.NotChecked("clock offset", outcome.Message)
	}
	return outcome
}

// timeServerQuery is known if the node was asked for the time. An unreachable time server is a symptom, not a missing fact.
func timeServerQuery(n *cluster.Node) cluster.Fact[cluster.Clock] {
	if !analysis.IsUnreachable(n) && n.Clock.Reason != cluster.NotAsked {
		return cluster.Got(n.Clock.Value)
	}
	return n.Clock
}

// timeServerResponse is missing if vipctl could not have a node query the time servers that it needs.
var timeServerResponse = diagnosis.FromEachNode("time server response", func(n *cluster.Node) cluster.Fact[cluster.Clock] {
	if n.TimeSync.Value.Disabled || slices.ContainsFunc(n.TimeSync.Value.Servers, isDevice) {
		return cluster.Got(n.Clock.Value)
	}
	if n.Clock.Known() && !n.TimeSync.Known() && n.TimeSync.Reason != cluster.NotAsked { // the node may not use the server that responded
		return cluster.Fact[cluster.Clock]{Reason: n.TimeSync.Reason, Detail: "cannot list the time servers: " + n.TimeSync.Detail}
	}
	return n.Clock
}).ConfirmsBoot("can reach a time server, which it needs to start etcd after a boot")

func isDevice(server string) bool { return strings.HasPrefix(server, "/dev/") }

// checkTimeServers reports nodes that could not synchronize their clock after a reboot.
func checkTimeServers(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	notQueried := []cluster.Reason{cluster.NotAsked, cluster.Unauthorized, cluster.Unsupported}
	for _, n := range d.Nodes.Each() {
		switch timeSync, isTimeSyncKnown := n.TimeSync.Get(); {
		case timeSync.Disabled:
			found.Add(&timeSyncDisabled, n.Name)
		case n.Clock.Known(), analysis.IsUnreachable(n), slices.Contains(notQueried, n.Clock.Reason):
		case !isTimeSyncKnown: // older vipctl versions did not query every time server of the node
			s := found.Add(&timeServerUnreachable, n.Name).With("cannot", "may be unable to")
			s.Severity, s.Needs, s.Blocks, s.MayBlock = diagnosis.Unknown, s.Needs|diagnosis.TalosAPI, nil, diagnosis.WithBoot
		case !slices.ContainsFunc(timeSync.Servers, isDevice):
			found.Add(&timeServerUnreachable, n.Name).With("cannot", "cannot")
		}
	}
}

// checkClockSkew compares each node's clock, and this machine's clock, with the median node clock.
// Only the skew that exceeds the measurement error counts.
func checkClockSkew(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	clocks := d.Nodes.Clocks.ReadableClocks()
	if len(clocks) == 0 {
		return
	}
	median := analysis.MedianClock(clocks)
	var inSync []string
	for _, clock := range clocks {
		if math.Abs(clock.Ahead-median.Ahead) <= maxEtcdClockSkew {
			inSync = append(inSync, clock.Node)
		}
	}
	for _, clock := range clocks {
		ahead := clock.Ahead - median.Ahead
		provenSkew := math.Abs(ahead) - clock.Error - median.Error
		if provenSkew <= maxEtcdClockSkew {
			continue
		}
		s := found.Add(&clockSkew, clock.Node).With("offset", formatClockOffset(ahead)).With("inSync", inSync)
		if provenSkew > analysis.MaxTokenClockSkew {
			s.Severity, s.Breaks = diagnosis.Fail, diagnosis.CorrectTime
		}
	}
	if math.Abs(median.Ahead)-median.Error > analysis.MaxTokenClockSkew {
		found.Add(&localClockSkew).With("offset", formatClockOffset(-median.Ahead)).Fix = wrongClockFix(d)
	}
}

// wrongClockFix advises which clock to correct when a certificate appears expired or not yet valid.
func wrongClockFix(d *diagnosis.Diagnosis) []string {
	clocks := d.Nodes.Clocks.ReadableClocks()
	if len(clocks) > 0 && math.Abs(analysis.MedianClock(clocks).Ahead) <= analysis.MaxTokenClockSkew {
		return []string{"Check the node's clock on its console. This machine's clock agrees with the other nodes."}
	}
	return []string{"Compare this machine's clock with an independent source. If it is correct, check the clocks and time servers of the nodes."}
}

// formatClockOffset formats an offset in seconds as "2.5s ahead of" or "2.5s behind".
func formatClockOffset(ahead float64) string {
	if ahead < 0 {
		return text.ApproximateDuration(analysis.SecondsToDuration(-ahead)) + " behind"
	}
	return text.ApproximateDuration(analysis.SecondsToDuration(ahead)) + " ahead of"
}
