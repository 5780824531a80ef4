package observer

import (
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/vip"
)

func TestWasRequested(t *testing.T) {
	at := snap.TestTime
	for name, tt := range map[string]struct {
		release vip.Turn
		log     vip.Log
		want    bool
	}{
		"release for no reason": {},
		"lost session":          {release: vip.Turn{SessionLost: true}},
		"move by an agent":      {release: vip.Turn{Replaced: true}, log: vip.Log{AgentMoves: []vip.AgentMove{{At: at, VIP: snap.TestVIP}}}},
		"requested failover":    {release: vip.Turn{Replaced: true}, want: true},
	} {
		tt.release.VIP, tt.release.At = snap.TestVIP, at
		tt.log.Node, tt.log.Turns = "cp-1", []vip.Turn{tt.release}
		if got := wasRequested(snap.TestVIP, vip.Move{At: at, From: "cp-1", To: "cp-2"}, []vip.Log{tt.log}); got != tt.want {
			t.Errorf("%s: wasRequested = %t; want %t", name, got, tt.want)
		}
	}
}
