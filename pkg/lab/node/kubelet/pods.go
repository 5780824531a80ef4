//go:build linux

package kubelet

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"

	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/node/services"
)

// podProcess is a lab process that is presented as the only container of a pod.
type podProcess struct {
	name, container, image string
	unit                   *services.Unit
	boot                   string
}

func (k *Kubelet) apiserverPod() podProcess {
	return podProcess{
		name: "kube-system/" + k8s.APIServerID + "-" + k.Config.Name, container: k8s.APIServerID,
		image: "registry.k8s.io/" + k8s.APIServerID + ":" + k.Config.KubernetesVersion, unit: k.APIServer, boot: k.bootID,
	}
}

// agentPod returns the pod of the vipctl agent DaemonSet. The pod's name is stable across reboots.
func (k *Kubelet) agentPod() podProcess {
	sum := sha256.Sum256([]byte(k.Config.NodeID()))
	return podProcess{
		name: "kube-system/vipctl-agent-" + hex.EncodeToString(sum[:])[:5], container: "vipctl-agent",
		image: "ghcr.io/vipctl/vipctl:latest", unit: k.agent, boot: k.bootID,
	}
}

// containerID returns the ID of the nth container that was started in this boot.
func (p podProcess) containerID(n int) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %s %d", p.boot, p.name, n))
	return hex.EncodeToString(sum[:])
}

// containerDisplayName returns the name of the nth container in the Talos API, which ends with a prefix of the
// container ID.
func (p podProcess) containerDisplayName(n int) string {
	return p.name + ":" + p.container + ":" + p.containerID(n)[:12]
}

// containers returns the pod's entries in containerd: the sandbox, the previous container, which the kubelet
// retains, and the current container.
func (p podProcess) containers() (all []*machineapi.ContainerInfo) {
	last, running, pid := p.unit.ProcessStatus()
	if last == 0 {
		return nil
	}
	all = append(all, &machineapi.ContainerInfo{Id: p.name, Name: p.name, PodId: p.name, InternalId: p.containerID(0), Image: "registry.k8s.io/pause:3.10", Status: "SANDBOX_READY"})
	for n := max(1, last-1); n <= last; n++ {
		c := &machineapi.ContainerInfo{Id: p.containerDisplayName(n), Name: p.container, PodId: p.name, InternalId: p.containerID(n), Image: p.image, Status: "CONTAINER_EXITED"}
		if n == last && running {
			c.Status, c.Pid = "CONTAINER_RUNNING", uint32(pid)
		}
		all = append(all, c)
	}
	return all
}

// Containers returns the containers of the node's pods.
func (k *Kubelet) Containers() []*machineapi.ContainerInfo {
	return append(k.apiserverPod().containers(), k.agentPod().containers()...)
}

// podContainer is the state of the kube-apiserver container that containerd persists on the node's disk.
// Talos exposes the container's last termination state, which distinguishes a node crash from a graceful
// reboot.
type podContainer struct {
	Boot      string    // ID of the boot in which the container was started
	StartedAt time.Time // time of the most recent start
	StoppedAt time.Time // time of the graceful stop, if any
	Restarts  int
	Crashed   bool           // true if the container exited on an unknown flag
	Before    map[string]any `json:",omitempty"` // last termination state, in the Kubernetes format
}

// ContainerStatePath returns the path of the file that stores the kube-apiserver container's state.
func (k *Kubelet) ContainerStatePath() string { return k.Config.Path("apiserver-container.json") }

// readContainerState reads the container's state. It returns the zero value if the container has never run.
func (k *Kubelet) readContainerState() (c podContainer, err error) {
	data, err := os.ReadFile(k.ContainerStatePath())
	if errors.Is(err, fs.ErrNotExist) {
		return c, nil
	}
	if err == nil {
		err = json.Unmarshal(data, &c)
	}
	return c, err
}

func (k *Kubelet) writeContainerState(c podContainer) error {
	data, err := json.Marshal(c)
	if err != nil {
		return err
	}
	return node.WriteFile(k.ContainerStatePath(), data)
}

// recordContainerStart records that the container is running, along with how the previous container
// terminated. After a node crash, containerd cannot determine the cause and records exit code 255 with the
// reason Unknown (v2.1 internal/cri/server/restart.go).
func (k *Kubelet) recordContainerStart(now time.Time, crashed bool) error {
	previous, err := k.readContainerState()
	if err != nil {
		return err
	}
	current := podContainer{Boot: k.bootID, StartedAt: now, Crashed: crashed}
	if !previous.StartedAt.IsZero() {
		code, reason, ended := 255, "Unknown", now
		switch {
		case previous.Crashed:
			code, reason, ended = 1, "Error", previous.StartedAt
		case !previous.StoppedAt.IsZero():
			code, reason, ended = 0, "Completed", previous.StoppedAt
		case previous.Boot == k.bootID:
			code, reason = 137, "Error"
			if k.oomKilled.Swap(false) {
				reason = "OOMKilled"
			}
		}
		current.Restarts = previous.Restarts + 1
		current.Before = map[string]any{"exitCode": code, "reason": reason, "startedAt": previous.StartedAt.UTC().Format(time.RFC3339), "finishedAt": ended.UTC().Format(time.RFC3339)}
	}
	return k.writeContainerState(current)
}

// recordContainerStop records that the container was stopped gracefully.
func (k *Kubelet) recordContainerStop(now time.Time) error {
	c, err := k.readContainerState()
	if err != nil || c.StartedAt.IsZero() {
		return err
	}
	c.StoppedAt = now
	return k.writeContainerState(c)
}
