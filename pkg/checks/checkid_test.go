package checks

import (
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestRunAcceptsRenamedAndUnknownIDs(t *testing.T) {
	const former = "etcd-no-learner-or-alarm"
	alarm := snap.EditNode(1, func(n *cluster.Node) { n.Alarms = cluster.Got([]cluster.Alarm{{Alarm: cluster.AlarmNoSpace}}) })
	for _, tt := range []struct {
		id                string
		snapshot          *cluster.Snapshot
		want, wantVerdict Status
	}{
		{id: former, snapshot: snap.Healthy(3), want: Pass, wantVerdict: Pass},
		{id: former, snapshot: snap.Healthy(3, alarm), want: Fail, wantVerdict: Fail},
		{id: "no-such-check", snapshot: snap.Healthy(3), want: Unknown, wantVerdict: Warn},
	} {
		a := Assess(tt.snapshot)
		results := a.Run([]Check{All()[0], {ID: tt.id}})
		if got := results[len(results)-1]; got.ID != tt.id || got.Status != tt.want {
			t.Errorf("the last result is %s: %s; want %s: %s", got.ID, got.Status, tt.id, tt.want)
		}
		if got := Verdict(results, a.Problems(results)); got != tt.wantVerdict {
			t.Errorf("%s: verdict = %s; want %s", tt.id, got, tt.wantVerdict)
		}
	}
}
