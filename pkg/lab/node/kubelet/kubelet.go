//go:build linux

// Package kubelet emulates a node's kubelet. It runs the kube-apiserver and the vipctl agent, and reports the
// node's status to Kubernetes.
package kubelet

import (
	"cmp"
	"context"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cosi-project/runtime/pkg/state"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"

	"github.com/vipctl/vipctl/pkg/lab/background"
	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/node/resources"
	"github.com/vipctl/vipctl/pkg/lab/node/services"
	"github.com/vipctl/vipctl/pkg/lab/pki"
)

const staticPodOwner = "k8s.KubeletStaticPodController"

const (
	// containerRestartDelay approximates how long a kubelet waits before restarting a container that has
	// exited.
	containerRestartDelay = time.Second
	// How long the kubelet takes to stop for a restart, on Talos and in a lab without TalosTiming.
	talosStopTime = 3 * time.Second
	labStopTime   = 500 * time.Millisecond
	// The intervals between kube-apiserver probes while the server is unready and while it is ready.
	probeUntilReady = 50 * time.Millisecond
	probePeriod     = time.Second
	// The intervals at which static pod statuses are refreshed, on Talos (v1.13.9
	// internal/app/machined/pkg/controllers/k8s/kubelet_static_pod.go) and in a lab without TalosTiming.
	talosPodRefresh = 15 * time.Second
	labPodRefresh   = time.Second
)

// Kubelet emulates the parts of the kubelet that are visible in Talos: the service, the static pod statuses,
// and the KubeletLifecycle resource to which VIP operators add finalizers.
type Kubelet struct {
	*services.Runtime
	bootID string
	files  pki.NodeFiles
	etcd   *services.Unit
	// APIServer and agent run the processes of the node's pods.
	APIServer, agent *services.Unit
	// APIServerReady queries /readyz on the local kube-apiserver. Tests replace it.
	APIServerReady func(context.Context) error
	// kubernetes is the Kubernetes API client. It is nil until ConfigureClients is called.
	kubernetes *kubeClient

	PodRefresh  time.Duration              // interval between pod status updates; shorter in tests
	vipAsNodeIP atomic.Pointer[netip.Addr] // the VIP that is used as the node IP, or nil
	ready       atomic.Bool                // readiness of the kube-apiserver pod
	oomKilled   atomic.Bool                // true if the next kube-apiserver exit must be reported as an OOM kill

	manifest manifest
	resync   chan struct{} // buffered; wakes replaceOutdatedPods

	mu           sync.Mutex // guards the following fields
	running      bool
	stopping     bool               // true while the kubelet stops for a restart
	slowStopTime time.Duration      // the stop time that a fault has set, or 0
	down         bool               // true while a fault prevents the kubelet from starting
	absent       bool               // true while a fault has removed the kube-apiserver's static pod
	cancel       context.CancelFunc // stops the tasks of a running or crash-looping kubelet

	spec           Spec // the settings in the machine configuration
	isSpecRejected bool
	awaitsSpec     bool // the boot has reached the kubelet, but its settings were rejected

	args        node.Args // the arguments of the last spec that was accepted
	firstStart  time.Time // first attempt to start the kubelet in this boot
	terminating bool      // true while an outdated kube-apiserver pod terminates
}

// New returns a kubelet whose static pods wait for etcd.
func New(r *services.Runtime, bootID string, etcd *services.Unit) *Kubelet {
	k := &Kubelet{Runtime: r, bootID: bootID, etcd: etcd, PodRefresh: labPodRefresh}
	k.resync, k.cancel = make(chan struct{}, 1), func() {}
	if r.Config.TalosTiming {
		k.PodRefresh = talosPodRefresh
	}
	k.APIServer = r.NewUnit("apiserver", containerRestartDelay, k.launchAPIServer)
	k.agent = r.NewUnit("agent", containerRestartDelay, func(nth int) (services.Proc, error) {
		return k.Launch(k.agentCommand(), k.Journal.Logs.NewContainerWriter(k.agentPod().containerDisplayName(nth)))
	})
	return k
}

// ConfigureClients sets up the Kubernetes client and the readiness probe with the given certificates.
func (k *Kubelet) ConfigureClients(files pki.NodeFiles) {
	k.files, k.APIServerReady = files, readinessProbe(k.Config, files.APIServer)
	k.kubernetes = newKubeClient(apiServerAddresses(k.Config), files.Cluster.KubernetesClientTLS)
}

// Run runs the pods' processes and publishes the pod statuses until ctx is done.
func (k *Kubelet) Run(ctx context.Context) {
	if k.Config.KubeAPIServer != "" {
		k.APIServer.Up, k.APIServer.Down = newListenEventHooks(ctx, k.Config, k.Truth, k.APIServerReady)
	}
	var wg sync.WaitGroup
	wg.Go(func() { k.APIServer.Run(ctx) })
	wg.Go(func() { k.agent.Run(ctx) })
	wg.Go(func() { k.refreshPodStatuses(ctx) })
	wg.Go(func() { k.replaceOutdatedPods(ctx) })
	if k.kubernetes != nil && !k.Config.Worker {
		wg.Go(func() { k.kubernetes.monitorNodes(ctx) })
	}
	wg.Wait()
}

// Start starts the kubelet, unless it is running. When the kubelet stops, the kube-apiserver keeps running.
func (k *Kubelet) Start() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.running || k.stopping {
		return
	}
	if k.awaitsSpec = k.isSpecRejected && k.firstStart.IsZero(); k.awaitsSpec {
		return
	}
	k.cancel() // ends a crash loop
	if k.firstStart.IsZero() {
		k.firstStart = time.Now()
	}
	k.Services.SetState("kubelet", machineapi.ServiceStateEvent_PREPARING, "Running pre state", services.Unknown)
	if k.down {
		k.publishCrashedServiceState()
		return
	}
	err := k.State.Create(context.Background(), k8s.NewKubeletLifecycle(k8s.NamespaceName, k8s.KubeletLifecycleID))
	if err != nil && !state.IsConflictError(err) {
		k.Log.Printf("failed to create the kubelet lifecycle resource: %v", err)
	}
	if flag := k.args.UnknownFlag(); flag != "" {
		k.cancel = background.Start(func(ctx context.Context) { k.crashLoop(ctx, flag) })
		return
	}
	var ctx context.Context
	ctx, k.cancel = context.WithCancel(context.Background())
	k.Services.SetState("kubelet", machineapi.ServiceStateEvent_RUNNING, "Started task kubelet", services.Good)
	k.running = true
	go k.runRegistrationLoop(ctx)
	if k.Config.Worker {
		k.publishNodeStatus()
		return
	}
	k.startAPIServer()
	k.requestResync()
	go k.probeAPIServer(ctx)
}

// NotifyEtcdStarted notifies the kubelet that etcd has started. As on Talos, the kube-apiserver static pod starts
// only after etcd.
func (k *Kubelet) NotifyEtcdStarted() {
	k.restoreManifests()
	k.mu.Lock()
	defer k.mu.Unlock()
	k.startAPIServer()
}

// startAPIServer starts the kube-apiserver if it should run. The caller holds mu.
func (k *Kubelet) startAPIServer() {
	if k.absent || k.terminating {
		return
	}
	if k.running && k.etcd.IsStartRequested() {
		k.APIServer.RequestStart()
	}
}

// startAgent starts the vipctl agent. The agent is a DaemonSet pod, so it can start only after the kubelet
// has reached the Kubernetes API.
func (k *Kubelet) startAgent() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.running && k.Config.Agent != "" && !k.Config.Worker && !k.agent.IsStartRequested() {
		k.agent.RequestStart()
	}
}

// Stop stops the kubelet.
func (k *Kubelet) Stop() {
	k.beginStop()
	k.finishStop()
}

// beginStop removes the static pod statuses, which makes a VIP owner release the VIP. It returns how long the kubelet
// then takes to exit.
func (k *Kubelet) beginStop() time.Duration {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.cancel() // ends a crash loop
	if k.running {
		k.Services.SetState("kubelet", machineapi.ServiceStateEvent_STOPPING, "Sending SIGTERM to task kubelet", services.Unknown)
		k.stopTasks()
		k.stopping = true
	}
	if k.Config.TalosTiming {
		return cmp.Or(k.slowStopTime, talosStopTime)
	}
	return cmp.Or(k.slowStopTime, labStopTime)
}

func (k *Kubelet) finishStop() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.stopping {
		k.stopping = false
		k.Services.SetState("kubelet", machineapi.ServiceStateEvent_FINISHED, "Service finished successfully", services.Unknown)
	}
}

// stopTasks stops the kubelet's background tasks and removes the static pod statuses. The caller must hold
// mu.
func (k *Kubelet) stopTasks() {
	k.running = false
	k.cancel()
	for _, name := range resources.ControlPlanePods {
		resources.Remove(k.State, staticPodOwner, k.NewStaticPodStatus(name).Metadata())
	}
}

// Restart stops the kubelet and starts it again, unless the machine has begun to shut down. If ctx is canceled, the
// kubelet still stops, but is not started (APIRestart in Talos's internal/app/machined/pkg/system/system.go).
func (k *Kubelet) Restart(ctx context.Context) {
	time.Sleep(k.beginStop())
	k.finishStop()
	if ctx.Err() == nil && !k.GoingDown() {
		k.Start()
	}
}

// probeAPIServer probes the kube-apiserver until ctx is done. Once the server is ready, it publishes the node
// status, which Talos reads from Kubernetes.
func (k *Kubelet) probeAPIServer(ctx context.Context) {
	passed, since := k.ready.Load(), time.Now()
	for wait := time.Duration(0); background.Sleep(ctx, wait); {
		attempt, cancel := context.WithTimeout(ctx, time.Second)
		err := k.APIServerReady(attempt)
		cancel()
		if ctx.Err() != nil {
			return
		}
		if passed != (err == nil) {
			passed, since = err == nil, time.Now()
		}
		if time.Since(since) >= k.readinessLag(passed) {
			k.ready.Store(passed)
		}
		if wait = probePeriod; err != nil {
			wait = probeUntilReady
			continue
		}
		k.publishNodeStatus()
	}
}

// readinessLag returns how long the probe must keep its result before the pod's readiness follows. A real
// kubelet lags in the same way, because it probes every few seconds and tolerates several failures.
func (k *Kubelet) readinessLag(passed bool) time.Duration {
	if !passed {
		return k.Config.APIServerStartTime / 2
	}
	starts, _, _ := k.APIServer.ProcessStatus()
	return k.apiserverStartTime(starts) / 2
}

// refreshPodStatuses publishes the static pod statuses periodically until ctx is done. The statuses are therefore
// missing for up to one interval after the kubelet starts, and can lag by one interval. After a reboot, they
// are missing while the kube-apiserver starts, which is the worst case on Talos.
func (k *Kubelet) refreshPodStatuses(ctx context.Context) {
	firstRefresh := max(k.PodRefresh, min(k.apiserverStartTime(1), talosPodRefresh))
	for wait := firstRefresh; background.Sleep(ctx, wait); wait = k.PodRefresh {
		k.mu.Lock()
		for _, name := range resources.ControlPlanePods {
			isAPIServer := name == k8s.APIServerID
			if k.running && k.etcd.IsStartRequested() && (!isAPIServer || !k.absent) {
				ready := !isAPIServer || k.ready.Load() // the other pods have no process in the lab
				resources.SetSpec(k.State, staticPodOwner, k.NewStaticPodStatus(name), k8s.StaticPodStatusSpec{PodStatus: k.podStatus(name, ready)})
			}
		}
		k.mu.Unlock()
	}
}

// NewStaticPodStatus returns an empty status resource for the named static pod.
func (k *Kubelet) NewStaticPodStatus(name string) *k8s.StaticPodStatus {
	return k8s.NewStaticPodStatus(k8s.NamespaceName, "kube-system/"+name+"-"+k.Config.Name)
}

func (k *Kubelet) podStatus(container string, ready bool) map[string]any {
	c := podContainer{StartedAt: k.firstStart} // the other pods have no process and never restart
	if container == k8s.APIServerID {
		var err error
		if c, err = k.readContainerState(); err != nil {
			k.Log.Printf("failed to read the kube-apiserver container state: %v", err)
		}
	}
	status := map[string]any{
		"name": container, "ready": ready, "restartCount": c.Restarts, "lastState": map[string]any{},
		"state": map[string]any{"running": map[string]any{"startedAt": c.StartedAt.UTC().Format(time.RFC3339)}},
	}
	if c.Crashed {
		status["state"] = map[string]any{"waiting": map[string]any{"reason": "CrashLoopBackOff"}}
	}
	if c.Before != nil {
		status["lastState"] = map[string]any{"terminated": c.Before}
	}
	condition := "False"
	if ready {
		condition = "True"
	}
	return map[string]any{
		"phase": "Running",
		"conditions": []any{
			map[string]any{"type": "Ready", "status": condition}, map[string]any{"type": "ContainersReady", "status": condition},
		},
		"containerStatuses": []any{status},
	}
}

// publishNodeStatus publishes the NodeStatus resource, which persists after the kubelet stops.
func (k *Kubelet) publishNodeStatus() {
	if ptr := k8s.NewNodeStatus(k8s.NamespaceName, k.Config.Name); !resources.Exists(k.State, ptr.Metadata()) {
		resources.SetSpec(k.State, "k8s.NodeStatusController", ptr, k8s.NodeStatusSpec{Nodename: k.Config.Name, NodeReady: true})
	}
}

// ShutDown stops the kubelet, vipctl's agent and the kube-apiserver.
func (k *Kubelet) ShutDown(ctx context.Context) {
	k.markNodeNotReady(ctx)
	k.Stop()
	k.agent.Stop()
	k.APIServer.Stop()
	if err := k.recordContainerStop(time.Now()); err != nil {
		k.Log.Printf("failed to record that the kube-apiserver was stopped: %v", err)
	}
}

// setCrashed crashes the kubelet and keeps it down, or lets it start again. A crash removes the pod statuses
// but leaves the KubeletLifecycle and the pods intact. A VIP owner therefore releases the VIP, but can be
// elected again.
func (k *Kubelet) setCrashed(on bool) {
	k.mu.Lock()
	k.down = on
	if on && k.running {
		k.publishCrashedServiceState()
		k.stopTasks()
	}
	k.mu.Unlock()
	if !on && !k.GoingDown() {
		k.Start()
	}
}

func (k *Kubelet) publishCrashedServiceState() {
	k.Services.SetState("kubelet", machineapi.ServiceStateEvent_WAITING,
		"Error running Containerd(kubelet), going to restart forever: task \"kubelet\" failed: exit code 1", services.Unknown)
}

// setAPIServerRemoved removes the kube-apiserver's static pod, or restores it.
func (k *Kubelet) setAPIServerRemoved(on bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.absent = on
	switch {
	case on:
		resources.Remove(k.State, staticPodOwner, k.NewStaticPodStatus(k8s.APIServerID).Metadata())
		k.APIServer.Stop()
	default:
		k.startAPIServer()
	}
}

// nodeIP returns the address that the kubelet uses for the node.
func (k *Kubelet) nodeIP() netip.Addr {
	if vip := k.vipAsNodeIP.Load(); vip != nil {
		return *vip
	}
	return k.Config.Addr.Addr()
}

// PublishNodeIP publishes the address that the kubelet uses for the node.
func (k *Kubelet) PublishNodeIP() {
	resources.SetSpec(k.State, "k8s.NodeIPController", k8s.NewNodeIP(k8s.NamespaceName, k8s.KubeletID), k8s.NodeIPSpec{Addresses: []netip.Addr{k.nodeIP()}})
}
