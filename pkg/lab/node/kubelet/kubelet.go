//go:build linux

// Package kubelet is a node's kubelet: it runs the kube-apiserver and vipctl's agent, and reports to Kubernetes.
package kubelet

import (
	"context"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cosi-project/runtime/pkg/state"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"

	"github.com/vipctl/vipctl/pkg/lab/background"
	"github.com/vipctl/vipctl/pkg/lab/node/resources"
	"github.com/vipctl/vipctl/pkg/lab/node/services"
	"github.com/vipctl/vipctl/pkg/lab/pki"
)

const staticPodOwner = "k8s.KubeletStaticPodController"

const (
	// containerRestartDelay is about when a kubelet starts a container that exited by itself again.
	containerRestartDelay = time.Second
	// kubeletRestartTime is how long a restart of the kubelet takes.
	kubeletRestartTime = 500 * time.Millisecond
	// How often the kubelet probes the kube-apiserver: until it is ready, and afterwards.
	probeUntilReady = 50 * time.Millisecond
	probePeriod     = time.Second
	// How often Talos reads the status of static pods from the kubelet (v1.13.9
	// internal/app/machined/pkg/controllers/k8s/kubelet_static_pod.go), and how often the lab does so without
	// Talos's timing.
	talosPodRefresh = 15 * time.Second
	labPodRefresh   = time.Second
)

// Kubelet is the node's kubelet as Talos shows it: a service, the lifecycle on
// which VIP operators put their finalizers, and the status of static pods.
type Kubelet struct {
	*services.Runtime
	bootID string
	files  pki.NodeFiles
	etcd   *services.Unit
	// APIServer and agent are the processes of its pods.
	APIServer, agent *services.Unit
	// APIServerReady requests /readyz from the node's own kube-apiserver. Tests replace it.
	APIServerReady func(context.Context) error
	// kubernetes is a client of the Kubernetes API, or nil if there is none.
	kubernetes *kubeClient

	PodRefresh  time.Duration              // how often it publishes the status of its pods; shorter in tests
	vipAsNodeIP atomic.Pointer[netip.Addr] // the VIP that it uses as the node's address; nil: none
	ready       atomic.Bool                // result of the last probe of the kube-apiserver
	lacksMemory atomic.Bool                // the kernel killed the kube-apiserver for lack of memory

	mu      sync.Mutex // guards what follows
	running bool
	down    bool               // a fault keeps it down
	absent  bool               // a fault removed the kube-apiserver's static pod
	cancel  context.CancelFunc // stops the tasks of a running kubelet
}

// New returns a kubelet whose static pods wait for etcd.
func New(r *services.Runtime, bootID string, etcd *services.Unit) *Kubelet {
	k := &Kubelet{Runtime: r, bootID: bootID, etcd: etcd, PodRefresh: labPodRefresh}
	if r.Config.TalosTiming {
		k.PodRefresh = talosPodRefresh
	}
	k.APIServer = r.NewUnit("apiserver", containerRestartDelay, func(nth int) (services.Proc, error) {
		if err := k.containerStarted(time.Now()); err != nil {
			return nil, err
		}
		cmd, err := k.apiserverCommand()
		if err != nil {
			return nil, err
		}
		return k.Launch(cmd, k.Journal.Logs.Container(k.apiserverPod().display(nth)))
	})
	k.agent = r.NewUnit("agent", containerRestartDelay, func(nth int) (services.Proc, error) {
		return k.Launch(k.agentCommand(), k.Journal.Logs.Container(k.agentPod().display(nth)))
	})
	return k
}

// Connect gives the kubelet the node's certificates, with which it reports to Kubernetes.
func (k *Kubelet) Connect(files pki.NodeFiles) {
	k.files, k.APIServerReady = files, readinessProbe(k.Config, files.APIServer)
	k.kubernetes = newKubeClient(kubeServers(k.Config), files.Cluster.KubernetesClientTLS)
}

// Run runs the processes of the kubelet's pods, and publishes the status of the pods, until the context ends.
func (k *Kubelet) Run(ctx context.Context) {
	if k.Config.KubeAPIServer != "" {
		k.APIServer.Up, k.APIServer.Down = recordListening(ctx, k.Config, k.Truth)
	}
	var wg sync.WaitGroup
	wg.Go(func() { k.APIServer.Run(ctx) })
	wg.Go(func() { k.agent.Run(ctx) })
	wg.Go(func() { k.refreshPods(ctx) })
	if k.kubernetes != nil && !k.Config.Worker {
		wg.Go(func() { k.kubernetes.monitorNodes(ctx) })
	}
	wg.Wait()
}

// Start starts the kubelet, unless it is running. When the kubelet stops, the kube-apiserver keeps running.
func (k *Kubelet) Start() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.running {
		return
	}
	k.Services.Set("kubelet", machineapi.ServiceStateEvent_PREPARING, "Running pre state", services.Unknown)
	if k.down {
		k.showCrash()
		return
	}
	err := k.State.Create(context.Background(), k8s.NewKubeletLifecycle(k8s.NamespaceName, k8s.KubeletLifecycleID))
	if err != nil && !state.IsConflictError(err) {
		k.Log.Printf("failed to create the kubelet lifecycle resource: %v", err)
	}
	k.Services.Set("kubelet", machineapi.ServiceStateEvent_RUNNING, "Started task kubelet", services.Good)
	k.running = true
	var ctx context.Context
	ctx, k.cancel = context.WithCancel(context.Background())
	go k.register(ctx)
	if k.Config.Worker {
		k.publishNodeStatus()
		return
	}
	k.startAPIServer()
	go k.probe(ctx)
}

// EtcdStarted starts the kube-apiserver. As on Talos, its static pod waits for etcd.
func (k *Kubelet) EtcdStarted() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.startAPIServer()
}

// startAPIServer starts the kube-apiserver if it should run. The caller holds mu.
func (k *Kubelet) startAPIServer() {
	if k.running && !k.absent && k.etcd.IsWanted() {
		k.APIServer.Want()
	}
}

// startAgent starts vipctl's agent. Its pod is one of a DaemonSet: a kubelet learns about it from the Kubernetes API.
func (k *Kubelet) startAgent() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.running && k.Config.Agent != "" && !k.Config.Worker && !k.agent.IsWanted() {
		k.agent.Want()
	}
}

// Stop stops the kubelet. The status of its static pods is removed at once, which
// makes the owner of a VIP release it.
func (k *Kubelet) Stop() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.running {
		k.Services.Set("kubelet", machineapi.ServiceStateEvent_STOPPING, "Sending SIGTERM to task kubelet", services.Unknown)
		k.end()
		k.Services.Set("kubelet", machineapi.ServiceStateEvent_FINISHED, "Service finished successfully", services.Unknown)
	}
}

// end stops the kubelet's tasks. The caller holds mu.
func (k *Kubelet) end() {
	k.running = false
	k.cancel()
	for _, name := range resources.ControlPlanePods {
		resources.Drop(k.State, staticPodOwner, k.StaticPodStatus(name).Metadata())
	}
}

// Restart stops the kubelet and starts it again, unless the machine starts to shut down meanwhile.
func (k *Kubelet) Restart() {
	k.Stop()
	time.Sleep(kubeletRestartTime)
	if !k.GoingDown() {
		k.Start()
	}
}

// probe probes the kube-apiserver until the context ends. Talos learns the node's
// status from Kubernetes once the kube-apiserver is ready.
func (k *Kubelet) probe(ctx context.Context) {
	for wait := time.Duration(0); background.Pause(ctx, wait); {
		attempt, cancel := context.WithTimeout(ctx, time.Second)
		err := k.APIServerReady(attempt)
		cancel()
		if ctx.Err() != nil {
			return
		}
		k.ready.Store(err == nil)
		if wait = probePeriod; err != nil {
			wait = probeUntilReady
			continue
		}
		k.publishNodeStatus()
	}
}

// refreshPods publishes the status of the static pods periodically, until the context ends. So the status is
// missing for up to a period after the kubelet has started, and changes appear up to a period late.
func (k *Kubelet) refreshPods(ctx context.Context) {
	for background.Pause(ctx, k.PodRefresh) {
		k.mu.Lock()
		for _, name := range resources.ControlPlanePods {
			isAPIServer := name == k8s.APIServerID
			if k.running && k.etcd.IsWanted() && (!isAPIServer || !k.absent) {
				ready := !isAPIServer || k.ready.Load() // the other pods have no process in the lab
				resources.Set(k.State, staticPodOwner, k.StaticPodStatus(name), k8s.StaticPodStatusSpec{PodStatus: k.podStatus(name, ready)})
			}
		}
		k.mu.Unlock()
	}
}

// StaticPodStatus returns the status of a static pod, empty.
func (k *Kubelet) StaticPodStatus(name string) *k8s.StaticPodStatus {
	return k8s.NewStaticPodStatus(k8s.NamespaceName, "kube-system/"+name+"-"+k.Config.Name)
}

func (k *Kubelet) podStatus(container string, ready bool) map[string]any {
	status := map[string]any{"name": container, "ready": ready}
	if container == k8s.APIServerID {
		c, err := k.readContainer()
		if err != nil {
			k.Log.Printf("failed to read the kube-apiserver container state: %v", err)
		}
		status["restartCount"], status["state"] = c.Restarts, map[string]any{"running": map[string]any{"startedAt": c.StartedAt.UTC().Format(time.RFC3339)}}
		if status["lastState"] = map[string]any{}; c.Before != nil {
			status["lastState"] = map[string]any{"terminated": c.Before}
		}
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

// publishNodeStatus publishes the node's status in Kubernetes. It remains when the kubelet stops.
func (k *Kubelet) publishNodeStatus() {
	if ptr := k8s.NewNodeStatus(k8s.NamespaceName, k.Config.Name); !resources.Exists(k.State, ptr.Metadata()) {
		resources.Set(k.State, "k8s.NodeStatusController", ptr, k8s.NodeStatusSpec{Nodename: k.Config.Name, NodeReady: true})
	}
}

// ShutDown stops the kubelet, vipctl's agent and the kube-apiserver.
func (k *Kubelet) ShutDown(ctx context.Context) {
	k.reportShutdown(ctx)
	k.Stop()
	k.agent.Stop()
	k.APIServer.Stop()
	if err := k.containerStopped(time.Now()); err != nil {
		k.Log.Printf("failed to record that the kube-apiserver was stopped: %v", err)
	}
}

// crash makes the kubelet crash and keeps it down, or lets it start. Its lifecycle and its pods remain, but the
// status of the pods is removed. So the owner of a VIP releases it, but can be elected again.
func (k *Kubelet) crash(on bool) {
	k.mu.Lock()
	k.down = on
	if on && k.running {
		k.showCrash()
		k.end()
	}
	k.mu.Unlock()
	if !on && !k.GoingDown() {
		k.Start()
	}
}

func (k *Kubelet) showCrash() {
	k.Services.Set("kubelet", machineapi.ServiceStateEvent_WAITING,
		"Error running Containerd(kubelet), going to restart forever: task \"kubelet\" failed: exit code 1", services.Unknown)
}

// removeAPIServer removes the kube-apiserver's static pod, or restores it.
func (k *Kubelet) removeAPIServer(on bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.absent = on
	switch {
	case on:
		resources.Drop(k.State, staticPodOwner, k.StaticPodStatus(k8s.APIServerID).Metadata())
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
	resources.Set(k.State, "k8s.NodeIPController", k8s.NewNodeIP(k8s.NamespaceName, k8s.KubeletID), k8s.NodeIPSpec{Addresses: []netip.Addr{k.nodeIP()}})
}
