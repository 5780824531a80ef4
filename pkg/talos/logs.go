package talos

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	talosclient "github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/siderolabs/talos/pkg/machinery/constants"

	"github.com/vipctl/vipctl/internal/logs/logline"
	"github.com/vipctl/vipctl/internal/util/stall"
	"github.com/vipctl/vipctl/pkg/cluster"
)

const (
	// tailLines is the number of lines to read from the end of a service or container log.
	tailLines = 300
	// tailBytes is the amount to keep from the end of a log. Talos always sends the kernel log in full.
	tailBytes = 2 << 20
	// tailTimeout limits the time to read a log.
	tailTimeout = 5 * time.Second

	containerExited  = "CONTAINER_EXITED"
	containerRunning = "CONTAINER_RUNNING"
)

// Log returns the end of a log. The name is a service such as kubelet, a control plane container such as
// kube-apiserver, or cluster.KernelLog. For a container that has restarted, Log returns the log of the
// previous instance. It takes at most a few seconds, and requires the os:reader role. The log is not redacted.
func (c *Client) Log(ctx context.Context, n cluster.Node, name string) (string, error) {
	return c.readLog(ctx, n, name, containerExited)
}

// CurrentLog is like Log, but prefers the running instance of a container that has restarted.
func (c *Client) CurrentLog(ctx context.Context, n cluster.Node, name string) (string, error) {
	return c.readLog(ctx, n, name, containerRunning)
}

func (c *Client) readLog(ctx context.Context, n cluster.Node, name, preferredStatus string) (string, error) {
	ctx, cancel := stall.WithTimeout(ctx, tailTimeout)
	defer cancel()
	conn, ctx, err := c.connectToNode(ctx, n)
	if err != nil {
		return "", err
	}
	defer conn.close()
	var log logTail
	switch {
	case name == cluster.KernelLog:
		log, err = conn.readKernelLog(ctx)
	case strings.HasPrefix(name, "kube-"):
		log, err = conn.readContainerLog(ctx, name, preferredStatus)
	default:
		log, err = conn.readServiceLog(ctx, name, tailLines)
	}
	return string(log.text), conn.classifyError(err)
}

// logTail is the end of a log.
type logTail struct {
	text      []byte
	truncated bool // the log has older lines
	hasExited bool // the log is from a container that has exited
}

// Write appends to the log. It never fails.
func (l *logTail) Write(p []byte) (int, error) {
	if l.text = append(l.text, p...); len(l.text) > 2*tailBytes {
		l.trim()
	}
	return len(p), nil
}

// trim discards the oldest lines beyond tailBytes.
func (l *logTail) trim() {
	if excess := len(l.text) - tailBytes; excess > 0 {
		_, rest, _ := bytes.Cut(l.text[excess:], []byte("\n"))
		l.text, l.truncated = rest, true
	}
}

// readTail reads a stream of the given number of lines, or of a whole log if lines is 0. After an error, it returns the
// lines that it has received.
func readTail(stream logStream, lines int32) (log logTail, err error) {
	reader, err := talosclient.ReadStream(stream)
	if err != nil {
		return logTail{}, err
	}
	defer func() { _ = reader.Close() }()
	_, err = io.Copy(&log, reader)
	log.trim()
	if lines > 0 && bytes.Count(log.text, []byte("\n")) >= int(lines)-1 { // the tail can include an unfinished line
		log.truncated = true
	}
	return log, err
}

func (c *connection) readKernelLog(ctx context.Context) (logTail, error) {
	stream, err := c.Dmesg(ctx, false, false)
	if err != nil {
		return logTail{}, err
	}
	return readTail(stream, 0)
}

// readServiceLog reads the last lines of a service's log. If the lines fill Talos's buffer of 1 MiB, the service overwrites
// the oldest ones during the read, and readServiceLog asks for fewer.
func (c *connection) readServiceLog(ctx context.Context, id string, lines int32) (logTail, error) {
	stream, err := c.Logs(ctx, constants.SystemContainerdNamespace, common.ContainerDriver_CONTAINERD, id, false, lines)
	if err != nil {
		return logTail{}, err
	}
	log, err := readTail(stream, lines)
	if err != nil && strings.Contains(err.Error(), "buffer overrun") && lines > tailLines {
		return c.readServiceLog(ctx, id, lines/3)
	}
	return log, err
}

// controllerLog is the log of the Talos controllers. Unlike the kernel log, it has every failure, and exists in a container.
const controllerLog = "controller-runtime"

// readFailingControllers reads enough of the controller log to cover several attempts, which are up to 90s apart.
func readFailingControllers(ctx context.Context, c *connection) ([]cluster.ControllerFailure, error) {
	const minPeriod = 5 * time.Minute
	for lines := int32(tailLines); ; lines *= 20 {
		log, err := c.readServiceLog(ctx, controllerLog, lines)
		if err = cmp.Or(err, context.Cause(ctx)); err == nil && len(log.text) == 0 { // the stream hides a timeout
			err = newEmptyLogError()
		}
		failures, from := logline.FailingControllers(string(log.text))
		if err != nil || !log.truncated || lines > tailLines || time.Since(from) > minPeriod {
			return failures, err
		}
	}
}

// readContainerLog reads the log of a container with the given name. It prefers a container with the given status.
func (c *connection) readContainerLog(ctx context.Context, name, status string) (logTail, error) {
	list, err := listContainers(ctx, c, name)
	if err != nil {
		return logTail{}, err
	}
	if len(list) == 0 {
		return logTail{}, newMissingError(cluster.Absent, "container "+name+" not found")
	}
	preferred := slices.IndexFunc(list, func(container *machineapi.ContainerInfo) bool { return container.GetStatus() == status })
	container := list[max(0, preferred)]
	stream, err := c.Logs(ctx, constants.K8sContainerdNamespace, common.ContainerDriver_CRI, container.GetId(), false, tailLines)
	if err != nil {
		return logTail{}, err
	}
	log, err := readTail(stream, tailLines)
	log.hasExited = container.GetStatus() == containerExited
	return log, err
}
