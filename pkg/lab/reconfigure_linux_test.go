//go:build integration || slow

package lab

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	talosclient "github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	"github.com/siderolabs/talos/pkg/machinery/resources/config"
	etcdres "github.com/siderolabs/talos/pkg/machinery/resources/etcd"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/vipctl/vipctl/pkg/lab/node/resources"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

const (
	patchedNode = "cp-1"
	// This kubelet delay scales the termination of a pod to testTermination.
	testKubeletDelay, testTermination = 1100 * time.Millisecond, 1500 * time.Millisecond
)

func TestConfigChanges(t *testing.T) {
	l := start(t, singleControlPlane, func(s *Spec) { s.KubeletDelay, s.APIServerStartTime = testKubeletDelay, -1 })
	w := watchNodes(t, l)
	for _, step := range []struct {
		name string
		run  func(*watcher)
	}{
		{name: "pod replacement", run: (*watcher).testPodReplacement},
		{name: "unknown kube-apiserver flag", run: (*watcher).testUnknownAPIServerFlag},
		{name: "unknown kubelet flag", run: (*watcher).testUnknownKubeletFlag},
		{name: "changes at the next boot", run: (*watcher).testChangesAtNextBoot},
	} {
		w.awaitCurrentPods()
		if !t.Run(step.name, func(t *testing.T) { step.run(w.forSubtest(t)) }) {
			return
		}
	}
}

func (w *watcher) testPodReplacement() {
	cfg, err := clientcmd.RESTConfigFromKubeConfig(w.readFile("$KUBECONFIG"))
	w.requireNoError(err)
	cfg.Dial = w.dial
	client, err := rest.HTTPClientFor(cfg)
	w.requireNoError(err)
	watch, err := client.Get(cfg.Host + "/api/v1/nodes?watch=true&timeoutSeconds=60")
	w.requireNoError(err)
	defer watch.Body.Close()

	before := w.manifest(k8s.APIServerID).Metadata().Updated()
	w.patch("cluster: {apiServer: {extraArgs: {shutdown-watch-termination-grace-period: 10ms}}}")
	if !w.manifest(k8s.APIServerID).Metadata().Updated().After(before) {
		w.t.Error("the manifest was not updated")
	}
	eventually(w.t, "the port is closed", func() bool { return !w.connects(w.addrs[patchedNode]) })
	_, _ = io.Copy(io.Discard, watch.Body)
	watchEnded := truth.Now()
	eventually(w.t, "the pod is replaced", func() bool { return w.lastTime(truth.PodReplaced) > 0 })
	w.awaitCurrentPods()

	closed := w.lastTime(truth.ProcessKilled)
	if delay := closed - w.lastTime(truth.ConfigApplied); delay < testKubeletDelay/11 {
		w.t.Errorf("the kubelet acted after %s; want at least %s", delay, testKubeletDelay/11)
	}
	if served := watchEnded - closed; served < testTermination {
		w.t.Errorf("the watch ended %s after the port closed; want at least %s", served, testTermination)
	}
	if w.lastTime(truth.Resigned) > 0 {
		w.t.Error("the node released the VIP")
	}
}

func (w *watcher) testUnknownAPIServerFlag() {
	w.patch("cluster: {apiServer: {extraArgs: {no-such-flag: x}}}")
	eventually(w.t, "the container restarts", func() bool { return w.container(k8s.APIServerID).RestartCount > 0 })
	if c := w.container(k8s.APIServerID); c.Ready || c.LastTerminationState.Terminated.ExitCode != 1 {
		w.t.Errorf("container = %v; want not ready after exit code 1", c)
	}
	list, err := w.api[patchedNode].Containers(w.t.Context(), "k8s.io", common.ContainerDriver_CRI)
	w.requireNoError(err)
	all := list.GetMessages()[0].GetContainers()
	w.awaitLog("k8s.io", common.ContainerDriver_CRI, all[len(all)-1].GetId(), "Error: unknown flag: --no-such-flag")
	w.patch("cluster: {apiServer: {extraArgs: {no-such-flag: {$patch: delete}}}}")
}

func (w *watcher) testUnknownKubeletFlag() {
	began := truth.Now()
	w.patch("machine: {kubelet: {extraArgs: {no-such-flag: x}}}")
	w.awaitLog("system", common.ContainerDriver_CONTAINERD, "kubelet", "unknown flag: --no-such-flag")
	w.patch("cluster: {apiServer: {extraArgs: {v: '2'}}}")
	time.Sleep(2 * testKubeletDelay)
	eventually(w.t, "the node acquires the VIP again", func() bool { return w.lastTime(truth.AddressAdded) > began })
	if w.lastTime(truth.ProcessKilled) > began {
		w.t.Error("the pod was stopped without a kubelet")
	}
	w.patch("machine: {kubelet: {extraArgs: {no-such-flag: {$patch: delete}}}}")
	eventually(w.t, "the pod is replaced", func() bool { return w.lastTime(truth.PodReplaced) > began })
}

func (w *watcher) testChangesAtNextBoot() {
	before := w.manifest(k8s.APIServerID).Metadata().Version()
	w.patch("cluster: {etcd: {extraArgs: {no-such-flag: x}}}")
	w.patchWithMode("cluster: {apiServer: {extraArgs: {v: '3'}}}", machineapi.ApplyConfigurationRequest_STAGED)
	cfg, ok := getResource[*etcdres.Config](w, patchedNode, etcdres.NewConfig(etcdres.NamespaceName, etcdres.ConfigID).Metadata())
	if !ok || len(cfg.TypedSpec().ExtraArgs) != 1 {
		w.t.Errorf("EtcdConfig = %v; want the new flag", cfg)
	}
	if !w.manifest(k8s.APIServerID).Metadata().Version().Equal(before) {
		w.t.Error("the manifest changed before the reboot")
	}
	w.requireNoError(w.api[patchedNode].Reboot(w.t.Context()))
	w.awaitLog("system", common.ContainerDriver_CONTAINERD, "etcd", "not defined: -no-such-flag")
	if pod := fmt.Sprint(w.manifest(k8s.APIServerID).TypedSpec().Pod); !strings.Contains(pod, "--v=3") {
		w.t.Errorf("manifest = %s; want the staged flag", pod)
	}
}

func (w *watcher) requireNoError(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *watcher) lastTime(kind truth.Kind) time.Duration {
	return lastEventTime(events(w.t, w.lab), patchedNode, kind)
}

func (w *watcher) patch(text string) {
	w.patchWithMode(text, machineapi.ApplyConfigurationRequest_AUTO)
}

func (w *watcher) patchWithMode(text string, mode machineapi.ApplyConfigurationRequest_Mode) {
	active, ok := getResource[*config.MachineConfig](w, patchedNode, config.NewMachineConfig(nil).Metadata())
	if !ok {
		w.t.Fatal("the machine configuration is missing")
	}
	patches, err := configpatcher.LoadPatches([]string{text})
	w.requireNoError(err)
	patched, err := configpatcher.Apply(configpatcher.WithConfig(active.Provider()), patches)
	w.requireNoError(err)
	data, err := patched.Bytes()
	w.requireNoError(err)
	_, err = w.api[patchedNode].ApplyConfiguration(w.t.Context(), &machineapi.ApplyConfigurationRequest{Data: data, Mode: mode})
	w.requireNoError(err)
}

func (w *watcher) manifest(id string) *k8s.StaticPod {
	pod, ok := getResource[*k8s.StaticPod](w, patchedNode, k8s.NewStaticPod(k8s.NamespaceName, id).Metadata())
	if !ok {
		w.t.Fatalf("the manifest of %s is missing", id)
	}
	return pod
}

// container returns the status of a static pod's container, or the zero value if the pod has no status.
func (w *watcher) container(id string) corev1.ContainerStatus {
	ptr := k8s.NewStaticPodStatus(k8s.NamespaceName, "kube-system/"+id+"-"+patchedNode).Metadata()
	r, ok := getResource[*k8s.StaticPodStatus](w, patchedNode, ptr)
	if !ok {
		return corev1.ContainerStatus{}
	}
	var pod corev1.PodStatus
	w.requireNoError(runtime.DefaultUnstructuredConverter.FromUnstructured(r.TypedSpec().PodStatus, &pod))
	return pod.ContainerStatuses[0]
}

// awaitCurrentPods waits until every static pod is ready, has not restarted, and is no older than its manifest.
func (w *watcher) awaitCurrentPods() {
	for _, id := range resources.ControlPlanePods {
		updated := w.manifest(id).Metadata().Updated()
		eventually(w.t, id+" runs its current manifest", func() bool {
			c := w.container(id)
			return c.Ready && c.RestartCount == 0 && c.State.Running.StartedAt.Unix() >= updated.Unix()
		})
	}
}

func (w *watcher) awaitLog(namespace string, driver common.ContainerDriver, id, want string) {
	eventually(w.t, id+" logs "+want, func() bool {
		stream, err := w.api[patchedNode].Logs(w.t.Context(), namespace, driver, id, false, -1)
		if err != nil {
			return false
		}
		r, err := talosclient.ReadStream(stream)
		if err != nil {
			return false
		}
		defer r.Close()
		log, _ := io.ReadAll(r)
		return strings.Contains(string(log), want)
	})
}
