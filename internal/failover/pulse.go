package failover

import "time"

// ProbeHistory summarizes a series of probes to one target. All times are probe start times on the probe
// clock, and 0 means never.
type Pulse struct {
	Answered time.Duration // the last successful probe
	Failed   time.Duration // the last failed probe
	Since    time.Duration // the first failure since the last success, or 0 if there is none
}

// Add records the result of a probe that started at began. Probes may complete out of order.
func (p *Pulse) Add(began time.Duration, answered bool) {
	began = max(began, 1)
	if answered {
		p.Answered = max(p.Answered, began)
	} else {
		p.Failed = max(p.Failed, began)
	}
	switch {
	case p.Failed <= p.Answered:
		p.Since = 0
	case p.Since <= p.Answered: // the first failure, or a success that started between two failures
		p.Since = p.Failed
	case !answered:
		p.Since = min(p.Since, max(began, p.Answered+1))
	}
}

// clearFailures discards all recorded failures.
func (p *Pulse) forget() { p.Failed, p.Since = 0, 0 }

// FailingFor returns how long probes have been failing without interruption. It returns 0 if the last probe
// succeeded or only one probe has failed.
func (p Pulse) FailingFor() time.Duration {
	if p.Since == 0 {
		return 0
	}
	return p.Failed - p.Since
}

// IsUp reports whether the last probe succeeded.
func (p Pulse) Answers() bool { return p.Answered > 0 && p.Since == 0 }
