package talos

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"io"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	talosclient "github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/siderolabs/talos/pkg/machinery/constants"

	"github.com/vipctl/vipctl/internal/health/logline"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

const (
	// etcdLogLines is how many lines of the log are read. An etcd that fails to start logs some 20 lines
	// for each attempt; one that refuses connections logs several lines a second.
	etcdLogLines = 200
	// etcdTraceLines are read if a crash has filled these with the traces of its goroutines, of which etcd has hundreds.
	etcdTraceLines = 5000
	// etcdErrorLength keeps snapshots short, in bytes. The longest useful error of etcd has some 200.
	etcdErrorLength = 500
)

// readEtcdError finds out why etcd does not run or is not healthy. The reason is in its log, or else in
// the last event of its service, if Talos stopped it or cannot start it. The log of a healthy etcd is not
// read.
func readEtcdError(ctx context.Context, c *connection) (string, error) {
	list, err := first(c.ServiceList(ctx))
	if err != nil {
		return "", err
	}
	i := slices.IndexFunc(list.GetServices(), func(s *machineapi.ServiceInfo) bool { return s.GetId() == "etcd" })
	if i < 0 {
		return "", &cluster.MissingError{Reason: cluster.NotAsked}
	}
	service := list.GetServices()[i]
	isRunning, health := service.GetState() == "Running", service.GetHealth()
	isUnhealthy := health != nil && !health.GetUnknown() && !health.GetHealthy()
	if isRunning && !isUnhealthy {
		return "", &cluster.MissingError{Reason: cluster.NotAsked}
	}
	log, err := readEtcdLog(ctx, c, etcdLogLines) // there is no log before its first start
	ended, failed := lastErrors(log)
	if ended == "" && bytes.Contains(log, []byte("\ngoroutine ")) {
		log, err = readEtcdLog(ctx, c, etcdTraceLines)
		ended, failed = lastErrors(log)
	}
	if events := service.GetEvents().GetEvents(); !isRunning && len(events) > 0 { // oldest first
		message := events[len(events)-1].GetMsg()
		if _, why, ok := strings.Cut(message, "going to restart forever: "); ok {
			message = why
		}
		failed = cmp.Or(message, failed)
	}
	last := text.OneLine(cmp.Or(ended, failed))
	if last == "" {
		return "", err
	}
	return strings.ToValidUTF8(last[:min(len(last), etcdErrorLength)], ""), nil
}

func readEtcdLog(ctx context.Context, c *connection, lines int32) ([]byte, error) {
	stream, err := c.Logs(ctx, constants.SystemContainerdNamespace, common.ContainerDriver_CONTAINERD, "etcd", false, lines)
	if err != nil {
		return nil, err
	}
	reader, err := talosclient.ReadStream(stream)
	if err != nil {
		return nil, err
	}
	defer func() { _ = reader.Close() }()
	return io.ReadAll(reader)
}

// lastErrors returns the message of etcd's log that says why it ended, and the last one with an error; "" if there is none.
// Messages from before etcd last served clients do not count.
func lastErrors(log []byte) (ended, failed string) {
	if line, isFatal := logline.ExitReason(string(log)); isFatal {
		ended = line
	}
	for line := range bytes.Lines(log) {
		var said struct{ Msg, Error string }
		if json.Unmarshal(line, &said) != nil {
			continue
		}
		wasToldToStop := strings.Contains(said.Error, "use of closed network connection")
		switch {
		case said.Msg == "ready to serve client requests":
			failed = ""
		case said.Error != "" && !wasToldToStop:
			failed = said.Msg + ": " + said.Error
		}
	}
	return ended, failed
}
