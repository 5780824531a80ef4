package chaos

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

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
	// Resolution is the shortest outage that is certain to be detected. It is one probe interval, because an
	// outage can fall between two probes, plus one timeout, because a response within the timeout counts as a
	// success.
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
	// Err joins all errors; nil if there were none.
	Err error

	// Probes holds the result of each prober. The first entry measures the downtime of the VIP.
	Probes []Probe
	// IdleWatch is the stall of an idle Kubernetes watch. It is zero if no fault was injected.
	IdleWatch WatchStall
	// Moments is the timeline of events after the fault, sorted by time. Unwatched maps the name of each
	// event that could not be observed to the reason.
	Moments   []Moment
	Unwatched map[string]string
}

// SetInitialState sets the fields that describe the cluster before the fault.
func (o *Outcome) SetInitialState(before State) {
	o.Owner, o.OwnerLeads, o.Leader = before.Owner, before.Leads(), before.Leader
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

// The values of KubePrism.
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

// Names of the probers that run less often than Limits.Interval. See Pace.
const (
	HTTPS  = "https"  // performs a full TLS handshake per probe, which dominates this host's CPU use
	Reused = "reused" // sends all its requests over one connection, like a busy client
)

// Pace returns the probe interval of the named prober. node is the node whose address is probed, or "" for
// the VIP. The Reused prober runs once per second, because a connection with too many pending requests is
// abandoned.
func Pace(name, node, target string, interval time.Duration) time.Duration {
	probesTarget := node != "" && node == target
	switch {
	case name == Reused:
		return time.Second
	case name == HTTPS || probesTarget:
		return 5 * interval
	default:
		return interval
	}
}

// RequestTimeout is how long a probe waits for the response of a kube-apiserver. A small or busy node often takes
// longer than the timeout of a TCP probe, and clients do not notice that.
const RequestTimeout = 3 * time.Second

// ProbeTimeout returns the timeout of the named prober, given the timeout of a TCP probe.
func ProbeTimeout(name string, timeout time.Duration) time.Duration {
	if name == HTTPS || name == Reused {
		return max(timeout, RequestTimeout)
	}
	return timeout
}

// proberConfig adapts cfg to the prober with the given name and node.
func proberConfig(name, node, target string, cfg outage.Config) outage.Config {
	cfg.Interval, cfg.Timeout = Pace(name, node, target, cfg.Interval), ProbeTimeout(name, cfg.Timeout)
	switch {
	case name == Reused: // a single successful response ends the outage
		cfg.Settle = 0
	case node == "" && strings.HasPrefix(name, "tcp "): // another VIP, which moves independently
		cfg.Moved = 0
	case node != "": // only the VIP must prove to be stable
		cfg.Settle = min(cfg.Settle, outage.Apart)
	}
	return cfg
}

// Changes lists the changes to the evaluation of samples, oldest first. A report records the length of this
// list when it is written, so every change to Measure requires a new entry.
var Changes = []string{
	"probes of node addresses and of open connections no longer wait for the settle time",
	"the target node's own address is probed less often",
	"an open connection counts as stalled from the start of the VIP outage, not from its next request",
	"if there are several outages, the failover is the one in which the VIP moved, not the first",
	"the downtime is inconclusive if the other nodes were also unreachable for most of the outage",
	"a failed VIP probe is ignored only if all other nodes were also unreachable, and outages after the VIP is up on its new owner are reported separately",
	"a request to the kube-apiserver fails only after 3s",
}

// Measure evaluates the samples of each probe for a fault on target, and stores the results in probes.
func Measure(probes []Probe, target string, cfg outage.Config) {
	var nodeFailures [][]outage.Sample // the failed and suspect samples of each undisrupted node
	for _, p := range probes {
		if p.Node != "" && p.Node != target {
			nodeFailures = append(nodeFailures, slices.DeleteFunc(slices.Clone(p.Samples), func(s outage.Sample) bool {
				succeeded := !s.Suspect && s.Result == outage.OK
				return succeeded || s.Done < cfg.Fault
			}))
		}
	}
	pace, timeout := cfg.Interval, cfg.Timeout
	for i := range probes {
		p := &probes[i]
		cfg := proberConfig(p.Name, p.Node, target, cfg)
		if p.Node != "" {
			p.Measurement = outage.Measure(p.Samples, cfg)
			continue
		}
		samples, excused := excludeSharedFailures(p.Samples, nodeFailures, pace, timeout)
		p.Measurement, p.Excused = measureFailover(samples, cfg), excused
		if p.isTooImprecise(cfg) {
			p.State = outage.Inconclusive
		}
		if tcp, _ := vipProbes(probes); p.Name == Reused && len(tcp.Windows) > 0 {
			p.alignOutageStartWithVIP(tcp.Windows[0])
		}
	}
}

// measureFailover measures the outage of the VIP. If the first failure occurred well after the VIP moved, the
// failover itself lost no probe. The failure is then reported as a later outage, and only the earlier samples
// bound the failover time.
func measureFailover(samples []outage.Sample, cfg outage.Config) outage.Measurement {
	m := outage.Measure(samples, cfg)
	over := latestFailoverOutageStart(cfg)
	lostProbesInFailover := m.Outage.Lost > 0 && m.Outage.Start <= over
	if cfg.Moved == 0 || lostProbesInFailover {
		return m
	}
	if m.Outage.Lost > 0 {
		m.Later = slices.Insert(m.Later, 0, m.Outage)
	}
	cfg.Settle = 0
	move := outage.Measure(slices.DeleteFunc(slices.Clone(samples), func(s outage.Sample) bool { return s.Sent > over }), cfg)
	m.State, m.Outage, m.Windows, m.Flapping, m.Partial = move.State, move.Outage, nil, false, false
	return m
}

// latestFailoverOutageStart returns the latest time at which an outage can begin and still count as part of the failover.
// cfg.Moved must be set.
func latestFailoverOutageStart(cfg outage.Config) time.Duration {
	return cfg.Moved + outage.Apart + cfg.Interval
}

// alignOutageStartWithVIP moves the start of a persistent connection's outage back to the start of the VIP outage. The
// connection is probed only once per second, but it cannot have worked while the VIP was down.
func (p *Probe) alignOutageStartWithVIP(vipOutage outage.Window) {
	lastSuccess := p.Outage.End - p.Outage.Upper
	if p.State != outage.Closed || vipOutage.Start >= p.Outage.Start || vipOutage.Start < lastSuccess {
		return
	}
	for _, w := range []*outage.Window{&p.Outage, &p.Windows[0]} {
		w.Start, w.Value = vipOutage.Start, w.End-vipOutage.Start
		w.Lower = max(w.Lower, min(vipOutage.Lower, w.Value))
	}
}

// isTooImprecise reports whether so many samples were discarded that the outage may have been much shorter
// than measured. The outage may have begun or ended during the discarded samples.
func (p *Probe) isTooImprecise(cfg outage.Config) bool {
	exact := 2 * (cfg.Interval + cfg.Timeout) // the distance between the bounds if no sample is discarded
	measured := p.State == outage.Closed || p.State == outage.None
	return measured && p.Outage.Upper-p.Outage.Lower > max(exact, outage.Apart) && p.Outage.Lower < p.Outage.Upper/2
}

// excludeSharedFailures returns a copy of samples in which a failed sample is marked as suspect if all
// undisrupted nodes were unreachable at the same time. The cause may then be Kubernetes, the network or this
// host rather than the VIP. It also returns the number of samples marked.
//
// nodeFailures holds one list per undisrupted node, with the node's failed samples and its suspect samples,
// which prove neither success nor failure. Each of these samples is widened by pace on both sides. Otherwise
// two probes that are refused immediately would never overlap. A request that waits longer than the timeout of a
// node's probe counts only for that timeout, so that an unrelated lost probe does not excuse it.
func excludeSharedFailures(samples []outage.Sample, nodeFailures [][]outage.Sample, pace, timeout time.Duration) (marked []outage.Sample, excused int) {
	marked = slices.Clone(samples)
	for i, s := range marked {
		if s.Result == outage.OK || s.Suspect {
			continue
		}
		if s.Done-s.Sent >= RequestTimeout {
			s.Done = s.Sent + timeout
		}
		overlaps := func(o outage.Sample) bool { return o.Sent-pace <= s.Done && s.Sent <= o.Done+pace }
		failed := func(o outage.Sample) bool { return !o.Suspect && overlaps(o) }
		wasReachable := func(node []outage.Sample) bool { return !slices.ContainsFunc(node, overlaps) }
		hasFailed := func(node []outage.Sample) bool { return slices.ContainsFunc(node, failed) }
		if slices.ContainsFunc(nodeFailures, hasFailed) && !slices.ContainsFunc(nodeFailures, wasReachable) {
			marked[i].Suspect = true
			excused++
		}
	}
	return marked, excused
}

// Length classifies the measured downtime relative to the prediction. The zero value means unknown.
type Length string

// The values of Length.
const (
	AsExpected Length = "asExpected"
	Shorter    Length = "shorter"
	Longer     Length = "longer"
)

// vipMeasurement returns the measurement of the TCP probes of the VIP, and reports whether the measurement is
// conclusive.
func (o Outcome) vipMeasurement() (m outage.Measurement, ok bool) {
	tcp, _ := vipProbes(o.Probes)
	return tcp.Measurement, tcp.State == outage.Closed || tcp.State == outage.None
}

// Length compares the bounds of the measured downtime with the predicted bounds.
func (o Outcome) Length() Length {
	m, measured := o.vipMeasurement()
	switch {
	case !measured || o.AckAt == 0 || o.Predicted == (vip.Prediction{}):
		return ""
	case m.Outage.Upper < o.Predicted.Lower:
		return Shorter
	case m.Outage.Lower > o.Predicted.Upper:
		return Longer
	default:
		return AsExpected
	}
}

// Doubt explains why the measurement of an inconclusive drill is unusable. It returns "" if the measurement
// is conclusive or if Err already gives the reason.
func (o Outcome) Doubt() string {
	p, _ := vipProbes(o.Probes)
	if o.Result != ResultInconclusive || o.Err != nil || p.State != outage.Inconclusive {
		return ""
	}
	late := p.Suspect - p.Excused
	switch {
	case p.Excused > late:
		return fmt.Sprintf("%d of %d probes failed while the other nodes were also unreachable. This host may have lost its network connection", p.Excused, p.Measurement.Samples)
	case late > 0:
		return fmt.Sprintf("this host was overloaded and sent %d of %d probes late", late, p.Measurement.Samples)
	default:
		return "probing ended before the VIP was stable"
	}
}

// Hint returns the suggested next step after an unsuccessful drill, or "" if there is none.
func (o Outcome) Hint() string {
	var hinted interface{ Hint() string }
	switch {
	case o.Phase == NotRecovered && o.Mode.NeedsPower:
		return o.Target + " may still be powered off. To restore power, run: vipctl recover"
	case o.Phase == NotRecovered:
		return "to wait for the cluster to recover, run: vipctl doctor --wait 10m"
	case errors.As(o.Err, &hinted):
		return hinted.Hint()
	case o.Doubt() != "":
		return "reduce the CPU load on this host and retry. To check whether this host can measure a failover, run: vipctl selftest"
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

// overallResult returns the most severe result that applies to a drill.
func overallResult(o Outcome) Result {
	switch {
	case o.Phase == NotRecovered:
		return ResultNotRecovered
	case o.SplitBrain:
		return ResultSplitBrain
	case o.Interrupted:
		return ResultInterrupted
	case o.Phase == Refused:
		return ResultRefused
	case o.Phase == Aborted: // a dry run that passed the preflight checks
		return ResultPass
	case o.Phase != Recovered || o.Err != nil:
		return ResultInconclusive
	}
	return o.Judged()
}

// Judged evaluates only the measured downtime. It returns ResultPass, ResultObjectiveMissed or
// ResultInconclusive. Unlike Result, it reveals a missed objective even if the drill was interrupted.
func (o Outcome) Judged() Result {
	m, measured := o.vipMeasurement()
	least, most := m.Longest()
	moved := o.NewOwner != "" && o.NewOwner != o.Owner
	movedAgainstPrediction := moved && o.Predicted.Upper == 0
	tooLong := o.Objective > 0 && least > o.Objective
	switch {
	case !measured:
		return ResultInconclusive
	case o.TimedOut || movedAgainstPrediction || tooLong:
		return ResultObjectiveMissed
	case o.Objective > 0 && most > o.Objective:
		return ResultInconclusive
	default:
		return ResultPass
	}
}
