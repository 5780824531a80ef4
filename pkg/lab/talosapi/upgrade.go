package talosapi

import (
	"context"
	"fmt"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	clientconfig "github.com/siderolabs/talos/pkg/machinery/client/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Lab nodes cannot install another release or apply configuration changes. They still accept these requests,
// so that users can try every command that vipctl recommends. Each handler reports what the lab does instead.

// Upgrade simulates an upgrade by rebooting the node.
func (s *machineService) Upgrade(_ context.Context, req *machine.UpgradeRequest) (*machine.UpgradeResponse, error) {
	if req.GetImage() == "" {
		return nil, status.Error(codes.InvalidArgument, "the installer image is missing")
	}
	message := fmt.Sprintf("the lab simulates the upgrade with a reboot and does not install %s", req.GetImage())
	s.cfg.Logs.AppendKernelLine("[talos] " + message)
	actor := s.cfg.Sequencer.Reboot(machine.RebootRequest_DEFAULT)
	return &machine.UpgradeResponse{Messages: []*machine.Upgrade{{Ack: message, ActorId: actor}}}, nil
}

// Rollback simulates a rollback by rebooting the node.
func (s *machineService) Rollback(context.Context, *machine.RollbackRequest) (*machine.RollbackResponse, error) {
	s.cfg.Logs.AppendKernelLine("[talos] the lab simulates the rollback with a reboot")
	s.cfg.Sequencer.Reboot(machine.RebootRequest_DEFAULT)
	return &machine.RollbackResponse{Messages: []*machine.Rollback{{}}}, nil
}

// ApplyConfiguration parses the configuration without applying it. It reboots the node if the request's mode
// is REBOOT.
func (s *machineService) ApplyConfiguration(_ context.Context, req *machine.ApplyConfigurationRequest) (*machine.ApplyConfigurationResponse, error) {
	if _, err := configloader.NewFromBytes(req.GetData()); err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	message := "The configuration is valid. The lab does not apply configuration changes."
	if req.GetMode() == machine.ApplyConfigurationRequest_REBOOT && !req.GetDryRun() {
		message += " The node is rebooting as requested."
		s.cfg.Sequencer.Reboot(machine.RebootRequest_DEFAULT)
	}
	return &machine.ApplyConfigurationResponse{Messages: []*machine.ApplyConfiguration{{Mode: req.GetMode(), ModeDetails: message}}}, nil
}

// GenerateClientConfiguration returns a new talosconfig for the requested role. The request must have exactly
// one role.
func (s *machineService) GenerateClientConfiguration(_ context.Context, req *machine.GenerateClientConfigurationRequest) (*machine.GenerateClientConfigurationResponse, error) {
	if len(req.GetRoles()) != 1 {
		return nil, status.Error(codes.InvalidArgument, "the lab supports only one role per talosconfig")
	}
	data, err := s.cfg.Talosconfig(req.GetRoles()[0], req.GetCrtTtl().AsDuration())
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	file, err := clientconfig.FromBytes(data)
	if err != nil {
		return nil, err
	}
	generated := &machine.GenerateClientConfiguration{Talosconfig: data}
	if c := file.Contexts[file.Context]; c != nil {
		generated.Ca, generated.Crt, generated.Key = []byte(c.CA), []byte(c.Crt), []byte(c.Key)
	}
	return &machine.GenerateClientConfigurationResponse{Messages: []*machine.GenerateClientConfiguration{generated}}, nil
}
