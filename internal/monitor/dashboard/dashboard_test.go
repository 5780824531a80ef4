package dashboard

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/charmbracelet/lipgloss"
	"github.com/charmbracelet/x/ansi"
	"github.com/muesli/termenv"

	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/internal/monitor/watch"
	"github.com/vipctl/vipctl/internal/testutil/golden"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/collect"
	"github.com/vipctl/vipctl/pkg/report"
)

// loadState returns the state of a watch that polled a saved snapshot one minute before the returned time.
func loadState(t testing.TB, snapshot, context string, vip watch.VIP) (watch.State, time.Time) {
	t.Helper()
	data, err := os.ReadFile("../../../pkg/checks/testdata/snapshots/" + snapshot + ".json")
	if err != nil {
		t.Fatal(err)
	}
	var snap cluster.Snapshot
	if err := json.Unmarshal(data, &snap); err != nil {
		t.Fatal(err)
	}
	a := checks.Assess(&snap)
	mayReboot, err := a.InOrder(checks.Reboot)
	if err != nil {
		t.Fatal(err)
	}
	vip.Address = "10.5.0.50"
	if vip.Reachability != watch.Down {
		vip.Owner = a.VIPs[0].Owner
	}
	results := a.Run(checks.All())
	problems := a.Problems(results)
	return watch.State{
		Context: context, VIPs: []watch.VIP{vip}, Assessment: a, PolledAt: snap.TakenAt,
		Results: results, Problems: problems, MayReboot: mayReboot, Row: report.NewClusterStatus(context, a, problems),
	}, snap.TakenAt.Add(time.Minute)
}

func newTestModel(width, height int, states []watch.State, events ...monitor.Event) *model {
	plain := lipgloss.NewRenderer(io.Discard)
	plain.SetColorProfile(termenv.Ascii)
	source := Source{Clusters: func() []watch.State { return states }, Events: func() []monitor.Event { return events }}
	source.IsLocked = func(*cluster.Snapshot) bool { return false }
	source.DrillDowntime = func(string, time.Time) string { return "" }
	return &model{Source: source, paint: painter{plain}, width: width, height: height, drillDowntimes: map[string]string{}}
}

// TestScreens compares the screen in each state with a golden file.
func TestScreens(t *testing.T) {
	healthy, now := loadState(t, "healthy", "prod", watch.VIP{Reachability: watch.Up})
	healthy.VIPs[0].Since = now.Add(-13 * time.Second)
	off, offNow := loadState(t, "power-off-owner", "prod", watch.VIP{Reachability: watch.Up})
	down := healthy
	down.VIPs = []watch.VIP{{Address: "10.5.0.50", Reachability: watch.Down, DownSince: now.Add(-7 * time.Second)}}
	down.ChangedAt, down.Unreachable = now.Add(-7*time.Second), map[string]time.Time{healthy.VIPs[0].Owner: now.Add(-7 * time.Second)}
	unreachable := watch.State{
		Context: "far",
		Error: &collect.NoNodeAvailableError{
			Causes:   []string{"10.7.0.2: no route to host"},
			Reasons:  []cluster.Reason{cluster.Silent},
			Failures: []collect.Failure{{Target: "10.7.0.2", Detail: "no route to host"}},
		},
	}
	down.Context, down.Row.Context = "gone", "gone"
	watching := monitor.Event{Type: monitor.Watching, At: now.Add(-9 * time.Minute), Context: "prod", VIP: "10.5.0.50", NewOwner: healthy.VIPs[0].Owner}
	gap := monitor.Event{
		Type:      monitor.Gap,
		At:        now.Add(-3 * time.Minute),
		StartedAt: new(now.Add(-6 * time.Minute)),
		Seconds:   new(180.0),
		Reason:    "no monitor was running",
	}
	lost := monitor.Event{
		ID:          "lost",
		Type:        monitor.Losses,
		At:          now.Add(-4 * time.Minute),
		Context:     "prod",
		VIP:         "10.5.0.50",
		StartedAt:   new(now.Add(-5 * time.Minute)),
		Seconds:     new(60.0),
		Lost:        3,
		Connections: 60,
		Reason:      "part of the network path may be faulty or overloaded",
	}
	tests := []struct {
		name          string
		width, height int
		now           time.Time
		states        []watch.State
		events        []monitor.Event
	}{
		{
			name:   "healthy cluster",
			width:  80,
			height: 24,
			now:    now,
			states: []watch.State{healthy},
			events: []monitor.Event{watching},
		},
		{name: "owner has just lost power", width: 80, height: 24, now: now, states: []watch.State{down}},
		{
			name:   "VIP has recovered and a node is powered off",
			width:  80,
			height: 24,
			now:    offNow,
			states: []watch.State{off},
		},
		{
			name:   "powered-off node in a small window",
			width:  60,
			height: 12,
			now:    offNow,
			states: []watch.State{off},
		},
		{name: "before the first poll", width: 80, height: 24, now: now, states: []watch.State{{Context: "prod"}}},
		{
			name:   "monitoring gap",
			width:  80,
			height: 24,
			now:    now,
			states: []watch.State{healthy},
			events: []monitor.Event{watching, gap},
		},
		{
			name:   "some connections were lost",
			width:  80,
			height: 24,
			now:    now,
			states: []watch.State{healthy},
			events: []monitor.Event{watching, lost},
		},
		{
			name:   "several clusters",
			width:  80,
			height: 24,
			now:    now,
			states: []watch.State{healthy, down, unreachable},
		},
	}
	var all strings.Builder
	for _, tt := range tests {
		drawn := newTestModel(tt.width, tt.height, tt.states, tt.events...).render(tt.now)
		all.WriteString("# " + tt.name + "\n" + drawn + "\n\n")
		lines := strings.Split(drawn, "\n")
		if len(lines) > tt.height {
			t.Errorf("%s: %d lines; want at most %d", tt.name, len(lines), tt.height)
		}
		for _, line := range lines {
			if ansi.StringWidth(line) > tt.width {
				t.Errorf("%s: %q is wider than %d", tt.name, line, tt.width)
			}
		}
	}
	withHelp := newTestModel(80, 24, []watch.State{healthy})
	withHelp.handleKey("?")
	all.WriteString("# help\n" + withHelp.render(now) + "\n")
	golden.Compare(t, "testdata/screens.txt", all.String())
}

// The timeline must not show a VIP as up if it was not probed.
func TestTimelineOfUnprobedVIP(t *testing.T) {
	now := time.Now()
	watching := monitor.Event{Type: monitor.Watching, At: now.Add(-time.Hour), VIP: "10.5.0.50", Unprobed: true}
	record := monitor.BuildRecords([]monitor.Event{watching}, now.Add(-time.Hour), now)[0]
	if timeline := newTestModel(80, 24, nil).renderTimeline(watch.VIP{}, record, now); strings.Contains(timeline, "█") {
		t.Errorf("timeline = %q; want it empty", timeline)
	}
}

func TestNodeNamesAreNotWrapped(t *testing.T) {
	for width := 26; width < 60; width++ {
		lines := alignColumns([][]string{{"NODE", "SAFE TO REBOOT"}, {"cp-2", "unknown: cannot tell whether etcd on cp-1 is reliable"}}, width)
		if !strings.Contains(strings.Join(lines, "\n"), "cp-1") {
			t.Errorf("at a width of %d the lines are %q", width, lines)
		}
	}
}

func TestRebootSafetyUnknownAfterFailedPoll(t *testing.T) {
	healthy, now := loadState(t, "healthy", "prod", watch.VIP{Reachability: watch.Up})
	healthy.Error = errors.New("no Talos node answers")
	if screen := newTestModel(80, 24, []watch.State{healthy}).render(now); strings.Contains(screen, "yes") {
		t.Errorf("a node is shown as safe to reboot although the poll failed:\n%s", screen)
	}
}

// TestKeys opens the second of three clusters and goes back.
func TestKeys(t *testing.T) {
	a, now := loadState(t, "healthy", "a", watch.VIP{Reachability: watch.Up})
	b, c := a, a
	b.Context, b.Row.Context, c.Context, c.Row.Context = "b", "b", "c", "c"
	m := newTestModel(80, 24, []watch.State{c, b, a})
	for _, step := range []struct{ key, want string }{
		{key: "down", want: "> b"},
		{key: "enter", want: "b   "},
		{key: "esc", want: "> b"},
		{key: "end", want: "> c"},
		{key: "down", want: "> c"},
		{key: "up", want: "> b"},
		{key: "home", want: "> a"},
	} {
		m.handleKey(step.key)
		if got := m.render(now); !strings.Contains("\n"+got, "\n"+step.want) && !strings.Contains(got, step.want) {
			t.Errorf("after %s no line begins with %q:\n%s", step.key, step.want, got)
		}
	}
	if m.handleKey("q") == nil || m.handleKey("ctrl+c") == nil {
		t.Error("q or Ctrl-C does not quit")
	}
}

func TestHelpFitsAndClosesOnEsc(t *testing.T) {
	a, now := loadState(t, "healthy", "a", watch.VIP{Reachability: watch.Up})
	b := a
	b.Context, b.Row.Context = "b", "b"
	m := newTestModel(80, 24, []watch.State{a, b})
	m.handleKey("enter")
	before := m.render(now)
	m.handleKey("?")
	if got := m.render(now); !strings.Contains(got, help) {
		t.Errorf("the help is missing or truncated:\n%s", got)
	}
	m.handleKey("esc")
	if got := m.render(now); got != before {
		t.Errorf("after Esc the screen is\n%s\nwant the open cluster:\n%s", got, before)
	}
}

// BenchmarkDraw renders a hundred clusters.
func BenchmarkDraw(b *testing.B) {
	one, now := loadState(b, "power-off-owner", "", watch.VIP{Reachability: watch.Up})
	states := make([]watch.State, 100)
	for i := range states {
		states[i] = one
		states[i].Row.Context = fmt.Sprint("cluster-", i)
	}
	m := newTestModel(200, 50, states)
	for b.Loop() {
		m.render(now)
	}
}

func TestNamesCannotForgeLines(t *testing.T) {
	state, now := loadState(t, "healthy", "prod\nforged", watch.VIP{Reachability: watch.Up})
	state.VIPs[0].Owner = "cp-3\nforged"
	screen := newTestModel(120, 24, []watch.State{state}).render(now)
	if strings.Count(screen, `\nforged`) != 2 {
		t.Errorf("the context and the owner are not on one line each:\n%s", screen)
	}
}

func TestEventListShowsTheOutageOfACauseUpdate(t *testing.T) {
	state, now := loadState(t, "healthy", "lab", watch.VIP{Reachability: watch.Up})
	update := monitor.Event{
		Type: monitor.CauseUpdate, ID: "1", Context: "lab", VIP: "10.5.0.50", At: now, StartedAt: &now,
		Seconds: new(7.0), LowerSeconds: new(7.0), UpperSeconds: new(7.0), OldOwner: "cp-1", NewOwner: "cp-2",
	}
	screen := strings.Join(newTestModel(80, 40, nil, update).renderCluster(state, now), "\n")
	if !strings.Contains(screen, "was down for 7s and moved to cp-2") {
		t.Errorf("the event list lacks the downtime and the new owner:\n%s", screen)
	}
}
