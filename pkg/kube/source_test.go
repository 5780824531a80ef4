package kube

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// startControlPlane starts a fake kube-apiserver and apid at 127.0.0.2 and returns their certificate
// fingerprints. If handle is nil, the kube-apiserver serves HTTPS. Otherwise handle receives its raw connections.
func startControlPlane(t *testing.T, handle func(net.Conn)) (c *Client, at netip.Addr, server, apid string) {
	t.Helper()
	at = netip.MustParseAddr("127.0.0.2")
	c = newClient(t, &Config{Unused: "why"})
	cert := newCertificate(t)
	apidConfig := &tls.Config{Certificates: []tls.Certificate{cert}, ClientAuth: tls.RequireAndVerifyClientCert}
	c.talosPort = serveTLS(t, "127.0.0.2:0", apidConfig).Port()
	apid = Fingerprint(cert.Leaf)
	l, err := net.Listen("tcp", "127.0.0.2:0")
	if err != nil {
		t.Skipf("cannot listen on 127.0.0.2: %v", err)
	}
	c.port = netip.MustParseAddrPort(l.Addr().String()).Port()
	if handle != nil {
		serveOn(t, l, handle)
		return c, at, "", apid
	}
	cert = newCertificate(t)
	s := &http.Server{Handler: http.NotFoundHandler(), ReadHeaderTimeout: time.Minute, TLSConfig: &tls.Config{Certificates: []tls.Certificate{cert}}}
	t.Cleanup(func() { _ = s.Close() })
	go func() { _ = s.ServeTLS(l, "", "") }()
	return c, at, Fingerprint(cert.Leaf), apid
}

// querySource fills a snapshot that has a VIP and a node at the same address, and a second node.
func querySource(t *testing.T, c *Client, at netip.Addr, isVIP, readyz bool) *cluster.Snapshot {
	snap := &cluster.Snapshot{Nodes: []cluster.Node{{Name: "cp-1", Addr: at}, {Name: "cp-2"}}, VIPs: []cluster.VIP{{Addr: at}}}
	c.Source(readyz)(t.Context(), cluster.Subject{Addr: at, VIP: isVIP})(snap)
	if snap.NoKubeconfig != "why" || snap.Nodes[1].APIServer.Reason != cluster.NotAsked {
		t.Errorf("snapshot = %+v; want the reason why there is no kubeconfig, and no query of cp-2", snap)
	}
	return snap
}

func TestSourceRecordsCertificates(t *testing.T) {
	c, at, server, _ := startControlPlane(t, nil)
	for _, isVIP := range []bool{true, false} {
		for readyz, status := range map[bool]int{true: 404, false: 0} {
			snap := querySource(t, c, at, isVIP, readyz)
			got, apid, other := snap.VIPs[0].APIServer, snap.VIPs[0].Apid, snap.Nodes[0].APIServer
			if !isVIP {
				got, apid, other = snap.Nodes[0].APIServer, snap.Nodes[0].Apid, snap.VIPs[0].APIServer
			}
			name := fmt.Sprintf("VIP %t, readyz %t", isVIP, readyz)
			if got.Value.Certificate.Fingerprint != server {
				t.Errorf("%s: kube-apiserver = %+v; want the certificate %s", name, got, server)
			}
			if got.Value.Status != status || got.Value.Error != "" {
				t.Errorf("%s: kube-apiserver = %+v; want status %d and no error", name, got, status)
			}
			if apid.Reason != cluster.NotAsked || other.Reason != cluster.NotAsked {
				t.Errorf("%s: apid = %+v, other subject = %+v; want no queries", name, apid, other)
			}
		}
	}
}

func TestCanceledSourceRecordsNothing(t *testing.T) {
	c, at, _, _ := startControlPlane(t, func(c net.Conn) { _, _ = io.Copy(io.Discard, c) })
	ctx, cancel := context.WithCancel(t.Context())
	time.AfterFunc(10*time.Millisecond, cancel)
	for _, readyz := range []bool{true, false} {
		if fill := c.Source(readyz)(ctx, cluster.Subject{Addr: at}); fill != nil {
			t.Errorf("Source(%t) returned a result after cancellation; want nil", readyz)
		}
	}
}

// A source that times out records the timeout.
func TestSourceRecordsTimeout(t *testing.T) {
	for _, readyz := range []bool{true, false} {
		ctx, cancel := context.WithCancelCause(t.Context())
		c, at, _, _ := startControlPlane(t, func(c net.Conn) {
			if _, err := c.Read(make([]byte, 1)); err == nil { // the client has connected and started its handshake
				cancel(context.DeadlineExceeded)
			}
			_, _ = io.Copy(io.Discard, c)
		})
		snap := &cluster.Snapshot{VIPs: []cluster.VIP{{Addr: at}}}
		c.Source(readyz)(ctx, cluster.Subject{Addr: at, VIP: true})(snap)
		if got := snap.VIPs[0].APIServer.Value; got.Reason != cluster.Silent || got.Error == "" {
			t.Errorf("Source(%t) = %+v; want a kube-apiserver timeout", readyz, got)
		}
	}
}

// A kube-apiserver that presented its certificate before the probe was canceled is not reported as
// unresponsive.
func TestCanceledSourceKeepsCertificate(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	_, at := serve(t, func(_ http.ResponseWriter, r *http.Request) {
		cancel()
		<-r.Context().Done()
		panic(http.ErrAbortHandler) // otherwise the server would still respond
	})
	c := newClient(t, &Config{})
	c.port = at.Port()
	snap := &cluster.Snapshot{Nodes: []cluster.Node{{Addr: at.Addr()}}}
	c.Source(true)(ctx, cluster.Subject{Addr: at.Addr()})(snap)
	if got := snap.Nodes[0].APIServer.Value; !got.HandshakeOnly() {
		t.Errorf("the kube-apiserver is %+v; want only its certificate", got)
	}
}

// The machine configuration can move a kube-apiserver from port 6443.
func TestSourceUsesConfiguredPort(t *testing.T) {
	c, at, server, _ := startControlPlane(t, nil)
	port := c.port
	c.port = 1 // a closed port
	snap := &cluster.Snapshot{Nodes: []cluster.Node{{Name: "cp-1", Addr: at, APIServerPort: cluster.Got(port)}}}
	for _, subject := range []cluster.Subject{{Addr: at, Port: port}, {Addr: at}} {
		c.Source(false)(t.Context(), subject)(snap)
		if got := snap.Nodes[0].APIServer.Value; got.Certificate.Fingerprint != server {
			t.Errorf("query of %+v: %+v; want the certificate %s", subject, got, server)
		}
	}
	if got, want := c.At(at), netip.AddrPortFrom(at, port); got != want {
		t.Errorf("At = %s; want %s", got, want)
	}
	c.ports.Clear() // a result from before the port was known is discarded
	c.Source(false)(t.Context(), cluster.Subject{Addr: at})(snap)
	if got := snap.Nodes[0].APIServer.Value; got.Error != "" {
		t.Errorf("the result from port 1 replaced the kube-apiserver's result: %+v", got)
	}
}

// A monitor keeps its client while the machine configuration changes.
func TestSourceFollowsPortChange(t *testing.T) {
	c, at, server, _ := startControlPlane(t, nil)
	c.ports.Store(at, uint16(1)) // from an earlier collection
	snap := &cluster.Snapshot{Nodes: []cluster.Node{{Name: "cp-1", Addr: at, APIServerPort: cluster.Got(c.port)}}}
	for range 2 { // the first collection detects the port
		c.Source(false)(t.Context(), cluster.Subject{Addr: at})(snap)
	}
	if got := snap.Nodes[0].APIServer.Value; got.Certificate.Fingerprint != server {
		t.Errorf("the kube-apiserver is %+v; want the certificate %s", got, server)
	}
}
