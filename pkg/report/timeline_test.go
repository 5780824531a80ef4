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

func TestSecondTimelineRequiresALaterDisruption(t *testing.T) {
	d := loadResultReports(t)["pass"].Drills[0]
	if n := len(newDrawings(d)); n != 1 {
		t.Errorf("%d timelines of a single outage; want 1", n)
	}
	d.Downtime = d.downtime()
	d.Downtime.Unobserved = []Period{{FromAtSeconds: 40, ToAtSeconds: 42}}
	all := newDrawings(d)
	if len(all) != 2 || !slices.Contains(all[1].Lanes[1].Spans, segment{From: 40, To: 42, Is: "unobserved"}) {
		t.Errorf("%d timelines; want a second one that shows the unobserved time", len(all))
	}
}
