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

// Reboot starts the reboot sequence and returns its actor ID.
func (m *machine) Reboot(mode machineapi.RebootRequest_Mode) string {
	if mode == machineapi.RebootRequest_FORCE && !m.Config.HasChange(node.Force) {
		mode = machineapi.RebootRequest_DEFAULT
	}
	s := sequence{
		name: "reboot", stage: runtime.MachineStageRebooting, down: true,
		preempts: []string{"initialize", "boot", "reboot", "reset"},
	}
	if mode == machineapi.RebootRequest_FORCE {
		s.phases = []phase{newSingleTaskPhase("reboot", "reboot", m.forceReboot)}
	} else {
		s.phases = append(m.gracefulStopPhases(mode != machineapi.RebootRequest_POWERCYCLE), newSingleTaskPhase("reboot", "reboot", func(context.Context) { m.requestExit(node.ExitReboot) }))
	}
	return m.startSequence(s)
}

// Shutdown starts the shutdown sequence and returns its actor ID. Unless force is true, the node is cordoned
// first, and keeps the VIP until cordoning completes. Lab nodes have no pods to drain.
func (m *machine) Shutdown(force bool) string {
	phases := []phase{newSingleTaskPhase("storeShutdown", "storeShutdown", noopTask)}
	if !force {
		phases = append(phases, newSingleTaskPhase("drain", "cordonAndDrainNode", m.kubelet.Cordon))
	}
	phases = append(phases, m.gracefulStopPhases(false)...)
	phases = append(phases, newSingleTaskPhase("shutdown", "shutdown", func(context.Context) { m.requestExit(node.ExitPowerOff) }))
	return m.startSequence(sequence{
		name: "shutdown", stage: runtime.MachineStageShuttingDown, down: true, phases: phases,
		preempts: []string{"initialize", "boot", "reboot", "reset", "upgrade", "shutdown"},
	})
}

// Reset wipes the etcd data, and also the machine configuration unless the request names a partition. In a graceful reset,
// the node leaves the etcd cluster first.
func (m *machine) Reset(req *machineapi.ResetRequest) string {
	exitCode := node.ExitPowerOff
	if req.GetReboot() {
		exitCode = node.ExitReset
	}
	phases := m.gracefulStopPhases(false)
	if req.GetGraceful() {
		phases = slices.Insert(phases, 2, newSingleTaskPhase("leave", "leaveEtcd", m.leaveEtcd))
	}
	phases = append(phases,
		newSingleTaskPhase("resetSystemDisk", "resetSystemDiskSpec", func(context.Context) {
			err := errors.Join(member.WipeEtcdData(m.Config.Dir), os.RemoveAll(m.kubelet.ContainerStatePath()))
			if len(req.GetSystemPartitionsToWipe()) == 0 {
				err = errors.Join(err, Unconfigure(m.Config.Dir))
			}
			if err != nil {
				m.Log.Printf("wipe: %v", err)
			}
		}),
		newSingleTaskPhase("reboot", "reboot", func(context.Context) { m.requestExit(exitCode) }))
	return m.startSequence(sequence{
		name: "reset", stage: runtime.MachineStageResetting, down: true, phases: phases,
		preempts: []string{"initialize", "boot", "reboot", "reset"},
	})
}

// Bootstrap implements "talosctl bootstrap".
func (m *machine) Bootstrap(req *machineapi.BootstrapRequest) error { return m.etcd.Bootstrap(req) }

// LeaveEtcd implements "talosctl etcd leave".
func (m *machine) LeaveEtcd(ctx context.Context) error { return m.etcd.LeaveAndWipe(ctx) }

// leaveTimeout limits how long a reset tries to leave the etcd cluster.
const leaveTimeout = 5 * time.Second

// leaveEtcd removes the node's etcd member from the cluster.
func (m *machine) leaveEtcd(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, leaveTimeout)
	defer cancel()
	if err := m.etcd.LeaveGracefully(ctx); err != nil {
		m.Log.Printf("leave etcd: %v", err)
	}
}

// startSequence runs the sequence in the background and returns its actor ID.
func (m *machine) startSequence(s sequence) (actor string) {
	actor = uuid.NewString()
	m.Journal.Printf("%s via API received. actor id: %s", s.name, actor)
	go m.sequencer.run(context.Background(), s, actor)
	return actor
}

// gracefulStopPhases returns all but the last phase of a graceful reboot or shutdown (Talos v1.13.9
// internal/app/machined/pkg/runtime/v1alpha1/v1alpha1_sequencer.go). The VIP is released at the start of the
// first phase, while etcd is still running. The API is available until the stopEverything phase.
func (m *machine) gracefulStopPhases(kexec bool) []phase {
	phases := []phase{
		newSingleTaskPhase("cleanup", "stopAllPods", m.stopAllPods),
		newSingleTaskPhase("dbus", "stopDBus", noopTask),
		newSingleTaskPhase("stopServices", "stopServicesForUpgrade", m.stopServicesUsingDisk),
	}
	if !m.Config.HasChange(node.NoUserDisks) {
		phases = append(phases, newSingleTaskPhase("unmountUser", "unmountUserDisks", noopTask))
	}
	phases = append(phases,
		newSingleTaskPhase("umount", "unmountPodMounts", noopTask),
		newSingleTaskPhase("unmountBind", "unmountSystemDiskBindMounts", noopTask),
		newSingleTaskPhase("unmountSystem", "unmountEphemeralPartition", noopTask),
		newSingleTaskPhase("volumeFinalize", "teardownLifecycle", noopTask),
	)
	if kexec {
		phases = append(phases, newSingleTaskPhase("kexec", "kexecPrepare", noopTask))
	}
	return append(phases, newSingleTaskPhase("stopEverything", "stopAllServices", m.stopAllServices))
}

// stopAllPods waits until the VIP operators have released their VIPs, then stops the
// kubelet, vipctl's agent and the kube-apiserver.
func (m *machine) stopAllPods(ctx context.Context) {
	if err := m.tearDownKubeletLifecycle(ctx); err != nil {
		m.Log.Printf("failed to tear down the kubelet lifecycle resource: %v", err) // Talos also continues after this error
	}
	m.kubelet.ShutDown(ctx)
}

// tearDownKubeletLifecycle tears down the KubeletLifecycle resource and waits until its finalizers are removed.
func (m *machine) tearDownKubeletLifecycle(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, finalizersTimeout)
	defer cancel()
	_, err := m.State.Teardown(ctx, kubeletLifecyclePointer())
	if state.IsNotFoundError(err) {
		return nil
	}
	if err == nil {
		_, err = m.State.WatchFor(ctx, kubeletLifecyclePointer(), state.WithFinalizerEmpty())
	}
	return err
}

// stopServicesUsingDisk stops the services that use the disk.
func (m *machine) stopServicesUsingDisk(context.Context) {
	m.etcd.Stop()
	m.Services.MarkFinished("trustd")
	m.Services.MarkFinished("cri")
}

// stopAllServices stops the remaining services. The Talos API is stopped last.
func (m *machine) stopAllServices(context.Context) {
	m.operators.stop()
	m.Services.MarkFinished("udevd")
	m.Services.MarkFinished("containerd")
	m.closeAPI()
	time.Sleep(m.refuseTime)
}

// refuseTime is how long a machine keeps refusing connections after its API has closed, as Talos does while
// it unmounts and syncs its disks. While following a reboot, talosctl reconnects after one second. If the
// machine were already unreachable by then, that attempt would hang for 30s.
const refuseTime = 1500 * time.Millisecond

// closeAPI publishes the final event and stops the Talos API.
func (m *machine) closeAPI() {
	const restart = 0x1234567 // LINUX_REBOOT_CMD_RESTART of reboot(2)
	m.events.Publish(&machineapi.RestartEvent{Cmd: restart}, "")
	m.Services.MarkFinished("apid")
	m.api.stop()
}
