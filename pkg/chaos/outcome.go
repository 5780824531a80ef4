package chaos

import (
	"errors"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/vip"
)

// Outcome holds the results of a drill. Timestamps are relative to the start of the run.
type Outcome struct {
	Mode  Mode
	Round int

	Target     string         // the disrupted node; "" if none was selected
	Owner      string         // the VIP owner before the fault; "" if none was found
	OwnerLeads vip.Leadership // whether Owner was the etcd leader
	NewOwner   string         // "" if unknown
	Leader     string         // the etcd leader before the fault; "" if unknown
	KubePrism  KubePrism
	Agent      *AgentMove // nil unless an agent is known to have moved the VIP
	Predicted  vip.Prediction
	Objective  time.Duration // 0 means no limit
	Timeout    time.Duration // Limits.Outage, which the downtime must not exceed either; 0 means no limit
	// Resolution is the shortest outage that is certain to be detected. It is one probe interval, because an
	// outage can fall between two probes, plus one timeout, because a response within the timeout counts as a
	// success. Except during the failover, a few timeouts count as packet loss.
	Resolution time.Duration

	// Phase is the final phase: Recovered, Refused, Aborted or NotRecovered.
	Phase  Phase
	Result Result
	// FaultAt is the time just before Inject was called, or 0 if Inject was never called. AckAt is the time
	// at which Inject returned successfully, or 0 if it did not.
	FaultAt, AckAt time.Duration
	EndAt          time.Duration

	Interrupted bool // the user interrupted the drill, before or after the fault
	TimedOut    bool // the VIP did not fail over in time, so undoing the fault may be what restored it
	SplitBrain  bool // two owners were observed, even if only temporarily
	// Rebooted lists the nodes other than Target that rebooted during the drill.
	Rebooted []string
	// Err joins all errors; nil if there were none.
	Err error

	// Probes holds the result of each prober. The first two entries measure the downtime.
	Probes []Probe
	// IdleWatch is the stall of an idle Kubernetes watch. It is zero if no fault was injected.
	IdleWatch WatchStall
	// Moments is the timeline of events after the fault, sorted by time. Unwatched maps the name of each
	// event that could not be observed to the reason.
	Moments   []Moment
	Unwatched map[string]string

	renderer remedy.Renderer
}

// SetInitialState sets the fields that describe the cluster before the fault.
func (o *Outcome) SetInitialState(before State) {
	o.Owner, o.OwnerLeads, o.Leader = before.Owner, before.Leads(), before.Leader
	o.renderer = remedy.For(before.Snapshot)
	o.KubePrism = kubePrismStatus(before.Snapshot)
}

// AgentMove describes a fast failover, as logged by the vipctl agent that performed it.
type AgentMove struct {
	Node   string        // the node on which the agent runs
	Gone   time.Duration // the downtime that the agent measured
	Reason string        // a clause that explains why the agent moved the VIP
}

// KubePrism indicates whether the nodes can reach the Kubernetes API without the VIP, according to the Talos
// KubePrismStatuses resource. KubePrism sends new connections to a healthy kube-apiserver, but does not close the
// open connections to the VIP or to a failed node, so those still stall. The zero value means unknown.
type KubePrism string

// These are the possible values of [KubePrism].
const (
	KubePrismOn  KubePrism = "on"  // enabled on every control plane node
	KubePrismOff KubePrism = "off" // disabled on at least one control plane node
)

func kubePrismStatus(snap *cluster.Snapshot) KubePrism {
	is := KubePrismOn
	for _, n := range snap.Nodes {
		switch {
		case !n.KubePrism.Known():
			return ""
		case !n.KubePrism.Value:
			is = KubePrismOff
		}
	}
	return is
}

// Probe is the result of one prober. Measurement is zero if no fault was injected.
type Probe struct {
	Name, Target string
	Node         string // the node whose address is probed, or "" for the VIP
	Samples      []outage.Sample
	outage.Measurement
	// Record is the time in which the probed service was up, down or not observed. A node is up if it is reachable, even
	// if its port is closed.
	Record outage.Record
	// Excused is the number of suspect samples that were excluded because all undisrupted nodes were
	// unreachable at the same time.
	Excused int
}

// vipProbes returns the TCP and /readyz probes of the VIP, which come first in Observation.Probers. A missing
// probe is returned as the zero value.
func vipProbes(probes []Probe) (tcp, readyz Probe) {
	if len(probes) > 0 {
		tcp = probes[0]
	}
	if len(probes) > 1 {
		readyz = probes[1]
	}
	return tcp, readyz
}

// Length classifies the measured downtime relative to the prediction. The zero value means unknown.
type Length string

// These are the possible values of [Length].
const (
	AsExpected Length = "asExpected"
	Shorter    Length = "shorter"
	Longer     Length = "longer"
)

// Hint returns the suggested next step after an unsuccessful drill, or "" if there is none.
func (o Outcome) Hint() string {
	var hinted interface{ Hint() string }
	switch off, isOff := errors.AsType[*poweredOffError](o.Err); {
	case isOff:
		return usererr.HintOf(o.renderer.Hint(off))
	case o.Phase == NotRecovered && o.Mode.NeedsPower:
		return o.Target + " may still be powered off. To restore power, run: " + o.renderer.Command("vipctl recover")
	case o.Phase == NotRecovered && o.Mode.Name == "soft":
		return "the kubelet on " + o.Target + " may be stopped. To start it, run: " + o.renderer.Command("vipctl recover")
	case o.Phase == NotRecovered:
		return "to wait for the cluster to recover, run: " + o.renderer.Command("vipctl doctor --wait 10m")
	case errors.As(o.renderer.Hint(o.Err), &hinted):
		return hinted.Hint()
	case o.Doubt() != "":
		return o.findDoubt().hint
	default:
		return ""
	}
}

// Result is the overall result of a drill. The zero value is invalid and never counts as a pass.
type Result string

// The results, worst first.
const (
	ResultNotRecovered    Result = "notWhole"        // the cluster is not known to have recovered
	ResultSplitBrain      Result = "splitBrain"      // two owners were observed
	ResultInterrupted     Result = "interrupted"     // the user interrupted the drill, and any fault was undone
	ResultRefused         Result = "refused"         // a guard refused the drill, and no node was disrupted
	ResultInconclusive    Result = "inconclusive"    // the measurement does not show whether the objective was met
	ResultObjectiveMissed Result = "objectiveMissed" // the downtime exceeded the objective or the drill timeout
	ResultPass            Result = "pass"
	// ResultStopped is used only by vipctl roll. Some nodes remain to be rebooted, and the cluster has
	// recovered from the completed reboots.
	ResultStopped Result = "stopped"
)

// ResultNotWhole is a former name.
//
// Deprecated: use ResultNotRecovered.
const ResultNotWhole = ResultNotRecovered

// Stops reports whether the result ends a series of drills, because the cluster must not be disrupted again
// or the user stopped the series.
func (r Result) Stops() bool {
	return slices.Contains([]Result{ResultNotRecovered, ResultSplitBrain, ResultInterrupted, ResultRefused, ResultStopped}, r)
}
