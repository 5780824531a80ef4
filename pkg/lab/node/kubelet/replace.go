//go:build linux

package kubelet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"

	"github.com/vipctl/vipctl/pkg/lab/apiserver"
	"github.com/vipctl/vipctl/pkg/lab/background"
	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/node/services"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// The timing of a static pod replacement, as measured with Talos's own code and the kubelet of Kubernetes
// v1.34, which polls the manifests every 20s.
const (
	minReplaceDelay        = 2 * time.Second
	maxReplaceDelay        = 22 * time.Second
	terminationGracePeriod = 30 * time.Second
)

// podSpec is one version of the kube-apiserver's static pod. Versions start at 1 in each boot.
type podSpec struct {
	version  int
	settings node.APIServerSettings
}

// manifest tracks the kube-apiserver's static pod. It has its own lock, because the APIServer unit calls
// launchAPIServer with the unit's lock held.
type manifest struct {
	mu        sync.Mutex // guards the following fields
	desired   podSpec
	current   *podSpec // nil if there is no pod, in which case the next start creates the desired pod
	isRemoved bool     // true while etcd restarts
}

// outdatedPod returns the current pod if the manifest has changed since its creation, and nil otherwise.
func (m *manifest) outdatedPod() *podSpec {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.current == nil || m.current.version == m.desired.version {
		return nil
	}
	return m.current
}

func (m *manifest) removePod() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.current = nil
}

// outdatedMarkerPath returns the path of the marker file that exists from a change of the manifest until the
// new pod starts, which can be in a later boot.
func (k *Kubelet) outdatedMarkerPath() string { return k.Config.Path("apiserver-outdated") }

// ConfigureAPIServer publishes the kube-apiserver's manifest. The first call provides
// the settings of this boot. A later change makes the kubelet replace the pod after a delay.
func (k *Kubelet) ConfigureAPIServer(settings node.APIServerSettings) error {
	m := &k.manifest
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.desired.version > 0 {
		if settings.Equal(m.desired.settings) {
			return nil
		}
		if err := node.SetMarkerFile(k.outdatedMarkerPath(), true); err != nil {
			return err
		}
		k.Truth.Record(truth.Event{Kind: truth.ConfigApplied, Detail: "apiserver"})
	}
	m.desired = podSpec{version: m.desired.version + 1, settings: settings}
	if m.isRemoved {
		k.State.PublishAPIServerConfig(settings)
		return nil
	}
	k.State.PublishStaticPod(k8s.APIServerID, m.desired.version, settings)
	k.requestResync()
	return nil
}

// RemoveManifests removes the static pod manifests until etcd has started again. The pods keep running, as they do if etcd
// restarts between two polls of the kubelet.
func (k *Kubelet) RemoveManifests() {
	k.manifest.mu.Lock()
	defer k.manifest.mu.Unlock()
	k.manifest.isRemoved = true
	k.State.RemoveStaticPods()
}

func (k *Kubelet) restoreManifests() {
	m := &k.manifest
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.isRemoved {
		return
	}
	m.isRemoved = false
	k.State.PublishStaticPod(k8s.APIServerID, m.desired.version, m.desired.settings)
	k.State.PublishStaticPod(k8s.ControllerManagerID, 1, m.desired.settings)
	k.State.PublishStaticPod(k8s.SchedulerID, 1, m.desired.settings)
	k.requestResync()
}

func (k *Kubelet) requestResync() {
	select {
	case k.resync <- struct{}{}:
	default:
	}
}

// scaleDelay scales a delay of a real kubelet according to Config.KubeletDelay.
func (k *Kubelet) scaleDelay(d time.Duration) time.Duration {
	factor := cmp.Or(k.Config.KubeletDelay, maxReplaceDelay).Seconds() / maxReplaceDelay.Seconds()
	return time.Duration(float64(d) * factor)
}

// replaceOutdatedPods replaces the kube-apiserver pod after each change of its manifest, until ctx is done.
func (k *Kubelet) replaceOutdatedPods(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-k.resync:
		}
		delay := k.scaleDelay(minReplaceDelay + rand.N(maxReplaceDelay-minReplaceDelay))
		if pod := k.manifest.outdatedPod(); pod != nil && background.Sleep(ctx, delay) {
			k.replacePod(pod)
		}
	}
}

// replacePod terminates the old pod and starts the new pod, if the kubelet is running. The pod status is
// never removed, so a VIP owner keeps the VIP.
func (k *Kubelet) replacePod(old *podSpec) {
	k.mu.Lock()
	running := k.running
	k.terminating = running
	k.mu.Unlock()
	if !running {
		return // Start requests another resync
	}
	k.APIServer.Drain(k.terminationSettings(old))
	k.manifest.removePod()

	k.mu.Lock()
	defer k.mu.Unlock()
	k.terminating = false
	k.ready.Store(false) // the new pod must not inherit the lagging readiness of the old pod
	k.startAPIServer()
}

// terminationSettings returns the signal that closes the server's port, and the time until the server is killed.
func (k *Kubelet) terminationSettings(pod *podSpec) (syscall.Signal, time.Duration) {
	grace := k.scaleDelay(terminationGracePeriod)
	if k.Config.KubeAPIServer != "" {
		return syscall.SIGTERM, grace
	}
	for _, value := range pod.settings.Args["shutdown-watch-termination-grace-period"] {
		if limit, err := time.ParseDuration(value); err == nil && limit > 0 {
			grace = min(grace, limit)
		}
	}
	return apiserver.DrainSignal, grace
}

// launchAPIServer starts the nth kube-apiserver container of this boot, and creates its pod if necessary.
func (k *Kubelet) launchAPIServer(nth int) (services.Proc, error) {
	m := &k.manifest
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.current == nil {
		if node.MarkerFileExists(k.outdatedMarkerPath()) {
			// A new pod has no restart history.
			if err := errors.Join(os.RemoveAll(k.ContainerStatePath()), os.Remove(k.outdatedMarkerPath())); err != nil {
				return nil, err
			}
			k.Truth.Record(truth.Event{Kind: truth.PodReplaced, Detail: "apiserver"})
		}
		m.current = new(m.desired)
	}
	unknown := m.current.settings.Args.UnknownFlag()
	if err := k.recordContainerStart(time.Now(), unknown != ""); err != nil {
		return nil, err
	}
	log := k.Journal.Logs.NewContainerWriter(k.apiserverPod().containerDisplayName(nth))
	if unknown != "" {
		fmt.Fprintf(log, "Error: unknown flag: --%s\n", unknown)
		return services.ExitedProc{}, nil
	}
	cmd, err := k.apiserverCommand(nth, m.current.settings)
	if err != nil {
		return nil, err
	}
	return k.Launch(cmd, log)
}
