package kube

import (
	"cmp"
	"context"
	"net/netip"

	core "k8s.io/api/core/v1"
)

// AgentPodReason returns why the vipctl agent's pod on the named Kubernetes node is not running, such as NodeShutdown or
// ImagePullBackOff. It returns "" if the pod is missing or unreadable.
func (c *Client) AgentPodReason(ctx context.Context, servers []netip.Addr, node string) (reason string) {
	pods := &core.PodList{}
	if c.listObjects(ctx, servers, core.SchemeGroupVersion, "pods", "spec.nodeName="+node, pods) != nil {
		return ""
	}
	for _, pod := range pods.Items {
		if pod.Labels["app"] != "vipctl-agent" {
			continue
		}
		reason = pod.Status.Reason
		for _, container := range pod.Status.ContainerStatuses {
			if waiting := container.State.Waiting; waiting != nil {
				reason = cmp.Or(reason, waiting.Reason)
			}
		}
	}
	return reason
}
