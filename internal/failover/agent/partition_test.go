package agent

import (
	"testing"
	"time"
)

// cp-2 loses contact with all other nodes and then reconnects.
func TestDetectsEndOfPartition(t *testing.T) {
	for _, tt := range []struct {
		name    string
		alone   time.Duration // 0 if it never was
		hasEtcd bool
		want    bool // whether its etcd must connect to cp-1 again
	}{
		{"it was cut off", time.Second, false, true},
		{"its etcd answers again", time.Second, true, false},
		{"for a moment", 100 * ms, false, false},
		{"it was not cut off, and its etcd does not answer", 0, false, false},
	} {
		a := newLeaderAgent(t)
		a.hasEtcd = tt.hasEtcd
		now := a.clock.Now()
		if tt.alone > 0 {
			a.detectPartitionEnd(now, true)
		}
		if got := a.detectPartitionEnd(now+tt.alone, false); got[a.nodes[1].addr.Addr()] != tt.want || got[a.nodes[2].addr.Addr()] {
			t.Errorf("%s: it closes connections to %v; want those to cp-1: %t, and none to itself", tt.name, got, tt.want)
		}
	}
}
