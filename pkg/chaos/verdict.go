package chaos

import (
	"cmp"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/vip"
)

// Record returns the time in which a client of the VIP could use the Kubernetes API, could not, or was not observed.
func (o Outcome) Record() outage.Record {
	tcp, readyz := vipProbes(o.Probes)
	return tcp.record().And(readyz.record())
}

// WasUpBeforeFault reports whether both a connection and a request to the VIP succeeded before the fault. Otherwise, failed
// probes are no effect of the fault, and Record lists the drill as unobserved although the probes ran.
func (o Outcome) WasUpBeforeFault() bool {
	tcp, readyz := vipProbes(o.Probes)
	return wasUpBefore(tcp.Samples, o.FaultAt) && wasUpBefore(readyz.Samples, o.FaultAt)
}

// record returns p.Record, or derives the record from the measurement if Measure did not evaluate the probe.
func (p Probe) record() outage.Record {
	if p.Record.Period != (outage.Span{}) {
		return p.Record
	}
	outages := slices.DeleteFunc(append([]outage.Window{p.Outage}, p.Later...), func(w outage.Window) bool {
		return max(w.Value, w.Lower) == 0 || (p.Name == HTTPS && w.Lost < minOutageProbes)
	})
	switch p.State {
	case outage.None:
		return outage.RecordOf(outages, p.Outage.Upper)
	case outage.Closed:
		return outage.RecordOf(outages, 0)
	default:
		return outage.RecordOf(outages, outage.Unbounded)
	}
}

// Length compares the bounds of the downtime with the predicted bounds.
func (o Outcome) Length() Length {
	downtime := o.Record().Downtime()
	switch {
	case o.AckAt == 0 || o.Predicted == (vip.Prediction{}):
		return ""
	case downtime.Lower > o.Predicted.Upper:
		return Longer
	case downtime.Open || o.describeUnobserved() != "":
		return ""
	case downtime.Upper < o.Predicted.Lower:
		return Shorter
	default:
		return AsExpected
	}
}

// Verdict returns the most severe result that applies to a drill. Drill.Run stores it in Result.
func (o Outcome) Verdict() Result {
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
	if slices.ContainsFunc(o.Probes, o.hasOtherVIPTimedOut) {
		return ResultObjectiveMissed
	}
	result := o.Judged()
	if result == ResultPass && o.findDoubt().reason != "" {
		return ResultInconclusive
	}
	return result
}

// hasOtherVIPTimedOut reports whether p shows that another VIP was down for longer than Timeout. Objective does not apply,
// because the VIPs of one cluster can differ widely: Talos does not announce an IPv6 VIP.
func (o Outcome) hasOtherVIPTimedOut(p Probe) bool {
	return isOfOtherVIP(p.Name, p.Node) && p.Record.Downtime().Lower > cmp.Or(o.Timeout, outage.Unbounded)
}

// Judged evaluates only the downtime and the move of the VIP.
// It returns ResultObjectiveMissed if the lower bound exceeds a limit or the VIP moved unexpectedly, ResultPass if
// the drill was observed and the upper bound is within the limits, and otherwise ResultInconclusive. Unlike Result, it
// reveals a missed objective even if the drill was interrupted.
func (o Outcome) Judged() Result {
	downtime := o.Record().Downtime()
	moved := o.NewOwner != "" && o.NewOwner != o.Owner
	movedAgainstPrediction := moved && o.Predicted.Upper == 0
	switch {
	case downtime.Lower > o.limit() || movedAgainstPrediction:
		return ResultObjectiveMissed
	case o.describeUnobserved() != "":
		return ResultInconclusive
	case o.TimedOut:
		return ResultObjectiveMissed
	case downtime.Open || downtime.Upper > o.limit():
		return ResultInconclusive
	default:
		return ResultPass
	}
}

// limit returns the longest acceptable downtime.
func (o Outcome) limit() time.Duration {
	return min(cmp.Or(o.Objective, outage.Unbounded), cmp.Or(o.Timeout, outage.Unbounded))
}

// tolerance is how long the VIP may go unobserved, or another node be unreachable, in a drill that passes. It allows for
// a few lost requests.
func (o Outcome) tolerance() time.Duration { return RequestTimeout + minOutageProbes*o.Resolution }

// Doubt explains why a drill is inconclusive. It returns "" for other results, and if Err already gives the reason.
func (o Outcome) Doubt() string {
	if o.Result != ResultInconclusive || o.Err != nil {
		return ""
	}
	return o.findDoubt().reason
}

// doubt is a reason why a drill cannot pass, and the next step.
type doubt struct{ reason, hint string }

const checkHostHint = "keep this host awake, connected and idle, and retry. To check this host, run: vipctl selftest"

// findDoubt returns the zero value if the drill was observed and only its target was disrupted.
func (o Outcome) findDoubt() doubt {
	checkClusterHint := "to check the cluster before you retry, run: " + o.renderer.Command("vipctl doctor --since 1h")
	if len(o.Rebooted) > 0 {
		return doubt{text.List(o.Rebooted) + " also rebooted during the drill", checkClusterHint}
	}
	if _, readyz := vipProbes(o.Probes); readyz.Samples != nil && !wasUpBefore(readyz.Samples, o.FaultAt) {
		return doubt{"no request to the Kubernetes API succeeded before the fault", checkClusterHint}
	}
	if reason := o.describeUnobserved(); reason != "" {
		return doubt{reason, checkHostHint}
	}
	for _, p := range o.Probes {
		if unreachable := p.longestWithoutResponse(); p.isOfOtherNode(o.Target, o.FaultAt) && unreachable.Length() > o.tolerance() {
			return doubt{p.Node + " was also unreachable " + o.describeSpan(unreachable), checkClusterHint}
		}
	}
	switch downtime := o.Record().Downtime(); {
	case downtime.Open:
		return doubt{"probing ended before the Kubernetes API was stable", checkClusterHint}
	case downtime.Upper > o.limit():
		imprecise := doubt{reason: "the downtime may exceed the limit of " + text.Seconds(o.limit())}
		if len(o.Record().Unobserved) > 0 {
			imprecise.hint = checkHostHint
		}
		return imprecise
	}
	return doubt{}
}

// longestWithoutResponse returns the longest time in which a node responded to no probe.
func (p Probe) longestWithoutResponse() outage.Span {
	var between outage.Spans
	previous := p.Record.Period.From
	for _, s := range countRefusalsAsResponses(p.Samples) {
		if !isGood(s) || s.Sent < previous {
			continue
		}
		if s.Skipped == 0 {
			between = append(between, outage.Span{From: previous, To: s.Sent})
		}
		previous = s.Sent
	}
	return append(between, outage.Span{From: previous, To: p.Record.Period.To}).Longest()
}

// describeUnobserved describes the longest unobserved time, or returns "" if that time is tolerable.
func (o Outcome) describeUnobserved() string {
	longest := o.Record().LongestGap()
	if longest.Length() <= o.tolerance() {
		return ""
	}
	cause := "this host was suspended or overloaded"
	if tcp, _ := vipProbes(o.Probes); 2*tcp.Excused > tcp.Suspect {
		cause = "no other node was reachable either"
	}
	return "the VIP was not observed " + o.describeSpan(longest) + ", because " + cause
}

func (o Outcome) describeSpan(s outage.Span) string {
	return "for " + text.Seconds(s.Length()) + " at +" + text.Seconds(max(0, s.From-o.FaultAt))
}
