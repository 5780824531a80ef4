package web

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/internal/monitor/watch"
	"github.com/vipctl/vipctl/internal/testutil/golden"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/report"
)

// loadState returns the monitor's state for a saved snapshot.
func loadState(t *testing.T, snapshot, context string, reachability watch.Reachability) watch.State {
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
	results := a.Run(checks.All())
	problems := a.Problems(results)
	return watch.State{
		Context: context, VIPs: []watch.VIP{{Address: "10.5.0.50", Owner: a.VIPs[0].Owner, Reachability: reachability}},
		Assessment: a, PolledAt: time.Now(), Results: results, Problems: problems, MayReboot: mayReboot, Row: report.NewClusterStatus(context, a, problems),
	}
}

// newCrashEvent returns an outage that a crash caused, with the given age and duration.
func newCrashEvent(context string, ago time.Duration, seconds float64) monitor.Event {
	at := time.Now().Add(-ago)
	return monitor.Event{
		ID: at.String(), Type: monitor.Outage, At: at, Context: context, VIP: "10.5.0.50", StartedAt: &at,
		Seconds: &seconds, LowerSeconds: new(seconds - 0.25), UpperSeconds: new(seconds + 0.25),
		OldOwner: "cp-1", NewOwner: "cp-2", Cause: monitor.Crashed, Reason: "cp-1 crashed or lost power",
	}
}

func newTestSite(states []watch.State, events ...monitor.Event) *Site {
	return New(func() []watch.State { return states }, (&monitor.Digest{Events: events}).Summarize)
}

func get(t *testing.T, s *Site, path string) string {
	t.Helper()
	w := httptest.NewRecorder()
	s.ServeHTTP(w, httptest.NewRequest("GET", path, nil))
	if w.Code != 200 {
		t.Fatalf("GET %s = %d %s", path, w.Code, w.Body)
	}
	return w.Body.String()
}

func TestMetrics(t *testing.T) {
	prod := loadState(t, "healthy", "prod", watch.Up)
	prod.FastFailover, prod.FailoverSynced, prod.FailoverError = true, true, errors.New("etcd does not answer")
	s := newTestSite([]watch.State{prod, loadState(t, "power-off-owner", "lab", watch.Down), {Context: "new", Error: errors.New("nobody answers")}})
	s.RecordEvent(monitor.Event{Type: monitor.Watching, Context: "prod", VIP: "10.5.0.50"})
	s.RecordEvent(newCrashEvent("prod", time.Hour, 52))
	fastFailover := newCrashEvent("prod", time.Hour, 0.6)
	fastFailover.RevokedAfterSeconds = new(0.5)
	s.RecordEvent(fastFailover)
	byAgent := newCrashEvent("prod", time.Hour, 0.4)
	byAgent.MovedByAgentAfterSeconds = new(0.357)
	s.RecordEvent(byAgent)
	problems, err := testutil.CollectAndLint(s.metrics)
	if err != nil || len(problems) > 0 {
		t.Errorf("CollectAndLint = %v, %v; want no problems", problems, err)
	}
	text := get(t, s, "/metrics")
	for _, want := range []string{
		`vipctl_vip_answers{context="prod",vip="10.5.0.50"} 1`,
		`vipctl_vip_answers{context="lab",vip="10.5.0.50"} 0`,
		`vipctl_etcd_failures_tolerated{context="prod"} 1`,
		`vipctl_check_status{check="nodes-answer",context="lab"} 3`,
		`vipctl_node_service_healthy{context="prod",node="cp-1",service="etcd"} 1`,
		`vipctl_node_stage{context="prod",node="cp-1",stage="running"} 1`,
		`vipctl_etcd_db_quota_bytes{context="prod",node="cp-1"} 2.147483648e+09`,
		`vipctl_problem{check="nodes-answer",context="lab",node="` + loadState(t, "power-off-owner", "", "").Problems[0].Nodes[0] + `",severity="fail"} 1`,
		`vipctl_vip_moves_total{context="prod",vip="10.5.0.50"} 3`,
		`vipctl_fast_failovers_total{context="prod",vip="10.5.0.50"} 1`,
		`vipctl_fast_failover_ready{context="prod"} 0`,
		`vipctl_vip_outage_duration_seconds_bucket{context="prod",vip="10.5.0.50",le="45"} 2`,
		`vipctl_vip_outage_duration_seconds_bucket{context="prod",vip="10.5.0.50",le="60"} 3`,
		`vipctl_agent_failover_duration_seconds_count{context="prod",vip="10.5.0.50"} 1`,
		`vipctl_agent_failover_duration_seconds_sum{context="prod",vip="10.5.0.50"} 0.357`,
		`vipctl_look_failed{context="new"} 1`,
	} {
		if !strings.Contains(text, want+"\n") {
			t.Errorf("no %s in\n%s", want, text)
		}
	}
	if strings.Contains(text, `vipctl_last_look_timestamp_seconds{context="new"}`) {
		t.Error("a cluster without a successful poll has a last poll timestamp")
	}
}

func TestFailoverIsNotReadyUntilSynced(t *testing.T) {
	site := newTestSite([]watch.State{
		{Context: "starting", FastFailover: true},
		{Context: "synced", FastFailover: true, FailoverSynced: true},
	})
	text := get(t, site, "/metrics")
	for _, want := range []string{
		`vipctl_fast_failover_ready{context="starting"} 0`,
		`vipctl_fast_failover_ready{context="synced"} 1`,
	} {
		if !strings.Contains(text, want) {
			t.Errorf("no %s in\n%s", want, text)
		}
	}
}

// A reboot must not be allowed based on a poll that precedes a change.
func TestRebootNotAllowedWhileOutOfDate(t *testing.T) {
	changed := loadState(t, "healthy", "prod", watch.Up)
	const allowed = `vipctl_node_reboot_allowed{context="prod",node="cp-1"} `
	if text := get(t, newTestSite([]watch.State{changed}), "/metrics"); !strings.Contains(text, allowed+"1") {
		t.Errorf("no %s1 in\n%s", allowed, text)
	}
	changed.ChangedAt = changed.PolledAt.Add(time.Second)
	if text := get(t, newTestSite([]watch.State{changed}), "/metrics"); !strings.Contains(text, allowed+"0") {
		t.Errorf("no %s0 after a change in\n%s", allowed, text)
	}
}

func TestPage(t *testing.T) {
	healthy, down := loadState(t, "healthy", "prod", watch.Up), loadState(t, "power-off-owner", "lab", watch.Down)
	watched := monitor.Event{Type: monitor.Watching, At: time.Now().AddDate(0, 0, -9), Context: "prod", VIP: "10.5.0.50", NewOwner: "cp-1"}
	fastFailover := newCrashEvent("prod", time.Hour, 0.6)
	fastFailover.RevokedAfterSeconds = new(0.5)
	moving := healthy
	moving.VIPs = []watch.VIP{{Address: "10.5.0.50", Owner: "cp-1", Reachability: watch.Up, Since: time.Date(2026, 3, 3, 12, 0, 0, 0, time.Local)}}
	failoverEnabled, failoverBlocked := healthy, healthy
	failoverEnabled.FastFailover, failoverBlocked.FastFailover, failoverBlocked.FailoverError = true, true, errors.New("etcd does not answer")
	other, moved := healthy, down
	other.Context, other.Row.Context = "other", "other"
	moved.VIPs = []watch.VIP{{Address: "10.5.0.50", Owner: "cp-2", Reachability: watch.Up}}
	moved.ChangedAt, moved.Unreachable = moved.PolledAt.Add(time.Second), map[string]time.Time{"cp-1": moved.PolledAt}
	suspected := healthy
	suspected.VIPs = []watch.VIP{{Address: "10.5.0.50", Owner: "cp-1", Reachability: watch.Suspected, DownSince: time.Now().Add(-3 * time.Second)}}
	noVIP, unprobed := down, down
	noVIP.VIPs, unprobed.VIPs = nil, []watch.VIP{{Address: "10.5.0.50", Owner: "cp-2"}}
	tests := []struct {
		name   string
		states []watch.State
		events []monitor.Event
		want   []string
	}{
		{
			name:   "before the first poll",
			states: []watch.State{{Context: "prod"}},
			want:   []string{`<h1 class="none">`},
		},
		{
			name:   "healthy cluster",
			states: []watch.State{healthy},
			events: []monitor.Event{watched},
			want:   []string{`<h1 class="good">`, "100%"},
		},
		{
			name:   "owner reports when it acquired the VIP",
			states: []watch.State{moving},
			want:   []string{"cp-1 since 2026-03-03 12:00:00"},
		},
		{
			name:   "past outage",
			states: []watch.State{healthy},
			events: []monitor.Event{watched, newCrashEvent("prod", 26*time.Hour, 52.4)},
			want:   []string{"52.4s ±0.3s", "cp-1 → cp-2", "cp-1 crashed or lost power", "99.993%"},
		},
		{
			name:   "outage ended by fast failover",
			states: []watch.State{failoverEnabled},
			events: []monitor.Event{watched, fastFailover},
			want:   []string{"Fast failover", fastFailover.Explanation()},
		},
		{
			name:   "fast failover cannot act",
			states: []watch.State{failoverBlocked},
			want:   []string{`<h1 class="doubt">`, "etcd does not answer"},
		},
		{
			name:   "VIP is down",
			states: []watch.State{down},
			want:   []string{`<h1 class="bad">`, `10.5.0.50</strong> <span class="bad">`},
		},
		{
			name:   "suspected outage",
			states: []watch.State{suspected},
			want:   []string{`<h1 class="bad">`, `10.5.0.50</strong> <span class="bad">`},
		},
		{
			name:   "one of two clusters is down",
			states: []watch.State{healthy, down},
			want: []string{
				`<h1 class="bad">`,
				"1 of 2",
				`<a href="#lab">lab</a></td><td>10.5.0.50</td>`,
				"[nodes-answer]",
			},
		},
		{
			name:   "one of two clusters is unreachable",
			states: []watch.State{healthy, {Context: "far", Error: errors.New("no route to host")}},
			want:   []string{`<h1 class="bad">`, "1 of 2", "no route to host</td>"},
		},
		{name: "two healthy clusters", states: []watch.State{healthy, other}, want: []string{`<h1 class="good">`}},
		{
			name:   "cluster is unreachable",
			states: []watch.State{{Context: "far", Error: errors.New("no route to host")}},
			want:   []string{`<h1 class="bad">`, "no route to host"},
		},
		{name: "cluster has no VIP", states: []watch.State{noVIP}, want: []string{`<h1 class="doubt">`}},
		{
			name:   "VIP is not probed and a node is powered off",
			states: []watch.State{unprobed},
			want:   []string{`<h1 class="doubt">`, `10.5.0.50</strong> <span class="none">`},
		},
		{
			name:   "VIP has just moved",
			states: []watch.State{moved},
			want:   []string{`<h1 class="doubt">`, moved.RecheckMessage()},
		},
		{
			name:   "VIP is up but the poll failed",
			states: []watch.State{{Context: "prod", VIPs: healthy.VIPs, Error: errors.New("certificate <expired>")}},
			want:   []string{`<h1 class="doubt">`, "certificate &lt;expired&gt;"},
		},
	}
	var headlines strings.Builder
	for _, tt := range tests {
		fmt.Fprintf(&headlines, "%s\n  %s\n", tt.name, newTestSite(tt.states, tt.events...).newView(time.Now()).Headline)
		t.Run(tt.name, func(t *testing.T) {
			page := get(t, newTestSite(tt.states, tt.events...), "/")
			for _, want := range tt.want {
				if !strings.Contains(page, want) {
					t.Errorf("no %q on\n%s", want, page)
				}
			}
		})
	}
	golden.Compare(t, "testdata/headlines.txt", headlines.String())
	page := get(t, newTestSite([]watch.State{moved}), "/")
	for _, outdated := range []string{moved.Problems[0].What, "<li><strong>cp-"} {
		if strings.Contains(page, outdated) {
			t.Errorf("after a move the page still shows the earlier finding %q:\n%s", outdated, page)
		}
	}
}

func TestPageEscapesLogLines(t *testing.T) {
	state := loadState(t, "power-off-owner", "lab", watch.Down)
	state.Problems[0].LogLines = []checks.LogLine{{Nodes: []string{"cp-1"}, Log: "etcd", Line: "<b>bold</b>", Count: 1}}
	if page := get(t, newTestSite([]watch.State{state}), "/"); !strings.Contains(page, "etcd on cp-1 logged &#34;&lt;b&gt;bold") {
		t.Errorf("the log line is missing or not escaped:\n%s", page)
	}
}

func TestDayIsGoodOnlyIfVIPWasUp(t *testing.T) {
	noon := time.Date(2026, 3, 3, 12, 0, 0, 0, time.Local)
	watching := monitor.Event{Type: monitor.Watching, At: noon, VIP: "10.5.0.50", NewOwner: "cp-1"}
	unprobed := watching
	unprobed.Unprobed = true
	event := func(kind monitor.Type, seconds float64) monitor.Event {
		return monitor.Event{
			Type:         kind,
			At:           noon.Add(time.Hour),
			VIP:          "10.5.0.50",
			StartedAt:    new(noon.Add(time.Minute)),
			Seconds:      &seconds,
			LowerSeconds: &seconds,
			Lost:         5,
			Connections:  100,
		}
	}
	for _, tt := range []struct {
		name                  string
		events                []monitor.Event
		wantStatus, wantTitle string
	}{
		{name: "no outage", events: []monitor.Event{watching}, wantStatus: statusGood, wantTitle: "no downtime"},
		{
			name:       "short outage",
			events:     []monitor.Event{watching, event(monitor.Outage, 0.5)},
			wantStatus: statusGood,
			wantTitle:  "at least 0.5s",
		},
		{
			name:       "long outage",
			events:     []monitor.Event{watching, event(monitor.Outage, 52)},
			wantStatus: statusBad,
			wantTitle:  "at least 52s",
		},
		{
			name:       "lost connections",
			events:     []monitor.Event{watching, event(monitor.Losses, 60)},
			wantStatus: statusWarn,
			wantTitle:  "connections failed",
		},
		{
			name:       "VIP is not probed",
			events:     []monitor.Event{unprobed},
			wantStatus: statusNone,
			wantTitle:  "not probed",
		},
		{
			name:       "short outage of a VIP that is not probed",
			events:     []monitor.Event{unprobed, event(monitor.Outage, 0.5)},
			wantStatus: statusNone,
			wantTitle:  "not probed",
		},
		{
			name:       "long outage of a VIP that is not probed",
			events:     []monitor.Event{unprobed, event(monitor.Outage, 52)},
			wantStatus: statusBad,
			wantTitle:  "at least 52s",
		},
	} {
		summaries, _ := (&monitor.Digest{Events: tt.events}).Summarize(noon.Add(2 * time.Hour))
		got := summarizeDay(summaries[0].Days["2026-03-03"], "2026-03-03")
		if got.Status != tt.wantStatus {
			t.Errorf("%s: status = %s; want %s", tt.name, got.Status, tt.wantStatus)
		}
		if !strings.HasPrefix(got.Title, "2026-03-03") || !strings.HasSuffix(got.Title, tt.wantTitle) {
			t.Errorf("%s: title = %q; want the date and %q", tt.name, got.Title, tt.wantTitle)
		}
		if v := newVIPView(watch.VIP{}, summaries[0], noon); v.Availability == "unknown" {
			t.Error("the page shows the availability as unknown")
		}
	}
}
