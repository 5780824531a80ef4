package report

import (
	"cmp"
	"fmt"
	"reflect"
	"time"

	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/outage"
)

// Analysis compares the outages in a run's report with those recalculated from its stored samples.
type Analysis struct {
	Meta
	RunID string `json:"runID"`
	// Version is the vipctl version that wrote the report, or "" if it was not recorded.
	Version     string       `json:"version,omitempty"`
	Judged      int          `json:"judged"` // the number of probe series that were analyzed
	Differences []Difference `json:"differences"`
	// Reasons lists the changes to the outage calculation since the report was written.
	Reasons []string `json:"reasons,omitempty"`
	// Unknown explains why the outages cannot be compared. It is empty if they can.
	Unknown string `json:"unknown,omitempty"`
}

// Difference is an outage whose recalculated value (Is) differs from the reported value (Was).
type Difference struct {
	Drill int     `json:"drill"` // numbered from 1
	Probe string  `json:"probe"`
	Was   *Outage `json:"was" jsonschema:"nullable"`
	Is    *Outage `json:"is" jsonschema:"nullable"`
}

// legacyProbing holds the default probe settings of the releases that did not record them in reports.
var legacyProbing = Probing{IntervalSeconds: 0.02, TimeoutSeconds: 0.2, SettleSeconds: 15}

// NewAnalysis recalculates the outages of a run from its samples. The samples function returns the samples of
// one probe in one drill. Drills are numbered from 1.
func NewAnalysis(r *DrillReport, samples func(drill int, probe string) []outage.Sample) *Analysis {
	a := &Analysis{Meta: newMeta(KindAnalysis), RunID: r.RunID, Version: r.Version, Differences: []Difference{}}
	for i, d := range r.Drills {
		if isUnmeasured := r.Roll != nil && d.Outage == nil; d.FaultAt == nil || isUnmeasured {
			continue
		}
		cfg := r.outageConfig(d)
		var moments []chaos.Moment
		for _, p := range d.Phases {
			moments = append(moments, chaos.Moment{What: p.Name, Node: p.Node, At: cfg.Fault + toDuration(p.AtSeconds)})
		}
		cfg.Moved = chaos.Moved(moments)
		var probes []chaos.Probe
		for _, p := range d.Probes {
			probes = append(probes, chaos.Probe{Name: p.Name, Node: p.Node, Samples: samples(i+1, p.Name)})
		}
		chaos.Measure(probes, d.Target, cfg)
		for k, p := range probes {
			a.Judged++
			reported, recalculated := d.Probes[k].Outage, NewOutage(p.Measurement, cfg.Fault)
			if !reflect.DeepEqual(recalculated, reported) {
				a.Differences = append(a.Differences, Difference{Drill: i + 1, Probe: p.Name, Was: reported, Is: recalculated})
			}
		}
		recalculated := newDowntime(chaos.Outcome{Probes: probes, Resolution: cfg.Interval + cfg.Timeout}).toOutage()
		if reported := d.Downtime.toOutage(); reported != nil && reported.String() != recalculated.String() {
			a.Differences = append(a.Differences, Difference{Drill: i + 1, Probe: "downtime", Was: reported, Is: recalculated})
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

// outageConfig returns the settings for measuring the outages of d. d.FaultAt must not be nil.
func (r *DrillReport) outageConfig(d Drill) outage.Config {
	probing := cmp.Or(r.Probing, &legacyProbing)
	return outage.Config{
		Fault: toDuration(d.FaultAt.RunSeconds), Settle: toDuration(probing.SettleSeconds),
		Interval: toDuration(probing.IntervalSeconds), Timeout: toDuration(probing.TimeoutSeconds),
	}
}

// Series holds the samples of one drill by probe name. A long series is compacted to the samples that
// NewAnalysis needs.
type Series struct {
	probers map[string]*probeSeries
}

type probeSeries struct {
	outage.Config
	samples   []outage.Sample
	compactAt int // the sample count that triggers the next compaction
}

// NewSeries returns an empty series for a drill, numbered from 1. The series discards all samples if the
// report has no such drill or its fault was not injected.
func NewSeries(r *DrillReport, drill int) *Series {
	s := &Series{map[string]*probeSeries{}}
	if drill < 1 || drill > len(r.Drills) || r.Drills[drill-1].FaultAt == nil {
		return s
	}
	d := r.Drills[drill-1]
	for _, p := range d.Probes {
		cfg := r.outageConfig(d)
		cfg.Interval, cfg.Timeout = chaos.Pace(p.Name, p.Node, d.Target, cfg.Interval), chaos.ProbeTimeout(p.Name, cfg.Timeout)
		s.probers[p.Name] = &probeSeries{Config: cfg, compactAt: compactThreshold}
	}
	return s
}

const (
	// compactThreshold is the minimum number of new samples between two compactions.
	compactThreshold = 10_000
	// maxWriteDelay is the longest time between the completion of a sample and its write to the file.
	maxWriteDelay = 10 * time.Second
)

// Add adds a sample of the named probe. Samples must be added approximately in the order in which they were
// sent.
func (s *Series) Add(name string, sample outage.Sample) {
	p := s.probers[name]
	if p == nil {
		return
	}
	p.samples = append(p.samples, sample)
	if len(p.samples) >= p.compactAt {
		p.samples = outage.Thin(p.samples, sample.Sent-p.Timeout-p.Interval-maxWriteDelay, p.Config)
		p.compactAt = len(p.samples) + max(compactThreshold, len(p.samples)/4)
	}
}

// Of returns the retained samples of the named probe.
func (s *Series) Of(name string) []outage.Sample {
	if p := s.probers[name]; p != nil {
		return p.samples
	}
	return nil
}

// Grids renders a row for each difference.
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
		g.addRow(fmt.Sprint(d.Drill), d.Probe, d.Was.String(), d.Is.String())
	}
	for _, reason := range a.Reasons {
		g.addFooter("Changed since that version: " + reason)
	}
	return []Grid{g}
}
