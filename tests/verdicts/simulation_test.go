//go:build integration || slow

// Package verdicts tests what drills, rolls and the monitor report when evidence is missing. It simulates the probes, and
// needs no lab.
package verdicts

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/pkg/vip"
)

const (
	ms           = time.Millisecond
	sec          = time.Second
	faultAt      = 3 * sec
	probeTimeout = 200 * ms
)

// period is a time relative to the fault.
type period struct{ from, to time.Duration }

func (p period) contains(at time.Duration) bool { return faultAt+p.from <= at && at < faultAt+p.to }

// truth is what really happens in a drill on cp-1.
type truth struct {
	interval time.Duration
	length   time.Duration // from the fault to the end of the drill
	// The VIP drops packets during failover, and refuses connections during closed. Requests wait during hang.
	failover, closed, hang period
	otherNodeOff           period
	lossPercent            int
	seed                   uint64
}

// downtime returns the longest time in which the API was unusable. It shares no code with the product.
func (w truth) downtime() (longest time.Duration) {
	periods := slices.DeleteFunc([]period{w.failover, w.closed, w.hang}, func(p period) bool { return p.to == p.from })
	slices.SortFunc(periods, func(a, b period) int { return int(a.from - b.from) })
	var current period
	for i, p := range periods {
		if i == 0 || p.from-current.to >= sec {
			current = p
		}
		current.to = max(current.to, p.to)
		longest = max(longest, current.to-current.from)
	}
	return longest
}

// probes returns the complete samples of each prober.
func (w truth) probes() []chaos.Probe {
	r := rand.New(rand.NewPCG(w.seed, 0))
	probes := []chaos.Probe{{Name: "tcp"}, {Name: chaos.HTTPS}, {Name: "tcp cp-2", Node: "cp-2"}, {Name: "tcp cp-3", Node: "cp-3"}}
	for i := range probes {
		p := &probes[i]
		pace := chaos.Pace(p.Name, p.Node, "cp-1", w.interval)
		for at := time.Duration(r.Int64N(int64(pace))); at < faultAt+w.length; at += pace {
			s := outage.Sample{Sent: at}
			s.Result, s.Done = w.respond(*p, at, r.IntN(100) < w.lossPercent)
			p.Samples = append(p.Samples, s)
		}
	}
	return probes
}

// respond returns the result of one probe, and when the probe completes.
func (w truth) respond(p chaos.Probe, sent time.Duration, isLost bool) (outage.Result, time.Duration) {
	deadline := sent + chaos.ProbeTimeout(p.Name, probeTimeout)
	at := sent
	for isLost || (p.Node == "" && w.failover.contains(at)) || (p.Node == "cp-3" && w.otherNodeOff.contains(at)) {
		at, isLost = at+sec, false // Linux retransmits the SYN
		if at >= deadline {
			return outage.Timeout, deadline
		}
	}
	if p.Node == "" && w.closed.contains(at) {
		return outage.Refused, at + ms
	}
	if p.Name == chaos.HTTPS && w.hang.contains(at) {
		at = faultAt + w.hang.to
	}
	if at+2*ms > deadline {
		return outage.Timeout, deadline
	}
	return outage.OK, at + 2*ms
}

// measure evaluates the samples as a drill or a roll does.
func (w truth) measure(probes []chaos.Probe, objective time.Duration) chaos.Outcome {
	out := chaos.Outcome{
		Mode: chaos.Mode{Name: "hard"}, Round: 1, Target: "cp-1", Owner: "cp-1", NewOwner: "cp-2", Phase: chaos.Recovered,
		Predicted: vip.Timing{Lease: 5 * sec}.Crash(vip.OwnerLeads), Objective: objective, Resolution: w.interval + probeTimeout,
		FaultAt: faultAt, AckAt: faultAt, EndAt: faultAt + w.length,
	}
	observation := chaos.Observation{
		Moments: func() []chaos.Moment {
			return []chaos.Moment{{What: chaos.AddressAdded, Node: "cp-2", At: faultAt + w.failover.to}}
		},
		Unwatched: func() map[string]string { return nil },
		Wait:      func() {},
	}
	for _, p := range probes {
		samples := func(time.Duration) []outage.Sample { return p.Samples }
		observation.Probers = append(observation.Probers, chaos.Prober{Name: p.Name, Node: p.Node, Samples: samples})
	}
	observation.Measure(&out, chaos.Limits{Interval: w.interval, Timeout: probeTimeout, Settle: 2 * sec})
	out.Result = out.Verdict()
	return out
}

// remove returns the probes without the samples for which isRemoved returns true. i counts the samples of one probe.
func remove(probes []chaos.Probe, isRemoved func(p chaos.Probe, i int, s outage.Sample) bool) (rest []chaos.Probe) {
	for _, p := range probes {
		kept := chaos.Probe{Name: p.Name, Node: p.Node, Samples: []outage.Sample{}}
		for i, s := range p.Samples {
			if !isRemoved(p, i, s) {
				kept.Samples = append(kept.Samples, s)
			}
		}
		rest = append(rest, kept)
	}
	return rest
}

// asleep returns the probes of a host that sleeps for a period.
func asleep(probes []chaos.Probe, sleep period) []chaos.Probe {
	return remove(probes, func(_ chaos.Probe, _ int, s outage.Sample) bool {
		return sleep.contains(s.Sent) || sleep.contains(s.Done)
	})
}

func newReport(outcomes ...chaos.Outcome) *report.DrillReport {
	doc := report.NewDrillReport("192.0.2.50", "01JNABCDEF", "", false, report.Anchor{Wall: time.Date(2026, 3, 3, 12, 0, 0, 0, time.UTC)})
	for _, out := range outcomes {
		doc.Add(out)
		doc.Result = out.Result
	}
	return doc
}
