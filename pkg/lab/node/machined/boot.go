//go:build linux

package machined

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/google/uuid"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"github.com/siderolabs/talos/pkg/machinery/resources/v1alpha1"

	"github.com/vipctl/vipctl/pkg/lab/background"
	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/node/services"
	"github.com/vipctl/vipctl/pkg/lab/talosapi"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// bootInfo identifies a single boot of the machine.
type bootInfo struct {
	Started time.Time
	Time    uint64 // start time in Unix seconds, increased if necessary to exceed the previous boot's value
	ID      string
	First   bool // true for the boot that starts the lab
	// LosesRace is true if a VIP owner fails to resign during a forced reboot. See shouldStopEtcdBeforeResign.
	LosesRace bool
}

// recordBoot records a new boot on the node's disk.
func recordBoot(dir, link string, now time.Time) (bootInfo, error) {
	path := filepath.Join(dir, "boots")
	var last, boots uint64
	if data, err := os.ReadFile(path); err == nil {
		_, err = fmt.Sscan(string(data), &last, &boots)
		if err != nil {
			return bootInfo{}, fmt.Errorf("read %s: %w", path, err)
		}
	}
	boots++
	mark := bootInfo{Started: now, Time: max(uint64(now.Unix()), last+1), ID: uuid.NewString(), LosesRace: shouldStopEtcdBeforeResign(link, boots)}
	mark.First = boots == 1
	return mark, node.WriteFile(path, fmt.Appendln(nil, mark.Time, boots))
}

// runBootSequence runs the Talos initialize and boot sequences, without the tasks that prepare disks.
func (m *machine) runBootSequence(ctx context.Context) {
	if m.maintenance {
		m.runMaintenanceSequence(ctx)
		return
	}
	m.logHarmlessMessages()
	m.publishConfigResources()
	m.sequencer.run(ctx, sequence{name: "initialize", stage: runtime.MachineStageBooting, phases: []phase{
		newSingleTaskPhase("config", "loadConfig", func(context.Context) { m.Services.MarkRunning("machined") }),
	}}, "")
	if ctx.Err() != nil || m.GoingDown() {
		return
	}
	m.sequencer.run(ctx, sequence{name: "boot", stage: runtime.MachineStageBooting, after: runtime.MachineStageRunning, phases: []phase{
		newSingleTaskPhase("containerd", "startContainerd", func(context.Context) { m.Services.MarkRunning("containerd") }),
		newSingleTaskPhase("udevd", "startUdevd", func(context.Context) { m.Services.MarkRunning("udevd") }),
		newSingleTaskPhase("startEverything", "startAllServices", m.startAllServices),
	}}, "")
	if m.awaitBooted(ctx) == nil {
		m.Truth.Record(truth.Event{Kind: truth.Booted})
	}
}

// logHarmlessMessages logs warnings that are common on healthy machines, and that a diagnosis must ignore.
func (m *machine) logHarmlessMessages() {
	m.Journal.Printf("TPM device is not available, skipping PCR extension")
	m.Journal.ControllerLogger("k8s.NodeIPController").Warn("no suitable node IP found, " +
		"please make sure .machine.kubelet.nodeIP filters and pod/service subnets are set up correctly")
	m.Journal.Logs.AppendKernelWarning("audit: rate limit exceeded")
	m.Journal.Logs.AppendKernelWarning("kauditd_printk_skb: 12 callbacks suppressed")
	m.Journal.Logs.AppendKernelWarning("sd 2:0:0:1: Power-on or device reset occurred")
	m.Journal.Logs.AppendKernelWarning("xfs filesystem being mounted at /var supports timestamps until 2038-01-19 (0x7fffffff)")
}

// publishConfigResources publishes the resources that are derived from the machine configuration.
func (m *machine) publishConfigResources() {
	m.State.PublishBaseResources(node.MachineType(m.Config.Worker), m.boot.ID, m.clock.TimeServersReachable())
	m.kubelet.PublishNodeIP()
	m.State.PublishConfigResources(m.etcd.AdvertisedAddrs())
	if !m.Config.Worker {
		m.etcd.SetPhase(talosapi.EtcdPreparing, nil)
	}
	if m.secrets == nil { // machines in unit tests have no secrets
		return
	}
	err := m.State.EnableIPv4Forwarding()
	asWritten := m.Config
	asWritten.VIPs = m.configuredVIPs
	cfg, configErr := node.MachineConfig(asWritten, m.secrets.Cluster.Bundle())
	if configErr == nil {
		configErr = m.loadConfig(cfg)
	}
	if !m.Config.Worker {
		err = errors.Join(err, m.State.PublishSecrets(m.secrets.NodeFiles))
	}
	if err = errors.Join(err, configErr); err != nil {
		m.Log.Printf("publish resources: %v", err)
	}
}

// awaitBooted waits until the machine is running and ready. On a control plane node, it also waits until the
// kube-apiserver static pod is ready.
func (m *machine) awaitBooted(ctx context.Context) error {
	if !m.Config.Worker {
		ready := func(r resource.Resource) (bool, error) {
			pod, ok := r.(*k8s.StaticPodStatus)
			return ok && services.IsPodReady(pod), nil
		}
		if _, err := m.State.WatchFor(ctx, m.kubelet.NewStaticPodStatus(k8s.APIServerID).Metadata(), state.WithCondition(ready)); err != nil {
			return err
		}
	}
	running := func(r resource.Resource) (bool, error) {
		status, ok := r.(*runtime.MachineStatus)
		return ok && status.TypedSpec().Stage == runtime.MachineStageRunning && status.TypedSpec().Status.Ready, nil
	}
	_, err := m.State.WatchFor(ctx, runtime.NewMachineStatus().Metadata(), state.WithCondition(running))
	return err
}

// timeServerPollInterval is how often a node checks whether its time servers have become reachable.
const timeServerPollInterval = 100 * time.Millisecond

// awaitTimeSync waits until the node's time is synchronized, which Talos requires before starting etcd or the
// kubelet. It returns false if ctx is done first.
func (m *machine) awaitTimeSync(ctx context.Context) bool {
	if m.clock.TimeServersReachable() {
		return true
	}
	listsEtcd := !m.Config.Worker && !m.Config.HasChange(node.EtcdControllers)
	for _, id := range []string{"etcd", "kubelet"} {
		if id == "kubelet" || listsEtcd {
			m.Services.SetState(id, machineapi.ServiceStateEvent_WAITING, "Waiting for time sync", services.Unknown)
		}
	}
	for !m.clock.TimeServersReachable() {
		if !background.Sleep(ctx, timeServerPollInterval) {
			return false
		}
	}
	m.State.PublishTimeStatus(true)
	m.status.Update()
	return true
}

// startAllServices starts the remaining services. On a control plane node, it then waits until etcd is
// healthy.
func (m *machine) startAllServices(ctx context.Context) {
	m.api.start()
	m.Services.MarkRunning("cri")
	if !m.Config.Worker {
		m.Services.MarkRunning("trustd")
	}
	if !m.awaitTimeSync(ctx) {
		return
	}
	if !m.Config.Worker {
		m.etcd.Start()
	}
	m.kubelet.Start()
	m.operators.start()
	if !m.Config.Worker {
		_, _ = m.State.WatchFor(ctx, v1alpha1.NewService("etcd").Metadata(), state.WithCondition(isEtcdHealthy)) // also returns if ctx is canceled
	}
}
