//go:build linux

package kubelet

import (
	"context"
	"errors"
	"net/http"
	"net/netip"
	"os"
	"runtime"
	"strings"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/vipctl/vipctl/pkg/lab/background"
	"github.com/vipctl/vipctl/pkg/lab/node/resources"
)

const (
	// Default kubelet settings (Kubernetes v1.36 pkg/kubelet/apis/config/v1beta1/defaults.go).
	leaseDuration   = 40 * time.Second
	leaseRenewEvery = leaseDuration / 4
	// registerRetry is the pause after a failed attempt to reach the kube-apiserver; registerPoll is how often
	// the kubelet checks the pods for changes.
	registerRetry = 200 * time.Millisecond
	registerPoll  = time.Second

	nodesPath  = "/api/v1/nodes"
	leasesPath = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
	podsPath   = "/api/v1/namespaces/kube-system/pods"

	controlPlaneLabel = "node-role.kubernetes.io/control-plane"
)

// registration tracks the state that the kubelet has reported to Kubernetes.
type registration struct {
	k       *Kubelet
	renewed time.Time       // when the node was last reported and its lease renewed
	address netip.Addr      // last reported node IP
	pods    map[string]bool // last reported readiness, by static pod
}

// runRegistrationLoop reports the node and its static pods to Kubernetes, and renews the node lease, until ctx is done.
// Kubernetes uses the lease to detect a stopped kubelet.
func (k *Kubelet) runRegistrationLoop(ctx context.Context) {
	if k.kubernetes == nil {
		return
	}
	r := &registration{k: k, pods: map[string]bool{}}
	refused := ""
	for wait := time.Duration(0); background.Sleep(ctx, wait); {
		err := r.syncNodeAndPods(ctx)
		if wait = registerPoll; err != nil {
			wait = registerRetry
		} else {
			k.publishNodeStatus() // through KubePrism, this does not require the local kube-apiserver
			k.startAgent()
		}
		if status, ok := errors.AsType[*apierrors.StatusError](err); ok && status.Error() != refused {
			refused = status.Error()
			k.Log.Printf("kubelet: %s", refused)
		}
	}
}

// syncNodeAndPods updates the Node object and its lease if the lease is due for renewal or the node IP has
// changed. It also updates the mirror pods whose readiness has changed.
func (r *registration) syncNodeAndPods(ctx context.Context) error {
	if address := r.k.nodeIP(); time.Since(r.renewed) >= leaseRenewEvery || r.address != address {
		if err := errors.Join(r.k.applyReadyNode(ctx, address), r.k.renewLease(ctx)); err != nil {
			return err
		}
		r.renewed, r.address = time.Now(), address
	}
	if r.k.Config.Worker {
		return nil
	}
	for _, name := range resources.ControlPlanePods {
		ready := name != k8s.APIServerID || r.k.ready.Load()
		if was, reported := r.pods[name]; reported && was == ready {
			continue
		}
		if err := r.k.applyMirrorPod(ctx, name, ready); err != nil {
			return err
		}
		r.pods[name] = ready
	}
	return nil
}

// applyObject creates or updates an object. The status subresource is updated in a separate request.
func applyObject[T any, P interface {
	*T
	metav1.Object
}](ctx context.Context, c *kubeClient, collection, name string, change func(P)) error {
	var have, updated T
	path := collection + "/" + name
	err := c.do(ctx, http.MethodGet, path, nil, &have)
	if apierrors.IsNotFound(err) {
		P(&have).SetName(name)
		change(&have)
		err = c.do(ctx, http.MethodPost, collection, &have, &updated)
	} else if err == nil {
		change(&have)
		err = c.do(ctx, http.MethodPut, path, &have, &updated)
	}
	if err != nil {
		return err
	}
	change(&updated)
	return c.do(ctx, http.MethodPut, path+"/status", &updated, nil)
}

// applyReadyNode creates or updates the Node object and marks the node as ready. It also uncordons the node if a
// previous shutdown cordoned it.
func (k *Kubelet) applyReadyNode(ctx context.Context, address netip.Addr) error {
	return applyObject(ctx, k.kubernetes, nodesPath, k.Config.Name, func(n *corev1.Node) {
		if n.Labels == nil {
			n.Labels = map[string]string{}
		}
		n.Labels[corev1.LabelHostname], n.Labels[corev1.LabelOSStable], n.Labels[corev1.LabelArchStable] = k.Config.Name, "linux", runtime.GOARCH
		if !k.Config.Worker {
			n.Labels[controlPlaneLabel] = ""
		}
		if _, ours := n.Annotations[constants.AnnotationCordonedKey]; ours && !k.GoingDown() {
			delete(n.Annotations, constants.AnnotationCordonedKey)
			n.Spec.Unschedulable = false
		}
		n.Status.Addresses = []corev1.NodeAddress{
			{Type: corev1.NodeInternalIP, Address: address.String()}, {Type: corev1.NodeHostName, Address: k.Config.Name},
		}
		systemUUID, _ := k.Config.HardwareIDs()
		kernel, _ := os.ReadFile("/proc/sys/kernel/osrelease") // on failure, the kernel version is reported as empty
		n.Status.NodeInfo = corev1.NodeSystemInfo{
			MachineID: k.Config.NodeID(), SystemUUID: systemUUID, BootID: k.bootID, KubeletVersion: k.Config.KubernetesVersion,
			OSImage: "Talos (" + k.Config.TalosVersion + ")", OperatingSystem: "linux", Architecture: runtime.GOARCH,
			KernelVersion: strings.TrimSpace(string(kernel)), ContainerRuntimeVersion: "containerd://2.1.4",
		}
		setReadyCondition(n, corev1.ConditionTrue, "KubeletReady", "kubelet is posting ready status")
	})
}

// setReadyCondition sets the node's Ready condition.
func setReadyCondition(n *corev1.Node, status corev1.ConditionStatus, reason, message string) {
	now := metav1.Now()
	ready := corev1.NodeCondition{Type: corev1.NodeReady, Status: status, Reason: reason, Message: message, LastHeartbeatTime: now, LastTransitionTime: now}
	for _, c := range n.Status.Conditions {
		if c.Type == ready.Type && c.Status == status {
			ready.LastTransitionTime = c.LastTransitionTime
		}
	}
	n.Status.Conditions = []corev1.NodeCondition{ready}
}

func (k *Kubelet) renewLease(ctx context.Context) error {
	var lease coordinationv1.Lease
	path := leasesPath + "/" + k.Config.Name
	err := k.kubernetes.do(ctx, http.MethodGet, path, nil, &lease)
	lease.Spec.HolderIdentity = new(k.Config.Name)
	lease.Spec.LeaseDurationSeconds = new(int32(leaseDuration / time.Second))
	lease.Spec.RenewTime = new(metav1.NowMicro())
	switch {
	case apierrors.IsNotFound(err):
		lease.Name, lease.Namespace = k.Config.Name, corev1.NamespaceNodeLease
		return k.kubernetes.do(ctx, http.MethodPost, leasesPath, &lease, nil)
	case err != nil:
		return err
	}
	return k.kubernetes.do(ctx, http.MethodPut, path, &lease, nil)
}

// applyMirrorPod creates or updates the mirror pod that represents a static pod in Kubernetes.
func (k *Kubelet) applyMirrorPod(ctx context.Context, name string, ready bool) error {
	condition := corev1.ConditionFalse
	if ready {
		condition = corev1.ConditionTrue
	}
	addr := k.Config.Addr.Addr().String()
	return applyObject(ctx, k.kubernetes, podsPath, name+"-"+k.Config.Name, func(p *corev1.Pod) {
		p.Namespace, p.Labels = metav1.NamespaceSystem, map[string]string{"k8s-app": name}
		p.Annotations = map[string]string{corev1.MirrorPodAnnotationKey: "talos", "kubernetes.io/config.hash": k.bootID}
		if p.Spec.NodeName == "" {
			p.Spec.NodeName, p.Spec.HostNetwork = k.Config.Name, true
			p.Spec.Containers = []corev1.Container{{Name: name, Image: "registry.k8s.io/" + name + ":" + k.Config.KubernetesVersion}}
		}
		p.Status.Phase, p.Status.HostIP, p.Status.PodIP = corev1.PodRunning, addr, addr
		p.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: condition}}
		p.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: name, Ready: ready, State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}}}
	})
}

// During a shutdown, cordonTimeout limits cordoning the node (Talos v1.13.9 v1alpha1_sequencer_tasks.go), and
// finalReportTimeout limits the kubelet's final status update.
const (
	cordonTimeout      = time.Minute
	finalReportTimeout = time.Second
)

// Cordon marks the node as unschedulable. If that fails, the shutdown continues.
func (k *Kubelet) Cordon(ctx context.Context) {
	k.updateNode(ctx, cordonTimeout, func(n *corev1.Node) {
		if n.Annotations == nil {
			n.Annotations = map[string]string{}
		}
		n.Annotations[constants.AnnotationCordonedKey], n.Spec.Unschedulable = constants.AnnotationCordonedValue, true
	})
}

// markNodeNotReady reports the node as not ready (Kubernetes v1.36 pkg/kubelet/nodestatus/setters.go).
func (k *Kubelet) markNodeNotReady(ctx context.Context) {
	k.updateNode(ctx, finalReportTimeout, func(n *corev1.Node) {
		setReadyCondition(n, corev1.ConditionFalse, "KubeletNotReady", "node is shutting down")
	})
}

// updateNode updates the Node object if the node has registered. It retries until the timeout expires.
func (k *Kubelet) updateNode(ctx context.Context, timeout time.Duration, change func(*corev1.Node)) {
	if k.kubernetes == nil || !resources.Exists(k.State, k8s.NewNodeStatus(k8s.NamespaceName, k.Config.Name).Metadata()) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for applyObject(ctx, k.kubernetes, nodesPath, k.Config.Name, change) != nil && background.Sleep(ctx, registerRetry) {
	}
}

// Defaults of the Kubernetes node lifecycle controller (v1.36
// pkg/controller/nodelifecycle/config/v1alpha1/defaults.go).
const (
	nodeMonitorPeriod      = 5 * time.Second
	nodeMonitorGracePeriod = 50 * time.Second
)

// monitorNodes emulates the node lifecycle controller of kube-controller-manager. It marks a node as NotReady
// when the node stops renewing its lease. Every control plane node runs this loop with its own clock.
func (c *kubeClient) monitorNodes(ctx context.Context) {
	type renewal struct {
		at   metav1.MicroTime
		seen time.Time
	}
	last := map[string]renewal{}
	for background.Sleep(ctx, nodeMonitorPeriod) {
		var leases coordinationv1.LeaseList
		if c.do(ctx, http.MethodGet, leasesPath, nil, &leases) != nil {
			clear(last) // restart the grace periods, because the kube-apiserver may have failed rather than the nodes
			continue
		}
		for _, lease := range leases.Items {
			known, renewed := last[lease.Name], lease.Spec.RenewTime
			if renewed == nil || (known.at.Equal(renewed) && time.Since(known.seen) <= nodeMonitorGracePeriod) {
				continue
			}
			if known.at.Equal(renewed) && c.markNodeUnknown(ctx, lease.Name) != nil {
				continue // retried in the next iteration
			}
			last[lease.Name] = renewal{*renewed, time.Now()}
		}
	}
}

// markNodeUnknown reports that a kubelet has stopped. It ignores a deleted Node, whose lease remains because the lab has no
// garbage collector.
func (c *kubeClient) markNodeUnknown(ctx context.Context, name string) error {
	var node corev1.Node
	path := nodesPath + "/" + name
	err := c.do(ctx, http.MethodGet, path, nil, &node)
	if apierrors.IsNotFound(err) {
		return nil
	}
	if err != nil {
		return err
	}
	setReadyCondition(&node, corev1.ConditionUnknown, "NodeStatusUnknown", "Kubelet stopped posting node status.")
	return c.do(ctx, http.MethodPut, path+"/status", &node, nil)
}
