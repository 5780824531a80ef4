package monitor

import (
	"cmp"
	"iter"
	"math"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/util/timeout"
	"github.com/vipctl/vipctl/pkg/outage"
)

// Probe intervals and timeouts.
const (
	// Interval is the time between TCP probes of a healthy VIP. FastInterval applies after the first failure,
	// and SlowInterval once an outage has lasted for minutes.
	Interval     = time.Second
	FastInterval = 20 * time.Millisecond
	SlowInterval = 200 * time.Millisecond
	// Timeout limits a TCP probe.
	Timeout = timeout.MonitorConnect
	// RequestInterval is the time between readiness requests to a healthy VIP. FastRequestInterval applies
	// during a suspected outage. RequestTimeout limits a request.
	RequestInterval     = 3 * time.Second
	FastRequestInterval = 200 * time.Millisecond
	RequestTimeout      = timeout.MonitorRequest
	// NodesInterval is the time between probes of a node's own address during a suspected outage.
	NodesInterval = 100 * time.Millisecond
	// Settle is how long a VIP must respond before it is considered recovered.
	Settle = 3 * time.Second
)

const (
	// minConsecutiveFailures is how many probes in a row must fail to prove an outage. A network with 2%
	// packet loss drops five in a row less than once in 10 million times. The failures must span
	// minFailureSpan, within which the nodes would respond on their own addresses if the network worked.
	minConsecutiveFailures = 5
	minFailureSpan         = 3 * NodesInterval
	// maxReportDelay is how late a node's report of an address change may arrive.
	maxReportDelay = 250 * time.Millisecond
)

// Evidence holds the observations of a VIP around a suspected outage. All times are on the same monotonic
// clock.
type Evidence struct {
	// Samples are the results of TCP probes and readiness requests to the VIP. For a request, By identifies
	// the certificate of the host that responded.
	Samples []outage.Sample
	// ForeignCerts holds the certificate fingerprints of hosts outside the cluster.
	ForeignCerts map[string]bool
	// Disconnected lists the periods in which no node was reachable (see Connectivity).
	Disconnected []Span
	// Changes lists the nodes' reports of acquiring or releasing the VIP, oldest first.
	Changes []OwnershipChange
}

// OwnershipChange is a node's report that it acquired or released the VIP.
type OwnershipChange struct {
	Node     string
	Acquired bool
	At       time.Duration // when the monitor received the report
}

// Downtime is a period in which the VIP was unavailable or moved.
type Downtime struct {
	outage.Window
	// From is the node that released the VIP and To is the node that acquired it. Each is "" if no node
	// reported the change.
	From, To string
	// Refused is true if most failures were refused or reset connections. RequestsFailed is true if in most
	// failures the port accepted the connection but returned no valid response.
	Refused, RequestsFailed bool
}

// Outages returns the proven outages, oldest first. A move counts as an outage even if no probe failed.
func (e Evidence) Outages() []Downtime {
	samples := e.conclusiveSamples()
	if released, ok := e.lastConfirmedOwnership(samples); ok {
		// A node has the VIP until it reports the release.
		samples = append(samples, outage.Sample{Sent: released, Done: released, Result: outage.OK})
	}
	m := measureOutages(samples)
	var all []Downtime
	for _, w := range append([]outage.Window{m.Outage}, m.Later...) {
		if w.Lost > 0 {
			all = append(all, newDowntime(samples, w))
		}
	}
	if len(all) == 0 {
		return e.movesWithoutFailedProbes()
	}
	slices.SortFunc(all, func(a, b Downtime) int { return cmp.Compare(a.Start, b.Start) })
	for i, g := range all {
		until := g.End + Settle
		if i+1 < len(all) {
			until = min(until, all[i+1].Start)
		}
		g.Start -= e.DisconnectedTimeBeforeOutage(g) // no probe succeeded between a move in that time and the outage
		all[i].From, all[i].To, e.Changes = findOldAndNewOwner(g, until, e.Changes)
	}
	for _, g := range e.movesWithoutFailedProbes() { // moves before, between and after the outages
		i, _ := slices.BinarySearchFunc(all, g.Start+1, func(a Downtime, at time.Duration) int { return cmp.Compare(a.Start, at) })
		// A crashed owner reports no release. The new owner from the preceding outage may also report its
		// acquisition late, which is not another move.
		if g.From != "" || i == 0 || (all[i-1].To != "" && all[i-1].To != g.To) {
			all = slices.Insert(all, i, g)
		}
	}
	return all
}

// DisconnectedTimeBeforeOutage returns how long before an outage all nodes became unreachable, counting from no earlier
// than the last successful probe of the VIP. It returns 0 if the nodes were reachable.
func (e Evidence) DisconnectedTimeBeforeOutage(g Downtime) time.Duration {
	answered := g.End - g.Upper
	for _, s := range e.conclusiveSamples() {
		if s.Result == outage.OK && !s.Suspect && s.Done <= g.Start {
			answered = max(answered, s.Sent)
		}
	}
	for _, b := range e.Disconnected {
		if from := max(b.From, answered); from < min(b.To, g.Start) {
			return g.Start - from
		}
	}
	return 0
}

// OngoingOutage returns the outage that is still in progress, if there is one.
func (e Evidence) OngoingOutage() (g Downtime, down bool) {
	samples := e.conclusiveSamples()
	m := measureOutages(samples)
	for _, w := range append(m.Later, m.Outage) {
		if w.Open && w.Lost > 0 {
			return newDowntime(samples, w), true
		}
	}
	return Downtime{}, false
}

// measureOutages finds all outages, including an outage that began before the probe clock started.
func measureOutages(samples []outage.Sample) outage.Measurement {
	return outage.Measure(samples, outage.Config{Fault: -outage.Unbounded, Settle: Settle, Interval: FastInterval, Timeout: Timeout})
}

// CountLostProbes returns how many probes since the given time failed without proving an outage, and the total
// number of probes.
func (e Evidence) CountLostProbes(since time.Duration) (lost, total int) {
	seen, conclusive := e.samplesWithSuspectsMarked(), e.conclusiveSamples()
	for i, s := range seen {
		if s.Suspect || s.Sent < since {
			continue
		}
		total++
		if s.Result != outage.OK && conclusive[i].Suspect {
			lost++
		}
	}
	return lost, total
}

// HasRecovered reports whether the VIP has responded without interruption for at least steady. Only probes
// later than after count.
func (e Evidence) HasRecovered(after, steady, now time.Duration) bool {
	return outage.Lasting(e.conclusiveSamples(), after, steady, now)
}

// LastSamples returns the last n samples. Inconclusive failures are marked as suspect, because a later
// evaluation may no longer have the connectivity data to exclude them.
func (e Evidence) LastSamples(n int) []outage.Sample {
	samples := e.conclusiveSamples()
	return slices.Clone(samples[max(0, len(samples)-n):])
}

// samplesWithSuspectsMarked returns the samples in chronological order and marks two kinds as suspect:
//   - failures while no node was reachable
//   - successful TCP probes while the API was hanging, which show only that the port was open
//
// A hang extends from the last successful request before it to the first successful request after it.
func (e Evidence) samplesWithSuspectsMarked() []outage.Sample {
	samples := slices.SortedFunc(slices.Values(e.Samples), func(a, b outage.Sample) int { return cmp.Compare(a.Sent, b.Sent) })
	for i := range samples {
		s := &samples[i]
		if s.Result == outage.OK && e.ForeignCerts[s.By] {
			s.Result = outage.WrongHost
		}
		whileDisconnected := func(b Span) bool { return b.From <= s.Done && s.Sent <= b.To+reconnectGracePeriod }
		if isFailure(*s) && slices.ContainsFunc(e.Disconnected, whileDisconnected) {
			s.Suspect = true
		}
	}
	for _, direction := range []iter.Seq2[int, outage.Sample]{slices.All(samples), slices.Backward(samples)} {
		hangs, next := false, outage.Sample{} // next is the first sample after the hang, which may complete long after it was sent
		for i, s := range direction {
			isConnection := s.Result == outage.OK && s.By == ""
			switch {
			case s.Suspect:
			case isConnection:
				samples[i].Suspect = hangs || (next.Sent <= s.Sent && s.Sent < next.Done)
			default:
				if hangs && !failedAfterConnecting(s) {
					next = s
				}
				hangs = failedAfterConnecting(s)
			}
		}
	}
	return samples
}

// conclusiveSamples is like samplesWithSuspectsMarked, but also marks failures that do not prove an outage as suspect.
func (e Evidence) conclusiveSamples() []outage.Sample {
	samples := e.samplesWithSuspectsMarked()
	for from := 0; from < len(samples); {
		to := endOfFailureRun(samples, from)
		if !e.provesOutage(samples, from, to) {
			for i := from; i < to; i++ {
				samples[i].Suspect = samples[i].Suspect || samples[i].Result != outage.OK
			}
		}
		from = to + 1
	}
	return samples
}

// endOfFailureRun returns the index of the next sample that proves that the VIP was up, or len(samples) if
// there is none.
func endOfFailureRun(samples []outage.Sample, from int) int {
	to := from
	for to < len(samples) && (samples[to].Suspect || samples[to].Result != outage.OK || firstProbeOverlapsFailure(samples[to:])) {
		to++
	}
	return to
}

// provesOutage reports whether samples[from:to] prove an outage. They do if a host refused a connection, the
// VIP moved at the same time, or enough consecutive probes failed.
func (e Evidence) provesOutage(samples []outage.Sample, from, to int) bool {
	if from == to {
		return false
	}
	first, last, lost := samples[from], samples[to-1], 0
	for _, s := range samples[from:to] {
		if isFailure(s) && wasRefused(s) {
			return true
		}
		if isFailure(s) {
			lost++
		}
	}
	hasMoved := slices.ContainsFunc(e.Changes, func(t OwnershipChange) bool { return first.Sent-Timeout <= t.At && t.At <= last.Done+maxReportDelay })
	return hasMoved || (lost >= minConsecutiveFailures && lost >= failuresNeededToProveOutage(samples, from, to) && last.Sent-first.Sent >= minFailureSpan)
}

// firstProbeOverlapsFailure reports whether a probe that was sent while samples[0] was in flight failed. In that case,
// the success of samples[0] does not prove that the VIP was up in between, because Linux retransmits a lost
// SYN after one second.
func firstProbeOverlapsFailure(samples []outage.Sample) bool {
	for _, s := range samples[1:] {
		if s.Sent >= samples[0].Done {
			return false
		}
		if isFailure(s) {
			return true
		}
	}
	return false
}

// failuresNeededToProveOutage returns how many of samples[from:to] must fail to prove an outage, given the loss rate of
// the other samples. The higher the random packet loss, the longer a run of failures can be by chance.
func failuresNeededToProveOutage(samples []outage.Sample, from, to int) int {
	lost, all := 0.0, 0.0
	for run := 0; run < len(samples); {
		end := endOfFailureRun(samples, run)
		others := samples[run:min(end+1, len(samples))] // including the success that ended the run
		if run == from || end-run > to-from {           // a longer run is an outage, or is even less likely by chance
			others = others[end-run:]
		}
		for _, s := range others {
			if s.Suspect {
				continue
			}
			all++
			if s.Result != outage.OK {
				lost++
			}
		}
		run = end + 1
	}
	if all < 2*minConsecutiveFailures || lost == 0 || lost > 0.6*all { // a loss rate above 60% indicates an earlier long outage
		return minConsecutiveFailures
	}
	return max(minConsecutiveFailures, int(math.Log(1e-8)/math.Log(lost/all)))
}

func isFailure(s outage.Sample) bool { return !s.Suspect && s.Result != outage.OK }

// wasRefused reports whether a host refused or reset the connection, which packet loss cannot cause.
func wasRefused(s outage.Sample) bool { return s.Result == outage.Refused || s.Result == outage.Reset }

// failedAfterConnecting reports whether the port accepted the connection but returned no valid response.
func failedAfterConnecting(s outage.Sample) bool {
	return slices.Contains([]outage.Result{outage.Silent, outage.Reset, outage.BadStatus, outage.WrongHost, outage.Failed}, s.Result)
}

// lastConfirmedOwnership returns the time until which the owner certainly had the VIP, based on its first reported
// release. The result is valid only if a probe had succeeded and no probe had failed by that time.
func (e Evidence) lastConfirmedOwnership(samples []outage.Sample) (until time.Duration, ok bool) {
	i := slices.IndexFunc(e.Changes, func(t OwnershipChange) bool { return !t.Acquired })
	if i < 0 {
		return 0, false
	}
	until = e.Changes[i].At - maxReportDelay
	for _, s := range samples {
		if isFailure(s) && s.Sent <= until {
			return 0, false
		}
		ok = ok || (s.Result == outage.OK && s.Done <= until)
	}
	return until, ok
}

// findOldAndNewOwner returns the nodes that released and acquired the VIP during an outage, and the remaining
// changes, which belong to other moves. Reports are accepted up to the time until, unless the next move
// begins earlier.
func findOldAndNewOwner(g Downtime, until time.Duration, changes []OwnershipChange) (releasedBy, acquired string, others []OwnershipChange) {
	for i, t := range changes {
		isNextMove := acquired != "" && t.At > g.End+maxReportDelay && (t.Acquired || t.Node == acquired)
		switch {
		case isNextMove, t.At > until:
			return releasedBy, acquired, append(others, changes[i:]...)
		case t.At < g.Start-Timeout:
			others = append(others, t)
		case t.Acquired:
			acquired = t.Node
		default:
			releasedBy = t.Node
		}
	}
	return releasedBy, acquired, others
}

// newDowntime returns the Downtime for an outage window and classifies how most of its probes failed.
func newDowntime(samples []outage.Sample, w outage.Window) Downtime {
	lost, refused, accepted := 0, 0, 0
	for _, s := range samples {
		if isFailure(s) && s.Sent >= w.Start && s.Sent < w.End {
			lost++
			if wasRefused(s) {
				refused++
			}
			if failedAfterConnecting(s) {
				accepted++
			}
		}
	}
	return Downtime{Window: w, Refused: 2*refused > lost, RequestsFailed: 2*accepted > lost}
}

// movesWithoutFailedProbes returns the moves during which no probe failed. The downtime of such a move is at most the
// time from the previous owner's release to the new owner's first response.
func (e Evidence) movesWithoutFailedProbes() (moves []Downtime) {
	for i, t := range e.Changes {
		if !t.Acquired {
			continue
		}
		g := Downtime{To: t.Node, Start: t.At, End: t.At, Upper: outage.Unbounded}
		if releasedBy, ok := e.findRelease(i); ok {
			g.From, g.Start = releasedBy.Node, min(releasedBy.At, t.At)
			g.Value = g.End - g.Start
			for _, s := range e.Samples {
				if s.Result == outage.OK && s.Sent >= t.At {
					g.Upper = min(g.Upper, s.Done-g.Start+maxReportDelay)
				}
			}
		}
		moves = append(moves, g)
	}
	return moves
}

// findRelease returns the release that corresponds to the acquisition at the given index of e.Changes. The
// reports of a simultaneous release and acquisition can arrive in either order.
func (e Evidence) findRelease(acquired int) (OwnershipChange, bool) {
	if before := acquired - 1; before >= 0 && !e.Changes[before].Acquired {
		return e.Changes[before], true
	}
	if after := acquired + 1; after < len(e.Changes) && !e.Changes[after].Acquired && e.Changes[after].At-e.Changes[acquired].At < Settle {
		return e.Changes[after], true
	}
	return OwnershipChange{}, false
}

// Compact returns the samples without suspect samples and without failures in the middle of a long run.
// Neither affects the bounds of an outage, which may last for hours.
func (e Evidence) Compact() []outage.Sample {
	const ends = 2 * minConsecutiveFailures // failures kept at each end of a run
	samples := slices.DeleteFunc(e.samplesWithSuspectsMarked(), func(s outage.Sample) bool { return s.Suspect })
	var compacted []outage.Sample
	for i, s := range samples {
		isMidRun := i >= ends && i < len(samples)-ends &&
			!slices.ContainsFunc(samples[i-ends:i+ends], func(s outage.Sample) bool { return !isFailure(s) })
		if !isMidRun {
			compacted = append(compacted, s)
		}
	}
	return compacted
}
