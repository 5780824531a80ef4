package kube

import (
	"fmt"
	"net/http"
	"net/netip"
	"testing"
)

func TestAgentPodReason(t *testing.T) {
	statuses := map[string]string{
		"spec.nodeName=cp-1": `{"phase": "Failed", "reason": "NodeShutdown"}`,
		"spec.nodeName=cp-2": `{"containerStatuses": [{"state": {"waiting": {"reason": "ImagePullBackOff"}}}]}`,
	}
	_, at := serve(t, func(w http.ResponseWriter, r *http.Request) {
		status, isAllowed := statuses[r.URL.Query().Get("fieldSelector")]
		if !isAllowed {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"kind": "PodList", "apiVersion": "v1", "items": [
			{"metadata": {"labels": {"app": "vipctl-agent"}}, "status": %s}, {"status": {"reason": "Evicted"}}]}`, status)
	})
	for node, want := range map[string]string{"cp-1": "NodeShutdown", "cp-2": "ImagePullBackOff", "cp-3": ""} {
		if got := newTokenClient(t, at.Port()).AgentPodReason(t.Context(), []netip.Addr{at.Addr()}, node); got != want {
			t.Errorf("%s: reason = %q; want %q", node, got, want)
		}
	}
}
