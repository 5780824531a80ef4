package kube

import (
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestLeaderLeasesOmitsUnreadableLeases(t *testing.T) {
	for spec, want := range map[string][]cluster.LeaderLease{
		`{}`: nil,
		`{"holderIdentity": "cp-2_5b1c", "leaseDurationSeconds": 15, "renewTime": "2026-03-03T12:00:00.000000Z"}`: {
			{Name: "kube-scheduler", Holder: "cp-2", Duration: 15, RenewedAt: time.Date(2026, 3, 3, 12, 0, 0, 0, time.UTC)},
		},
	} {
		_, at := serve(t, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-scheduler" {
				w.WriteHeader(http.StatusForbidden)
				return
			}
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprintf(w, `{"kind": "Lease", "apiVersion": "coordination.k8s.io/v1", "spec": %s}`, spec)
		})
		if got := newTokenClient(t, at.Port()).LeaderLeases(t.Context(), at.Addr()); !slices.Equal(got, want) {
			t.Errorf("Leases = %+v; want %+v", got, want)
		}
	}
}
