package talos

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"

	"github.com/vipctl/vipctl/internal/health/logline"
	"github.com/vipctl/vipctl/pkg/cluster"
)

const (
	// etcdLogLines is the number of log lines to read. etcd logs about 20 lines for each failed start, and
	// several lines a second while it refuses connections.
	etcdLogLines = 200
	// etcdTraceLines is the number of lines to read after a crash has filled the log with hundreds of
	// goroutine traces.
	etcdTraceLines = 5000
)

// readEtcdError returns the reason why etcd is stopped or unhealthy. The reason comes from the etcd log, or
// from the last service event if Talos stopped etcd or cannot start it. The log of a healthy etcd is not
// read.
func readEtcdError(ctx context.Context, c *connection) (string, error) {
	list, err := firstMessage(c.ServiceList(ctx))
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
	log, err := c.readServiceLog(ctx, "etcd", etcdLogLines) // etcd has no log before its first start
	fatal, failed := findLastEtcdErrors(log.text)
	if fatal == "" && bytes.Contains(log.text, []byte("\ngoroutine ")) {
		log, err = c.readServiceLog(ctx, "etcd", etcdTraceLines)
		fatal, failed = findLastEtcdErrors(log.text)
	}
	if events := service.GetEvents().GetEvents(); !isRunning && len(events) > 0 { // the events are sorted oldest first
		message := events[len(events)-1].GetMsg()
		if _, why, ok := strings.Cut(message, "going to restart forever: "); ok {
			message = why
		}
		failed = cmp.Or(message, failed)
	}
	last := cmp.Or(fatal, failed)
	if last == "" {
		return "", err
	}
	return last, nil
}

// findLastEtcdErrors returns the fatal message and the last error message in an etcd log. Either can be "". Errors
// from before etcd last became ready are ignored.
func findLastEtcdErrors(log []byte) (fatal, failed string) {
	if line, isFatal := logline.ExitReason(string(log)); isFatal {
		fatal = line
	}
	for line := range bytes.Lines(log) {
		var entry struct{ Msg, Error string }
		if json.Unmarshal(line, &entry) != nil {
			continue
		}
		isShutdown := strings.Contains(entry.Error, "use of closed network connection")
		switch {
		case entry.Msg == logline.EtcdReady:
			failed = ""
		case entry.Error != "" && !isShutdown:
			failed = entry.Msg + ": " + entry.Error
		}
	}
	return fatal, failed
}
