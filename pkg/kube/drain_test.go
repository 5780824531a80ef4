package kube

import (
	"encoding/json"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	core "k8s.io/api/core/v1"
	policy "k8s.io/api/policy/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestBlockingListsBudgetsThatPreventDrain(t *testing.T) {
	pod := func(app string, phase core.PodPhase, owner string) core.Pod {
		return core.Pod{
			Namespace:       "a",
			Labels:          map[string]string{"app": app},
			OwnerReferences: []meta.OwnerReference{{Kind: owner}},
			Status:          core.PodStatus{Phase: phase},
		}
	}
	budget := func(namespace, app string, allowed int32) policy.PodDisruptionBudget {
		return policy.PodDisruptionBudget{
			Namespace: namespace, Name: app,
			Spec:   policy.PodDisruptionBudgetSpec{Selector: &meta.LabelSelector{MatchLabels: map[string]string{"app": app}}},
			Status: policy.PodDisruptionBudgetStatus{DisruptionsAllowed: allowed},
		}
	}
	terminating := pod("leaving", core.PodRunning, "ReplicaSet")
	terminating.DeletionTimestamp = &meta.Time{Time: time.Now()}
	ready := pod("ready", core.PodRunning, "ReplicaSet")
	ready.Status.Conditions = []core.PodCondition{{Type: core.PodReady, Status: core.ConditionTrue}}
	budgetAtMinimum := func(app string) policy.PodDisruptionBudget { // the budget has exactly the required number of healthy pods
		b := budget("a", app, 0)
		b.Status.CurrentHealthy, b.Status.DesiredHealthy = 1, 1
		return b
	}
	always := budget("a", "always", 0)
	always.Spec.UnhealthyPodEvictionPolicy = new(policy.AlwaysAllow)
	responses := map[string]any{
		"/api/v1/pods?cp-1": core.PodList{TypeMeta: meta.TypeMeta{Kind: "PodList", APIVersion: "v1"}, Items: []core.Pod{
			pod("db", core.PodRunning, "StatefulSet"),
			pod("web", core.PodRunning, "ReplicaSet"),
			pod("job", core.PodSucceeded, "Job"),
			pod("agent", core.PodRunning, "DaemonSet"),
			pod("apiserver", core.PodRunning, "Node"),
			terminating,
			ready,
			pod("broken", core.PodRunning, "ReplicaSet"),
			pod("always", core.PodRunning, "ReplicaSet"),
		}},
		"/api/v1/nodes?cp-1": core.NodeList{
			TypeMeta: meta.TypeMeta{Kind: "NodeList", APIVersion: "v1"},
			Items: []core.Node{{
				Spec:   core.NodeSpec{Unschedulable: true},
				Status: core.NodeStatus{Addresses: []core.NodeAddress{{Type: core.NodeExternalIP, Address: "198.51.100.1"}, {Type: core.NodeInternalIP, Address: "192.0.2.1"}}},
			}},
		},
		"/apis/policy/v1/poddisruptionbudgets?": policy.PodDisruptionBudgetList{
			TypeMeta: meta.TypeMeta{Kind: "PodDisruptionBudgetList", APIVersion: "policy/v1"},
			Items: []policy.PodDisruptionBudget{
				budget("a", "db", 0),
				budget("b", "db", 0),
				budget("a", "web", 1),
				budget("a", "job", 0),
				budget("a", "agent", 0),
				budget("a", "apiserver", 0),
				budget("a", "elsewhere", 0),
				budget("a", "leaving", 0),
				budgetAtMinimum("ready"),
				budgetAtMinimum("broken"),
				always,
			},
		},
	}
	_, at := serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, node, _ := strings.Cut(r.URL.Query().Get("fieldSelector"), "=")
		response, ok := responses[r.URL.Path+"?"+node]
		if !ok {
			w.WriteHeader(http.StatusForbidden)
			response = newFailureStatus(http.StatusForbidden, meta.StatusReasonForbidden)
		}
		_ = json.NewEncoder(w).Encode(response)
	})
	c := newTokenClient(t, at.Port())
	if got, err := c.Blocking(t.Context(), []netip.Addr{at.Addr()}, "cp-1"); err != nil || !slices.Equal(got, []string{"a/db", "a/ready"}) {
		t.Errorf("Blocking = %v, %v; want a/db and a/ready", got, err)
	}
	if got := c.NodeAddresses(t.Context(), []netip.Addr{at.Addr()}, "cp-1"); len(got) != 1 || got[0].String() != "192.0.2.1" {
		t.Errorf("NodeAddresses = %v; want only the internal address", got)
	}
	for node, want := range map[string]bool{"cp-1": true, "cp-2": false} {
		if got := c.Cordoned(t.Context(), []netip.Addr{at.Addr()}, node); got != want {
			t.Errorf("Cordoned(%s) = %t; want %t", node, got, want)
		}
	}
	if got, err := c.Blocking(t.Context(), []netip.Addr{at.Addr()}, "cp-2"); err == nil || len(got) > 0 {
		t.Errorf("without permission to list pods, Blocking = %v, %v; want an error", got, err)
	}
	if got, err := c.Blocking(t.Context(), nil, "cp-1"); err == nil {
		t.Errorf("without a kube-apiserver address, Blocking = %v; want an error", got)
	}
	if got, err := newClient(t, &Config{}).Blocking(t.Context(), []netip.Addr{at.Addr()}, "cp-1"); err != nil || len(got) > 0 {
		t.Errorf("without credentials, Blocking = %v, %v; want no budgets and no error", got, err)
	}
}
