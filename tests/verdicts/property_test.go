//go:build integration || slow

package verdicts

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/report"
)

var seeds = flag.Uint64("seeds", uint64(testenv.Count(60, 10_000)), "number of simulations per property")

type random struct{ *rand.Rand }

func (r random) between(from, to time.Duration) time.Duration {
	return from + time.Duration(r.Int64N(int64(to-from)))
}

// maybe returns a period that starts before latest, or in two of three cases no period.
func (r random) maybe(latest, shortest, longest time.Duration) period {
	if r.IntN(3) > 0 {
		return period{}
	}
	from := r.between(0, latest)
	return period{from, from + r.between(shortest, longest)}
}

// truth returns a drill whose outages are long enough for the probes to resolve. Only a failover on its own is shorter.
func (r random) truth() truth {
	w := truth{interval: []time.Duration{20 * ms, 20 * ms, 100 * ms, sec}[r.IntN(4)], length: 30 * sec, lossPercent: r.IntN(3), seed: r.Uint64()}
	resolvable := 3*chaos.Pace(chaos.HTTPS, "", "", w.interval) + probeTimeout
	w.closed, w.otherNodeOff = r.maybe(12*sec, resolvable, 8*sec), r.maybe(12*sec, sec, 10*sec)
	w.hang = r.maybe(12*sec, chaos.RequestTimeout+resolvable, 10*sec)
	w.failover = period{0, r.between(resolvable, 12*sec)}
	if w.closed == (period{}) && w.hang == (period{}) && r.IntN(2) == 0 {
		w.failover.to = r.between(ms, resolvable)
	}
	return w
}

// lose removes or thins a stretch of the samples of one prober or of all probers.
func (r random) lose(probes []chaos.Probe, length time.Duration) []chaos.Probe {
	from := r.between(-faultAt, length)
	stretch := period{from, from + r.between(ms, []time.Duration{sec, 5 * sec, length}[r.IntN(3)])}
	only, keepEvery := probes[r.IntN(len(probes))].Name, []int{0, 0, 2, 7, 40}[r.IntN(5)]
	affectsAll := r.IntN(2) == 0
	return remove(probes, func(p chaos.Probe, i int, s outage.Sample) bool {
		isKept := keepEvery > 0 && i%keepEvery == 0
		return stretch.contains(s.Sent) && (affectsAll || p.Name == only) && !isKept
	})
}

// checkBounds returns an error if the true downtime is outside the reported bounds by more than the resolution.
func checkBounds(w truth, d report.Drill) error {
	actual, slack := w.downtime().Seconds(), d.ResolutionSeconds
	// Whether two outages are a second apart, and so count as one, is known only up to the resolution too.
	shorter, longer := w, w
	for _, shift := range []*period{&shorter.failover, &shorter.closed, &shorter.hang} {
		shift.to = max(shift.from, shift.to-w.interval-probeTimeout)
	}
	for _, shift := range []*period{&longer.failover, &longer.closed, &longer.hang} {
		if shift.to > shift.from {
			shift.to += w.interval + probeTimeout
		}
	}
	isTooLow := d.Downtime.UpperSeconds != nil && *d.Downtime.UpperSeconds < shorter.downtime().Seconds()
	if isTooLow || d.Downtime.LowerSeconds > longer.downtime().Seconds() {
		return fmt.Errorf("the true downtime of %.3fs is outside %s by more than %vs", actual, format(d.Downtime), slack)
	}
	return nil
}

func format(d *report.Downtime) string {
	if d.UpperSeconds == nil {
		return fmt.Sprintf("%.3fs or more", d.LowerSeconds)
	}
	return fmt.Sprintf("%.3f-%.3fs", d.LowerSeconds, *d.UpperSeconds)
}

func TestLessEvidenceNeverImprovesADrill(t *testing.T) {
	t.Parallel()
	changes := map[string]int{}
	for seed := range *seeds {
		r := random{rand.New(rand.NewPCG(seed, 1))}
		w := r.truth()
		objective := []time.Duration{0, r.between(100*ms, 20*sec), w.downtime() + r.between(-sec, sec).Abs()}[r.IntN(3)]
		probes := w.probes()
		before := newReport(w.measure(probes, objective)).Drills[0]
		for range 2 {
			probes = r.lose(probes, w.length)
			after := newReport(w.measure(probes, objective)).Drills[0]
			if after.Result != before.Result && after.Result != chaos.ResultInconclusive {
				t.Errorf("seed %d: %s (%s, %s) became %s (%s): %+v", seed, before.Result, format(before.Downtime), before.Doubt, after.Result, format(after.Downtime), w)
			}
			for _, d := range []report.Drill{before, after} {
				if err := checkBounds(w, d); err != nil {
					t.Errorf("seed %d: %v: %+v", seed, err, w)
				}
			}
			changes[string(before.Result)+" to "+string(after.Result)]++
			before = after
		}
	}
	t.Log(changes)
	for _, want := range []string{"pass to pass", "pass to inconclusive", "objectiveMissed to objectiveMissed", "objectiveMissed to inconclusive"} {
		if changes[want] == 0 {
			t.Errorf("no simulation changed from %s", want)
		}
	}
}

// The result of a roll does not depend on its probes, but its table must not claim that there was no downtime.
func TestLessEvidenceNeverImprovesARoll(t *testing.T) {
	t.Parallel()
	for seed := range *seeds {
		r := random{rand.New(rand.NewPCG(seed, 2))}
		w := r.truth()
		w.interval, w.otherNodeOff = 20*ms, period{}
		out := w.measure(r.lose(w.probes(), w.length), 0)
		out.Result, out.NewOwner = chaos.ResultPass, out.Owner
		doc := newReport(out)
		doc.Roll = &report.Roll{Done: []string{"cp-1"}}
		if err := checkBounds(w, doc.Drills[0]); err != nil {
			t.Errorf("seed %d: %v: %+v", seed, err, w)
		}
		if row := doc.Grids(false)[0].Rows[0]; slices.Contains(row, "none") && w.downtime() > 2*sec {
			t.Errorf("seed %d: the row is %q, but the downtime was %s", seed, row, w.downtime())
		}
	}
}

// A monitor that is killed loses the outages until it is restarted. That time must not count as up.
func TestLessEvidenceNeverImprovesTheMonitorReport(t *testing.T) {
	t.Parallel()
	start := time.Date(2026, 3, 3, 12, 0, 0, 0, time.UTC)
	end := start.Add(time.Hour)
	for seed := range *seeds {
		r := random{rand.New(rand.NewPCG(seed, 3))}
		stopped := start.Add(r.between(sec, 40*time.Minute))
		restarted := stopped.Add(r.between(sec, 15*time.Minute))
		recorded := []monitor.Event{{Type: monitor.Watching, At: start, VIP: "192.0.2.50"}}
		var later []monitor.Event
		var down, observedUp time.Duration
		lastEnd := start
		for i := 0; ; i++ {
			from := lastEnd.Add(r.between(5*sec, 10*time.Minute))
			to := from.Add(r.between(100*ms, 2*time.Minute))
			upUntil := slices.MinFunc([]time.Time{from, end}, time.Time.Compare)
			if to.After(end) {
				upUntil = end
			}
			observedUp += upUntil.Sub(lastEnd) - overlap(lastEnd, upUntil, stopped, restarted)
			if to.After(end) {
				break
			}
			down, lastEnd = down+to.Sub(from), to
			newOutage := func(id string, from time.Time) monitor.Event {
				seconds := to.Sub(from).Seconds()
				return monitor.Event{
					ID: id, Type: monitor.Outage, At: to, VIP: "192.0.2.50", StartedAt: &from,
					Seconds: &seconds, LowerSeconds: &seconds, Cause: monitor.Crashed,
				}
			}
			if to.Before(stopped) {
				recorded = append(recorded, newOutage(fmt.Sprint(i), from))
			} else if from.Before(stopped) {
				recorded = append(recorded, monitor.Event{ID: fmt.Sprint(i), Type: monitor.Down, At: from, VIP: "192.0.2.50", StartedAt: &from})
			}
			if to.After(restarted) {
				later = append(later, newOutage(fmt.Sprint(i, "b"), slices.MaxFunc([]time.Time{from, restarted}, time.Time.Compare)))
			}
		}
		ongoing, closing := monitor.EventsLeftOpen(recorded, stopped, restarted)
		events := slices.Concat(recorded, closing, ongoing, later)
		got := report.NewMonitorReport(monitor.BuildRecords(events, start, end), start, end).VIPs[0]
		const rounding = 0.001
		if up := got.WatchedSeconds - got.GoneSeconds; up > observedUp.Seconds()+rounding {
			t.Errorf("seed %d: %.3fs count as up, but only %s were observed to be up", seed, up, observedUp)
		}
		if down.Seconds() < got.GoneSeconds-rounding || down.Seconds() > got.GoneSeconds+got.UnobservedSeconds+rounding {
			t.Errorf("seed %d: the downtime of %s is outside %.3fs plus %.3fs unobserved", seed, down, got.GoneSeconds, got.UnobservedSeconds)
		}
	}
}

func overlap(from, to, otherFrom, otherTo time.Time) time.Duration {
	return max(0, min(to.Sub(from), otherTo.Sub(otherFrom), to.Sub(otherFrom), otherTo.Sub(from)))
}
