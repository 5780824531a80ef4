//go:build linux

package machined

import (
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"github.com/cosi-project/runtime/pkg/state"
	"github.com/google/uuid"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"

	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/node/member"
)

// finalizersTimeout is how long a node that shuts down waits for its VIP operators to release their VIPs (Talos
// v1.13.9 internal/app/machined/pkg/runtime/v1alpha1/v1alpha1_sequencer_tasks.go).
const finalizersTimeout = 30 * time.Second

// flushTime is how long the last events have to reach the clients before the API is closed.
const flushTime = 20 * time.Millisecond

// Reboot starts the reboot sequence and returns its actor ID.
func (m *machine) Reboot(mode machineapi.RebootRequest_Mode) string {
	if mode == machineapi.RebootRequest_FORCE && !m.Config.Has(node.Force) {
		mode = machineapi.RebootRequest_DEFAULT
	}
	s := sequence{
		name: "reboot", stage: runtime.MachineStageRebooting, down: true,
		takeOver: []string{"initialize", "boot", "reboot", "reset"},
	}
	if mode == machineapi.RebootRequest_FORCE {
		s.phases = []phase{singleTask("reboot", "reboot", m.forceDown)}
	} else {
		s.phases = append(m.stopPhases(mode != machineapi.RebootRequest_POWERCYCLE), singleTask("reboot", "reboot", func(context.Context) { m.end(node.ExitReboot) }))
	}
	return m.startSequence(s)
}

// Shutdown starts the shutdown sequence and returns its actor ID. Without force the node is cordoned first, and
// keeps the VIP until that is done. There are no pods to drain.
func (m *machine) Shutdown(force bool) string {
	phases := []phase{singleTask("storeShutdown", "storeShutdown", nothing)}
	if !force {
		phases = append(phases, singleTask("drain", "cordonAndDrainNode", m.kubelet.Cordon))
	}
	phases = append(phases, m.stopPhases(false)...)
	phases = append(phases, singleTask("shutdown", "shutdown", func(context.Context) { m.end(node.ExitPowerOff) }))
	return m.startSequence(sequence{
		name: "shutdown", stage: runtime.MachineStageShuttingDown, down: true, phases: phases,
		takeOver: []string{"initialize", "boot", "reboot", "reset", "upgrade", "shutdown"},
	})
}

// Reset deletes etcd's data and reboots, like a reset of the partition EPHEMERAL. With graceful, the node
// leaves the etcd cluster first.
func (m *machine) Reset(graceful bool) string {
	phases := m.stopPhases(false)
	if graceful {
		phases = slices.Insert(phases, 2, singleTask("leave", "leaveEtcd", m.leaveEtcd))
	}
	phases = append(phases,
		singleTask("resetSystemDisk", "resetSystemDiskSpec", func(context.Context) {
			if err := errors.Join(member.EmptyEtcd(m.Config.Dir), os.RemoveAll(m.kubelet.ContainerFile())); err != nil {
				m.Log.Printf("wipe: %v", err)
			}
		}),
		singleTask("reboot", "reboot", func(context.Context) { m.end(node.ExitReset) }))
	return m.startSequence(sequence{
		name: "reset", stage: runtime.MachineStageResetting, down: true, phases: phases,
		takeOver: []string{"initialize", "boot", "reboot", "reset"},
	})
}

// Bootstrap implements "talosctl bootstrap".
func (m *machine) Bootstrap() error { return m.etcd.Bootstrap() }

// leaveTimeout limits how long a reset tries to leave the etcd cluster.
const leaveTimeout = 5 * time.Second

// leaveEtcd removes the node's member from the cluster.
func (m *machine) leaveEtcd(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, leaveTimeout)
	defer cancel()
	if err := m.etcd.Leave(ctx); err != nil {
		m.Log.Printf("leave etcd: %v", err)
	}
}

// startSequence starts the sequence without waiting for it.
func (m *machine) startSequence(s sequence) (actor string) {
	actor = uuid.NewString()
	m.Journal.Printf("%s via API received. actor id: %s", s.name, actor)
	go m.sequencer.perform(context.Background(), s, actor)
	return actor
}

// stopPhases returns the phases of an orderly reboot or shutdown up to the last one (Talos v1.13.9
// internal/app/machined/pkg/runtime/v1alpha1/v1alpha1_sequencer.go). The VIP is released in the first step of the
// first phase, while etcd runs. The API runs until stopEverything.
func (m *machine) stopPhases(kexec bool) []phase {
	phases := []phase{
		singleTask("cleanup", "stopAllPods", m.stopAllPods),
		singleTask("dbus", "stopDBus", nothing),
		singleTask("stopServices", "stopServicesForUpgrade", m.stopServices),
	}
	if !m.Config.Has(node.NoUserDisks) {
		phases = append(phases, singleTask("unmountUser", "unmountUserDisks", nothing))
	}
	phases = append(phases,
		singleTask("umount", "unmountPodMounts", nothing),
		singleTask("unmountBind", "unmountSystemDiskBindMounts", nothing),
		singleTask("unmountSystem", "unmountEphemeralPartition", nothing),
		singleTask("volumeFinalize", "teardownLifecycle", nothing),
	)
	if kexec {
		phases = append(phases, singleTask("kexec", "kexecPrepare", nothing))
	}
	return append(phases, singleTask("stopEverything", "stopAllServices", m.stopAllServices))
}

// stopAllPods waits until the VIP operators have released their VIPs, then stops the
// kubelet, vipctl's agent and the kube-apiserver.
func (m *machine) stopAllPods(ctx context.Context) {
	if err := m.tearDownLifecycle(ctx); err != nil {
		m.Log.Printf("failed to tear down the kubelet lifecycle resource: %v", err) // Talos continues, too
	}
	m.kubelet.ShutDown(ctx)
}

// tearDownLifecycle tears down the kubelet's lifecycle and waits for its finalizers.
func (m *machine) tearDownLifecycle(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, finalizersTimeout)
	defer cancel()
	_, err := m.State.Teardown(ctx, lifecycle())
	if state.IsNotFoundError(err) {
		return nil
	}
	if err == nil {
		_, err = m.State.WatchFor(ctx, lifecycle(), state.WithFinalizerEmpty())
	}
	return err
}

// stopServices stops the services that use the disk.
func (m *machine) stopServices(context.Context) {
	m.etcd.Stop()
	m.Services.Stop("trustd")
	m.Services.Stop("cri")
}

// stopAllServices stops the rest, the API last.
func (m *machine) stopAllServices(context.Context) {
	m.operators.stop()
	m.Services.Stop("udevd")
	m.Services.Stop("containerd")
	m.closeAPI()
	time.Sleep(m.refuseTime)
}

// refuseTime is how long a machine still refuses connections after its API has been closed, as Talos does while
// it unmounts and syncs its disks. A talosctl that follows a reboot reconnects after a second. If the machine
// were already silent, it would wait for half a minute.
const refuseTime = 1500 * time.Millisecond

// closeAPI sends the last event and closes the API.
func (m *machine) closeAPI() {
	const restart = 0x1234567 // LINUX_REBOOT_CMD_RESTART of reboot(2)
	m.events.Publish(&machineapi.RestartEvent{Cmd: restart}, "")
	m.Services.Stop("apid")
	time.Sleep(flushTime)
	m.api.stop()
}
