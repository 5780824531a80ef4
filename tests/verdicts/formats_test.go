//go:build integration || slow

package verdicts

import (
	"bytes"
	"encoding/json"
	"html"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/report"
)

func render(t *testing.T, format string, doc any) string {
	t.Helper()
	var out bytes.Buffer
	if err := (report.Style{}).Write(&out, format, doc); err != nil {
		t.Fatal(err)
	}
	return html.UnescapeString(out.String())
}

// stored returns the report as "runs show" reads it.
func stored(t *testing.T, doc *report.DrillReport) (read *report.DrillReport) {
	t.Helper()
	if err := json.Unmarshal([]byte(render(t, report.JSON, doc)), &read); err != nil {
		t.Fatal(err)
	}
	return read
}

var figurePattern = regexp.MustCompile(`(at most |at least )?[\d.]+(-[\d.]+)?s\b`)

// firstFigure returns the first duration after the marker.
func firstFigure(output, marker string) string {
	_, rest, _ := strings.Cut(output, marker)
	return figurePattern.FindString(rest)
}

func TestEveryFormatLeadsWithTheSameDowntime(t *testing.T) {
	crash := truth{interval: 20 * ms, length: 50 * sec, failover: period{0, 7200 * ms}}
	lateAPI, hangAfterMove, planned := crash, crash, crash
	lateAPI.hang, hangAfterMove.hang, planned.failover = period{0, 31900 * ms}, period{7500 * ms, 34100 * ms}, period{0, 400 * ms}
	for _, tt := range []struct {
		name             string
		truth            truth
		sleep            period
		isEarlierRelease bool
		want, wantResult string
	}{
		{name: "a crash", truth: crash, want: "7.2s", wantResult: "PASS"},
		{name: "a planned move", truth: planned, want: "0.4s", wantResult: "PASS"},
		{name: "the API returns long after the move", truth: lateAPI, want: "31.9s", wantResult: "PASS (slow)"},
		{name: "the API hangs just after the move", truth: hangAfterMove, want: "34.1s", wantResult: "PASS (slow)"},
		{name: "a report of an earlier release", truth: lateAPI, isEarlierRelease: true, want: "31.9s", wantResult: "PASS (slow)"},
		{name: "this host sleeps", truth: crash, sleep: period{2 * sec, 32 * sec}, want: "1.5-32.2s", wantResult: "INCONCLUSIVE"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			doc := newReport(tt.truth.measure(asleep(tt.truth.probes(), tt.sleep), 0))
			if tt.isEarlierRelease {
				doc.Drills[0].Downtime = nil
			}
			doc = stored(t, doc)
			list := report.NewRunList()
			list.Add(doc.RunID, doc.StartedAt, false, doc)
			outputs := map[string]string{"runs list": render(t, report.Table, list)}
			for _, format := range []string{report.Table, report.Markdown, report.HTML, report.JUnit} {
				outputs[format] = render(t, format, doc)
			}
			figures := map[string]string{
				"table":     firstFigure(outputs[report.Table], "RESULT"),
				"wide":      firstFigure(render(t, report.Wide, doc), "RESULT"),
				"Markdown":  firstFigure(outputs[report.Markdown], "# "),
				"HTML":      firstFigure(outputs[report.HTML], "<h1>"),
				"JUnit":     firstFigure(outputs[report.JUnit], "<system-out>"),
				"runs list": firstFigure(outputs["runs list"], "RESULT"),
			}
			if tt.sleep == (period{}) {
				figures["runs compare"] = firstFigure(render(t, report.Table, report.NewComparison(doc, doc)), "CHANGE")
				figures["JSON"] = text.Seconds(time.Duration(*list.Items[0].Drills[0].Downtime.Seconds * 1e9))
				seconds, _ := strconv.ParseFloat(doc.Suites()[0].Testcases[0].Time, 64)
				figures["JUnit time"] = text.Seconds(time.Duration(seconds * 1e9))
			}
			if !tt.isEarlierRelease {
				figures["dashboard"] = firstFigure(doc.DowntimeAt(doc.Drills[0].FaultAt.Wall), "")
			}
			for name, got := range figures {
				if got != tt.want {
					t.Errorf("%s leads with %q; want %s", name, got, tt.want)
				}
			}
			delete(outputs, report.JUnit) // has no column for the result
			for name, output := range outputs {
				if !strings.Contains(output, tt.wantResult) {
					t.Errorf("%s lacks %s:\n%s", name, tt.wantResult, output)
				}
			}
		})
	}
}

// A roll's longest downtime need not be that of its last node, and a watch can stall for longer than all of them.
func TestRollReportsLongestDowntimeAndWatches(t *testing.T) {
	restart := truth{interval: 20 * ms, length: 50 * sec, closed: period{0, 5 * sec}, hang: period{0, 12 * sec}}
	move := truth{interval: 20 * ms, length: 50 * sec, failover: period{0, 400 * ms}, closed: period{20 * sec, 20300 * ms}}
	first, last := restart.measure(restart.probes(), 0), move.measure(move.probes(), 0)
	last.Target, last.IdleWatch = "cp-2", chaos.WatchStall{State: outage.Closed, Start: faultAt, End: faultAt + 30500*ms}
	doc := newReport(first, last)
	doc.Roll = &report.Roll{Done: []string{"cp-1", "cp-2"}, Left: []string{}}
	list := report.NewRunList()
	list.Add(doc.RunID, doc.StartedAt, false, doc)
	for name, got := range map[string]string{"runs list": firstFigure(render(t, report.Table, list), "RESULT"), "HTML": firstFigure(render(t, report.HTML, doc), "<h1>")} {
		if got != "12s" {
			t.Errorf("%s leads with %q; want 12s", name, got)
		}
	}
	for _, format := range []string{report.Table, report.Wide, report.Markdown, report.HTML, report.JUnit} {
		if got := render(t, format, doc); !strings.Contains(got, "stalled for 30.5s") {
			t.Errorf("%s omits the watches:\n%s", format, got)
		}
	}
}

func TestComparisonDoesNotDropAnUnobservedRound(t *testing.T) {
	w := truth{interval: 20 * ms, length: 50 * sec, failover: period{0, 7200 * ms}}
	observed := w.measure(w.probes(), 0)
	unobserved := w.measure(asleep(w.probes(), period{2 * sec, 32 * sec}), 0)
	if c := report.NewComparison(newReport(observed), newReport(observed, unobserved)); !c.Unclear() {
		t.Errorf("change = %s; want unclear", c.Modes[0].Change)
	}
}
