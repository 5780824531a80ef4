package kube

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"

	core "k8s.io/api/core/v1"
	policy "k8s.io/api/policy/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
)

// Blocking returns the PodDisruptionBudgets, as namespace/name, that would currently block a drain of the
// node. It queries the kube-apiservers at the given addresses. Without credentials, it returns nil and no
// error.
func (c *Client) Blocking(ctx context.Context, at []netip.Addr, node string) (names []string, err error) {
	pods, budgets := &core.PodList{}, &policy.PodDisruptionBudgetList{}
	err = cmp.Or(c.listObjects(ctx, at, core.SchemeGroupVersion, "pods", "spec.nodeName="+node, pods),
		c.listObjects(ctx, at, policy.SchemeGroupVersion, "poddisruptionbudgets", "", budgets))
	if errors.Is(err, errNoCredentials) {
		return nil, nil
	}
	for _, b := range budgets.Items {
		selector, invalid := meta.LabelSelectorAsSelector(b.Spec.Selector)
		isProtected := func(p core.Pod) bool {
			if p.Namespace != b.Namespace || !selector.Matches(labels.Set(p.Labels)) {
				return false
			}
			return needsEviction(p) && (isReady(p) || !allowsUnreadyEviction(b))
		}
		if invalid == nil && b.Status.DisruptionsAllowed == 0 && slices.ContainsFunc(pods.Items, isProtected) {
			names = append(names, b.Namespace+"/"+b.Name)
		}
	}
	return names, err
}

// needsEviction reports whether a drain must evict the pod subject to disruption budgets. A drain ignores
// DaemonSet pods and static pods. Budgets do not protect pods that are pending, finished or being deleted.
func needsEviction(p core.Pod) bool {
	stays := slices.ContainsFunc(p.OwnerReferences, func(o meta.OwnerReference) bool { return o.Kind == "DaemonSet" || o.Kind == "Node" })
	return !stays && p.Status.Phase == core.PodRunning && p.DeletionTimestamp == nil
}

func isReady(p core.Pod) bool {
	return slices.ContainsFunc(p.Status.Conditions, func(c core.PodCondition) bool { return c.Type == core.PodReady && c.Status == core.ConditionTrue })
}

// allowsUnreadyEviction reports whether the budget allows evicting pods that are not ready
// (unhealthyPodEvictionPolicy).
func allowsUnreadyEviction(b policy.PodDisruptionBudget) bool {
	always := b.Spec.UnhealthyPodEvictionPolicy != nil && *b.Spec.UnhealthyPodEvictionPolicy == policy.AlwaysAllow
	return always || (b.Status.DesiredHealthy > 0 && b.Status.CurrentHealthy >= b.Status.DesiredHealthy)
}
