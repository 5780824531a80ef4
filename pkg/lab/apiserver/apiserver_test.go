//go:build linux && (integration || slow)

package apiserver_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/lab/apiserver"
	"github.com/vipctl/vipctl/pkg/lab/etcd"
	"github.com/vipctl/vipctl/pkg/lab/labtest"
	"github.com/vipctl/vipctl/pkg/lab/pki"
	"github.com/vipctl/vipctl/pkg/lab/process"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

var loopback = netip.MustParseAddr("127.0.0.1")

// patience is a time limit for slow machines. Usually nothing takes that long.
const patience = 60 * time.Second

// The test binary replaces vipctl: it can run as an API server.
func TestMain(m *testing.M) {
	if len(os.Args) == 4 && os.Args[1] == process.Command && os.Args[2] == process.APIServer {
		os.Exit(apiserver.Main(os.Args[3]))
	}
	os.Exit(testenv.Run(m.Run))
}

// cluster is a node's API server and its etcd. The etcd can be stopped and started.
type cluster struct {
	apiserver.Config
	secrets *pki.Cluster
	member  etcd.Config
	stop    func()
}

func newCluster(t *testing.T) *cluster {
	t.Helper()
	secrets, err := pki.New("v1.13.9", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	ips := []netip.Addr{loopback}
	etcdFiles, err := secrets.WriteEtcdFiles(filepath.Join(dir, "etcd"), "cp-1", ips)
	if err != nil {
		t.Fatal(err)
	}
	files, err := secrets.WriteAPIServerFiles(filepath.Join(dir, "kubernetes"), "cp-1", ips)
	if err != nil {
		t.Fatal(err)
	}
	member := etcd.Config{
		Name: "cp-1", Dir: filepath.Join(dir, "data"), Addr: loopback, Files: etcdFiles,
		ClientPort: labtest.FreePort(t), PeerPort: labtest.FreePort(t),
	}
	member.Peers = []etcd.Peer{{Name: "cp-1", Addr: loopback, Port: member.PeerPort}}
	c := &cluster{secrets: secrets, member: member, Config: apiserver.Config{
		Node: "cp-1", Files: files, Etcd: etcdFiles, UnreadyFile: filepath.Join(dir, "unready"),
		KubernetesVersion: "v1.36.3", Advertise: netip.AddrPortFrom(loopback, labtest.FreePort(t)),
		EtcdEndpoint: fmt.Sprintf("https://localhost:%d", member.ClientPort),
	}}
	c.Listen = c.Advertise.String()
	c.startEtcd(t)
	t.Cleanup(func() { c.stop() })
	return c
}

func (c *cluster) startEtcd(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	ready, stopped := make(chan struct{}), make(chan error, 1)
	go func() { stopped <- etcd.Serve(ctx, c.member, nil, func() { close(ready) }) }()
	c.stop = sync.OnceFunc(func() { cancel(); <-stopped })
	select {
	case <-ready:
	case err := <-stopped:
		stopped <- err
		t.Fatalf("etcd stopped: %v", err)
	case <-time.After(patience):
		t.Fatal("etcd is not ready")
	}
}

// events receives the events that the server records.
type events chan truth.Event

func (e events) Record(event truth.Event) { e <- event }

func (e events) await(t *testing.T, kind truth.Kind) truth.Event {
	t.Helper()
	select {
	case event := <-e:
		if event.Kind != kind {
			t.Fatalf("event = %+v; want %s", event, kind)
		}
		return event
	case <-time.After(patience):
		t.Fatalf("no event %s", kind)
	}
	return truth.Event{}
}

// client returns a client for HTTP/2 or only HTTP/1.1, with or without a certificate.
func (c *cluster) client(t *testing.T, known, http2 bool) *http.Client {
	t.Helper()
	config, err := c.Files.ClientTLS()
	if err != nil {
		t.Fatal(err)
	}
	if !known {
		config.Certificates = nil
	}
	transport := &http.Transport{TLSClientConfig: config, ForceAttemptHTTP2: http2}
	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport, Timeout: patience}
}

func (c *cluster) get(t *testing.T, client *http.Client, path string) (*http.Response, string) {
	t.Helper()
	response, err := client.Get("https://" + c.Listen + path)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response, string(body)
}

func serve(t *testing.T, c *cluster) events {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	log, done := make(events, 16), make(chan error, 1)
	go func() { done <- apiserver.Serve(ctx, c.Config, log) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("Serve = %v; want nil", err)
		}
	})
	log.await(t, truth.Listening)
	return log
}

// TestServer tests one server, with raw requests and with client-go. Each part has its own objects; the last
// one stops etcd.
func TestServer(t *testing.T) {
	c := newCluster(t)
	serve(t, c)
	admin := c.stock(t)
	for _, part := range []struct {
		name string
		test func(*testing.T, *cluster, stock)
	}{
		{"it answers like kube-apiserver", testAnswers},
		{"it has the usual namespaces", testNamespaces},
		{"a stale update is a conflict", testConflict},
		{"lists select", testLists},
		{"a watch misses no event", testWatchEvents},
		{"patches apply", testPatches},
		{"errors have the right reasons", testRefusals},
		{"a watch from a compacted version has expired", testCompacted},
		{"an unready server still serves", testUnready},
		{"it is healthy only if the node's etcd is", testHealth},
	} {
		t.Run(part.name, func(t *testing.T) { part.test(t, c, admin) })
	}
}

func testAnswers(t *testing.T, c *cluster, _ stock) {
	for _, http2 := range []bool{true, false} {
		anonymous, known := c.client(t, false, http2), c.client(t, true, http2)
		for _, path := range []string{"/readyz", "/version", "/api/v1/nodes"} {
			response, body := c.get(t, anonymous, path)
			var status struct {
				Kind, Reason string
				Code         int
			}
			if err := json.Unmarshal([]byte(body), &status); err != nil || response.StatusCode != 401 ||
				status.Kind != "Status" || status.Reason != "Unauthorized" || status.Code != 401 {
				t.Errorf("anonymous GET %s = %d %q; want 401 and a Status", path, response.StatusCode, body)
			}
		}
		for _, test := range []struct {
			path, want string
			code       int
		}{
			{path: "/readyz", want: "ok", code: 200},
			{path: "/livez", want: "ok", code: 200},
			{path: "/readyz?verbose", want: "[+]informer-sync ok\nreadyz check passed\n", code: 200},
			{path: "/livez?verbose", want: "[+]etcd ok\nlivez check passed\n", code: 200},
			{path: "/version", want: `"gitVersion":"v1.36.3"`, code: 200},
			{path: "/version", want: `"minor":"36"`, code: 200},
			{path: "/api/v1/nodes", want: `"kind":"NodeList"`, code: 200},
			{path: "/api/v1/events", want: `"kind":"EventList"`, code: 200},
			{
				path: "/api/v1",
				want: `"name":"pods","singularName":"pod","namespaced":true,"kind":"Pod",` +
					`"verbs":["create","delete","get","list","patch","update","watch"],` +
					`"shortNames":["po"],"categories":["all"]`,
				code: 200,
			},
			{path: "/api/v1/nodes/cp-9", want: `"reason":"NotFound"`, code: 404},
			{path: "/api/v1/secrets", want: `"reason":"NotFound"`, code: 404},
		} {
			response, body := c.get(t, known, test.path)
			if response.StatusCode != test.code || !strings.Contains(body, test.want) {
				t.Errorf("GET %s = %d %q; want %d and %q", test.path, response.StatusCode, body, test.code, test.want)
			}
			if (response.ProtoMajor == 2) != http2 {
				t.Errorf("GET %s was answered in %s; want HTTP/2 = %v", test.path, response.Proto, http2)
			}
		}
	}
}

func testUnready(t *testing.T, c *cluster, _ stock) {
	client := c.client(t, true, true)
	expect := func(path string, code int, want string) {
		t.Helper()
		if response, body := c.get(t, client, path); response.StatusCode != code || !strings.Contains(body, want) {
			t.Errorf("GET %s = %d %q; want %d with %q", path, response.StatusCode, body, code, want)
		}
	}
	if err := os.WriteFile(c.UnreadyFile, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	expect("/readyz", 500, "[+]etcd ok\n[-]informer-sync failed: reason withheld\nreadyz check failed\n")
	expect("/livez", 200, "ok")
	expect("/api/v1/nodes", 200, "NodeList")
	if err := os.Remove(c.UnreadyFile); err != nil {
		t.Fatal(err)
	}
	expect("/readyz", 200, "ok")
}

func testHealth(t *testing.T, c *cluster, _ stock) {
	client := c.client(t, true, true)
	c.stop()
	var all sync.WaitGroup
	for path, code := range map[string]int{"/readyz": 500, "/livez": 500, "/version": 200} {
		all.Go(func() {
			if response, body := c.get(t, client, path); response.StatusCode != code || code == 500 && !strings.Contains(body, "[-]etcd failed") {
				t.Errorf("GET %s without etcd = %d %q; want %d", path, response.StatusCode, body, code)
			}
		})
	}
	all.Wait()
	c.startEtcd(t)
	for deadline := time.Now().Add(patience); ; {
		response, body := c.get(t, client, "/readyz")
		if response.StatusCode == 200 {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("GET /readyz after etcd is back = %d %q; want 200", response.StatusCode, body)
		}
	}
}

func TestChildStopsAtSIGTERM(t *testing.T) {
	c := newCluster(t)
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = r.Close() }()
	cmd, err := apiserver.Command(c.Config, filepath.Join(t.TempDir(), "apiserver.json"))
	if err != nil {
		t.Fatal(err)
	}
	cmd.ExtraFiles, cmd.Stderr = []*os.File{w}, os.Stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	_ = w.Close()
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	t.Cleanup(func() { _ = cmd.Process.Kill() })
	var event truth.Event
	if err := json.NewDecoder(r).Decode(&event); err != nil || event.Kind != truth.Listening || event.Node != "cp-1" {
		t.Fatalf("first event = %+v, %v; want listening", event, err)
	}
	if response, body := c.get(t, c.client(t, true, true), "/readyz"); response.StatusCode != 200 {
		t.Fatalf("GET /readyz = %d %q; want 200", response.StatusCode, body)
	}
	if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	select {
	case err := <-exited:
		if err != nil {
			t.Errorf("exit after SIGTERM = %v; want code 0", err)
		}
	case <-time.After(10 * time.Second):
		t.Error("still running 10s after SIGTERM")
	}
}
