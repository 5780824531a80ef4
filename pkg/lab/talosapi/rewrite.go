package talosapi

import (
	"context"

	cosiv1alpha1 "github.com/cosi-project/runtime/api/v1alpha1"
	configpb "github.com/siderolabs/talos/pkg/machinery/api/resource/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/config"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
)

// rewriter changes encoded resources in place. A resource can be nil.
type rewriter func(context.Context, ...*cosiv1alpha1.Resource) error

// rewritingServer changes the resources in the responses of a state server.
type rewritingServer struct {
	cosiv1alpha1.StateServer
	rewrite rewriter
}

// Get returns one resource.
func (s rewritingServer) Get(ctx context.Context, req *cosiv1alpha1.GetRequest) (*cosiv1alpha1.GetResponse, error) {
	resp, err := s.StateServer.Get(ctx, req)
	if err != nil {
		return nil, err
	}
	return resp, s.rewrite(ctx, resp.GetResource())
}

// List streams the resources of a type.
func (s rewritingServer) List(req *cosiv1alpha1.ListRequest, stream cosiv1alpha1.State_ListServer) error {
	return s.StateServer.List(req, rewritingStream[cosiv1alpha1.ListResponse]{
		ServerStreamingServer: stream, rewrite: s.rewrite,
		resources: func(resp *cosiv1alpha1.ListResponse) []*cosiv1alpha1.Resource {
			return []*cosiv1alpha1.Resource{resp.GetResource()}
		},
	})
}

// Watch streams the changes of one resource or of all resources of a type.
func (s rewritingServer) Watch(req *cosiv1alpha1.WatchRequest, stream cosiv1alpha1.State_WatchServer) error {
	return s.StateServer.Watch(req, rewritingStream[cosiv1alpha1.WatchResponse]{
		ServerStreamingServer: stream, rewrite: s.rewrite,
		resources: func(resp *cosiv1alpha1.WatchResponse) (all []*cosiv1alpha1.Resource) {
			for _, event := range resp.GetEvent() {
				all = append(all, event.GetResource(), event.GetOld())
			}
			return all
		},
	})
}

type rewritingStream[T any] struct {
	grpc.ServerStreamingServer[T]
	rewrite   rewriter
	resources func(*T) []*cosiv1alpha1.Resource
}

// Send rewrites and sends a response.
func (s rewritingStream[T]) Send(resp *T) error {
	if err := s.rewrite(s.Context(), s.resources(resp)...); err != nil {
		return err
	}
	return s.ServerStreamingServer.Send(resp)
}

// unquoteMachineConfigs makes the YAML spec of a machine configuration the file itself, with all of its documents
// (Talos v1.11.6 pkg/machinery/resources/config/machine_config.go). Later releases send one string, and say so in
// an annotation.
func unquoteMachineConfigs(_ context.Context, messages ...*cosiv1alpha1.Resource) error {
	for _, message := range messages {
		if message.GetMetadata().GetType() != config.MachineConfigType || message.GetSpec() == nil {
			continue
		}
		var spec configpb.MachineConfigSpec
		if err := proto.Unmarshal(message.GetSpec().GetProtoSpec(), &spec); err != nil {
			return err
		}
		message.Spec.YamlSpec, message.Metadata.Annotations = string(spec.GetYamlMarshalled()), nil
	}
	return nil
}
