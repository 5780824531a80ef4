package talos

import (
	"cmp"
	"context"
	"time"

	"github.com/cosi-project/runtime/pkg/safe"
	timeapi "github.com/siderolabs/talos/pkg/machinery/api/time"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	timeres "github.com/siderolabs/talos/pkg/machinery/resources/time"

	"github.com/vipctl/vipctl/internal/util/pause"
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
	var last result
	for range servers {
		if last = <-results; last.err == nil {
			break
		}
	}
	return last.clock, last.err
}

// measureClock makes the node query a time server, or its first configured server if server is "". The node's
// time is compared with the midpoint of the call. The node reads its clock later than that, but within
// Clock.Error.
func measureClock(ctx context.Context, c *connection, server string) (cluster.Clock, error) {
	var m *timeapi.Time
	var err error
	started := time.Now()
	if server == "" {
		m, err = firstMessage(c.Time(ctx))
	} else {
		m, err = firstMessage(c.TimeCheck(ctx, server))
	}
	took := time.Since(started)
	if err != nil || m.GetLocaltime() == nil {
		return cluster.Clock{}, cmp.Or(err, errEmpty)
	}
	return cluster.Clock{Ahead: m.GetLocaltime().AsTime().Sub(started.Add(took / 2)).Seconds(), Error: (took / 2).Seconds()}, nil
}
