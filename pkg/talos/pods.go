package talos

import (
	"context"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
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
	for _, r := range manifests {
		manifest := r.Metadata()
		pod := cluster.StaticPod{Name: manifest.ID(), Version: imageTag(r.TypedSpec().Pod)}
		if !slices.Contains(controlPlanePods, pod.Name) {
			continue
		}
		pod.Status, _ = findPodStatus(statuses, pod.Name)
		if manifest.Version().Value() > 1 {
			pod.ChangedAt = manifest.Updated()
		} else if since := runningSince(statuses, pod); pod.Name == k8s.APIServerID && manifest.Created().After(since) && !since.IsZero() {
			pod.ChangedAt = readAPIServerInputChange(ctx, c, since)
		}
		leaderElect, _ := podArg(r, leaderElectFlag)
		pod.NoLeaderElection = leaderElect == "false" || (leaderElect == redactedValue && mayOverrideLeaderElection(ctx, c, pod.Name))
		pods = append(pods, pod)
	}
	return pods, err
}

// runningSince returns when the kubelet was first known to run a pod, or the zero time.
func runningSince(statuses []*k8s.StaticPodStatus, pod cluster.StaticPod) time.Time {
	since := pod.Status.StartedAt
	for _, s := range statuses {
		if created := s.Metadata().Created(); isStatusOf(s, pod.Name) && (since.IsZero() || created.Before(since)) {
			since = created
		}
	}
	return since
}

// readAPIServerInputChange returns when a resource from which Talos renders the kube-apiserver's manifest last changed, or
// the zero time if none has changed since the given time. Talos deletes the manifests while etcd is down, and recreates them
// at version 1. The kubelet keeps the running pod if its manifest is the same as before.
func readAPIServerInputChange(ctx context.Context, c *connection, since time.Time) (changedAt time.Time) {
	for inputType, id := range map[resource.Type]resource.ID{
		k8s.APIServerConfigType: k8s.APIServerConfigID,
		k8s.SecretsStatusType:   k8s.StaticPodSecretsStaticPodID,
		k8s.ConfigStatusType:    k8s.ConfigStatusStaticPodID,
	} {
		_, input, err := readSpec[struct{}](acceptRedacted(ctx), c, k8s.ControlPlaneNamespaceName, inputType, id)
		if err == nil && input.Version().Value() > 1 && input.Updated().After(since) && input.Updated().After(changedAt) {
			changedAt = input.Updated()
		}
	}
	return changedAt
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
	if values := podArgValues(pod, name); len(values) > 0 {
		return values[0], true
	}
	return "", false
}

// podArgValues returns each value of an argument that can be repeated.
func podArgValues(pod *k8s.StaticPod, name string) (values []string) {
	var manifest struct {
		Spec struct{ Containers []struct{ Command []string } }
	}
	_ = convertViaJSON(pod.TypedSpec().Pod, &manifest) // fields of an unexpected type stay zero
	for _, container := range manifest.Spec.Containers {
		for _, arg := range container.Command {
			if value, isSet := strings.CutPrefix(arg, "--"+name+"="); isSet {
				values = append(values, value)
			}
		}
	}
	return values
}

func findPodStatus(statuses []*k8s.StaticPodStatus, name string) (status cluster.APIServerPod, isReported bool) {
	for _, s := range statuses {
		if isStatusOf(s, name) {
			return convertPodStatus(s.TypedSpec().PodStatus), true
		}
	}
	return cluster.APIServerPod{}, false
}

func isStatusOf(s *k8s.StaticPodStatus, podName string) bool {
	return strings.HasPrefix(s.Metadata().ID(), "kube-system/"+podName+"-")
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
