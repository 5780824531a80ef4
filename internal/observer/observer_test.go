package observer

import (
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/kube"
	"github.com/vipctl/vipctl/pkg/talos"
	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

// Services are queried only if a foreign host claims the VIP.
func TestFindConflictingServices(t *testing.T) {
	client, err := kube.New(&kube.Config{}, time.Second)
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]bool{"healthy": false, "power-off-owner": false, "foreign-host": true} {
		if got := (&Observer{Kube: client}).findConflictingServices(t.Context(), checks.Assess(loadSnapshot(t, name))); got != want {
			t.Errorf("%s: findConflictingServices = %t; want %t", name, got, want)
		}
	}
}

// A powered-off node would delay every Kubernetes request.
func TestReachableAPIServersOmitsPoweredOffNodes(t *testing.T) {
	for name, want := range map[string]int{"healthy": 3, "power-off-owner": 2} {
		if got := ReachableAPIServers(loadSnapshot(t, name)); len(got) != want {
			t.Errorf("%s: ReachableAPIServers = %v; want %d", name, got, want)
		}
	}
}

// "talosctl kubeconfig" requires os:admin, and the test certificates have os:reader.
func TestKubeconfigHintFitsTheRole(t *testing.T) {
	client, err := kube.New(&kube.Config{}, time.Second)
	if err != nil {
		t.Fatal(err)
	}
	cfg, err := talos.Load(talos.Options{Talosconfig: talostest.New(t).WriteTalosconfig(time.Hour, "10.5.0.2")})
	if err != nil {
		t.Fatal(err)
	}
	got := (&Observer{Kube: client, Talosconfig: cfg}).KubeconfigHint(loadSnapshot(t, "healthy"), "verify readiness")
	if want := []string{"hint: to verify readiness, pass --kubeconfig"}; !slices.Equal(got, want) {
		t.Errorf("KubeconfigHint = %q; want %q", got, want)
	}
}

func loadSnapshot(t *testing.T, name string) *cluster.Snapshot {
	t.Helper()
	data, err := os.ReadFile("../../pkg/checks/testdata/snapshots/" + name + ".json")
	if err != nil {
		t.Fatal(err)
	}
	snap, err := cluster.Parse(data)
	if err != nil {
		t.Fatal(err)
	}
	return snap
}

func TestWrongPortIsExplained(t *testing.T) {
	for name, want := range map[string]bool{
		"10.5.0.3":              false,
		"10.5.0.3:50000":        false,
		"10.5.0.3:6443":         true,
		"https://10.5.0.3:6443": true,
		"localhost:50001":       false,
		"fd00::6443":            false,
	} {
		snap := &cluster.Snapshot{Endpoints: []cluster.Endpoint{{Name: name, Addresses: []netip.Addr{netip.IPv6Loopback()}}}}
		if err := (&Observer{}).explainWrongPort(t.Context(), snap); (err != nil) != want {
			t.Errorf("%s: explainWrongPort = %v; want an error: %t", name, err, want)
		}
	}
}

// The Talos client connects to port 443 for a URL without a port, which is correct only for a proxy such as Omni.
func TestURLEndpointIsCorrected(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.44.3:50000")
	if err != nil {
		t.Skip(err) // macOS has only one loopback address
	}
	node := &httptest.Server{Listener: listener, Config: &http.Server{}}
	node.StartTLS()
	defer node.Close()
	o := &Observer{}
	if o.Kube, err = kube.New(&kube.Config{}, time.Minute); err != nil {
		t.Fatal(err)
	}
	endpoint := cluster.Endpoint{Name: "https://127.0.44.3/", Addresses: []netip.Addr{netip.MustParseAddr("127.0.44.3")}}
	snap := &cluster.Snapshot{Endpoints: []cluster.Endpoint{endpoint}}
	if hint := usererr.HintOf(o.explainWrongPort(t.Context(), snap)); !strings.Contains(hint, "--endpoints 127.0.44.3") {
		t.Errorf("hint = %q; want the corrected flag", hint)
	}
	snap.Forwarded = true
	if err := o.explainWrongPort(t.Context(), snap); err != nil {
		t.Errorf("explainWrongPort = %v behind a proxy; want nil", err)
	}
}

// The monitor assesses its clusters concurrently, and several goroutines read each assessment. This package runs with -race.
func TestConcurrentAssessmentsAgree(t *testing.T) {
	shared := checks.Assess(snap.Healthy(3, snap.PoweredOff(2)))
	var group sync.WaitGroup
	for range 4 {
		group.Go(func() {
			own, _ := checks.Assess(snap.Healthy(3, snap.PoweredOff(2))).InOrder(checks.Reboot)
			if got, _ := shared.InOrder(checks.Reboot); !reflect.DeepEqual(got, own) {
				t.Errorf("permissions = %+v; want %+v", got, own)
			}
		})
	}
	group.Wait()
}
