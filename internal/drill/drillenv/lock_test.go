package drillenv

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/adrg/xdg"
	"github.com/gofrs/flock"
	coordination "k8s.io/api/coordination/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/factory/factorytest"
	"github.com/vipctl/vipctl/internal/drill/clusterlock"
	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/config"
	"github.com/vipctl/vipctl/pkg/kube"
	"github.com/vipctl/vipctl/pkg/runs"
	"github.com/vipctl/vipctl/pkg/talos"
)

// leaseServer is a kube-apiserver with at most one Lease.
type leaseServer struct {
	mu    sync.Mutex
	lease *coordination.Lease
}

func (s *leaseServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	w.Header().Set("Content-Type", "application/json")
	switch r.Method {
	case http.MethodDelete:
		s.lease = nil
	case http.MethodPost, http.MethodPut:
		s.lease = &coordination.Lease{}
		_ = json.NewDecoder(r.Body).Decode(s.lease)
		s.lease.ResourceVersion = "1"
	}
	if s.lease == nil {
		w.WriteHeader(http.StatusNotFound)
		_ = json.NewEncoder(w).Encode(meta.Status{
			Kind: "Status", APIVersion: "v1",
			Status: "Failure",
			Code:   http.StatusNotFound,
			Reason: meta.StatusReasonNotFound,
		})
		return
	}
	_ = json.NewEncoder(w).Encode(s.lease)
}

// setHolder assigns the Lease to holder, or deletes the Lease if holder is empty.
func (s *leaseServer) setHolder(holder string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lease = nil; holder != "" {
		now := &meta.MicroTime{Time: time.Now()}
		s.lease = &coordination.Lease{
			Name: "vipctl-drill", ResourceVersion: "1",
			Spec: coordination.LeaseSpec{HolderIdentity: &holder, AcquireTime: now, RenewTime: now},
		}
	}
}

func (s *leaseServer) holder() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lease == nil {
		return ""
	}
	return *s.lease.Spec.HolderIdentity
}

// newLockTestEnv returns a drill environment for a single-node cluster whose kube-apiserver is a leaseServer.
func newLockTestEnv(t *testing.T) (*Env, *leaseServer, *cluster.Snapshot) {
	t.Helper()
	if runtime.GOOS == "windows" {
		t.Skip("on Windows, locks are released when their process exits, and lock files are not in /tmp")
	}
	t.Cleanup(xdg.Reload) // runs after t.Setenv has restored the variable
	t.Setenv("XDG_STATE_HOME", t.TempDir())
	xdg.Reload()
	s := &leaseServer{}
	server := httptest.NewTLSServer(s)
	t.Cleanup(server.Close)
	at := netip.MustParseAddrPort(server.Listener.Addr().String())
	cfg, err := kube.Load(factorytest.WriteTempFile(t, "kubeconfig", `apiVersion: v1
kind: Config
current-context: c
contexts: [{name: c, context: {cluster: c, user: u}}]
users: [{name: u, user: {token: x}}]
clusters: [{name: c, cluster: {server: "`+server.URL+`", insecure-skip-tls-verify: true}}]
`))
	if err != nil {
		t.Fatal(err)
	}
	client, err := kube.New(cfg, 5*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	snapshot := &cluster.Snapshot{Nodes: []cluster.Node{{Name: "cp-1", Addr: at.Addr(), Cluster: cluster.Got(snap.UniqueClusterID(t))}}}
	client.Source(false)(t.Context(), cluster.Subject{Addr: at.Addr(), Port: at.Port()})(snapshot) // the client also records the port
	return New(&observer.Observer{Kube: client, Talosconfig: &talos.Config{}, Settings: &config.Config{}}, nil), s, snapshot
}

// If another drill acquired the Lease while this host was suspended, the next node must not be disrupted.
func TestDrillThatLostItsLease(t *testing.T) {
	d, server, snapshot := newLockTestEnv(t)
	unlock, noLease, err := d.LockCluster(t.Context(), snapshot)
	if err != nil || noLease != "" {
		t.Fatal(err, noLease)
	}
	defer unlock()
	run, err := runs.Begin()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = run.Close() }()
	standBy := func() error {
		release, err := d.World(Recorder{Run: run}).ArmRecovery(t.Context(), chaos.Drill{}, chaos.State{Snapshot: snapshot}, snapshot.Nodes[0])
		release()
		return err
	}
	if err := standBy(); err != nil {
		t.Errorf("the drill holds its Lease: %v; want nil", err)
	}
	server.setHolder("bob@desk (PID 7)")
	_, collectErr := d.World(Recorder{Run: run}).Collect(t.Context())
	for _, err := range []error{collectErr, standBy()} {
		if cli.CodeOf(err) != cli.ExitRefused || !strings.Contains(err.Error(), "bob@desk (PID 7)") {
			t.Errorf("another drill holds the Lease: %v; want a refusal that names the holder", err)
		}
	}
	server.setHolder("")
	if err := standBy(); err != nil || server.holder() != clusterlock.HolderIdentity() {
		t.Errorf("the Lease is free: %v, and the holder is %q; want the Lease reacquired", err, server.holder())
	}
}

// A dry run leaves the locks of a killed drill for the next drill to take over.
func TestDryRunChangesNoLock(t *testing.T) {
	const deadHolder, sameNameHolder = "root@runner (PID 1, ABC)", "root@runner (PID 1, DEF)"
	d, server, snapshot := newLockTestEnv(t)
	file := filepath.Join("/tmp", "vipctl-"+snap.UniqueClusterID(t)+".lock")
	if err := os.WriteFile(file, []byte(deadHolder), 0o600); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = os.Remove(file) }()
	for leaseHolder, code := range map[string]cli.ExitCode{deadHolder: 0, sameNameHolder: cli.ExitRefused, "": 0} {
		server.setHolder(leaseHolder)
		_, err := clusterlock.CheckAvailable(t.Context(), d.Observer.Kube, snapshot, d.VIP)
		if last, _ := os.ReadFile(file); cli.CodeOf(err) != code || server.holder() != leaseHolder || string(last) != deadHolder {
			t.Errorf("Lease held by %q: got %v, holder %q and lock file %q; want code %d and no change", leaseHolder, err, server.holder(), last, code)
		}
	}
	server.setHolder(deadHolder)
	unlock, _, err := d.LockCluster(t.Context(), snapshot)
	if err != nil || server.holder() != clusterlock.HolderIdentity() {
		t.Fatalf("LockCluster = %v, and %q holds the Lease; want the killed drill's Lease taken over", err, server.holder())
	}
	if unlock(); server.holder() != "" {
		t.Errorf("%q still holds the Lease", server.holder())
	}
}

// The Lease reveals a running drill to other processes. A command run by a roll need not wait for that roll.
func TestRunning(t *testing.T) {
	d, server, snapshot := newLockTestEnv(t)
	if err := clusterlock.CheckNoDrillRunning(t.Context(), d.Observer.Kube, snapshot); err != nil {
		t.Errorf("the Lease is free: %v; want nil", err)
	}
	server.setHolder("bob@desk (PID 7)")
	if err := clusterlock.CheckNoDrillRunning(t.Context(), d.Observer.Kube, snapshot); err == nil || !strings.Contains(err.Error(), "bob@desk (PID 7)") {
		t.Errorf("bob holds the Lease: %v; want an error that names the holder", err)
	}
	lock := filepath.Join("/tmp", "vipctl-"+snap.UniqueClusterID(t)+".lock")
	if err := os.Mkdir(lock, 0o700); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = os.Remove(lock) }()
	if err := clusterlock.CheckNoDrillRunning(t.Context(), d.Observer.Kube, snapshot); err == nil {
		t.Error("bob holds the Lease, and the host lock cannot be read; want an error")
	}
	if err := clusterlock.CheckNoDrillRunning(t.Context(), d.Observer.Kube, &cluster.Snapshot{}); err != nil {
		t.Errorf("the Lease cannot be read: %v; want nil", err)
	}
	t.Setenv(clusterlock.RollVariable, "1")
	if err := clusterlock.CheckNoDrillRunning(t.Context(), d.Observer.Kube, snapshot); err != nil {
		t.Errorf("inside a roll's command: %v; want nil", err)
	}
}

// A roll command started by vipctl at commit c835e09 locks only its log file.
func TestRollCommandOfAnOlderRelease(t *testing.T) {
	d, _, snapshot := newLockTestEnv(t)
	run, err := runs.Begin()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = run.Close() }()
	log := runstate.CommandLogPath(run.Path, "cp-1")
	progress := runstate.Progress{Cluster: runstate.ClusterID(snapshot)}
	progress.SetAttempt(snapshot.Nodes[0].Name, &runstate.Attempt{Node: &snapshot.Nodes[0], HasSucceeded: true})
	if err := errors.Join(run.KeepRoll(progress), os.WriteFile(log, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	lock := flock.New(log)
	if isLocked, err := lock.TryLock(); err != nil || !isLocked {
		t.Fatal("not locked", err)
	}
	_, dryErr := clusterlock.CheckAvailable(t.Context(), d.Observer.Kube, snapshot, d.VIP)
	_, _, err = d.LockCluster(t.Context(), snapshot)
	for _, err := range []error{dryErr, err} {
		if cli.CodeOf(err) != cli.ExitRefused || !strings.Contains(err.Error(), "cp-1") {
			t.Errorf("the command still runs: %v; want a refusal", err)
		}
	}
	if err := lock.Unlock(); err != nil {
		t.Fatal(err)
	}
	unlock, _, err := d.LockCluster(t.Context(), snapshot)
	if err != nil {
		t.Fatalf("the command has exited: %v; want the lock", err)
	}
	unlock()
}
