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

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vipctl/vipctl/pkg/lab/node/services"

	"github.com/vipctl/vipctl/pkg/lab/background"
	labetcd "github.com/vipctl/vipctl/pkg/lab/etcd"
	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/talosapi"
)

// On Talos, an etcd member without data either joins the existing cluster or, after "talosctl bootstrap",
// starts a new cluster (Talos v1.13.9 internal/app/machined/pkg/system/services/etcd.go). To start faster,
// the members of a new lab form a static cluster together instead. The data directory distinguishes the two
// cases: it is missing in a new lab, and empty on a node that must join.

// WipeEtcdData wipes the etcd data on a node's disk, so that etcd joins a cluster at its next start.
func WipeEtcdData(disk string) error {
	dir := filepath.Join(disk, "etcd")
	return errors.Join(os.RemoveAll(dir), node.SetMarkerFile(stalledLearnerMarkerPath(disk), false), os.Mkdir(dir, 0o700))
}

// stalledLearnerMarkerPath returns the path of the marker file that keeps the node's etcd member a learner that
// receives no entries from the leader.
func stalledLearnerMarkerPath(disk string) string { return filepath.Join(disk, "etcd-stalled") }

// isDataDirEmpty reports whether the etcd data directory is empty, which means that etcd must join or bootstrap
// a cluster.
func (e *Member) isDataDirEmpty() bool {
	entries, err := os.ReadDir(e.Config.Path("etcd"))
	return err == nil && len(entries) == 0
}

// joinState tracks the background attempt to join an etcd cluster.
type joinState struct {
	mu      sync.Mutex // guards the following fields
	started bool       // true once Start has been called in this boot
	cancel  func()     // cancels the attempt; nil if no attempt is running
}

func (j *joinState) hasStarted() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.started
}

// stop cancels the join attempt, if one is running.
func (j *joinState) stop() {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.cancel != nil {
		j.cancel()
		j.cancel = nil
	}
}

// joinRetryInterval is the delay between attempts to join the cluster.
const joinRetryInterval = time.Second

// startJoining adds the node to the etcd cluster in the background, and starts etcd once that succeeds.
func (e *Member) startJoining() {
	e.SetPhase(talosapi.EtcdJoining, nil)
	e.joining.cancel = background.Start(func(ctx context.Context) {
		for {
			members, err := e.joinAsLearner(ctx)
			if err == nil {
				e.startMember(talosapi.EtcdLearner, members)
				return
			}
			e.SetPhase(talosapi.EtcdJoining, err)
			if !background.Sleep(ctx, joinRetryInterval) {
				return
			}
			if !e.hasControllers() {
				e.Journal.Printf("failed to build initial etcd cluster: %v", err)
			}
		}
	})
}

// startMember starts an empty etcd member with the given initial cluster. A list with a single member
// bootstraps a new cluster.
func (e *Member) startMember(phase talosapi.EtcdPhase, cluster []labetcd.Peer) {
	e.cluster.Store(&cluster)
	e.SetPhase(phase, nil)
	e.launch()
}

// startSingleMemberCluster starts an empty etcd member as a new single-member cluster.
func (e *Member) startSingleMemberCluster() {
	e.startMember(talosapi.EtcdMember, []labetcd.Peer{{Name: e.Config.Name, Addr: e.Config.Addr.Addr()}})
}

// Bootstrap starts a new cluster, as "talosctl bootstrap" does.
// As on Talos, a failed restore fails the etcd service, but not the request.
func (e *Member) Bootstrap(req *machineapi.BootstrapRequest) error {
	switch {
	case !e.joining.hasStarted():
		return status.Error(codes.FailedPrecondition, "time is not in sync yet")
	case !e.isDataDirEmpty():
		return status.Error(codes.AlreadyExists, "etcd data directory is not empty")
	}
	e.joining.stop()
	if err := e.updateVersions(func(v *versions) error { *v = versions{Members: map[string]uint64{}}; return nil }); err != nil {
		return err
	}
	if req.GetRecoverEtcd() {
		snapshot := e.Config.Path(talosapi.RecoverySnapshotFile)
		if err := errors.Join(labetcd.Restore(e.config(), snapshot, req.GetRecoverSkipHashCheck()), os.RemoveAll(snapshot)); err != nil {
			reason := "Failed to run pre stage: error recovering from the snapshot: " + err.Error()
			e.Services.SetState("etcd", machineapi.ServiceStateEvent_FAILED, reason, services.Unknown)
			return nil //nolint:nilerr // the service reports the error
		}
	}
	e.startSingleMemberCluster()
	return nil
}

// LeaveAndWipe removes the member from the cluster, stops etcd and deletes its data, as "talosctl etcd leave" does. The node
// joins again at its next boot.
func (e *Member) LeaveAndWipe(ctx context.Context) error {
	if err := retry(ctx, func() error { return e.LeaveGracefully(ctx) }); err != nil {
		return err
	}
	return e.wipeAndRestart(ctx, func() {})
}

// joinTimeout is the timeout for a single attempt to join the cluster.
const joinTimeout = 5 * time.Second

// joinAsLearner adds the node to the etcd cluster as a learner and returns all members. Any previous member of
// this node is removed first.
func (e *Member) joinAsLearner(ctx context.Context) ([]labetcd.Peer, error) {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	client, err := e.NewClusterClient(false)
	if err != nil {
		return nil, err
	}
	defer func() { _ = client.Close() }()
	if err := removeMember(ctx, client, e.isLocalMember); err != nil {
		return nil, fmt.Errorf("failed to remove the old etcd member: %w", err)
	}
	added, err := client.MemberAddAsLearner(ctx, []string{e.peerURL()})
	if err != nil {
		return nil, fmt.Errorf("failed to add the etcd member: %w", err)
	}
	return e.initialCluster(added.Members)
}

// initialCluster converts a member list to the initial cluster setting for a joining member. A member that
// has never started has no name, so its ID is used instead.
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
			if e.isLocalMember(member) {
				name = e.Config.Name
			}
			peers = append(peers, labetcd.Peer{Name: name, Addr: at.Addr(), Port: at.Port()})
		}
	}
	return peers, nil
}

// promoteLearner promotes the node's learner to a voting member once the learner has caught up.
func (e *Member) promoteLearner(ctx context.Context) error {
	return e.withClient(false, func(client *clientv3.Client) error {
		member, err := e.findLocalMember(ctx, client)
		if err != nil {
			return err
		}
		return retry(ctx, func() error {
			_, err := client.MemberPromote(ctx, member.ID)
			return err
		})
	})
}

// NewClusterClient returns a client for the etcd members on all control plane nodes. If own is false, the
// local member is excluded. Each call creates a new client to avoid reusing a stale connection to a node that
// is down.
func (e *Member) NewClusterClient(own bool) (*clientv3.Client, error) {
	var urls []string
	for _, p := range e.Config.Peers {
		if own || p.Name != e.Config.Name {
			urls = append(urls, labetcd.ClientURL(p.Addr))
		}
	}
	if len(urls) == 0 {
		return nil, errors.New("the etcd cluster has no other members")
	}
	return labetcd.NewClient(e.files, urls...)
}

// withClient calls do with a new client (see NewClusterClient) and closes the client afterward.
func (e *Member) withClient(own bool, do func(*clientv3.Client) error) error {
	client, err := e.NewClusterClient(own)
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()
	return do(client)
}

// peerURL returns the peer URL of the local etcd member.
func (e *Member) peerURL() string { return labetcd.PeerURL(e.Config.Addr.Addr()) }

// isLocalMember reports whether member is the node's etcd member. It matches by name or by peer URL, because
// a member that has not started yet has no name.
func (e *Member) isLocalMember(member *etcdserverpb.Member) bool {
	return member.Name == e.Config.Name || slices.Contains(member.PeerURLs, e.peerURL())
}

// findLocalMember returns the node's etcd member, or an error if the node is not a member.
func (e *Member) findLocalMember(ctx context.Context, client *clientv3.Client) (*etcdserverpb.Member, error) {
	member, err := findMember(ctx, client, e.isLocalMember)
	if err == nil && member == nil {
		err = errors.New("the node is not a member of the etcd cluster")
	}
	return member, err
}

// findMember returns the first matching member, or nil if no member matches.
func findMember(ctx context.Context, client *clientv3.Client, matches func(*etcdserverpb.Member) bool) (*etcdserverpb.Member, error) {
	list, err := client.MemberList(ctx)
	if err != nil {
		return nil, fmt.Errorf("failed to list etcd members: %w", err)
	}
	i := slices.IndexFunc(list.Members, matches)
	if i < 0 {
		return nil, nil
	}
	return list.Members[i], nil
}

// removeMember removes the first matching member, if any.
func removeMember(ctx context.Context, client *clientv3.Client, matches func(*etcdserverpb.Member) bool) error {
	return retry(ctx, func() error {
		member, err := findMember(ctx, client, matches)
		if err != nil || member == nil {
			return err
		}
		_, err = client.MemberRemove(ctx, member.ID)
		return err
	})
}

// retryInterval is the delay before retrying a request after a transient etcd error.
const retryInterval = 200 * time.Millisecond

// retry calls do until it returns something other than a transient etcd error or ctx is done, and returns the
// last result. Transient errors occur because a member counts as healthy only 5s after connecting, because a
// learner must catch up before promotion, and during leader elections.
func retry(ctx context.Context, do func() error) error {
	temporary := []error{
		rpctypes.ErrUnhealthy, rpctypes.ErrMemberNotEnoughStarted, rpctypes.ErrMemberLearnerNotReady,
		rpctypes.ErrNoLeader, rpctypes.ErrLeaderChanged, rpctypes.ErrTimeoutDueToLeaderFail,
	}
	for {
		err := do()
		if !slices.ContainsFunc(temporary, func(t error) bool { return errors.Is(err, t) }) || !background.Sleep(ctx, retryInterval) {
			return err
		}
	}
}
