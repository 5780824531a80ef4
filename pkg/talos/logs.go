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
	// tailLines is the number of lines to read from the end of a service or container log.
	tailLines = 300
	// tailBytes is the amount to keep from the end of the kernel log, which Talos always sends in full.
	tailBytes = 256 << 10
	// tailTimeout limits the time to read a log.
	tailTimeout = 5 * time.Second
)

// Log returns the end of a log. The name is a service such as kubelet, a control plane container such as
// kube-apiserver, or cluster.KernelLog. For a container that has restarted, Log returns the log of the
// previous instance. It takes at most a few seconds, and requires the os:reader role.
func (c *Client) Log(ctx context.Context, n cluster.Node, name string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, tailTimeout)
	defer cancel()
	conn, ctx, err := c.connectToNode(ctx, n)
	if err != nil {
		return "", err
	}
	defer func() { _ = conn.Close() }()
	open := func(ctx context.Context) (logStream, error) {
		return conn.Logs(ctx, constants.SystemContainerdNamespace, common.ContainerDriver_CONTAINERD, name, false, tailLines)
	}
	switch {
	case name == cluster.KernelLog:
		open = func(ctx context.Context) (logStream, error) { return conn.Dmesg(ctx, false, false) }
	case strings.HasPrefix(name, "kube-"):
		id, err := findContainerID(ctx, conn, name)
		if err != nil {
			return "", conn.classifyError(err)
		}
		open = func(ctx context.Context) (logStream, error) {
			return conn.Logs(ctx, constants.K8sContainerdNamespace, common.ContainerDriver_CRI, id, false, tailLines)
		}
	}
	var log bytes.Buffer
	err = conn.readLog(ctx, func(line []byte) {
		log.Write(append(line, '\n'))
		if log.Len() > 2*tailBytes {
			log.Next(log.Len() - tailBytes)
		}
	}, open)
	return log.String(), err
}

// findContainerID returns the ID of a container with the given name. It prefers a container that has exited.
func findContainerID(ctx context.Context, conn *connection, name string) (id string, err error) {
	list, err := listContainers(ctx, conn, name)
	if err != nil {
		return "", err
	}
	if len(list) == 0 {
		return "", newMissingError(cluster.Absent, "container "+name+" not found")
	}
	hasExited := func(container *machineapi.ContainerInfo) bool { return container.GetStatus() == "CONTAINER_EXITED" }
	return list[max(0, slices.IndexFunc(list, hasExited))].GetId(), nil
}
