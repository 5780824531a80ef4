package report

import (
	"bytes"
	_ "embed" // the page
	"fmt"
	"html/template"
	"math"
	"strings"
	"sync"
)

//go:embed drill.html
var drillPage string

// pageTemplate returns the template of a self-contained HTML page, which needs no external resources or
// JavaScript.
var pageTemplate = sync.OnceValue(func() *template.Template {
	return template.Must(template.New("drill").Funcs(pageFuncs).Parse(drillPage))
})

var pageFuncs = template.FuncMap{
	"summary":        (*DrillReport).summarize,
	"roundGrids":     (*DrillReport).roundGrids,
	"details":        (*DrillReport).detailLines,
	"provenance":     (*DrillReport).provenance,
	"command":        commandOf,
	"linkGuide":      linkGuide,
	"cluster":        Drill.clusterGrid,
	"clients":        Drill.clientGrid,
	"heading":        (*DrillReport).drillHeading,
	"phase":          phaseTitle,
	"timestamp":      formatPreciseOffset,
	"faultInjected":  Drill.faultInjected,
	"lower":          strings.ToLower,
	"prediction":     formatPrediction,
	"downtime":       Drill.downtime,
	"formatDowntime": Drill.formatDowntime,
	"isState":        func(is string) bool { return is == "up" || is == "down" || is == "unobserved" },
	"timelines":      newDrawings,
	"rounds":         newRoundsDrawing,
	"top":            func(lane int) int { return lane*laneHeight + 5 },
	"minus":          func(a, b float64) float64 { return a - b },
	"plus":           func(a, b int) int { return a + b },
}

// commandOf returns the command in a line that starts with a prompt, and "" for any other line.
func commandOf(line string) string {
	if command, isCommand := strings.CutPrefix(line, prompt); isCommand {
		return command
	}
	return ""
}

// linkGuide escapes plain text, and turns the address of the agent's guide into a link.
func linkGuide(plain string) template.HTML {
	const link = `<a href="` + agentGuide + `">` + agentGuide + `</a>`
	return template.HTML(strings.ReplaceAll(template.HTMLEscapeString(plain), agentGuide, link))
}

func encodeHTML(doc any) ([]byte, error) {
	var out bytes.Buffer
	err := pageTemplate().Execute(&out, doc)
	return out.Bytes(), err
}

// Dimensions of a drawing, in SVG viewBox units.
const (
	drawingWidth   = 1000
	laneLabelWidth = 150 // the width reserved for lane names
	laneHeight     = 30
	characterWidth = 9 // an upper bound for the labels
)

// drawing is the SVG layout of a timeline.
type drawing struct {
	timeline
	Events []marker
	Height int
}

// marker labels the phases that occurred near position X with their row numbers in the phase table.
type marker struct {
	X           float64
	First, Last int
}

// Label returns the number of the phase, or the range of numbers.
func (m marker) Label() string {
	if m.First == m.Last {
		return fmt.Sprint(m.First)
	}
	return fmt.Sprintf("%d-%d", m.First, m.Last)
}

// end returns the x coordinate of the end of the label.
func (m marker) end() float64 { return m.X + characterWidth*float64(len(m.Label())) }

// newDrawings returns a drawing of the whole drill, which shows every downtime in the tables. If the failover is too short to
// see at that scale, a second drawing enlarges it.
func newDrawings(d Drill) []*drawing {
	if !d.faultInjected() {
		return nil
	}
	whole, failover := d.wholeTimeline(), d.timeline()
	all := []*drawing{newDrawing(d, whole)}
	if failover.To < whole.To/enlargementFactor {
		all = append(all, newDrawing(d, failover))
	}
	return all
}

// enlargementFactor is how many times longer than its failover a drill must be to get a second drawing.
const enlargementFactor = 4

func newDrawing(d Drill, line timeline) *drawing {
	t := &drawing{timeline: line}
	for i, p := range d.Phases {
		x := t.X(p.AtSeconds)
		if n := len(t.Events); n > 0 && x < t.Events[n-1].end() {
			t.Events[n-1].Last = i + 1
		} else if p.AtSeconds <= t.To {
			t.Events = append(t.Events, marker{x, i + 1, i + 1})
		}
	}
	t.Height = laneHeight*(len(t.Lanes)+2) + 10
	return t
}

// X returns the x coordinate of a time relative to the fault.
func (d *drawing) X(at float64) float64 {
	return laneLabelWidth + math.Round((at-d.From)/(d.To-d.From)*(drawingWidth-laneLabelWidth-20)*10)/10
}

// Width returns the width of a segment. The minimum of 2 units keeps short segments visible.
func (d *drawing) Width(s segment) float64 { return max(2, d.X(s.To)-d.X(s.From)) }

// Fits reports whether a segment is wide enough for its label.
func (d *drawing) Fits(s segment) bool { return d.Width(s) >= characterWidth*float64(len(s.Is)+1) }

// Ticks returns about five evenly spaced round times to label the axis with.
func (d *drawing) Ticks() (ticks []float64) {
	unit := math.Pow10(int(math.Floor(math.Log10((d.To - d.From) / 8))))
	step := unit
	for _, n := range []float64{2, 5, 10} {
		if (d.To-d.From)/step > 8 {
			step = n * unit
		}
	}
	for n := math.Ceil(d.From / step); n*step <= d.To; n++ {
		ticks = append(ticks, math.Round(n*step*1000)/1000+0) // avoid printing -0
	}
	return ticks
}

// roundsDrawing is a bar chart of the outages of several drills.
type roundsDrawing struct {
	Drills []Drill
	// Labels has the number and the mode of each drill, as in the table of drills.
	Labels  []string
	Longest float64
	// HasLimit is true if a drill has a --max-outage limit.
	HasLimit bool
}

func newRoundsDrawing(r *DrillReport) *roundsDrawing {
	d := &roundsDrawing{}
	for i, drill := range r.Drills {
		if drill.downtime().IsMeasured() {
			d.Drills = append(d.Drills, drill)
			d.Labels = append(d.Labels, fmt.Sprintf("%d. %s", i+1, drill.Mode))
			d.HasLimit = d.HasLimit || drill.ObjectiveSeconds > 0
			d.Longest = max(d.Longest, drill.downtime().Upper.Seconds(), drill.Predicted.UpperSeconds, drill.ObjectiveSeconds)
		}
	}
	if len(d.Drills) < 2 || r.Roll != nil { // the steps of a roll are not rounds of the same drill
		return nil
	}
	return d
}

// X returns the x coordinate at which a bar of the given duration ends.
func (d *roundsDrawing) X(seconds float64) float64 {
	return laneLabelWidth + math.Round(seconds/d.Longest*(drawingWidth-laneLabelWidth-120)*10)/10
}

// LabelX returns the x coordinate of a drill's label, which follows its bars and its limit.
func (d *roundsDrawing) LabelX(drill Drill) float64 {
	return d.X(max(drill.downtime().Value.Seconds(), drill.Predicted.UpperSeconds, drill.ObjectiveSeconds))
}

// Height returns the total height of the chart.
func (d *roundsDrawing) Height() int { return len(d.Drills)*laneHeight + 10 }
