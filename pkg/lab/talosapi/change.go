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

// A node of the lab has neither a disk for another release nor anything that a machine configuration could change while it runs. So
// that everything can be tried which vipctl advises, it accepts both, and says what it does instead.

// Upgrade reboots the node, as an upgrade ends.
func (s *machineService) Upgrade(_ context.Context, req *machine.UpgradeRequest) (*machine.UpgradeResponse, error) {
	if req.GetImage() == "" {
		return nil, status.Error(codes.InvalidArgument, "the installer image is missing")
	}
	said := fmt.Sprintf("the lab simulates the upgrade with a reboot and does not install %s", req.GetImage())
	s.cfg.Logs.Kernel("[talos] " + said)
	actor := s.cfg.Sequencer.Reboot(machine.RebootRequest_DEFAULT)
	return &machine.UpgradeResponse{Messages: []*machine.Upgrade{{Ack: said, ActorId: actor}}}, nil
}

// Rollback reboots the node, as one does that goes back to the release before.
func (s *machineService) Rollback(context.Context, *machine.RollbackRequest) (*machine.RollbackResponse, error) {
	s.cfg.Logs.Kernel("[talos] the lab simulates the rollback with a reboot")
	s.cfg.Sequencer.Reboot(machine.RebootRequest_DEFAULT)
	return &machine.RollbackResponse{Messages: []*machine.Rollback{{}}}, nil
}

// ApplyConfiguration checks the configuration, and reboots if the client asks for that.
func (s *machineService) ApplyConfiguration(_ context.Context, req *machine.ApplyConfigurationRequest) (*machine.ApplyConfigurationResponse, error) {
	if _, err := configloader.NewFromBytes(req.GetData()); err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	said := "The configuration is valid. The lab does not apply configuration changes."
	if req.GetMode() == machine.ApplyConfigurationRequest_REBOOT && !req.GetDryRun() {
		said += " The node is rebooting as requested."
		s.cfg.Sequencer.Reboot(machine.RebootRequest_DEFAULT)
	}
	return &machine.ApplyConfigurationResponse{Messages: []*machine.ApplyConfiguration{{Mode: req.GetMode(), ModeDetails: said}}}, nil
}

// GenerateClientConfiguration returns a new talosconfig with one of the requested roles.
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
	made := &machine.GenerateClientConfiguration{Talosconfig: data}
	if c := file.Contexts[file.Context]; c != nil {
		made.Ca, made.Crt, made.Key = []byte(c.CA), []byte(c.Crt), []byte(c.Key)
	}
	return &machine.GenerateClientConfigurationResponse{Messages: []*machine.GenerateClientConfiguration{made}}, nil
}
