package kube

import (
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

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
		got, err := newTokenClient(t, at.Port()).ReadLeaderLeases(t.Context(), at.Addr())
		if !slices.Equal(got, want) || !apierrors.IsForbidden(err) {
			t.Errorf("Leases = %+v, %v; want %+v and the denial", got, err, want)
		}
	}
}

func TestLeaderLeaseThatDoesNotExistIsNoError(t *testing.T) {
	_, at := serve(t, http.NotFound)
	if got, err := newTokenClient(t, at.Port()).ReadLeaderLeases(t.Context(), at.Addr()); got != nil || err != nil {
		t.Errorf("Leases = %+v, %v; want none and no error", got, err)
	}
}
