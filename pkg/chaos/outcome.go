package chaos

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/vip"
)

// Outcome is how a drill went. Times count from the start of the run.
type Outcome struct {
	Mode  Mode
	Round int

	Target     string         // the disturbed node; "" if none was chosen yet
	Owner      string         // owner of the VIP before the fault; "" if none was found
	OwnerLeads vip.Leadership // whether it led etcd
	NewOwner   string         // "" if unknown
	Leader     string         // leader of etcd before the fault, "" if unknown
	KubePrism  KubePrism
	Agent      *AgentMove // nil if no agent moved the VIP, or that is unknown
	Predicted  vip.Prediction
	Objective  time.Duration // 0 means any
	// Resolution is the shortest outage that is certain to be noticed: an interval, because it can lie
	// between two probes, plus a timeout, because an answer that is delayed by less is good.
	Resolution time.Duration

	// Phase is a final one: Recovered, Refused, Aborted or NotRecovered.
	Phase  Phase
	Result Result
	// FaultAt is the time just before Inject was called, 0 if it was not. AckAt is when Inject returned
	// without an error, 0 if it did not.
	FaultAt, AckAt time.Duration
	EndAt          time.Duration

	Interrupted bool // the user asked to stop, before or after the fault
	TimedOut    bool // the VIP did not come back in time, so undoing the fault may have helped it
	SplitBrain  bool // two owners were seen, even if only for a while
	// Err joins all errors; nil if there were none.
	Err error

	// Probes are the results of each prober; the first one measured the outage.
	Probes []Probe
	// Moments are the events observed after the fault, sorted by time. Unwatched are the names of those
	// that could not be observed, and why.
	Moments   []Moment
	Unwatched map[string]string
}

// AgentMove is what a vipctl agent has logged about its move of the VIP.
type AgentMove struct {
	Node   string        // on which the agent runs
	Gone   time.Duration // for how long the VIP did not answer it
	Reason string        // a clause
}

// KubePrism says whether the nodes can reach the Kubernetes API without the VIP, according to Talos's
// KubePrismStatuses. If so, nothing in the cluster needs the VIP. The zero value means unknown.
type KubePrism string

// The values of KubePrism.
const (
	KubePrismOn  KubePrism = "on"  // on every control-plane node
	KubePrismOff KubePrism = "off" // not on every one
)

func kubePrism(snap *cluster.Snapshot) KubePrism {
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

// Probe is the result of one prober. Without a fault, it has no Measurement.
type Probe struct {
	Name, Target string
	Node         string // the node whose own address is probed, "" for the VIP
	Samples      []outage.Sample
	outage.Measurement
	// Excused is how many of the suspect samples failed while none of the undisturbed nodes answered at
	// its own address either.
	Excused int
}

// vipProbes returns the first two probes, in the order of Observation.Probers. A missing one has no State.
func vipProbes(probes []Probe) (tcp, readyz Probe) {
	if len(probes) > 0 {
		tcp = probes[0]
	}
	if len(probes) > 1 {
		readyz = probes[1]
	}
	return tcp, readyz
}

// measure evaluates the samples when the last answer is in.
func (r *run) measure() {
	if r.seen.Wait == nil {
		return
	}
	r.seen.Wait()
	for _, p := range r.seen.Probers {
		r.out.Probes = append(r.out.Probes, Probe{Name: p.Name, Target: p.Target, Node: p.Node, Samples: p.Samples(0)})
	}
	if r.out.FaultAt == 0 {
		return
	}
	seen := r.momentsSinceFault()
	cfg := r.config()
	cfg.Moved = Moved(seen)
	Measure(r.out.Probes, r.out.Target, cfg)
	r.out.NewOwner = cmp.Or(r.out.NewOwner, r.newOwner())
	r.out.Moments, r.out.Unwatched = r.moments(seen, cfg), r.seen.Unwatched()
}

func (r *run) momentsSinceFault() []Moment {
	return slices.DeleteFunc(r.seen.Moments(), func(m Moment) bool { return m.At < r.out.FaultAt })
}

func (r *run) config() outage.Config {
	return outage.Config{Fault: r.out.FaultAt, Settle: r.Settle, Interval: r.Interval, Timeout: r.Timeout}
}

// The probers that do not probe at every interval, besides the one of the disturbed node.
const (
	HTTPS  = "https"  // a full handshake each time, which is most of this host's work
	Reused = "reused" // keeps its connection open, as most clients do
)

// Pace returns the time between the probes of a prober. node is the node whose own address is probed, ""
// for the VIP. Reused probes once a second, because a connection with too many pending requests is
// abandoned.
func Pace(name, node, target string, interval time.Duration) time.Duration {
	switch {
	case name == Reused:
		return time.Second
	case name == HTTPS || node != "" && node == target:
		return 5 * interval
	default:
		return interval
	}
}

// configOf returns how the samples of one prober are evaluated.
func configOf(name, node, target string, cfg outage.Config) outage.Config {
	cfg.Interval = Pace(name, node, target, cfg.Interval)
	switch {
	case name == Reused: // back with one good answer
		cfg.Settle = 0
	case node == "" && strings.HasPrefix(name, "tcp "): // another VIP, which moves independently
		cfg.Moved = 0
	case node != "": // only the VIP must prove to be stable
		cfg.Settle = min(cfg.Settle, outage.Apart)
	}
	return cfg
}

// Changes lists the changes in how samples are evaluated, newest last. A report says how many of them it
// knows, so every change of Measure needs a line here.
var Changes = []string{
	"probes of node addresses and of open connections no longer wait for the settle time",
	"the target node's own address is probed less often",
	"an open connection counts as stalled from the start of the VIP outage, not from its next request",
	"if there are several outages, the failover is the one in which the VIP moved, not the first",
	"the downtime is inconclusive if the other nodes were also unreachable for most of the outage",
	"a failed VIP probe is ignored only if all other nodes were also unreachable, and outages after the VIP is up on its new owner are reported separately",
}

// Measure evaluates the samples of each prober for a fault on the target.
func Measure(probes []Probe, target string, cfg outage.Config) {
	var silent [][]outage.Sample // the samples that each undisturbed node did not answer at its own address
	for _, p := range probes {
		if p.Node != "" && p.Node != target {
			silent = append(silent, slices.DeleteFunc(slices.Clone(p.Samples), func(s outage.Sample) bool {
				return !s.Suspect && s.Result == outage.OK || s.Done < cfg.Fault
			}))
		}
	}
	pace := cfg.Interval
	for i := range probes {
		p := &probes[i]
		cfg := configOf(p.Name, p.Node, target, cfg)
		if p.Node != "" {
			p.Measurement = outage.Measure(p.Samples, cfg)
			continue
		}
		samples, excused := excuse(p.Samples, silent, pace)
		p.Measurement, p.Excused = measureFailover(samples, cfg), excused
		if p.hidden(cfg) {
			p.State = outage.Inconclusive
		}
		if tcp, _ := vipProbes(probes); p.Name == Reused && len(tcp.Windows) > 0 {
			p.deadSince(tcp.Windows[0])
		}
	}
}

// measureFailover measures the VIP's outage. If the VIP had already moved and answered for a while before
// the first failure, the move cost no probe, and only the earlier samples limit how long it can have
// taken.
func measureFailover(samples []outage.Sample, cfg outage.Config) outage.Measurement {
	m := outage.Measure(samples, cfg)
	over := failoverEnd(cfg)
	if cfg.Moved == 0 || m.Outage.Lost > 0 && m.Outage.Start <= over {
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

// failoverEnd returns when the failover ends: an outage that begins later is not part of it. The VIP must
// have moved.
func failoverEnd(cfg outage.Config) time.Duration { return cfg.Moved + outage.Apart + cfg.Interval }

// deadSince moves the start of an open connection's outage back to that of the VIP. The connection is
// probed only once a second, but would not have worked in between.
func (p *Probe) deadSince(gone outage.Window) {
	if p.State != outage.Closed || gone.Start >= p.Outage.Start || gone.Start < p.Outage.End-p.Outage.Upper { // that is the time of its last good answer
		return
	}
	for _, w := range []*outage.Window{&p.Outage, &p.Windows[0]} {
		w.Start, w.Value = gone.Start, w.End-gone.Start
		w.Lower = max(w.Lower, min(gone.Lower, w.Value))
	}
}

// hidden says that so many samples were discarded that the outage may have been much shorter, because it
// may have begun or ended meanwhile.
func (p *Probe) hidden(cfg outage.Config) bool {
	exact := 2 * (cfg.Interval + cfg.Timeout) // the distance of the bounds if every sample counts
	measured := p.State == outage.Closed || p.State == outage.None
	return measured && p.Outage.Upper-p.Outage.Lower > max(exact, outage.Apart) && p.Outage.Lower < p.Outage.Upper/2
}

// excuse marks a failed sample as suspect if every undisturbed node was silent at that time too: then the cause may be
// Kubernetes, the network or this host, and not the VIP. It returns how many it has marked.
//
// silent has a list for each of those nodes: its unanswered samples, and its suspect ones, which show neither an answer
// nor a failure. Each counts from a pace before it to a pace after it. Otherwise two probes that are refused at once
// would never coincide.
func excuse(samples []outage.Sample, silent [][]outage.Sample, pace time.Duration) (judged []outage.Sample, excused int) {
	judged = slices.Clone(samples)
	for i, s := range judged {
		if s.Result == outage.OK || s.Suspect {
			continue
		}
		overlaps := func(o outage.Sample) bool { return o.Sent-pace <= s.Done && s.Sent <= o.Done+pace }
		failed := func(o outage.Sample) bool { return !o.Suspect && overlaps(o) }
		hasAnswered := func(node []outage.Sample) bool { return !slices.ContainsFunc(node, overlaps) }
		hasFailed := func(node []outage.Sample) bool { return slices.ContainsFunc(node, failed) }
		if slices.ContainsFunc(silent, hasFailed) && !slices.ContainsFunc(silent, hasAnswered) {
			judged[i].Suspect = true
			excused++
		}
	}
	return judged, excused
}

// Length compares an outage with its prediction. The zero value means unknown.
type Length string

// The lengths.
const (
	AsExpected Length = "asExpected"
	Shorter    Length = "shorter"
	Longer     Length = "longer"
)

// measured returns the result of the new TCP connections to the VIP, and whether it shows how long the VIP
// was gone.
func (o Outcome) measured() (m outage.Measurement, ok bool) {
	tcp, _ := vipProbes(o.Probes)
	return tcp.Measurement, tcp.State == outage.Closed || tcp.State == outage.None
}

// Length compares the measured bounds with the predicted ones.
func (o Outcome) Length() Length {
	m, measured := o.measured()
	switch {
	case !measured || o.AckAt == 0:
		return ""
	case m.Outage.Upper < o.Predicted.Lower:
		return Shorter
	case m.Outage.Lower > o.Predicted.Upper:
		return Longer
	default:
		return AsExpected
	}
}

// Doubt says why an inconclusive drill does not show how long the VIP was gone; "" if it does, or if Err
// says why.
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

// Hint says what to do about a drill that did not end well, "" if nothing.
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

// Result is the overall result of a drill. The zero value is no result, and never counts as good.
type Result string

// The results, worst first.
const (
	ResultNotRecovered    Result = "notWhole"        // the cluster is not known to have recovered
	ResultSplitBrain      Result = "splitBrain"      // two owners were seen
	ResultInterrupted     Result = "interrupted"     // the user stopped it; everything was undone
	ResultRefused         Result = "refused"         // a guard refused it; nothing was touched
	ResultInconclusive    Result = "inconclusive"    // the measurement does not show it
	ResultObjectiveMissed Result = "objectiveMissed" // the outage was too long, or longer than the drill timeout
	ResultPass            Result = "pass"
	// ResultStopped is only for vipctl roll: some nodes are left to do, and the cluster has recovered from
	// the others.
	ResultStopped Result = "stopped"
)

// ResultNotWhole is a former name.
//
// Deprecated: use ResultNotRecovered.
const ResultNotWhole = ResultNotRecovered

// Stops says that no drill may follow: the cluster must not be disturbed again, or the user stopped.
func (r Result) Stops() bool {
	return slices.Contains([]Result{ResultNotRecovered, ResultSplitBrain, ResultInterrupted, ResultRefused, ResultStopped}, r)
}

// judge returns the result of a drill, the worst that applies.
func judge(o Outcome) Result {
	switch {
	case o.Phase == NotRecovered:
		return ResultNotRecovered
	case o.SplitBrain:
		return ResultSplitBrain
	case o.Interrupted:
		return ResultInterrupted
	case o.Phase == Refused:
		return ResultRefused
	case o.Phase == Aborted: // a dry run that found no obstacle
		return ResultPass
	case o.Phase != Recovered || o.Err != nil:
		return ResultInconclusive
	}
	return o.Judged()
}

// Judged evaluates only the measured outage: ResultPass, ResultObjectiveMissed, or ResultInconclusive if
// that is unknown. So an interrupted drill still shows a missed objective.
func (o Outcome) Judged() Result {
	m, measured := o.measured()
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
