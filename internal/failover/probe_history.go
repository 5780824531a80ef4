package failover

import "time"

// ProbeHistory summarizes a series of probes to one target. All times are probe start times on the probe
// clock, and 0 means never.
type ProbeHistory struct {
	LastSuccess  time.Duration // the last successful probe
	LastFailure  time.Duration // the last failed probe
	FailingSince time.Duration // the first failure since the last success, or 0 if there is none
}

// Add records the result of a probe that started at began. Probes may complete out of order.
func (p *ProbeHistory) Add(began time.Duration, ok bool) {
	began = max(began, 1)
	if ok {
		p.LastSuccess = max(p.LastSuccess, began)
	} else {
		p.LastFailure = max(p.LastFailure, began)
	}
	switch {
	case p.LastFailure <= p.LastSuccess:
		p.FailingSince = 0
	case p.FailingSince <= p.LastSuccess: // the first failure, or a success that started between two failures
		p.FailingSince = p.LastFailure
	case !ok:
		p.FailingSince = min(p.FailingSince, max(began, p.LastSuccess+1))
	}
}

// clearFailures discards all recorded failures.
func (p *ProbeHistory) clearFailures() { p.LastFailure, p.FailingSince = 0, 0 }

// FailingFor returns how long probes have been failing without interruption. It returns 0 if the last probe
// succeeded or only one probe has failed.
func (p ProbeHistory) FailingFor() time.Duration {
	if p.FailingSince == 0 {
		return 0
	}
	return p.LastFailure - p.FailingSince
}

// IsUp reports whether the last probe succeeded.
func (p ProbeHistory) IsUp() bool { return p.LastSuccess > 0 && p.FailingSince == 0 }
