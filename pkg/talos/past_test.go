package talos

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestParsePastEvents(t *testing.T) {
	at := func(second int) time.Time { return time.Date(2026, 12, 23, 3, 12, second, 0, time.UTC) }
	line := func(second int, msg, more string) string {
		return fmt.Sprintf("{\"level\":\"info\",\"ts\":%q,\"msg\":%q%s}\n", at(second).Format(time.RFC3339Nano), msg, more)
	}
	const peer = `,"remote-peer-id":"32c10803f765c91"`
	const diskFull = `{"level":"fatal","ts":"2026-12-23T03:12:00Z",` +
		`"msg":"failed to save Raft hard state and entries","error":"write 0.wal: no space left on device"}` + "\n"
	for _, tt := range []struct {
		name, log string
		want      []cluster.Event
	}{
		{
			name: "a normal startup",
			log: line(0, "starting an etcd server", "") +
				line(1, "raft.node: c3d3020cf75b8728 elected leader 32c10803f765c91 at term 2", ""),
			want: nil,
		},
		{
			name: "a member was unreachable",
			log: line(1, "prober detected unhealthy status", peer) +
				line(1, "apply request took too long", "") +
				line(11, "prober detected unhealthy status", peer),
			want: []cluster.Event{{What: cluster.PeerLost, From: at(1), To: at(11), Of: "032c10803f765c91"}},
		},
		{
			name: "the certificate of a member had expired",
			log: line(1, "prober detected unhealthy status", peer+`,"error":"EOF"`) +
				line(6, "prober detected unhealthy status", peer+`,"error":"tls: expired certificate"`),
			want: []cluster.Event{
				{
					What: cluster.PeerLost,
					From: at(1),
					To:   at(6),
					Of:   "032c10803f765c91",
					Why:  "tls: expired certificate",
				},
			},
		},
		{
			name: "the database reached its quota",
			log:  line(1, "message exceeded backend quota; raising alarm", ""),
			want: []cluster.Event{{What: cluster.SpaceAlarm, From: at(1), To: at(1)}},
		},
		{
			name: "there was no leader",
			log: line(1, "raft.node: c3d3020cf75b8728 lost leader 32c10803f765c91 at term 2", "") +
				line(30, "raft.node: c3d3020cf75b8728 elected leader c3d3020cf75b8728 at term 3", ""),
			want: []cluster.Event{{What: cluster.LeaderLost, From: at(1), To: at(30), Of: "032c10803f765c91"}},
		},
		{
			name: "streams were reset twice while members joined",
			log: line(1, "lost TCP streaming connection with remote peer", peer) +
				line(1, "established TCP streaming connection with remote peer", peer) +
				line(30, "lost TCP streaming connection with remote peer", peer) +
				line(30, "established TCP streaming connection with remote peer", peer),
			want: nil,
		},
		{
			name: "a new member was probed before it started",
			log: line(1, "starting remote peer", peer) +
				line(6, "prober detected unhealthy status", peer) +
				line(11, "prober detected unhealthy status", peer),
			want: nil,
		},
		{
			name: "a member was disconnected after it had joined",
			log: line(1, "starting remote peer", peer) +
				line(2, "peer became active", peer) +
				line(10, "lost TCP streaming connection with remote peer", peer) +
				line(25, "peer became active", peer),
			want: []cluster.Event{{What: cluster.PeerLost, From: at(10), To: at(25), Of: "032c10803f765c91"}},
		},
		{
			name: "the leadership was transferred, and later lost",
			log: line(1, "c3d3020cf75b8728 [term 2] received MsgTimeoutNow from 32c10803f765c91 "+
				"and starts an election to get leadership.", "") +
				line(1, "raft.node: c3d3020cf75b8728 lost leader 32c10803f765c91 at term 3", "") +
				line(1, "raft.node: c3d3020cf75b8728 elected leader c3d3020cf75b8728 at term 3", "") +
				line(20, "raft.node: c3d3020cf75b8728 changed leader from c3d3020cf75b8728 to 32c10803f765c91 at term 4", ""),
			want: []cluster.Event{
				{What: cluster.LeaderLost, From: at(1), To: at(1), Of: "032c10803f765c91", Transferred: true},
				{What: cluster.LeaderLost, From: at(20), To: at(20), Of: "c3d3020cf75b8728"},
			},
		},
		{
			name: "the leader was lost and no new leader is elected yet",
			log:  line(1, "raft.node: c3d3020cf75b8728 lost leader 32c10803f765c91 at term 2", ""),
			want: nil,
		},
		{
			name: "etcd exited because the disk was full",
			log:  diskFull + line(5, "starting an etcd server", ""),
			want: []cluster.Event{
				{
					What: cluster.EtcdEnded,
					From: at(5),
					To:   at(5),
					Of:   "failed to save Raft hard state and entries: write 0.wal: no space left on device",
				},
			},
		},
	} {
		if diff := cmp.Diff(tt.want, parsePastEvents([]byte(tt.log))); diff != "" {
			t.Errorf("%s: events (-want +got):\n%s", tt.name, diff)
		}
	}
}
