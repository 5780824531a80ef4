package talosapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	labnode "github.com/vipctl/vipctl/pkg/lab/node"
)

// newClusterClient returns a client that connects to all etcd members. The caller must close the client.
func (s *machineService) newClusterClient() (*clientv3.Client, error) {
	client, err := s.cfg.EtcdCluster()
	if err != nil {
		return nil, fmt.Errorf("failed to create etcd client: %w", err)
	}
	return client, nil
}

// EtcdMemberList lists the etcd members. It queries any member, or the local member if query_local is set. In
// both cases, etcd must have a leader.
func (s *machineService) EtcdMemberList(ctx context.Context, req *machine.EtcdMemberListRequest) (*machine.EtcdMemberListResponse, error) {
	client := s.cfg.Etcd
	if !req.GetQueryLocal() {
		var err error
		if client, err = s.newClusterClient(); err != nil {
			return nil, err
		}
		defer func() { _ = client.Close() }()
	}
	resp, err := client.MemberList(clientv3.WithRequireLeader(ctx))
	if err != nil {
		return nil, err
	}
	reply := &machine.EtcdMembers{}
	for _, m := range resp.Members {
		reply.LegacyMembers = append(reply.LegacyMembers, m.Name)
		reply.Members = append(reply.Members, &machine.EtcdMember{
			Id: m.ID, Hostname: m.Name, PeerUrls: m.PeerURLs, ClientUrls: m.ClientURLs, IsLearner: m.IsLearner,
		})
	}
	return &machine.EtcdMemberListResponse{Messages: []*machine.EtcdMembers{reply}}, nil
}

// EtcdRemoveMemberByID removes an etcd member from the cluster. It does not change the member's node.
func (s *machineService) EtcdRemoveMemberByID(ctx context.Context, req *machine.EtcdRemoveMemberByIDRequest) (*machine.EtcdRemoveMemberByIDResponse, error) {
	client, err := s.newClusterClient()
	if err != nil {
		return nil, err
	}
	defer func() { _ = client.Close() }()
	_, err = client.MemberRemove(clientv3.WithRequireLeader(ctx), req.GetMemberId())
	switch {
	case errors.Is(err, rpctypes.ErrMemberNotFound):
		return nil, status.Errorf(codes.NotFound, "failed to remove member %d: %v", req.GetMemberId(), err)
	case err != nil:
		return nil, fmt.Errorf("failed to remove member: failed to remove member %d: %w", req.GetMemberId(), err)
	}
	return &machine.EtcdRemoveMemberByIDResponse{Messages: []*machine.EtcdRemoveMemberByID{{}}}, nil
}

// EtcdStatus returns the status of the local etcd member. It does not require quorum.
func (s *machineService) EtcdStatus(ctx context.Context, _ *emptypb.Empty) (*machine.EtcdStatusResponse, error) {
	st, err := s.cfg.Etcd.Status(ctx, s.cfg.Etcd.Endpoints()[0])
	if err != nil {
		return nil, fmt.Errorf("failed to query etcd status: %w", err)
	}
	if st.Leader == 0 {
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(s.cfg.NoLeaderAfter):
		}
	}
	server, storage, err := s.cfg.EtcdVersions.Versions()
	if err != nil {
		return nil, err
	}
	if !s.cfg.hasChange(labnode.EtcdDowngrades) {
		storage = ""
	}
	return &machine.EtcdStatusResponse{Messages: []*machine.EtcdStatus{{MemberStatus: &machine.EtcdMemberStatus{
		MemberId:         st.Header.GetMemberId(),
		ProtocolVersion:  server,
		StorageVersion:   storage,
		DbSize:           st.DbSize,
		DbSizeInUse:      st.DbSizeInUse,
		Leader:           st.Leader,
		RaftIndex:        st.RaftIndex,
		RaftTerm:         st.RaftTerm,
		RaftAppliedIndex: st.RaftAppliedIndex,
		Errors:           st.Errors,
		IsLearner:        st.IsLearner,
	}}}}, nil
}

// EtcdAlarmList returns the active etcd alarms. It blocks while etcd has no quorum.
func (s *machineService) EtcdAlarmList(ctx context.Context, _ *emptypb.Empty) (*machine.EtcdAlarmListResponse, error) {
	resp, err := s.cfg.Etcd.AlarmList(ctx)
	if err != nil {
		return nil, fmt.Errorf("failed to list etcd alarms: %w", err)
	}
	return &machine.EtcdAlarmListResponse{Messages: []*machine.EtcdAlarm{{MemberAlarms: convertAlarms(resp.Alarms)}}}, nil
}

// EtcdAlarmDisarm disarms every alarm and returns the alarms that were active.
func (s *machineService) EtcdAlarmDisarm(ctx context.Context, _ *emptypb.Empty) (*machine.EtcdAlarmDisarmResponse, error) {
	resp, err := s.cfg.Etcd.AlarmDisarm(ctx, &clientv3.AlarmMember{})
	if err != nil {
		return nil, fmt.Errorf("failed to disarm etcd alarm: %w", err)
	}
	return &machine.EtcdAlarmDisarmResponse{Messages: []*machine.EtcdAlarmDisarm{{MemberAlarms: convertAlarms(resp.Alarms)}}}, nil
}

func convertAlarms(list []*etcdserverpb.AlarmMember) []*machine.EtcdMemberAlarm {
	kinds := map[etcdserverpb.AlarmType]machine.EtcdMemberAlarm_AlarmType{
		etcdserverpb.AlarmType_NOSPACE: machine.EtcdMemberAlarm_NOSPACE,
		etcdserverpb.AlarmType_CORRUPT: machine.EtcdMemberAlarm_CORRUPT,
	}
	var all []*machine.EtcdMemberAlarm
	for _, a := range list {
		all = append(all, &machine.EtcdMemberAlarm{MemberId: a.GetMemberID(), Alarm: kinds[a.GetAlarm()]})
	}
	return all
}

// EtcdDefragment defragments the local etcd member, which blocks other requests to that member.
func (s *machineService) EtcdDefragment(ctx context.Context, _ *emptypb.Empty) (*machine.EtcdDefragmentResponse, error) {
	if _, err := s.cfg.Etcd.Defragment(ctx, s.cfg.Etcd.Endpoints()[0]); err != nil {
		return nil, fmt.Errorf("failed to defragment etcd: %w", err)
	}
	return &machine.EtcdDefragmentResponse{Messages: []*machine.EtcdDefragment{{}}}, nil
}

// EtcdForfeitLeadership transfers leadership to another etcd member if the local member is the leader. It
// returns the name of the new leader.
func (s *machineService) EtcdForfeitLeadership(ctx context.Context, _ *machine.EtcdForfeitLeadershipRequest) (*machine.EtcdForfeitLeadershipResponse, error) {
	to, err := transferLeadership(clientv3.WithRequireLeader(ctx), s.cfg.Etcd)
	if err != nil {
		return nil, fmt.Errorf("failed to forfeit leadership: %w", err)
	}
	return &machine.EtcdForfeitLeadershipResponse{Messages: []*machine.EtcdForfeitLeadership{{Member: to}}}, nil
}

// transferLeadership transfers leadership from the client's etcd member to another member and returns the new
// leader's name. It returns "" if the client's member is not the leader.
func transferLeadership(ctx context.Context, client *clientv3.Client) (string, error) {
	resp, err := client.MemberList(ctx)
	if err != nil {
		return "", fmt.Errorf("failed to list etcd members: %w", err)
	}
	if len(resp.Members) == 1 {
		return "", errors.New("cannot forfeit leadership, only one member")
	}
	st, err := client.Status(ctx, client.Endpoints()[0])
	if err != nil {
		return "", err
	}
	self := st.Header.GetMemberId()
	if st.Leader != self {
		return "", nil
	}
	// Like Talos, choose the first other member, even if it is a learner, which etcd refuses.
	i := slices.IndexFunc(resp.Members, func(m *etcdserverpb.Member) bool { return m.ID != self })
	_, err = client.MoveLeader(ctx, resp.Members[i].ID)
	switch {
	case errors.Is(err, rpctypes.ErrNotLeader): // the leader has just changed
		return "", nil
	case err != nil:
		return "", err
	}
	return resp.Members[i].Name, nil
}

// chunkSize is the number of snapshot bytes per message. Talos uses 1024, which is slow.
const chunkSize = 32 << 10

// EtcdSnapshot streams the local etcd member's database, followed by a SHA-256 checksum for the client to
// verify.
func (s *machineService) EtcdSnapshot(_ *machine.EtcdSnapshotRequest, stream grpc.ServerStreamingServer[common.Data]) error {
	snapshot, err := s.cfg.Etcd.Snapshot(stream.Context())
	if err != nil {
		return fmt.Errorf("failed reading etcd snapshot: %w", err)
	}
	defer func() { _ = snapshot.Close() }()
	for {
		buf := make([]byte, chunkSize) // allocate a new buffer, because the stream retains it
		n, err := io.ReadFull(snapshot, buf)
		if n > 0 {
			if err := stream.Send(&common.Data{Bytes: buf[:n]}); err != nil {
				return err
			}
		}
		switch {
		case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
			return nil
		case err != nil:
			return err
		}
	}
}
