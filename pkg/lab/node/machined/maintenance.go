//go:build linux

package machined

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"path/filepath"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	machinetype "github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"

	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/node/resources"
	"github.com/vipctl/vipctl/pkg/lab/pki"
)

// faultMaintenance is the fault that boots the node without its machine configuration. The fault survives
// reboots and power loss.
const faultMaintenance = "maintenance"

var errInMaintenance = errors.New("the node is in maintenance mode")

// maintenanceMarkerPath returns the path of the marker file that makes the node boot into maintenance mode.
func maintenanceMarkerPath(dir string) string { return filepath.Join(dir, "maintenance") }

// Unconfigure removes the machine configuration from a node's disk, so that the node boots into maintenance mode.
func Unconfigure(disk string) error {
	return errors.Join(os.RemoveAll(filepath.Join(disk, configFile)), node.SetMarkerFile(maintenanceMarkerPath(disk), true))
}

// setMaintenance reboots the node into or out of maintenance mode. The data on the node's disk is preserved.
func (f *faultInjector) setMaintenance(on bool) error {
	down := f.m.GoingDown()
	if on && down {
		return errShuttingDown
	}
	if err := node.SetMarkerFile(maintenanceMarkerPath(f.m.Config.Dir), on); err != nil {
		return err
	}
	switch {
	case down, on == f.m.maintenance: // the node is already going down, or is already in the requested mode
	case on:
		f.m.Reboot(machineapi.RebootRequest_DEFAULT)
	default:
		f.m.leaveMaintenance()
	}
	return nil
}

// leaveMaintenance reboots a node that is in maintenance mode. The sequence is short because the API is the
// only service to stop.
func (m *machine) leaveMaintenance() {
	m.startSequence(sequence{
		name: "reboot", stage: runtime.MachineStageRebooting, down: true, preempts: []string{"initialize"},
		phases: []phase{
			newSingleTaskPhase("stopEverything", "stopAllServices", m.stopAllServices),
			newSingleTaskPhase("reboot", "reboot", func(context.Context) { m.requestExit(node.ExitReboot) }),
		},
	})
}

// setUpMaintenanceNode creates the Talos API, which is the only component of a node in maintenance mode.
func (m *machine) setUpMaintenanceNode(_ context.Context, _ *os.File, addresses *resources.Addresses) error {
	server, err := pki.MaintenanceTLS(m.Config.Name, []netip.Addr{m.Config.Addr.Addr()})
	if err != nil {
		return err
	}
	m.deps.listen = newAPIStartFunc(server, nil, nil, addresses.Has)
	return nil
}

// runMaintenanceSequence runs the initialize sequence of a node without a machine configuration. The
// loadConfig task blocks while it waits for a configuration (Talos v1.13.9
// internal/app/machined/pkg/controllers/config/acquire.go).
func (m *machine) runMaintenanceSequence(ctx context.Context) {
	m.State.PublishBaseResources(machinetype.TypeUnknown, m.boot.ID, m.clock.TimeServersReachable())
	m.sequencer.run(ctx, sequence{name: "initialize", stage: runtime.MachineStageBooting, phases: []phase{
		newSingleTaskPhase("earlyServices", "startMachined", func(context.Context) {
			for _, id := range []string{"udevd", "machined", "containerd"} {
				m.Services.MarkRunning(id)
			}
		}),
		newSingleTaskPhase("config", "loadConfig", func(ctx context.Context) {
			m.status.SetStage(runtime.MachineStageMaintenance)
			m.api.start()
			<-ctx.Done()
		}),
	}}, "")
}
