package talosapi

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"path"
	"strings"
	"time"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	clientconfig "github.com/siderolabs/talos/pkg/machinery/client/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/config"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vipctl/vipctl/pkg/lab/background"
	labnode "github.com/vipctl/vipctl/pkg/lab/node"
)

// Lab nodes cannot download a release, and emulate only a few settings. They still accept these requests, so
// that users can try every command that vipctl recommends. Each handler reports what the lab does instead.

var errNoImage = status.Error(codes.InvalidArgument, "the installer image is missing")

// imageSchematic returns the schematic ID in an Image Factory reference, or "" for any other image.
func imageSchematic(image string) string {
	image, _, _ = strings.Cut(image, "@")
	name, _, _ := strings.Cut(path.Base(image), ":")
	if id, err := hex.DecodeString(name); err != nil || len(id) != sha256.Size {
		return ""
	}
	return name
}

// install selects the image's version and schematic for the next boot, and returns a message for the client. If
// the lab cannot emulate that version, the running version is installed again.
func (cfg Config) install(ctx context.Context, image string) (message string, err error) {
	if image == "" {
		return "", errNoImage
	}
	if !background.Sleep(ctx, cfg.UpgradeTime) {
		return "", status.FromContextError(ctx.Err()).Err()
	}
	version := labnode.ImageTag(image)
	message = fmt.Sprintf("the lab emulates Talos %s from the next boot and does not download %s", version, image)
	if _, err := labnode.ParseRelease(version); err != nil {
		version = cfg.TalosVersion
		message = fmt.Sprintf("the lab keeps Talos %s, because the tag of %s is not a supported version", version, image)
	}
	if err := cfg.checkConfigLoads(ctx, version); err != nil {
		return "", fmt.Errorf("error loading machine configuration: %w", err)
	}
	if err := cfg.Sequencer.Install(labnode.Image{Version: version, Schematic: imageSchematic(image)}); err != nil {
		return "", err
	}
	cfg.Logs.AppendKernelLine("[talos] " + message)
	return message, nil
}

// checkConfigLoads verifies that a Talos version can load the node's machine configuration, as that version's
// installer does (cmd/installer/cmd/installer/install.go).
func (cfg Config) checkConfigLoads(ctx context.Context, version string) error {
	active, err := safe.StateGetByID[*config.MachineConfig](ctx, cfg.State, config.ActiveID)
	if state.IsNotFoundError(err) {
		return nil
	}
	if err != nil {
		return err
	}
	data, err := active.Provider().Bytes()
	if err != nil {
		return err
	}
	_, err = labnode.Config{TalosVersion: version}.Release().LoadConfig(data)
	return err
}

// Upgrade reboots the node into the image's version. Unless forced, a control plane node checks etcd first.
func (s *machineService) Upgrade(ctx context.Context, req *machine.UpgradeRequest) (*machine.UpgradeResponse, error) {
	if !req.GetForce() && s.cfg.Etcd != nil {
		if err := s.validateEtcdForUpgrade(ctx); err != nil {
			return nil, fmt.Errorf("error validating etcd for upgrade: %w", err)
		}
	}
	message, err := s.cfg.install(ctx, req.GetImage())
	if err != nil {
		return nil, err
	}
	actor := s.cfg.Sequencer.Reboot(machine.RebootRequest_DEFAULT)
	return &machine.UpgradeResponse{Messages: []*machine.Upgrade{{Ack: message, ActorId: actor}}}, nil
}

// memberCheckTimeout is how long an upgrade waits for the etcd members. A member that is down never responds.
const memberCheckTimeout = 5 * time.Second

// validateEtcdForUpgrade requires that all members are healthy, and that there are not exactly two (Talos v1.11.6
// internal/pkg/etcd/etcd.go). The LifecycleService has no such check.
func (s *machineService) validateEtcdForUpgrade(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, memberCheckTimeout)
	defer cancel()
	client, err := s.newClusterClient()
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()
	list, err := client.MemberList(ctx)
	if err != nil {
		return err
	}
	if len(list.Members) == 2 {
		return errors.New("etcd member count(2) is insufficient to maintain quorum if upgrade commences")
	}
	for _, m := range list.Members {
		if len(m.ClientURLs) == 0 {
			return fmt.Errorf("etcd member %016x is not started, all members must be running to perform an upgrade", m.ID)
		}
		if _, err := client.Status(ctx, m.ClientURLs[0]); err != nil {
			return fmt.Errorf("etcd member %016x is not healthy; all members must be healthy to perform an upgrade: %w", m.ID, err)
		}
	}
	return nil
}

// Rollback reboots the node into its previous version. A node that was never upgraded only reboots.
func (s *machineService) Rollback(context.Context, *machine.RollbackRequest) (*machine.RollbackResponse, error) {
	if err := s.cfg.Sequencer.SelectPrevious(); err != nil {
		return nil, err
	}
	s.cfg.Sequencer.Reboot(machine.RebootRequest_DEFAULT)
	return &machine.RollbackResponse{Messages: []*machine.Rollback{{}}}, nil
}

// ApplyConfiguration replaces the machine configuration. It reboots the node only if the request's mode is REBOOT.
func (s *machineService) ApplyConfiguration(_ context.Context, req *machine.ApplyConfigurationRequest) (*machine.ApplyConfigurationResponse, error) {
	cfg, err := s.cfg.release().LoadConfig(req.GetData())
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	if raw := cfg.RawV1Alpha1(); raw == nil || raw.MachineConfig == nil || raw.ClusterConfig == nil {
		return nil, status.Error(codes.InvalidArgument, "the configuration requires the machine and cluster sections")
	}
	if err := labnode.ValidateAddresses(cfg, s.cfg.release()); err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	mode := req.GetMode()
	if mode == machine.ApplyConfigurationRequest_AUTO {
		mode = machine.ApplyConfigurationRequest_NO_REBOOT
	}
	message := "The configuration is valid. The lab has not applied it."
	if !req.GetDryRun() && mode != machine.ApplyConfigurationRequest_TRY {
		if err := s.cfg.Sequencer.ApplyConfig(cfg, mode != machine.ApplyConfigurationRequest_NO_REBOOT); err != nil {
			return nil, err
		}
		message = "The configuration was saved. The lab emulates only the VIP, the hostname, additional addresses, the endpoint, the firewall, " +
			"and some settings of kube-apiserver, the kubelet, etcd and time synchronization."
		if mode == machine.ApplyConfigurationRequest_REBOOT {
			message += " The node is rebooting as requested."
			s.cfg.Sequencer.Reboot(machine.RebootRequest_DEFAULT)
		}
	}
	return &machine.ApplyConfigurationResponse{Messages: []*machine.ApplyConfiguration{{Mode: mode, ModeDetails: message}}}, nil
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
