package report

import (
	"slices"
	"testing"
)

// With the 60s lease of Talos, the old owner boots again long before another node acquires the VIP.
func TestTimelineOfAnOwnerThatBootsEarly(t *testing.T) {
	d := loadResultReports(t)["pass"].Drills[0]
	for _, p := range d.Probes {
		if p.Node == d.OldOwner {
			*p.Outage.Windows[0].ToAtSeconds = 1.5
		}
	}
	lanes := d.timeline().Lanes
	i := slices.IndexFunc(lanes, func(l lane) bool { return l.Name == d.OldOwner })
	var states []string
	for _, s := range lanes[i].Spans {
		states = append(states, s.Is)
	}
	if want := []string{"VIP", "down", "up"}; !slices.Equal(states, want) {
		t.Errorf("%s was %v; want %v", d.OldOwner, states, want)
	}
}

// The drawings must include a node that boots long after the failover, because the page lists that event.
func TestDrawingsIncludeLastEvent(t *testing.T) {
	for name, doc := range loadResultReports(t) {
		for _, d := range doc.Drills {
			all := newDrawings(d)
			if !d.faultInjected() || len(d.Phases) == 0 {
				continue
			}
			last := all[len(all)-1]
			if n := len(last.Events); last.To < d.lastEventTime() || n == 0 || last.Events[n-1].Last != len(d.Phases) {
				t.Errorf("%s: the last drawing ends at %g s with the events %v; want all %d, until %g s",
					name, last.To, last.Events, len(d.Phases), d.lastEventTime())
			}
		}
	}
}
