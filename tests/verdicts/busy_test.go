//go:build integration || slow

package verdicts

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/report"
)

// stalled returns the probes of a host that sends only one probe between the stalls of a period.
func stalled(probes []chaos.Probe, during period, stall time.Duration) []chaos.Probe {
	lastKept := map[string]time.Duration{}
	return remove(probes, func(p chaos.Probe, _ int, s outage.Sample) bool {
		if during.contains(s.Sent) && s.Sent-lastKept[p.Name] < stall {
			return true
		}
		lastKept[p.Name] = s.Sent
		return false
	})
}

func TestBusyHostReportsTheFailover(t *testing.T) {
	w := truth{interval: 20 * ms, length: 50 * sec, failover: period{0, 400 * ms}}
	for _, tt := range []struct {
		name      string
		probes    []chaos.Probe
		objective time.Duration
		want      chaos.Result
	}{
		{name: "short stalls", probes: stalled(w.probes(), period{30 * sec, 36 * sec}, 1300*ms), want: chaos.ResultPass},
		{name: "short stalls and a limit", probes: stalled(w.probes(), period{30 * sec, 36 * sec}, 1300*ms), objective: sec, want: chaos.ResultInconclusive},
		{name: "a long stall", probes: asleep(w.probes(), period{30 * sec, 36 * sec}), want: chaos.ResultInconclusive},
	} {
		t.Run(tt.name, func(t *testing.T) {
			doc := stored(t, newReport(w.measure(tt.probes, tt.objective)))
			if doc.Result != tt.want {
				t.Errorf("result = %s (%s); want %s", doc.Result, doc.Drills[0].Doubt, tt.want)
			}
			downtime := doc.Drills[0].Downtime
			if got := firstFigure(render(t, report.Table, doc), "RESULT"); got != downtime.String() || !strings.Contains(got, "-") {
				t.Errorf("the row has %q; want both bounds of %s", got, format(downtime))
			}
			unobserved := regexp.MustCompile("paused its probes|not observed .*, because this host")
			for _, format := range []string{report.Table, report.Wide, report.Markdown, report.HTML, report.JUnit} {
				if got := render(t, format, doc); firstFigure(got, "The failover took") != "0.4s" || !unobserved.MatchString(got) {
					t.Errorf("%s lacks the failover or the unobserved time:\n%s", format, got)
				}
			}
		})
	}
}

func TestUnobservedMomentsDoNotDivideAnOutage(t *testing.T) {
	w := truth{interval: 20 * ms, length: 60 * sec, closed: period{0, 52700 * ms}}
	probes := w.probes()
	for from := 8 * sec; from < 50*sec; from += 8 * sec {
		probes = asleep(probes, period{from, from + 2*sec})
	}
	out := w.measure(probes, 0)
	out.NewOwner = out.Owner
	doc := newReport(out)
	doc.Roll = &report.Roll{Done: []string{"cp-1"}}
	if got := render(t, report.Table, stored(t, doc)); firstFigure(got, "failed for") != "52.7s" || strings.Contains(got, "was down") {
		t.Errorf("want one outage of 52.7s:\n%s", got)
	}
}
