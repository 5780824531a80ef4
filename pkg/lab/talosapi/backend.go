package talosapi

import (
	"context"
	"errors"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	"github.com/siderolabs/talos/pkg/machinery/role"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// backend is the node that receives a proxied call. An empty target means that the client specified no node,
// which selects the local node.
type backend struct {
	target string
	conn   *grpc.ClientConn
	// maintenance grants every client the os:reader role.
	maintenance bool
}

// String returns the backend's name for use in proxy errors.
func (b *backend) String() string {
	if b.target == "" {
		return "local"
	}
	return b.target
}

// GetConnection returns the context and the connection for the outgoing call. The context carries the
// client's roles and marks the call as forwarded.
func (b *backend) GetConnection(ctx context.Context, _ string) (context.Context, *grpc.ClientConn, error) {
	md := metadata.MD{}
	incoming, _ := metadata.FromIncomingContext(ctx)
	for _, key := range []string{"runtime", "context", redactKey} {
		if v := incoming[key]; v != nil {
			md.Set(key, v...)
		}
	}
	roles := role.MakeSet(role.Reader)
	if !b.maintenance {
		roles = clientRoles(ctx)
	}
	md.Set(rolesKey, roles.Strings()...)
	from := incoming[":authority"]
	if len(from) == 0 {
		from = []string{"unknown"}
	}
	md.Set("proxyfrom", from...)
	return metadata.NewOutgoingContext(ctx, md), b.conn, nil
}

// AppendInfo adds the target's hostname to a response from one of multiple nodes.
//
// A unary response is {repeated Reply messages = 1}, and each Reply has {common.Metadata metadata = 1}, which
// the node leaves empty. Appending that field to the encoded Reply therefore sets the metadata. In a streamed
// message, the metadata is a top-level field.
func (b *backend) AppendInfo(streaming bool, resp []byte) ([]byte, error) {
	info, err := proto.Marshal(&common.Empty{Metadata: &common.Metadata{Hostname: b.target}})
	if err != nil || streaming {
		return append(resp, info...), err
	}
	num, typ, n := protowire.ConsumeTag(resp)
	if n < 0 || num != 1 || typ != protowire.BytesType {
		return nil, errors.New("unexpected message format")
	}
	reply, m := protowire.ConsumeBytes(resp[n:])
	if m < 0 {
		return nil, protowire.ParseError(m)
	}
	out := protowire.AppendTag(nil, 1, protowire.BytesType)
	out = protowire.AppendVarint(out, uint64(len(reply)+len(info)))
	out = append(append(out, reply...), info...)
	return append(out, resp[n+m:]...), nil
}

// BuildError converts a node's error into a response, so that the client still receives the responses from
// the other nodes.
func (b *backend) BuildError(streaming bool, err error) ([]byte, error) {
	reply := &common.Empty{Metadata: &common.Metadata{
		Hostname: b.target,
		Error:    err.Error(),
		Status:   status.Convert(err).Proto(),
	}}
	if streaming {
		return proto.Marshal(reply)
	}
	return proto.Marshal(&common.EmptyResponse{Messages: []*common.Empty{reply}})
}
