package report

import (
	"fmt"
	"time"

	"github.com/vipctl/vipctl/pkg/outage"
)

// Selftest reports how accurately this machine measures an outage of known duration.
type Selftest struct {
	Meta
	// Good is true if the true duration is within the measured bounds and at most 1% of the probes were sent
	// late.
	Good        bool    `json:"good"`
	TrueSeconds float64 `json:"trueSeconds"`
	Outage      *Outage `json:"outage"`
	Samples     int     `json:"samples"`
	// Suspect counts the samples that were sent late and are ignored.
	Suspect int `json:"suspect"`
	// ResolutionSeconds is the shortest outage that the probes are guaranteed to detect.
	ResolutionSeconds float64 `json:"resolutionSeconds"`
}

// maxSuspectRatio is the acceptable fraction of samples that are sent late. A burst of late samples could
// hide an outage.
const maxSuspectRatio = 0.01

// NewSelftest compares a measurement with the known duration of the outage.
func NewSelftest(m outage.Measurement, fault, length, resolution time.Duration) *Selftest {
	isWithinBounds := m.Outage.Lower <= length && length <= m.Outage.Upper
	isPunctual := float64(m.Suspect) <= maxSuspectRatio*float64(m.Samples)
	return &Selftest{
		Meta: newMeta(KindSelftest), TrueSeconds: length.Seconds(), Outage: NewOutage(m, fault),
		Samples: m.Samples, Suspect: m.Suspect, ResolutionSeconds: resolution.Seconds(),
		Good: m.State == outage.Closed && isWithinBounds && isPunctual,
	}
}

// Grids renders the verdict and the measurement.
func (s *Selftest) Grids(bool) []Grid {
	verdict := "PASS: This host can measure failovers and detect outages of " + formatSeconds(s.ResolutionSeconds) + " or longer."
	if !s.Good {
		verdict = "FAIL: Measurements on this host are unreliable. Reduce the CPU load on this host, or run vipctl on another host."
	}
	return []Grid{{Title: verdict, Footer: []string{
		fmt.Sprintf("A %s outage was measured as %s. %d of %d probes were sent late.", formatSeconds(s.TrueSeconds), s.Outage, s.Suspect, s.Samples),
	}}}
}
