package chaos

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/vipctl/vipctl/pkg/outage"
)

// Observation provides the results of the probes and watches that run during a drill.
type Observation struct {
	// Probers probe the VIP and, for comparison, each node. The first prober measures the downtime with new
	// TCP connections to the VIP. The second checks the readiness of the kube-apiserver behind the VIP. A
	// prober named "tcp ADDRESS" probes another VIP.
	Probers []Prober
	// Moments returns the events observed by watches, such as nodes acquiring and releasing the VIP, in
	// chronological order.
	Moments func() []Moment
	// Unwatched maps the name of each event that could not be observed to the reason. It may be called after
	// Wait has returned.
	Unwatched func() map[string]string
	// RefreshWatch makes the connection of the idle watch receive data, which restarts its HTTP/2 ping timer.
	// The drill calls RefreshWatch just before the fault, to measure the longest stall instead of one that
	// depends on Limits.Baseline. It may be nil.
	RefreshWatch func(context.Context)
	// Wait blocks until the context is done and all probes in flight have completed.
	Wait func()
}

// Prober probes one address at regular intervals.
type Prober struct {
	Name   string
	Target string // address and port
	Node   string // the node whose address is probed, or "" for the VIP
	// Samples returns the completed samples that were sent at or after since, sorted by Sent.
	Samples func(since time.Duration) []outage.Sample
	// Thin drops the samples sent before until that do not affect the result of outage.Measure.
	Thin func(until time.Duration, cfg outage.Config)
}

// Measure waits for the probes in flight, evaluates the samples, and stores the results in out. The context of the
// observation must be done, and out must have its target, phase and times.
func (o Observation) Measure(out *Outcome, limits Limits) {
	if o.Wait == nil {
		return
	}
	o.Wait()
	out.Probes = o.probesSince(0)
	if out.FaultAt == 0 {
		return
	}
	cfg := o.outageConfig(out.FaultAt, limits)
	cfg.End = out.EndAt
	Measure(out.Probes, out.Target, cfg)
	out.NewOwner = cmp.Or(out.NewOwner, o.latestOwner())
	out.Moments, out.Unwatched = out.buildTimeline(o.eventsSince(out.FaultAt), cfg), o.Unwatched()
	out.IdleWatch = measureWatchStall(*out, o.Moments())
}

func (o Observation) probesSince(since time.Duration) (probes []Probe) {
	for _, p := range o.Probers {
		probes = append(probes, Probe{Name: p.Name, Target: p.Target, Node: p.Node, Samples: p.Samples(since)})
	}
	return probes
}

// Compact drops the samples that Measure does not need, to limit memory use while a slow node boots. All samples of the
// failover itself are retained. now is the time since the start of the run.
func (o Observation) Compact(out Outcome, limits Limits, now time.Duration) {
	ofVIP := o.outageConfig(out.FaultAt, limits)
	for _, p := range o.Probers {
		cfg := proberConfig(p.Name, p.Node, out.Target, ofVIP)
		cfg.Moved = ofVIP.Moved
		if cfg.Moved > 0 && p.Node == "" { // Thin retains all samples up to cfg.Fault, so this also retains the failover
			cfg.Fault = latestFailoverOutageStart(cfg)
		}
		p.Thin(now-max(limits.recentPeriod(), cfg.Timeout+cfg.Interval), cfg)
	}
}

// recentPeriod is the age of the oldest sample that is needed to determine whether the VIP is stable.
func (l Limits) recentPeriod() time.Duration { return l.Settle + 3*(l.Timeout+l.Interval) }

func (o Observation) eventsSince(fault time.Duration) []Moment {
	return slices.DeleteFunc(o.Moments(), func(m Moment) bool { return m.At < fault })
}

func (o Observation) outageConfig(fault time.Duration, l Limits) outage.Config {
	return outage.Config{Fault: fault, Moved: Moved(o.eventsSince(fault)), Settle: l.Settle, Interval: l.Interval, Timeout: l.Timeout}
}
