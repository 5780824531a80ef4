//go:build linux && slow

package main

import (
	"cmp"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/report"
)

// rounds is how often the tests below do each drill.
func rounds(updating int) int {
	if *update {
		return updating
	}
	return 1
}

// TestEveryMode does every mode, in two labs at once, which load this machine: seventy drills with
// -update. Each true outage must lie within the bounds that are printed.
func TestEveryMode(t *testing.T) {
	for n := range 2 {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			t.Parallel()
			lab := newLab(t, "--lease-ttl", "5s")
			for _, mode := range chaos.ModeNames() {
				lab.passes(rounds(5), append(quick, "--mode", mode))
			}
		})
	}
}

// passes does drills until so many have passed. Each is held to the truth. What this machine was
// too busy to measure is done again.
func (l *testLab) passes(rounds int, drill []string) (passed []report.Drill) {
	l.t.Helper()
	for tries := 0; len(passed) < rounds && tries < 5*rounds; tries++ {
		l.untilSound()
		r := l.on(append(drill, "--rounds", fmt.Sprint(rounds-len(passed)))...)
		var doc report.DrillReport
		r.decode(l.t, &doc)
		l.holdsToTruth(doc)
		for _, d := range doc.Drills {
			switch d.Result {
			case chaos.ResultPass:
				passed = append(passed, d)
			case chaos.ResultRefused, chaos.ResultInconclusive:
				l.t.Logf("%s: %s: %s", d.Mode, d.Result, d.Error)
			default:
				l.t.Errorf("%s\n%s", d.Result, r)
			}
		}
	}
	if len(passed) < rounds {
		l.t.Fatalf("%d of %d drills passed: %v", len(passed), rounds, drill)
	}
	return passed
}

// measured are the drills of docs/measurements.md, those that take long first.
var measured = []struct {
	mode, leader string
	rounds       int
}{
	{"hard", chaos.LeaderOwner, 10}, {"hard", chaos.LeaderOther, 10}, {"force", chaos.LeaderOwner, 10}, {"force", chaos.LeaderOther, 10},
	{"graceful", chaos.LeaderOwner, 10}, {"graceful", chaos.LeaderOther, 10}, {"soft", chaos.LeaderOwner, 10}, {"soft", chaos.LeaderOther, 10},
	{"powercycle", "any", 3}, {"shutdown", "any", 3}, {"forfeit", "any", 3},
}

// TestFailoverTimes does drills with the lease that Talos has. docs/measurements.md has the table.
func TestFailoverTimes(t *testing.T) {
	var mu sync.Mutex
	rows := make([]string, len(measured))
	t.Run("drills", func(t *testing.T) {
		for i, m := range measured {
			t.Run(m.mode+" "+m.leader, func(t *testing.T) {
				t.Parallel()
				drill := []string{"failover-test", "--yes", "-o", "json", "--mode", m.mode, "--leader", m.leader}
				if m.mode != "hard" && m.mode != "force" { // which leave nothing in the election
					drill = append(drill, "--cooldown", "1s")
				}
				row := rowOf(m.leader, newLab(t, "--lease-ttl", "60s").passes(rounds(m.rounds), drill))
				mu.Lock()
				defer mu.Unlock()
				rows[i] = row
			})
		}
	})
	if *update && !t.Failed() {
		writeTable(t, "../../docs/measurements.md", "|---|---|---|---|---|---|\n", strings.Join(rows, ""))
	}
}

// length is that of an outage, or what it lasted at most where no probe saw it.
type length struct {
	seconds float64
	unseen  bool
}

func (l length) String() string {
	if l.unseen {
		return fmt.Sprintf("< %.2f", math.Ceil(l.seconds*100)/100)
	}
	return fmt.Sprintf("%.2f", l.seconds)
}

func lengthOf(o *report.Outage) length {
	if *o.Seconds == 0 {
		return length{*o.UpperSeconds, true}
	}
	return length{*o.Seconds, false}
}

// median is the one in the middle, the greater of two.
func median(all []length) string {
	if len(all) == 0 {
		return "-"
	}
	sorted := slices.SortedFunc(slices.Values(all), func(a, b length) int { return cmp.Compare(a.seconds, b.seconds) })
	return sorted[len(sorted)/2].String() + "s"
}

// rowOf sums up drills of one mode.
func rowOf(leader string, drills []report.Drill) string {
	var all, open []length
	lower, upper := math.Inf(1), 0.0
	for _, d := range drills {
		lower, upper = min(lower, d.Predicted.LowerSeconds), max(upper, d.Predicted.UpperSeconds)
		all = append(all, lengthOf(d.Outage))
		for _, p := range d.Probes {
			if p.Name == chaos.Reused && p.Outage != nil && p.Outage.Seconds != nil {
				open = append(open, lengthOf(p.Outage))
			}
		}
	}
	role := cmp.Or(map[string]string{chaos.LeaderOwner: "leads", chaos.LeaderOther: "follows"}[leader], "either")
	expected := fmt.Sprintf("%.0f-%.0fs", lower, upper)
	if lower == 0 {
		expected = fmt.Sprintf("under %.0fs", upper)
	}
	if upper == 0 {
		expected = "no time"
	}
	bySeconds := func(a, b length) int { return cmp.Compare(a.seconds, b.seconds) }
	return fmt.Sprintf("| %s | %s | %s | %s | %s, %s | %s |\n", drills[0].Mode, role, expected, median(all),
		slices.MinFunc(all, bySeconds), slices.MaxFunc(all, bySeconds), median(open))
}

// writeTable puts rows in the place of those that follow a rule of a document.
func writeTable(t *testing.T, path, rule, rows string) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	head, rest, found := strings.Cut(string(text), rule)
	if !found {
		t.Fatalf("%s has no table with the rule %s", path, rule)
	}
	for strings.HasPrefix(rest, "|") {
		_, rest, _ = strings.Cut(rest, "\n")
	}
	if err := os.WriteFile(path, []byte(head+rule+rows+rest), 0o644); err != nil {
		t.Fatal(err)
	}
}
