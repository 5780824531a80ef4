package talosapi

import (
	"context"
	"fmt"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	timeapi "github.com/siderolabs/talos/pkg/machinery/api/time"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/config"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/timestamppb"

	labnode "github.com/vipctl/vipctl/pkg/lab/node"
)

// Clock holds a node's clock offset and whether its time servers are reachable. A zero or nil Clock reports
// the real time and reachable time servers. It is safe for concurrent use.
type Clock struct {
	offset    atomic.Int64
	noServers atomic.Bool
}

// Now returns the clock's time.
func (c *Clock) Now() time.Time { return time.Now().Add(c.Offset()) }

// Offset returns how far the clock is ahead, or behind if it is negative.
func (c *Clock) Offset() time.Duration {
	if c == nil {
		return 0
	}
	return time.Duration(c.offset.Load())
}

// SetOffset sets the clock ahead by offset, or behind if offset is negative.
func (c *Clock) SetOffset(offset time.Duration) { c.offset.Store(int64(offset)) }

// SetTimeServersUnreachable makes every time server unreachable, or reachable again.
func (c *Clock) SetTimeServersUnreachable(lost bool) { c.noServers.Store(lost) }

// TimeServersReachable reports whether time servers are reachable.
func (c *Clock) TimeServersReachable() bool { return c == nil || !c.noServers.Load() }

// timeService compares the node's clock with a time server's clock.
//
// Talos queries the server over NTP. The lab has no external network access, so every server reports the
// host's time. The difference between localtime and remotetime is therefore the node's clock offset.
type timeService struct {
	timeapi.UnimplementedTimeServiceServer
	clock *Clock
	state state.State
}

// Time compares the node's clock with the first time server in the machine configuration. As on Talos, the
// other time servers are ignored.
func (s *timeService) Time(ctx context.Context, _ *emptypb.Empty) (*timeapi.TimeResponse, error) {
	server := constants.DefaultNTPServer
	active, err := safe.StateGetByID[*config.MachineConfig](ctx, s.state, config.ActiveID)
	if err == nil {
		server = labnode.TimeServers(active.Config())[0]
	} else if !state.IsNotFoundError(err) {
		return nil, err
	}
	return s.TimeCheck(ctx, &timeapi.TimeRequest{Server: server})
}

// ntpTimeout is how long Talos waits for a time server (v1.13.9).
const ntpTimeout = 5 * time.Second

// TimeCheck compares the node's clock with the requested time server.
func (s *timeService) TimeCheck(ctx context.Context, req *timeapi.TimeRequest) (*timeapi.TimeResponse, error) {
	if req.GetServer() == "" {
		return nil, status.Error(codes.InvalidArgument, "ntp server is required")
	}
	if !s.clock.TimeServersReachable() {
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(ntpTimeout):
			return nil, fmt.Errorf("error querying NTP server %q: i/o timeout", req.GetServer())
		}
	}
	return &timeapi.TimeResponse{Messages: []*timeapi.Time{{
		Server: req.GetServer(), Localtime: timestamppb.New(s.clock.Now()), Remotetime: timestamppb.Now(),
	}}}, nil
}

// SystemStat returns the boot time and CPU statistics. The boot time includes the clock offset, because the
// kernel derives the boot time from the clock. Every CPU is reported as idle for the node's entire uptime.
func (s *machineService) SystemStat(context.Context, *emptypb.Empty) (*machine.SystemStatResponse, error) {
	reply := &machine.SystemStat{
		BootTime: s.cfg.BootTime + uint64(int64(s.cfg.Clock.Offset()/time.Second)),
		CpuTotal: &machine.CPUStat{}, SoftIrq: &machine.SoftIRQStat{},
	}
	uptime := time.Since(s.cfg.Started).Seconds()
	for range runtime.NumCPU() {
		reply.Cpu = append(reply.Cpu, &machine.CPUStat{Idle: uptime})
		reply.CpuTotal.Idle += uptime
	}
	return &machine.SystemStatResponse{Messages: []*machine.SystemStat{reply}}, nil
}
