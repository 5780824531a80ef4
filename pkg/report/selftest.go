package report

import (
	"fmt"
	"time"

	"github.com/vipctl/vipctl/pkg/outage"
)

// Selftest says what a machine can measure.
type Selftest struct {
	Meta
	// Good says that the true length of the outage lies within the bounds, and that this machine
	// was hardly ever too late to ask.
	Good        bool    `json:"good"`
	TrueSeconds float64 `json:"trueSeconds"`
	Outage      *Outage `json:"outage"`
	Samples     int     `json:"samples"`
	// Suspect are those that were sent late, and do not count.
	Suspect int `json:"suspect"`
	// ResolutionSeconds is the shortest outage that is sure to be seen.
	ResolutionSeconds float64 `json:"resolutionSeconds"`
}

// mostSuspect is the share of samples that can be late: a burst of them would hide an outage.
const mostSuspect = 0.01

// NewSelftest compares a measurement with the known length.
func NewSelftest(m outage.Measurement, fault, length, resolution time.Duration) *Selftest {
	isWithinBounds := m.Outage.Lower <= length && length <= m.Outage.Upper
	isPunctual := float64(m.Suspect) <= mostSuspect*float64(m.Samples)
	return &Selftest{
		Meta: meta(KindSelftest), TrueSeconds: length.Seconds(), Outage: NewOutage(m, fault),
		Samples: m.Samples, Suspect: m.Suspect, ResolutionSeconds: resolution.Seconds(),
		Good: m.State == outage.Closed && isWithinBounds && isPunctual,
	}
}

// Grids says it in two lines.
func (s *Selftest) Grids(bool) []Grid {
	verdict := "PASS: This host can measure failovers and detect outages of " + seconds(s.ResolutionSeconds) + " or longer."
	if !s.Good {
		verdict = "FAIL: Measurements on this host are unreliable. Reduce the CPU load on this host, or run vipctl on another host."
	}
	return []Grid{{Title: verdict, Footer: []string{
		fmt.Sprintf("A %s outage was measured as %s. %d of %d probes were sent late.", seconds(s.TrueSeconds), s.Outage, s.Suspect, s.Samples),
	}}}
}
