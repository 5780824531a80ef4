package talosapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"google.golang.org/grpc"
)

// RecoverySnapshotFile is the file in a node's directory that "talosctl bootstrap --recover-from" uploads.
const RecoverySnapshotFile = "etcd.snapshot"

// EtcdRecover stores the snapshot for a later Bootstrap.
func (s *machineService) EtcdRecover(stream grpc.ClientStreamingServer[common.Data, machine.EtcdRecoverResponse]) error {
	var snapshot []byte
	for {
		chunk, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		snapshot = append(snapshot, chunk.GetBytes()...)
	}
	if err := os.WriteFile(filepath.Join(s.cfg.Dir, RecoverySnapshotFile), snapshot, 0o600); err != nil {
		return fmt.Errorf("error writing snapshot: %w", err)
	}
	return stream.SendAndClose(&machine.EtcdRecoverResponse{Messages: []*machine.EtcdRecover{{}}})
}

// EtcdLeaveCluster removes the local member from the etcd cluster, and deletes its data.
func (s *machineService) EtcdLeaveCluster(ctx context.Context, _ *machine.EtcdLeaveClusterRequest) (*machine.EtcdLeaveClusterResponse, error) {
	if err := s.cfg.Sequencer.LeaveEtcd(ctx); err != nil {
		return nil, fmt.Errorf("failed to leave cluster: %w", err)
	}
	return &machine.EtcdLeaveClusterResponse{Messages: []*machine.EtcdLeaveCluster{{}}}, nil
}
