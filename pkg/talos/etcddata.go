package talos

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"google.golang.org/grpc"

	"github.com/vipctl/vipctl/internal/util/stall"
	"github.com/vipctl/vipctl/pkg/cluster"
)

const etcdDatabasePath = constants.EtcdDataPath + "/member/snap/db"

// idleTimeouts is the number of request timeouts for which a transfer may receive no data. etcd syncs its database before
// it sends the first byte of a snapshot.
const idleTimeouts = 3

var errNoEtcdDatabase = newMissingError(cluster.Absent, "the node has no etcd database")

// CopyEtcdSnapshot writes a snapshot of the node's running etcd member to w. It requires the os:etcd:backup role.
//
// Talos ends the stream without an error if etcd fails, so the caller must verify the SHA-256 checksum at its end.
func (n *NodeClient) CopyEtcdSnapshot(ctx context.Context, w io.Writer) error {
	conn, ctx, err := n.client.connectToNode(ctx, n.node)
	if err != nil {
		return err
	}
	defer conn.close()
	_, err = conn.download(ctx, w, func(ctx context.Context) (dataStream, error) {
		return conn.MachineClient.EtcdSnapshot(ctx, &machineapi.EtcdSnapshotRequest{})
	})
	return err
}

// CopyEtcdDatabase writes the node's etcd database file to w, and reports whether the file was modified during the transfer.
// It requires the os:admin role. If the file does not exist, the error is a *cluster.MissingError with the reason Absent.
func (n *NodeClient) CopyEtcdDatabase(ctx context.Context, w io.Writer) (wasModified bool, err error) {
	conn, ctx, err := n.client.connectToNode(ctx, n.node)
	if err != nil {
		return false, err
	}
	defer conn.close()
	before, err := statEtcdDatabase(ctx, conn)
	if err != nil {
		return false, err
	}
	size, err := conn.download(ctx, w, func(ctx context.Context) (dataStream, error) {
		return conn.MachineClient.Read(ctx, &machineapi.ReadRequest{Path: etcdDatabasePath})
	})
	if err != nil {
		return false, err
	}
	if size < before.GetSize() { // Talos ends the stream without an error if the disk fails
		return false, fmt.Errorf("the transfer ended after %d of %d bytes", size, before.GetSize())
	}
	after, err := statEtcdDatabase(ctx, conn)
	return after.GetModified() != before.GetModified() || after.GetSize() != size, err
}

func readEtcdDatabaseExists(ctx context.Context, c *connection) (bool, error) {
	_, err := statEtcdDatabase(ctx, c)
	if errors.Is(err, errNoEtcdDatabase) {
		return false, nil
	}
	return err == nil, err
}

func statEtcdDatabase(ctx context.Context, c *connection) (*machineapi.FileInfo, error) {
	ctx, cancel := stall.WithTimeout(ctx, c.timeout)
	defer cancel()
	stream, err := c.LS(ctx, &machineapi.ListRequest{Root: etcdDatabasePath})
	if err != nil {
		return nil, c.classifyError(err)
	}
	info, err := stream.Recv()
	if message := info.GetError() + info.GetMetadata().GetError(); message != "" {
		err = errors.New(message)
	}
	if err != nil && strings.Contains(err.Error(), "no such file or directory") { // the error has no gRPC code
		return nil, errNoEtcdDatabase
	}
	return info, c.classifyError(err)
}

type dataStream = grpc.ServerStreamingClient[common.Data]

// download writes a stream to w, for as long as data keeps arriving. The reader of the Talos client is unsuitable, because
// it reports a canceled stream as complete.
func (c *connection) download(ctx context.Context, w io.Writer, open func(context.Context) (dataStream, error)) (size int64, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	limit := idleTimeouts * c.timeout
	idle := time.AfterFunc(limit, func() { cancel(newMissingError(cluster.Silent, fmt.Sprintf("the transfer stalled for %s", limit))) })
	defer idle.Stop()

	stream, err := open(ctx)
	if err != nil {
		return 0, c.classifyError(err)
	}
	for {
		chunk, err := stream.Recv()
		idle.Stop() // a slow writer is not the node's fault
		switch {
		case errors.Is(err, io.EOF):
			return size, nil
		case ctx.Err() != nil:
			return size, context.Cause(ctx)
		case err != nil:
			return size, c.classifyError(err)
		case chunk.GetMetadata().GetError() != "":
			return size, c.classifyError(errors.New(chunk.GetMetadata().GetError()))
		}
		if _, err := w.Write(chunk.GetBytes()); err != nil {
			return size, err
		}
		size += int64(len(chunk.GetBytes()))
		idle.Reset(limit)
	}
}
