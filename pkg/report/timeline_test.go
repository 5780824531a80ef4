package report

import (
	"slices"
	"testing"

	"github.com/vipctl/vipctl/pkg/chaos"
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

func TestFirstTimelineIncludesALaterDisruption(t *testing.T) {
	d := loadResultReports(t)["pass"].Drills[0]
	d.Downtime = d.downtimeRecord()
	d.Downtime.Unobserved = []Period{{FromAtSeconds: 40, ToAtSeconds: 42}}
	if all := newDrawings(d); !slices.Contains(all[0].Lanes[1].Spans, segment{From: 40, To: 42, Is: "unobserved"}) {
		t.Errorf("lanes = %+v; want the unobserved time", all[0].Lanes)
	}
}

func TestDrawingsShowTheDowntimeOfTheBusyConnection(t *testing.T) {
	end := 1.3
	d := Drill{FaultAt: &Instant{}, Probes: []Probe{
		{Name: "tcp", Outage: &Outage{}},
		{Name: chaos.Reused, Outage: &Outage{Windows: []Window{{FromAtSeconds: 0.3, ToAtSeconds: &end}}}},
	}}
	drawings := newDrawings(d)
	for i, drawing := range drawings {
		j := slices.IndexFunc(drawing.Lanes, func(l lane) bool { return l.Name == "busy connection" })
		showsDown := j >= 0 && slices.ContainsFunc(drawing.Lanes[j].Spans, func(s segment) bool { return s.Is == "down" })
		if (j >= 0) != showsDown || (i == 0 && !showsDown) {
			t.Errorf("drawing %d has the lanes %+v; want the busy connection down, or omitted from an enlargement", i, drawing.Lanes)
		}
	}
	if len(drawings) != 2 {
		t.Errorf("%d drawings; want the drill and its failover", len(drawings))
	}
}

func TestEnlargedDrawingIncludesTheNewOwner(t *testing.T) {
	for _, unobserved := range [][]Period{nil, {{FromAtSeconds: 44, ToAtSeconds: 50}}} {
		d := Drill{
			FaultAt: &Instant{}, OldOwner: "cp-1", NewOwner: "cp-2", Outage: &Outage{}, Downtime: &Downtime{Unobserved: unobserved},
			Phases: []Phase{
				{Name: chaos.AddressGone, Node: "cp-1", AtSeconds: 0.3},
				{Name: chaos.AddressAdded, Node: "cp-2", AtSeconds: 0.31},
				{Name: chaos.ClusterWhole, AtSeconds: 60},
			},
		}
		if all := newDrawings(d); len(all) != 2 || all[1].To <= 0.31 {
			t.Errorf("%d drawings, the last until %gs; want an enlargement that includes the move", len(all), all[len(all)-1].To)
		}
	}
}
