package observer

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/kube"
	"github.com/vipctl/vipctl/pkg/talos"
	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

// serveLeases starts a kube-apiserver whose Leases were renewed at the given time, and returns its client and address.
func serveLeases(t *testing.T, renewed time.Time) (*kube.Client, netip.Addr) {
	t.Helper()
	return serveObject(t, fmt.Sprintf(`{"kind": "Lease", "apiVersion": "coordination.k8s.io/v1",
		"spec": {"holderIdentity": "cp-1_5b1c", "leaseDurationSeconds": 15, "renewTime": %q}}`, renewed.Format("2006-01-02T15:04:05.000000Z07:00")))
}

// serveObject starts a kube-apiserver that responds to every request with the object.
func serveObject(t *testing.T, object string) (*kube.Client, netip.Addr) {
	t.Helper()
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, object)
	}))
	t.Cleanup(server.Close)
	path := filepath.Join(t.TempDir(), "kubeconfig")
	kubeconfig := fmt.Appendf(nil, `current-context: a
contexts: [{name: a, context: {cluster: a, user: a}}]
clusters: [{name: a, cluster: {server: %q, insecure-skip-tls-verify: true}}]
users: [{name: a, user: {token: x}}]`, server.URL)
	if err := os.WriteFile(path, kubeconfig, 0o600); err != nil {
		t.Fatal(err)
	}
	cfg, err := kube.Load(path)
	if err != nil {
		t.Fatal(err)
	}
	client, err := kube.New(cfg, time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	at := netip.MustParseAddrPort(server.Listener.Addr().String())
	client.Source(false)(t.Context(), cluster.Subject{Addr: at.Addr(), Port: at.Port()}) // records the port
	return client, at.Addr()
}

func TestReadsErrorOfStaleLeaseOnly(t *testing.T) {
	const container, message = "kube-system/kube-scheduler-cp-1:kube-scheduler:0a1b", "Failed to update lock: Unauthorized"
	for age, want := range map[time.Duration]string{time.Second: "", time.Minute: message} {
		servers, addr := serveLeases(t, snap.TestTime.Add(-age))
		network := talostest.New(t)
		node := network.StartNode("cp-1", addr.String())
		node.SetContainers(container)
		node.SetLog(container, snap.TestTime.UTC().Format(time.RFC3339)+" stderr F E0303 12:00:00.000000 1 leaderelection.go:488] "+message+"\n")
		cfg, err := talos.Load(talos.Options{Talosconfig: network.WriteTalosconfig(time.Hour, addr.String())})
		if err != nil {
			t.Fatal(err)
		}
		cfg.Dial, cfg.Timeout = network.Dial, time.Minute
		nodes, err := talos.New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		s := snap.Healthy(1, snap.StopLeaseRenewal(age, ""), snap.EditNode(1, func(n *cluster.Node) { n.Addr = addr }))

		got, whyUnreadable := (&Observer{Kube: servers, Talos: nodes, Talosconfig: cfg}).readLeaderLeases(t.Context(), rules.Diagnose(s))
		if len(got) != 2 || whyUnreadable != "" || got[1].Error != want {
			t.Errorf("after %s, Leases = %+v; want two, and the error %q for kube-scheduler", age, got, want)
		}
	}
}
