//go:build linux

package etcd

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/server/v3/lease"
	"go.etcd.io/etcd/server/v3/storage/mvcc"
	"google.golang.org/grpc"

	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// electionPrefix begins the keys of every VIP's candidates (Talos v1.13.9
// network/operator/vip.go).
const electionPrefix = "talos:v1:vip:election:"

// leaseInterval is how often the leader checks leases that have less than a second left.
const leaseInterval = 200 * time.Millisecond

// electionRecorder records the events of elections that a member notices: changes of the candidates' keys and,
// while the member is the leader, leases that expire.
//
// Etcd does not report why it revoked a lease: because a client asked for it, or because the lease expired. So
// the leader keeps track of whether each lease has less than a second left.
type electionRecorder struct {
	truth  truth.Recorder
	server *etcdserver.EtcdServer

	mu         sync.Mutex           // guards what follows
	candidates map[string]candidate // by key
	leases     map[int64]*leaseTime // of candidates, by ID
}

type candidate struct {
	hostname string
	lease    int64
}

// leaseTime is the state of a lease when the leader last checked it.
type leaseTime struct {
	ending bool      // less than a second was left
	next   time.Time // when to check again
}

// recordElections records events until ctx ends. Before the caller closes the server, it must call stop, which
// waits until the recording has ended.
func recordElections(ctx context.Context, server *etcdserver.EtcdServer, rec truth.Recorder) (stop func(), err error) {
	r := &electionRecorder{truth: rec, server: server, candidates: map[string]candidate{}, leases: map[int64]*leaseTime{}}
	end := []byte(clientv3.GetPrefixRangeEnd(electionPrefix))
	stream := server.KV().NewWatchStream()
	_, err = stream.Watch(ctx, clientv3.AutoWatchID, []byte(electionPrefix), end, 0)
	if err == nil {
		var known *mvcc.RangeResult
		if known, err = server.KV().Range(ctx, []byte(electionPrefix), end, mvcc.RangeOptions{}); err == nil {
			for _, kv := range known.KVs {
				r.update(kv)
			}
		}
	}
	if err != nil {
		stream.Close()
		return nil, fmt.Errorf("failed to read the VIP elections: %w", err)
	}
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { r.followKeys(ctx, stream) })
	wg.Go(func() { r.followLeases(ctx) }) // separate from the keys, because checking leases would delay their times
	wg.Go(func() { r.followLeader(ctx) })
	return func() { cancel(); wg.Wait(); stream.Close() }, nil
}

func (r *electionRecorder) leads() bool { return r.server.Leader() == r.server.MemberID() }

// followLeader records each time that the member becomes the leader. A new leader gives every lease its full
// time again, which delays a failover.
func (r *electionRecorder) followLeader(ctx context.Context) {
	for led := false; ; {
		changed := r.server.LeaderChangedNotify()
		leads := r.leads()
		if leads && !led {
			r.truth.Record(truth.Event{Kind: truth.LeaderElected})
		}
		led = leads
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}

// followKeys records changes of the candidates' keys. Every member does so, and the truth log keeps only the
// first of identical events. So no change is missed when the leader changes.
func (r *electionRecorder) followKeys(ctx context.Context, stream mvcc.WatchStream) {
	for {
		select {
		case <-ctx.Done():
			return
		case response := <-stream.Chan():
			at := truth.Now()
			for _, e := range response.Events {
				kind, c := truth.KeyWritten, r.update(e.Kv)
				if e.Type == mvccpb.DELETE {
					kind = truth.KeyDeleted
					r.checkLease(ctx, at, c.lease)
				}
				r.truth.Record(truth.Event{
					At: at, Kind: kind, Detail: fmt.Sprintf("%s (%s)", e.Kv.Key, c.hostname),
					Once: fmt.Sprintf("%s %d %s", kind, e.Kv.ModRevision, e.Kv.Key),
				})
			}
		}
	}
}

// update records that a candidate's key was written or deleted, and returns the candidate. Its lease can exist
// for longer than the key.
func (r *electionRecorder) update(kv *mvccpb.KeyValue) candidate {
	r.mu.Lock()
	defer r.mu.Unlock()
	key := string(kv.Key)
	if kv.CreateRevision == 0 { // deleted
		c := r.candidates[key]
		delete(r.candidates, key)
		return c
	}
	c := candidate{string(kv.Value), kv.Lease}
	r.candidates[key] = c
	if c.lease != 0 && r.leases[c.lease] == nil {
		r.leases[c.lease] = &leaseTime{}
	}
	return c
}

// followLeases checks the candidates' leases while the member leads.
func (r *electionRecorder) followLeases(ctx context.Context) {
	ticker := time.NewTicker(leaseInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		for _, id := range r.dueLeases() {
			r.checkLease(ctx, truth.Now(), id)
		}
	}
}

// dueLeases returns the leases that the leader must check now. If the member is not the leader, it resets what
// is known of them, because the next leader renews all leases.
func (r *electionRecorder) dueLeases() (ids []int64) {
	leads := r.leads()
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, l := range r.leases {
		if !leads {
			*l = leaseTime{}
		} else if !time.Now().Before(l.next) {
			ids = append(ids, id)
		}
	}
	return ids
}

// checkLease checks a lease if the member is the leader. If the lease no longer exists and had no time left
// before, it records that the lease expired.
func (r *electionRecorder) checkLease(ctx context.Context, at time.Duration, id int64) {
	if !r.leads() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	left, err := r.server.LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: id})
	r.mu.Lock()
	defer r.mu.Unlock()
	l := r.leases[id]
	switch {
	case l == nil:
	case errors.Is(err, lease.ErrLeaseNotFound):
		delete(r.leases, id)
		if l.ending {
			name := fmt.Sprintf("%x", id)
			r.truth.Record(truth.Event{At: at, Kind: truth.LeaseExpired, Detail: name, Once: string(truth.LeaseExpired) + " " + name})
		}
	case err == nil:
		l.ending = left.TTL <= 0 // without the fraction of the last second
		l.next = time.Now().Add(time.Duration(left.TTL)*time.Second - leaseInterval)
	}
}

// recordKeepAlives records the keep-alives of the member's own clients when it answers them.
func recordKeepAlives(rec truth.Recorder) grpc.ServerOption {
	return grpc.ChainStreamInterceptor(func(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
		if info.FullMethod == "/etcdserverpb.Lease/LeaseKeepAlive" {
			stream = keepAliveStream{stream, rec}
		}
		return handler(srv, stream)
	})
}

type keepAliveStream struct {
	grpc.ServerStream
	truth truth.Recorder
}

// SendMsg sends a reply.
func (s keepAliveStream) SendMsg(m any) error {
	if r, ok := m.(*pb.LeaseKeepAliveResponse); ok && r.TTL > 0 { // 0: the lease does not exist
		s.truth.Record(truth.Event{Kind: truth.LeaseKeptAlive, Detail: fmt.Sprintf("%x", r.ID)})
	}
	return s.ServerStream.SendMsg(m)
}
