package talosapi

import (
	"context"
	"fmt"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	labnode "github.com/vipctl/vipctl/pkg/lab/node"
)

// EtcdVersions emulates the versions of the node's etcd member and of its cluster.
type EtcdVersions interface {
	// Versions returns versions such as "3.6.12" and "3.6.0".
	Versions() (server, storage string, err error)
	// Downgrade takes and returns versions such as "3.6". The result is the cluster version before the request.
	Downgrade(ctx context.Context, action clientv3.DowngradeAction, target string) (cluster string, err error)
}

func (s *machineService) downgrade(ctx context.Context, action clientv3.DowngradeAction, target string) (*machine.EtcdClusterDowngrade, error) {
	if !s.cfg.hasChange(labnode.EtcdDowngrades) {
		return nil, status.Error(codes.Unimplemented, "unknown method for service machine.MachineService")
	}
	if action != clientv3.DowngradeCancel && strings.Count(target, ".") != 1 {
		return nil, status.Error(codes.InvalidArgument, "version should be in MAJOR.MINOR format")
	}
	cluster, err := s.cfg.EtcdVersions.Downgrade(ctx, action, target)
	if err != nil {
		return nil, fmt.Errorf("failed to query etcd status: %w", err) // Talos's message
	}
	return &machine.EtcdClusterDowngrade{ClusterVersion: cluster}, nil
}

// EtcdDowngradeValidate implements "talosctl etcd downgrade validate".
func (s *machineService) EtcdDowngradeValidate(
	ctx context.Context, req *machine.EtcdDowngradeValidateRequest,
) (*machine.EtcdDowngradeValidateResponse, error) {
	result, err := s.downgrade(ctx, clientv3.DowngradeValidate, req.GetVersion())
	if err != nil {
		return nil, err
	}
	return &machine.EtcdDowngradeValidateResponse{Messages: []*machine.EtcdDowngradeValidate{{ClusterDowngrade: result}}}, nil
}

// EtcdDowngradeEnable implements "talosctl etcd downgrade enable".
func (s *machineService) EtcdDowngradeEnable(
	ctx context.Context, req *machine.EtcdDowngradeEnableRequest,
) (*machine.EtcdDowngradeEnableResponse, error) {
	result, err := s.downgrade(ctx, clientv3.DowngradeEnable, req.GetVersion())
	if err != nil {
		return nil, err
	}
	return &machine.EtcdDowngradeEnableResponse{Messages: []*machine.EtcdDowngradeEnable{{ClusterDowngrade: result}}}, nil
}

// EtcdDowngradeCancel implements "talosctl etcd downgrade cancel".
func (s *machineService) EtcdDowngradeCancel(
	ctx context.Context, _ *emptypb.Empty,
) (*machine.EtcdDowngradeCancelResponse, error) {
	result, err := s.downgrade(ctx, clientv3.DowngradeCancel, "")
	if err != nil {
		return nil, err
	}
	return &machine.EtcdDowngradeCancelResponse{Messages: []*machine.EtcdDowngradeCancel{{ClusterDowngrade: result}}}, nil
}
