package drillenv

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/outage"
)

func TestAwaitAgent(t *testing.T) {
	for _, tt := range []struct {
		startsAfter  time.Duration
		want         bool
		wantMessages int
	}{
		{want: true},
		{startsAfter: 8 * time.Second, want: true, wantMessages: 1},
		{startsAfter: 142 * time.Second, wantMessages: 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			start, messages := time.Now(), 0
			collect := func(context.Context) (*checks.Assessment, error) {
				return checks.Assess(snap.Healthy(3, snap.SetAgentsRunning(time.Since(start) >= tt.startsAfter, true, true))), nil
			}
			got := awaitAgent(t.Context(), &snap.Healthy(3).Nodes[0], collect, func(string) { messages++ })
			if got != tt.want || messages != tt.wantMessages {
				t.Errorf("start after %s: %t with %d messages; want %t with %d", tt.startsAfter, got, messages, tt.want, tt.wantMessages)
			}
		})
	}
}

func TestFindLeaderWithoutAgent(t *testing.T) {
	hard, _ := chaos.ModeNamed("hard")
	for name, tt := range map[string]struct {
		agents       []bool
		downtime     time.Duration
		leader, want string
	}{
		"the leader has none":      {agents: []bool{true, false, true}, downtime: time.Minute, leader: "cp-2", want: "cp-2"},
		"the next leader has none": {agents: []bool{true, true, false}, downtime: time.Minute, leader: "cp-1", want: "cp-3"},
		"a follower has none":      {agents: []bool{true, true, false}, downtime: time.Minute, leader: "cp-2"},
		"no node has one":          {agents: []bool{false, false, false}, downtime: time.Minute, leader: "cp-2"},
		"a monitor moved the VIP":  {agents: []bool{true, false, true}, downtime: time.Second, leader: "cp-2"},
	} {
		down := outage.Measurement{State: outage.Closed, Outage: outage.Window{Lower: tt.downtime, Upper: tt.downtime}}
		out := chaos.Outcome{
			Mode: hard, Target: "cp-1", Leader: tt.leader,
			Probes: []chaos.Probe{{Measurement: down}}, Moments: []chaos.Moment{{What: chaos.LeadsEtcd, Node: "cp-3"}},
		}
		if got := findLeaderWithoutAgent(snap.Healthy(3, snap.SetAgentsRunning(tt.agents...)), out); got != tt.want {
			t.Errorf("%s: node = %q; want %q", name, got, tt.want)
		}
	}
}
