//go:build linux && (integration || slow)

package machined

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cosi-project/runtime/pkg/safe"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"

	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/node/resources"
)

func TestSequencesReleaseTheVIPAndEnd(t *testing.T) {
	tests := []struct {
		name string
		// version is Talos's, if it matters.
		version string
		end     func(*machine)
		exit    int
		// order has lines that the diary must have, in this order.
		order []string
	}{
		{
			name: "reboot",
			end:  func(m *machine) { m.Reboot(machineapi.RebootRequest_DEFAULT) },
			exit: node.ExitReboot,
			order: []string{
				"sequence-started reboot",
				"vip released",
				"apiserver got SIGTERM",
				"etcd got SIGTERM",
				"api closed",
			},
		},
		{
			name:  "powercycle, which is as graceful",
			end:   func(m *machine) { m.Reboot(machineapi.RebootRequest_POWERCYCLE) },
			exit:  node.ExitReboot,
			order: []string{"vip released", "apiserver got SIGTERM", "etcd got SIGTERM", "api closed"},
		},
		{
			name:  "forced shutdown, which is graceful for the VIP",
			end:   func(m *machine) { m.Shutdown(true) },
			exit:  node.ExitPowerOff,
			order: []string{"sequence-started shutdown", "vip released", "etcd got SIGTERM", "api closed"},
		},
		{
			name:    "forced reboot of a version without that mode",
			version: "v1.11.5",
			end:     func(m *machine) { m.Reboot(machineapi.RebootRequest_FORCE) },
			exit:    node.ExitReboot,
			order:   []string{"vip released", "apiserver got SIGTERM", "etcd got SIGTERM", "api closed"},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			m, d, exit := newFake(t, func(c *node.Config) { c.TalosVersion = cmp.Or(tt.version, c.TalosVersion) })
			eventually(t, "a booted machine with the VIP", func() bool { return d.has("booted ") && d.has("vip taken") })
			tt.end(m)
			if got := <-exit; got != tt.exit {
				t.Errorf("exit code = %d; want %d", got, tt.exit)
			}
			for i, line := range tt.order {
				if !d.has(line) || i > 0 && d.index(line) < d.index(tt.order[i-1]) {
					t.Fatalf("diary = %q; want %q in this order", d.all(), tt.order)
				}
			}
		})
	}
}

func TestForcedRebootReleasesVIP(t *testing.T) {
	m, d, exit := newFake(t, nil)
	eventually(t, "a booted machine with the VIP", func() bool { return d.has("booted ") && d.has("vip taken") })
	m.Reboot(machineapi.RebootRequest_FORCE)
	if got := <-exit; got != node.ExitReboot {
		t.Errorf("exit code = %d; want %d", got, node.ExitReboot)
	}
	eventually(t, "release of the VIP", func() bool { return d.has("vip released") && d.has("etcd got SIGTERM") })
}

func TestOperatorsCannotResignWhileEtcdIsUnreachable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &machine{}
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
		defer cancel()
		if m.blockIfEtcdUnreachable(ctx); ctx.Err() != nil {
			t.Error("blockIfEtcdUnreachable() waited although etcd is reachable")
		}
		m.etcdUnreachable.Store(true)
		if m.blockIfEtcdUnreachable(ctx); ctx.Err() == nil {
			t.Error("blockIfEtcdUnreachable() did not wait although etcd is unreachable")
		}
	})
}

func TestKubeletRestartReleasesVIPOnly(t *testing.T) {
	m, d, _ := newFake(t, nil)
	eventually(t, "a booted machine with the VIP", func() bool { return d.has("booted ") && d.has("vip taken") })
	if err := (apiServices{m}).RestartKubelet(t.Context()); err != nil {
		t.Fatal(err)
	}
	eventually(t, "release of the VIP", func() bool { return d.has("vip released") })
	eventually(t, "the static pod's status", func() bool {
		return resources.Exists(m.State, m.kubelet.NewStaticPodStatus(k8s.APIServerID).Metadata())
	})
	if d.has("apiserver got SIGTERM") {
		t.Errorf("diary = %q; want no SIGTERM to the apiserver", d.all())
	}
}

func TestExitedProcessesAreRestarted(t *testing.T) {
	m, d, _ := newFake(t, nil)
	eventually(t, "a booted machine with the VIP", func() bool { return d.has("booted ") && d.has("vip taken") })
	m.kubelet.APIServer.SetHeldDown(true)
	eventually(t, "the exit of the apiserver", func() bool { return d.has("process-killed apiserver") })
	if d.has("vip released") {
		t.Error("VIP released when the apiserver was killed; want it kept")
	}
	starts := func() int {
		return len(slices.DeleteFunc(d.all(), func(l string) bool { return l != "process-started apiserver" }))
	}
	if got := starts(); got != 1 {
		t.Errorf("apiserver started %d times while held down; want 1", got)
	}
	m.kubelet.APIServer.SetHeldDown(false)
	eventually(t, "the restart of the apiserver", func() bool { return starts() == 2 })
}

func TestShutdownLocksOutReboot(t *testing.T) {
	m, d, _ := newFake(t, nil)
	eventually(t, "a booted machine", func() bool { return d.has("booted ") })
	_, leave, ok := m.sequencer.beginSequence(t.Context(), sequence{name: "shutdown"})
	if !ok {
		t.Fatal("enter shutdown = false; want true")
	}
	defer leave()
	if _, _, ok := m.sequencer.beginSequence(t.Context(), sequence{name: "reboot", preempts: []string{"boot", "reboot"}}); ok {
		t.Error("enter reboot during a shutdown = true; want false")
	}
	m.sequencer.run(t.Context(), sequence{name: "reboot", preempts: []string{"boot"}}, "me")
	if d.has("sequence-started reboot") {
		t.Errorf("diary = %s; want no reboot", strings.Join(d.all(), ", "))
	}
}

func TestRebootingMachineIsReady(t *testing.T) {
	m, d, exit := newFake(t, nil)
	eventually(t, "a booted machine", func() bool { return d.has("booted ") })
	m.Reboot(machineapi.RebootRequest_DEFAULT)
	<-exit
	r, err := safe.StateGet[*runtime.MachineStatus](t.Context(), m.State, runtime.NewMachineStatus().Metadata())
	if err != nil {
		t.Fatal(err)
	}
	if s := r.TypedSpec(); s.Stage != runtime.MachineStageRebooting || !s.Status.Ready || len(s.Status.UnmetConditions) > 0 {
		t.Errorf("machine status = %+v; want rebooting and ready, because nothing is checked in this stage", s)
	}
}
