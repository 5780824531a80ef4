package talos

import (
	"context"
	"path"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"

	"github.com/vipctl/vipctl/pkg/cluster"
)

var controlPlanePods = []string{k8s.APIServerID, k8s.ControllerManagerID, k8s.SchedulerID}

var (
	listPodManifests = listResources(func(r *k8s.StaticPod) *k8s.StaticPod { return r })
	listPodStatuses  = listResources(func(r *k8s.StaticPodStatus) *k8s.StaticPodStatus { return r })
)

// readAPIServerPod reads the status of the kube-apiserver pod, which the kubelet reports to Talos.
func readAPIServerPod(ctx context.Context, c *connection) (cluster.APIServerPod, error) {
	statuses, err := listPodStatuses(ctx, c)
	status, isReported := findPodStatus(statuses, k8s.APIServerID)
	if err == nil && !isReported {
		err = newMissingError(cluster.Absent, "the kubelet reports no kube-apiserver pod")
	}
	return status, err
}

// readStaticPods reads when the manifest of each control plane pod changed, and the status of the pod.
func readStaticPods(ctx context.Context, c *connection) ([]cluster.StaticPod, error) {
	manifests, err := listPodManifests(acceptRedacted(ctx), c)
	if err != nil {
		return nil, err
	}
	statuses, err := listPodStatuses(ctx, c)
	pods := []cluster.StaticPod{}
	for _, resource := range manifests {
		manifest := resource.Metadata()
		pod := cluster.StaticPod{Name: manifest.ID(), Version: imageTag(resource.TypedSpec().Pod)}
		if !slices.Contains(controlPlanePods, pod.Name) {
			continue
		}
		// Talos recreates an identical manifest after etcd was unhealthy, and the kubelet may keep the running pod.
		if manifest.Version().Value() > 1 {
			pod.ChangedAt = manifest.Updated()
		}
		leaderElect, _ := podArg(resource, leaderElectFlag)
		pod.NoLeaderElection = leaderElect == "false" || (leaderElect == redactedValue && mayOverrideLeaderElection(ctx, c, pod.Name))
		pod.Status, _ = findPodStatus(statuses, pod.Name)
		pods = append(pods, pod)
	}
	return pods, err
}

const leaderElectFlag = "leader-elect"

// mayOverrideLeaderElection reports whether the machine configuration may set --leader-elect for a component, which Talos
// otherwise sets to true. Redaction keeps the names of the extra arguments.
func mayOverrideLeaderElection(ctx context.Context, c *connection, component string) bool {
	configType := k8s.SchedulerConfigType
	if component == k8s.ControllerManagerID {
		configType = k8s.ControllerManagerConfigType
	}
	config, _, err := readSpec[struct {
		ExtraArgs map[string]any `yaml:"extraArgs"`
	}](acceptRedacted(ctx), c, k8s.ControlPlaneNamespaceName, configType, component)
	_, isSet := config.ExtraArgs[leaderElectFlag]
	return isSet || err != nil
}

// podArg returns the first value of a flag in the command of a static pod.
func podArg(pod *k8s.StaticPod, name string) (value string, isSet bool) {
	var manifest struct {
		Spec struct{ Containers []struct{ Command []string } }
	}
	_ = convertViaJSON(pod.TypedSpec().Pod, &manifest) // fields of an unexpected type stay zero
	for _, container := range manifest.Spec.Containers {
		for _, arg := range container.Command {
			if value, isSet = strings.CutPrefix(arg, "--"+name+"="); isSet {
				return value, true
			}
		}
	}
	return "", false
}

func findPodStatus(statuses []*k8s.StaticPodStatus, name string) (status cluster.APIServerPod, isReported bool) {
	for _, s := range statuses {
		if strings.HasPrefix(s.Metadata().ID(), "kube-system/"+name+"-") {
			return convertPodStatus(s.TypedSpec().PodStatus), true
		}
	}
	return cluster.APIServerPod{}, false
}

// imageTag returns the image tag of the first container in a pod manifest, or "".
func imageTag(pod map[string]any) string {
	spec, _ := pod["spec"].(map[string]any)
	containers, _ := spec["containers"].([]any)
	if len(containers) == 0 {
		return ""
	}
	container, _ := containers[0].(map[string]any)
	image, _ := container["image"].(string)
	_, tag, _ := strings.Cut(path.Base(image), ":")
	tag, _, _ = strings.Cut(tag, "@")
	return tag
}
