package report

import (
	"cmp"
	"fmt"
	"reflect"
	"time"

	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/outage"
)

// Analysis says whether the stored samples of a run, judged again, give the figures of its report.
type Analysis struct {
	Meta
	RunID string `json:"runID"`
	// Version is that of the vipctl that judged them first, "" if the report does not say.
	Version     string       `json:"version,omitempty"`
	Judged      int          `json:"judged"` // how many probers have samples
	Differences []Difference `json:"differences"`
	// Reasons are what has changed since in how samples are judged.
	Reasons []string `json:"reasons,omitempty"`
	// Unknown is why the outages cannot be compared, "" if they can.
	Unknown string `json:"unknown,omitempty"`
}

// Difference is an outage that is judged differently now.
type Difference struct {
	Drill int     `json:"drill"` // from 1
	Probe string  `json:"probe"`
	Was   *Outage `json:"was" jsonschema:"nullable"`
	Is    *Outage `json:"is" jsonschema:"nullable"`
}

// firstProbing is how releases probed the VIP by default whose reports do not say.
var firstProbing = Probing{IntervalSeconds: 0.02, TimeoutSeconds: 0.2, SettleSeconds: 15}

// NewAnalysis judges the samples again. samples returns those of one prober in a drill, which is counted from 1.
func NewAnalysis(r *DrillReport, samples func(drill int, probe string) []outage.Sample) *Analysis {
	a := &Analysis{Meta: meta(KindAnalysis), RunID: r.RunID, Version: r.Version, Differences: []Difference{}}
	for i, d := range r.Drills {
		if d.FaultAt == nil {
			continue
		}
		cfg := r.judging(d)
		var moments []chaos.Moment
		for _, p := range d.Phases {
			moments = append(moments, chaos.Moment{What: p.Name, Node: p.Node, At: cfg.Fault + duration(p.AtSeconds)})
		}
		cfg.Moved = chaos.Moved(moments)
		var probes []chaos.Probe
		for _, p := range d.Probes {
			probes = append(probes, chaos.Probe{Name: p.Name, Node: p.Node, Samples: samples(i+1, p.Name)})
		}
		chaos.Measure(probes, d.Target, cfg)
		for k, p := range probes {
			a.Judged++
			if is := NewOutage(p.Measurement, cfg.Fault); !reflect.DeepEqual(is, d.Probes[k].Outage) {
				a.Differences = append(a.Differences, Difference{i + 1, p.Name, d.Probes[k].Outage, is})
			}
		}
	}
	if len(a.Differences) > 0 && r.Probing == nil {
		a.Unknown = "the run's --interval, --probe-timeout and --settle values were not recorded, and the default values do not reproduce the report"
		a.Differences = []Difference{}
	}
	if len(a.Differences) > 0 {
		a.Reasons = chaos.Changes[min(r.Changes, len(chaos.Changes)):]
	}
	return a
}

// judging returns how the samples of a drill are judged. Its fault must have been injected.
func (r *DrillReport) judging(d Drill) outage.Config {
	probing := cmp.Or(r.Probing, &firstProbing)
	return outage.Config{
		Fault: duration(d.FaultAt.RunSeconds), Settle: duration(probing.SettleSeconds),
		Interval: duration(probing.IntervalSeconds), Timeout: duration(probing.TimeoutSeconds),
	}
}

// Series has the samples of one drill, by the names of its probers. If it is long, it keeps only what matters to
// NewAnalysis.
type Series struct {
	probers map[string]*prober
}

type prober struct {
	outage.Config
	samples []outage.Sample
	most    int // at how many they are thinned
}

// NewSeries returns an empty series for a drill, which is counted from 1. If the report has no such drill, or its fault was
// not injected, the series keeps nothing.
func NewSeries(r *DrillReport, drill int) *Series {
	s := &Series{map[string]*prober{}}
	if drill < 1 || drill > len(r.Drills) || r.Drills[drill-1].FaultAt == nil {
		return s
	}
	d := r.Drills[drill-1]
	for _, p := range d.Probes {
		cfg := r.judging(d)
		cfg.Interval = chaos.Pace(p.Name, p.Node, d.Target, cfg.Interval)
		s.probers[p.Name] = &prober{Config: cfg, most: thinFrom}
	}
	return s
}

// thinFrom is how many samples are worth thinning, and written is how long it can take until a finished sample is in the
// file.
const (
	thinFrom = 10_000
	written  = 10 * time.Second
)

// Add adds a sample. They must come roughly in the order in which they were sent.
func (s *Series) Add(name string, sample outage.Sample) {
	p := s.probers[name]
	if p == nil {
		return
	}
	p.samples = append(p.samples, sample)
	if len(p.samples) >= p.most {
		p.samples = outage.Thin(p.samples, sample.Sent-p.Timeout-p.Interval-written, p.Config)
		p.most = len(p.samples) + max(thinFrom, len(p.samples)/4)
	}
}

// Of returns what is kept of a prober's samples.
func (s *Series) Of(name string) []outage.Sample {
	if p := s.probers[name]; p != nil {
		return p.samples
	}
	return nil
}

// Grids shows a row for each difference.
func (a *Analysis) Grids(bool) []Grid {
	switch {
	case a.Judged == 0:
		return []Grid{{Title: "This run has no samples to analyze."}}
	case a.Unknown != "":
		return []Grid{{Title: "Cannot analyze the stored samples: " + a.Unknown + "."}}
	case len(a.Differences) == 0:
		return []Grid{{Title: fmt.Sprintf("The stored samples match the report (%d probe series).", a.Judged)}}
	}
	by := "an older vipctl"
	if a.Version != "" {
		by = "vipctl " + a.Version
	}
	g := Grid{Title: "These results differ from the report written by " + by + ":", Header: []string{"DRILL", "PROBE", "REPORTED", "RECALCULATED"}}
	for _, d := range a.Differences {
		g.Rows = append(g.Rows, []string{fmt.Sprint(d.Drill), d.Probe, d.Was.String(), d.Is.String()})
	}
	for _, reason := range a.Reasons {
		g.Footer = append(g.Footer, "Changed since that version: "+reason)
	}
	return []Grid{g}
}
