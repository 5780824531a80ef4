package talos

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/constants"

	"github.com/vipctl/vipctl/pkg/cluster"
)

const (
	// lastLines is how much is read of the log of a service or a container.
	lastLines = 300
	// lastBytes is how much is kept of the kernel's log, which Talos sends as a whole.
	lastBytes = 256 << 10
	// lastLimit is how long a node may take to send a log.
	lastLimit = 5 * time.Second
)

// Log returns the end of a log: that of a service such as kubelet, of a container of the control plane such as kube-apiserver, or
// with cluster.KernelLog that of the kernel. Of a container that has been restarted, it is the log of the one before. It takes a few
// seconds at most, and requires the role os:reader.
func (c *Client) Log(ctx context.Context, n cluster.Node, of string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, lastLimit)
	defer cancel()
	conn, ctx, err := c.reach(ctx, n)
	if err != nil {
		return "", err
	}
	defer func() { _ = conn.Close() }()
	open := func(ctx context.Context) (logStream, error) {
		return conn.Logs(ctx, constants.SystemContainerdNamespace, common.ContainerDriver_CONTAINERD, of, false, lastLines)
	}
	switch {
	case of == cluster.KernelLog:
		open = func(ctx context.Context) (logStream, error) { return conn.Dmesg(ctx, false, false) }
	case strings.HasPrefix(of, "kube-"):
		id, err := endedContainer(ctx, conn, of)
		if err != nil {
			return "", conn.explain(err)
		}
		open = func(ctx context.Context) (logStream, error) {
			return conn.Logs(ctx, constants.K8sContainerdNamespace, common.ContainerDriver_CRI, id, false, lastLines)
		}
	}
	var log bytes.Buffer
	err = conn.readLog(ctx, func(line []byte) {
		log.Write(append(line, '\n'))
		if log.Len() > 2*lastBytes {
			log.Next(log.Len() - lastBytes)
		}
	}, open)
	return log.String(), err
}

// endedContainer is the ID of a container of that name, one that has ended if there is any.
func endedContainer(ctx context.Context, conn *connection, name string) (id string, err error) {
	list, err := containersOf(ctx, conn, name)
	if err != nil {
		return "", err
	}
	if len(list) == 0 {
		return "", missing(cluster.Absent, "container "+name+" not found")
	}
	hasEnded := func(container *machineapi.ContainerInfo) bool { return container.GetStatus() == "CONTAINER_EXITED" }
	return list[max(0, slices.IndexFunc(list, hasEnded))].GetId(), nil
}
