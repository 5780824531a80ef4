package talosapi

import (
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"google.golang.org/grpc"
)

// Since Talos v1.13, "talosctl upgrade" pulls the image, installs it and reboots the node in three calls.

// imageService implements the Talos ImageService. Unsupported methods return Unimplemented.
type imageService struct {
	machine.UnimplementedImageServiceServer
}

// Pull reports that the image is available. The lab downloads nothing.
func (imageService) Pull(
	req *machine.ImageServicePullRequest, stream grpc.ServerStreamingServer[machine.ImageServicePullResponse],
) error {
	if req.GetImageRef() == "" {
		return errNoImage
	}
	name := &machine.ImageServicePullResponse_Name{Name: req.GetImageRef()}
	return stream.Send(&machine.ImageServicePullResponse{Response: name})
}

// lifecycleService implements the Talos LifecycleService. Unsupported methods return Unimplemented.
type lifecycleService struct {
	machine.UnimplementedLifecycleServiceServer
	cfg Config
}

// Upgrade installs the image's version for the next boot. It does not reboot the node.
func (s *lifecycleService) Upgrade(
	req *machine.LifecycleServiceUpgradeRequest,
	stream grpc.ServerStreamingServer[machine.LifecycleServiceUpgradeResponse],
) error {
	message, err := s.cfg.install(stream.Context(), req.GetSource().GetImageName())
	if err != nil {
		return err
	}
	for _, progress := range []*machine.LifecycleServiceInstallProgress{
		{Response: &machine.LifecycleServiceInstallProgress_Message{Message: message}},
		{Response: &machine.LifecycleServiceInstallProgress_ExitCode{ExitCode: 0}},
	} {
		if err := stream.Send(&machine.LifecycleServiceUpgradeResponse{Progress: progress}); err != nil {
			return err
		}
	}
	return nil
}
