package report

import (
	_ "embed" // the page
	"fmt"
	"html/template"
	"io"
	"math"
	"strings"
	"sync"
)

//go:embed drill.html
var drillPage string

// page is a complete HTML document: it loads nothing else, and needs no JavaScript.
var page = sync.OnceValue(func() *template.Template {
	return template.Must(template.New("drill").Funcs(pageWords).Parse(drillPage))
})

var pageWords = template.FuncMap{
	"sentence":  Drill.sentence,
	"headline":  (*DrillReport).headline,
	"wrong":     Drill.wrong,
	"notes":     Drill.notes,
	"cluster":   Drill.cluster,
	"clients":   Drill.clients,
	"results":   (*DrillReport).results,
	"heading":   (*DrillReport).heading,
	"phase":     phaseTitle,
	"timestamp": timestamp,
	"touched":   Drill.touched,
	"lower":     strings.ToLower,
	"span":      span,
	"short":     (*Outage).short,
	"timelines": newDrawings,
	"rounds":    newRoundsDrawing,
	"top":       func(lane int) int { return lane*laneHeight + 5 },
	"minus":     func(a, b float64) float64 { return a - b },
	"plus":      func(a, b int) int { return a + b },
}

func writeHTML(_ Style, w io.Writer, doc any) error {
	var out strings.Builder
	if err := page().Execute(&out, doc); err != nil {
		return err
	}
	return writePrintable(w, out.String())
}

// The drawing's sizes, in the units of its view box.
const (
	drawnWidth = 1000
	drawnNames = 150 // for the names of lanes
	laneHeight = 30
)

// drawing is a time line as the page draws it.
type drawing struct {
	timeline
	Events []mark
	Height int
}

// mark stands for the phases that happened around X, by their numbers in the table below.
type mark struct {
	X           float64
	First, Last int
}

// Label is the phases' numbers.
func (m mark) Label() string {
	if m.First == m.Last {
		return fmt.Sprint(m.First)
	}
	return fmt.Sprintf("%d-%d", m.First, m.Last)
}

// end is where the label ends.
func (m mark) end() float64 { return m.X + 9*float64(len(m.Label())) }

// newDrawings draws the failover, and if more happened after that, the whole drill as well: the failover is too short to be
// seen in that.
func newDrawings(d Drill) []*drawing {
	if !d.touched() {
		return nil
	}
	all := []*drawing{newDrawing(d, d.timeline())}
	if last := d.last(); last > all[0].To {
		all = append(all, newDrawing(d, d.timelineTo(last, d.owners())))
	}
	return all
}

func newDrawing(d Drill, line timeline) *drawing {
	t := &drawing{timeline: line}
	for i, p := range d.Phases {
		x := t.X(p.AtSeconds)
		if n := len(t.Events); n > 0 && x < t.Events[n-1].end() {
			t.Events[n-1].Last = i + 1
		} else if p.AtSeconds <= t.To {
			t.Events = append(t.Events, mark{x, i + 1, i + 1})
		}
	}
	t.Height = laneHeight*(len(t.Lanes)+2) + 10
	return t
}

// X is where an instant lies.
func (d *drawing) X(at float64) float64 {
	return drawnNames + math.Round((at-d.From)/(d.To-d.From)*(drawnWidth-drawnNames-20)*10)/10
}

// Width is that of a stretch, at least a line.
func (d *drawing) Width(s stretch) float64 { return max(2, d.X(s.To)-d.X(s.From)) }

// Ticks are whole times to write below, five or so.
func (d *drawing) Ticks() (ticks []float64) {
	unit := math.Pow10(int(math.Floor(math.Log10((d.To - d.From) / 8))))
	step := unit
	for _, n := range []float64{2, 5, 10} {
		if (d.To-d.From)/step > 8 {
			step = n * unit
		}
	}
	for n := math.Ceil(d.From / step); n*step <= d.To; n++ {
		ticks = append(ticks, math.Round(n*step*1000)/1000+0) // and no -0
	}
	return ticks
}

// roundsDrawing has the outages of several drills side by side.
type roundsDrawing struct {
	Drills  []Drill
	Longest float64
}

func newRoundsDrawing(r *DrillReport) *roundsDrawing {
	d := &roundsDrawing{}
	for _, drill := range r.Drills {
		if drill.Outage.measured() {
			d.Drills = append(d.Drills, drill)
			d.Longest = max(d.Longest, *drill.Outage.UpperSeconds, drill.Predicted.UpperSeconds, drill.ObjectiveSeconds)
		}
	}
	if len(d.Drills) < 2 {
		return nil
	}
	return d
}

// X is where a length ends.
func (d *roundsDrawing) X(seconds float64) float64 {
	return drawnNames + math.Round(seconds/d.Longest*(drawnWidth-drawnNames-90)*10)/10
}

// Height is that of all rows.
func (d *roundsDrawing) Height() int { return len(d.Drills)*laneHeight + 10 }
