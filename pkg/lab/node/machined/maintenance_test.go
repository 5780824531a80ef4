//go:build linux && (integration || slow)

package machined

import (
	"context"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/safe"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/resources/cluster"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"

	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/node/resources"
)

// hideConfig hides the configuration on the machine's disk.
func hideConfig(t *testing.T) func(*node.Config) {
	return func(cfg *node.Config) {
		if err := os.WriteFile(maintenanceMarkerPath(cfg.Dir), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// stageOf returns the machine's stage.
func stageOf(m *machine) runtime.MachineStage {
	status, err := safe.StateGetByID[*runtime.MachineStatus](context.Background(), m.State, runtime.MachineStatusID)
	if err != nil {
		return runtime.MachineStageUnknown
	}
	return status.TypedSpec().Stage
}

func TestMaintenanceEnds(t *testing.T) {
	for _, tt := range []struct {
		name string
		end  func(*testing.T, *machine)
		code int
	}{
		{
			name: "when its fault is undone",
			end: func(t *testing.T, m *machine) {
				if err := (&faultInjector{m: m}).handleOrder(node.Order{Fault: faultMaintenance}); err != nil {
					t.Fatal(err)
				}
			},
			code: node.ExitReboot,
		},
		{
			name: "when the power button is pressed",
			end: func(t *testing.T, m *machine) {
				if err := (&faultInjector{m: m}).handleOrder(node.Order{ACPI: true}); err != nil {
					t.Fatal(err)
				}
			},
			code: node.ExitPowerOff,
		},
		{
			name: "by a reboot, into maintenance again",
			end:  func(_ *testing.T, m *machine) { m.Reboot(machineapi.RebootRequest_POWERCYCLE) },
			code: node.ExitReboot,
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			m, d, exit := newFake(t, hideConfig(t))
			eventually(t, "it is in maintenance", func() bool { return stageOf(m) == runtime.MachineStageMaintenance })
			tt.end(t, m)
			if code := <-exit; code != tt.code {
				t.Errorf("exit code = %d; want %d", code, tt.code)
			}
			for _, line := range d.all() {
				if strings.HasPrefix(line, "process-started") || strings.HasPrefix(line, "vip") || strings.HasPrefix(line, "booted") {
					t.Errorf("the machine did %q; want nothing like that in maintenance", line)
				}
			}
			for _, service := range m.Services.List() {
				if !slices.Contains([]string{"apid", "containerd", "machined", "udevd"}, service.GetId()) {
					t.Errorf("the machine had a service %s; want nothing like that in maintenance", service.GetId())
				}
			}
			if hidden, want := node.MarkerFileExists(maintenanceMarkerPath(m.Config.Dir)), !strings.Contains(tt.name, "undone"); hidden != want {
				t.Errorf("its configuration is hidden afterwards: %v; want %v", hidden, want)
			}
		})
	}
}

func TestMaintenancePublishesNoCluster(t *testing.T) {
	m, _, _ := newFake(t, hideConfig(t))
	eventually(t, "it is in maintenance", func() bool { return stageOf(m) == runtime.MachineStageMaintenance })
	for _, ptr := range []resource.Pointer{
		cluster.NewMember(cluster.NamespaceName, m.Config.Name).Metadata(),
		k8s.NewNodename(k8s.NamespaceName, k8s.NodenameID).Metadata(),
		network.NewOperatorSpec(network.NamespaceName, "vip/eth0/"+testVIP.String()).Metadata(),
		kubeletLifecyclePointer(),
	} {
		if resources.Exists(m.State, ptr) {
			t.Errorf("%v is published in maintenance; want it missing", ptr)
		}
	}
}

func TestMaintenanceStartsWithReboot(t *testing.T) {
	m, d, exit := newFake(t, nil)
	eventually(t, "it has the VIP", func() bool { return d.has("vip taken") })
	if err := (&faultInjector{m: m}).handleOrder(node.Order{Fault: faultMaintenance, On: true}); err != nil {
		t.Fatal(err)
	}
	if code := <-exit; code != node.ExitReboot || !d.has("vip released") {
		t.Errorf("exit code = %d, VIP released: %v; want %d, true", code, d.has("vip released"), node.ExitReboot)
	}
	if !node.MarkerFileExists(maintenanceMarkerPath(m.Config.Dir)) {
		t.Error("its configuration is not hidden")
	}
}
