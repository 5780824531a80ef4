package observer

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/vip"
)

func TestRecentMovesIgnoresInterfaceChange(t *testing.T) {
	addr, now := netip.MustParseAddr("10.5.0.50"), time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	since, released := now.Add(-3*time.Hour), now.Add(-time.Minute)
	acquired := released.Add(40 * time.Millisecond)
	logs := []vip.Log{
		{Node: "cp-1", Since: since, Turns: []vip.Turn{
			{VIP: addr, Link: "eth0", At: now.Add(-2 * time.Hour), Took: true},
			{VIP: addr, Link: "eth0", At: released},
			{VIP: addr, Link: "eth1", At: released.Add(10 * time.Millisecond), Took: true},
			{VIP: addr, Link: "eth1", At: released.Add(30 * time.Millisecond)},
		}},
		{Node: "cp-2", Since: since, Turns: []vip.Turn{{VIP: addr, Link: "eth0", At: acquired, Took: true}}},
	}
	if got := recentMoves(addr, logs, now); !slices.Equal(got, []time.Time{acquired}) {
		t.Errorf("the VIP moved at %v; want only %v", got, acquired)
	}
}
