//go:build linux

package member

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vipctl/vipctl/pkg/lab/background"
	labetcd "github.com/vipctl/vipctl/pkg/lab/etcd"
	"github.com/vipctl/vipctl/pkg/lab/node"
)

// An etcd without data joins the cluster of the other control planes or, after "talosctl bootstrap", starts a
// cluster of its own (Talos v1.13.9 internal/app/machined/pkg/system/services/etcd.go). The members of a new
// lab do neither: they start one cluster together, which is faster. Such members have no data directory yet,
// whereas a node that is to join a cluster has an empty one.

// EmptyEtcd deletes etcd's data on a node's disk, so that etcd joins a cluster when it starts.
func EmptyEtcd(disk string) error {
	dir := filepath.Join(disk, "etcd")
	return errors.Join(os.RemoveAll(dir), node.SetFile(stalledFile(disk), false), os.Mkdir(dir, 0o700))
}

// stalledFile is the file on a node's disk that keeps its etcd a learner that gets no entries from the leader.
func stalledFile(disk string) string { return filepath.Join(disk, "etcd-stalled") }

// withoutCluster reports whether etcd has no data and is to join a cluster.
func (e *Member) withoutCluster() bool {
	entries, err := os.ReadDir(e.Config.Path("etcd"))
	return err == nil && len(entries) == 0
}

// joining is the attempt of an etcd without data to join a cluster.
type joining struct {
	mu    sync.Mutex // guards what follows
	begun bool       // Start was called in this boot
	end   func()     // ends the attempt; nil if there is none
}

func (j *joining) hasBegun() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.begun
}

// stop ends the attempt, if there is one.
func (j *joining) stop() {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.end != nil {
		j.end()
		j.end = nil
	}
}

// joinPause is the time between two attempts to join.
const joinPause = time.Second

// startJoining adds the node to the cluster, and then starts etcd. It does not wait for that.
func (e *Member) startJoining() {
	e.joining.end = background.Start(func(ctx context.Context) {
		for {
			members, err := e.addMember(ctx)
			if err == nil {
				e.startMember(members)
				return
			}
			if !background.Pause(ctx, joinPause) {
				return
			}
			e.Journal.Printf("failed to build initial etcd cluster: %v", err)
		}
	})
}

// startMember starts an etcd without data as a member of the cluster. If it is the only member, the cluster is
// a new one.
func (e *Member) startMember(cluster []labetcd.Peer) {
	e.cluster.Store(&cluster)
	e.Process.Want()
}

// startAlone starts an etcd without data as a cluster of its own.
func (e *Member) startAlone() {
	e.startMember([]labetcd.Peer{{Name: e.Config.Name, Addr: e.Config.Addr.Addr()}})
}

// Bootstrap starts a new cluster, as "talosctl bootstrap" does.
func (e *Member) Bootstrap() error {
	switch {
	case !e.joining.hasBegun():
		return status.Error(codes.FailedPrecondition, "time is not in sync yet")
	case !e.withoutCluster():
		return status.Error(codes.AlreadyExists, "etcd data directory is not empty")
	}
	e.joining.stop()
	e.startAlone()
	return nil
}

// joinTimeout limits an attempt to join.
const joinTimeout = 5 * time.Second

// addMember adds the node to the cluster of the others, as a learner, and returns all members. It first removes
// an old member with the node's name.
func (e *Member) addMember(ctx context.Context) ([]labetcd.Peer, error) {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	client, err := e.Client(false)
	if err != nil {
		return nil, err
	}
	defer func() { _ = client.Close() }()
	if err := removeMember(ctx, client, e.isOwn); err != nil {
		return nil, fmt.Errorf("failed to remove the old etcd member: %w", err)
	}
	added, err := client.MemberAddAsLearner(ctx, []string{e.peerURL()})
	if err != nil {
		return nil, fmt.Errorf("failed to add the etcd member: %w", err)
	}
	return e.initialCluster(added.Members)
}

// initialCluster converts the members to the list that a joining member needs. A member that has never started
// has no name, so its ID is used.
func (e *Member) initialCluster(members []*etcdserverpb.Member) ([]labetcd.Peer, error) {
	var peers []labetcd.Peer
	for _, member := range members {
		for _, peer := range member.PeerURLs {
			u, err := url.Parse(peer)
			if err != nil {
				return nil, err
			}
			at, err := netip.ParseAddrPort(u.Host)
			if err != nil {
				return nil, fmt.Errorf("peer URL %s: %w", peer, err)
			}
			name := cmp.Or(member.Name, strconv.FormatUint(member.ID, 16))
			if e.isOwn(member) {
				name = e.Config.Name
			}
			peers = append(peers, labetcd.Peer{Name: name, Addr: at.Addr(), Port: at.Port()})
		}
	}
	return peers, nil
}

// promote makes the node's member, which is a learner, a voter once it has caught up.
func (e *Member) promote(ctx context.Context) error {
	return e.withMembers(false, func(client *clientv3.Client) error {
		member, err := e.own(ctx, client)
		if err != nil {
			return err
		}
		return retry(ctx, func() error {
			_, err := client.MemberPromote(ctx, member.ID)
			return err
		})
	})
}

// Client returns a client of the etcd members on all control planes, or on the others only. Each call creates
// a new client, so that it does not depend on an old connection to a node that is gone.
func (e *Member) Client(own bool) (*clientv3.Client, error) {
	var urls []string
	for _, p := range e.Config.Peers {
		if own || p.Name != e.Config.Name {
			urls = append(urls, labetcd.ClientURL(p.Addr))
		}
	}
	if len(urls) == 0 {
		return nil, errors.New("the etcd cluster has no other members")
	}
	return labetcd.Client(e.files, urls...)
}

// withMembers calls do with a client as Client returns it.
func (e *Member) withMembers(own bool, do func(*clientv3.Client) error) error {
	client, err := e.Client(own)
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()
	return do(client)
}

// peerURL returns the URL at which the other members reach the node's.
func (e *Member) peerURL() string { return labetcd.PeerURL(e.Config.Addr.Addr()) }

// isOwn reports whether this is the node's member, by its name or by its address, because a member that has not
// started yet has no name.
func (e *Member) isOwn(member *etcdserverpb.Member) bool {
	return member.Name == e.Config.Name || slices.Contains(member.PeerURLs, e.peerURL())
}

// own returns the node's member.
func (e *Member) own(ctx context.Context, client *clientv3.Client) (*etcdserverpb.Member, error) {
	member, err := findMember(ctx, client, e.isOwn)
	if err == nil && member == nil {
		err = errors.New("the node is not a member of the etcd cluster")
	}
	return member, err
}

// findMember returns the first member that fits, or nil if there is none.
func findMember(ctx context.Context, client *clientv3.Client, fits func(*etcdserverpb.Member) bool) (*etcdserverpb.Member, error) {
	list, err := client.MemberList(ctx)
	if err != nil {
		return nil, fmt.Errorf("failed to list etcd members: %w", err)
	}
	i := slices.IndexFunc(list.Members, fits)
	if i < 0 {
		return nil, nil
	}
	return list.Members[i], nil
}

// removeMember removes the first member that fits, if there is one.
func removeMember(ctx context.Context, client *clientv3.Client, fits func(*etcdserverpb.Member) bool) error {
	return retry(ctx, func() error {
		member, err := findMember(ctx, client, fits)
		if err != nil || member == nil {
			return err
		}
		_, err = client.MemberRemove(ctx, member.ID)
		return err
	})
}

// retryPause is the time between two attempts of a request that etcd refuses temporarily.
const retryPause = 200 * time.Millisecond

// retry repeats do while etcd refuses it temporarily, and returns the last error. Reasons for that: a member
// counts as healthy only 5 s after it connected, a learner can be promoted only after it has caught up, and an
// election can be under way.
func retry(ctx context.Context, do func() error) error {
	temporary := []error{
		rpctypes.ErrUnhealthy, rpctypes.ErrMemberNotEnoughStarted, rpctypes.ErrMemberLearnerNotReady,
		rpctypes.ErrNoLeader, rpctypes.ErrLeaderChanged, rpctypes.ErrTimeoutDueToLeaderFail,
	}
	for {
		err := do()
		if !slices.ContainsFunc(temporary, func(t error) bool { return errors.Is(err, t) }) || !background.Pause(ctx, retryPause) {
			return err
		}
	}
}
