package talos

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/cosi-project/runtime/pkg/safe"
	timeapi "github.com/siderolabs/talos/pkg/machinery/api/time"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	timeres "github.com/siderolabs/talos/pkg/machinery/resources/time"

	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// readTimeServers reads the node's time servers, which come from its configuration, DHCP or the Talos
// default.
var readTimeServers = getResource(network.TimeServerID,
	func(r *network.TimeServerStatus) []string { return append([]string{}, r.TypedSpec().NTPServers...) })

func readTimeSync(ctx context.Context, c *connection) (cluster.TimeSync, error) {
	status, err := safe.StateGetByID[*timeres.Status](ctx, c.COSI, timeres.StatusID)
	if err != nil {
		return cluster.TimeSync{}, err
	}
	servers, err := readTimeServers(ctx, c)
	return cluster.TimeSync{Disabled: status.TypedSpec().SyncDisabled, Servers: servers}, err
}

// nextServerDelay is the time to wait for one time server before also trying the next.
const nextServerDelay = 500 * time.Millisecond

// readClock measures the node's clock offset. Talos returns the node's time only along with the response of a
// time server, so readClock tries each server until one responds.
func readClock(ctx context.Context, c *connection) (cluster.Clock, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	timeSync, err := readTimeSync(ctx, c)
	if timeSync.Disabled { // the node must not contact a time server
		return cluster.Clock{}, newMissingError(cluster.Unsupported, "time sync is disabled")
	}
	servers := timeSync.Servers
	if err != nil || len(servers) == 0 {
		return measureClock(ctx, c, "")
	}
	type result struct {
		clock cluster.Clock
		err   error
	}
	results := make(chan result, len(servers))
	for i, server := range servers {
		go func() {
			_ = pause.For(ctx, time.Duration(i)*nextServerDelay)
			clock, err := measureClock(ctx, c, server)
			results <- result{clock, err}
		}()
	}
	for range servers {
		last := <-results
		if err = last.err; err == nil {
			return last.clock, nil
		}
		if hasReason(c.classifyError(err), cluster.Unauthorized) {
			return readClockWithoutTimeCheck(ctx, c, servers)
		}
	}
	return cluster.Clock{}, err
}

// readClockWithoutTimeCheck is readClock for a role that may not choose the time server, as os:reader since Talos v1.13.11 and
// v1.14.3. The error has the reason Unauthorized unless it is certain that none of the node's servers responds.
func readClockWithoutTimeCheck(ctx context.Context, c *connection, servers []string) (cluster.Clock, error) {
	queried := defaultTimeServer(ctx, c, servers)
	if len(servers) == 1 && servers[0] == queried {
		return measureClock(ctx, c, "")
	}
	if isTimeSyncFailing(ctx, c) {
		return cluster.Clock{}, newMissingError(cluster.Failed, "the node logs that no time server responds")
	}
	if queried == "" || slices.Contains(servers, queried) { // otherwise the node would contact a server that it does not use
		if clock, responder, err := queryTime(ctx, c, ""); err == nil && slices.Contains(servers, responder) {
			return clock, nil
		}
	}
	return cluster.Clock{}, newMissingError(cluster.Unauthorized, "querying all of the node's time servers requires the os:operator role")
}

// defaultTimeServer returns the server that the Time call queries: the first in the machine configuration, or else the Talos
// default. Time ignores the servers from DHCP, the platform and the kernel command line (Talos v1.14.1
// internal/app/machined/internal/server/v1alpha1/v1alpha1_time.go). The result is "" if the server is unknown.
func defaultTimeServer(ctx context.Context, c *connection, servers []string) string {
	if servers[0] == constants.DefaultNTPServer {
		return servers[0]
	}
	spec, _, err := readSpec[struct{ Layer string }](ctx, c, network.NamespaceName, network.TimeServerSpecType, network.TimeServerID)
	switch {
	case err != nil:
		return ""
	case spec.Layer == network.ConfigMachineConfiguration.String():
		return servers[0]
	default:
		return constants.DefaultNTPServer
	}
}

// timeSample matches the line that Talos logs after each poll of its time servers, and captures whether any server responded
// (Talos v1.14.1 internal/pkg/ntp/ntp.go).
var timeSample = text.LazyRegexp(`sample stats .*"resp_exists": ?(true|false)`)

// isTimeSyncFailing reports whether the node's own recent polls of its time servers have all failed. Talos retries a failed poll
// after a second, so such a failure is current. A success proves nothing, because the next poll can be 34 minutes later.
func isTimeSyncFailing(ctx context.Context, c *connection) bool {
	const minFailures = 3 // fewer may be lost packets
	log, err := c.readServiceLog(ctx, controllerLog, tailLines)
	if err != nil || ctx.Err() != nil { // the newest lines may be missing
		return false
	}
	failures := 0
	for _, sample := range timeSample().FindAllSubmatch(log.text, -1) {
		if failures++; string(sample[1]) == "true" {
			failures = 0
		}
	}
	return failures >= minFailures
}

// measureClock is queryTime for a caller that knows which server is queried.
func measureClock(ctx context.Context, c *connection, server string) (cluster.Clock, error) {
	clock, _, err := queryTime(ctx, c, server)
	return clock, err
}

// queryTime makes the node query a time server, or its first configured server if server is "". The node's
// time is compared with the midpoint of the call. The node reads its clock later than that, but within
// Clock.Error.
func queryTime(ctx context.Context, c *connection, server string) (_ cluster.Clock, responder string, err error) {
	var m *timeapi.Time
	started := time.Now()
	if server == "" {
		m, err = firstMessage(c.Time(ctx))
	} else {
		m, err = firstMessage(c.TimeCheck(ctx, server))
	}
	took := time.Since(started)
	if err != nil || m.GetLocaltime() == nil {
		return cluster.Clock{}, "", cmp.Or(err, errEmpty)
	}
	return cluster.Clock{Ahead: m.GetLocaltime().AsTime().Sub(started.Add(took / 2)).Seconds(), Error: (took / 2).Seconds()}, m.GetServer(), nil
}
