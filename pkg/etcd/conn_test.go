package etcd

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/embed"
	discovery "k8s.io/api/discovery/v1"
	serializer "k8s.io/apimachinery/pkg/runtime/serializer/protobuf"

	"github.com/vipctl/vipctl/internal/testutil/etcdtest"
)

func TestConn(t *testing.T) {
	pool, cert := etcdtest.NewCertificate(t)
	member := etcdtest.Start(t, cert)
	for key, lease := range map[string]int64{"10.5.0.50/1a0": 0x1a0, "10.5.0.5/1a1": 0x1a1} {
		if _, err := member.Server.LeaseGrant(t.Context(), &pb.LeaseGrantRequest{ID: lease, TTL: 600}); err != nil {
			t.Fatal(err)
		}
		if _, err := member.Server.Put(t.Context(), &pb.PutRequest{Key: []byte(prefix + key), Value: []byte("cp-1"), Lease: lease}); err != nil {
			t.Fatal(err)
		}
	}
	conn, err := newTestClient(member.Clients[0].Addr(), pool, cert).Open(t.Context(), node)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	type queueEntry struct{ Hostname, Lease string }
	readQueue := func() (entries []queueEntry) {
		queue, err := conn.Queue(t.Context(), vip4)
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range queue {
			entries = append(entries, queueEntry{Hostname: c.Hostname, Lease: c.Lease})
		}
		return entries
	}
	if diff := cmp.Diff([]queueEntry{{Hostname: "cp-1", Lease: "1a0"}}, readQueue()); diff != "" {
		t.Errorf("Queue (-want +got):\n%s", diff)
	}
	elections, err := conn.Elections(t.Context())
	if err != nil || len(elections) != 2 || len(elections[vip4]) != 1 || elections[vip4][0].Lease != "1a0" {
		t.Errorf("Elections = %v, %v; want the elections of two VIPs", elections, err)
	}
	leader, err := conn.Leadership(t.Context())
	if err != nil || leader.Member == 0 || leader.Leader != leader.Member {
		t.Errorf("Leadership = %+v, %v; want the only member as the leader", leader, err)
	}
	members, err := conn.Members(t.Context())
	loopback := netip.MustParseAddr("127.0.0.1")
	if want := []Member{{leader.Member, member.Config().Name, loopback, []netip.Addr{loopback}}}; err != nil || !reflect.DeepEqual(members, want) {
		t.Errorf("Members = %+v, %v; want %+v", members, err, want)
	}
	checkAPIServers(t, conn, member)
	for _, want := range []bool{true, false} {
		if existed, err := conn.Revoke(t.Context(), "1a0"); existed != want || err != nil {
			t.Errorf("Revoke = %t, %v; want %t", existed, err, want)
		}
	}
	if got := readQueue(); len(got) > 0 {
		t.Errorf("Queue = %+v after the lease was revoked; want none", got)
	}
	if _, err := conn.Revoke(t.Context(), "x"); err == nil {
		t.Error("Revoke with the invalid lease ID x = nil; want an error")
	}
}

// checkAPIServers writes the keys that real kube-apiservers store, and checks that they are parsed.
func checkAPIServers(t *testing.T, conn *Conn, member *embed.Etcd) {
	t.Helper()
	slice, port := discovery.EndpointSlice{}, int32(7443)
	slice.Name, slice.Endpoints = "kubernetes", []discovery.Endpoint{{Addresses: []string{"10.5.0.2"}}}
	slice.Ports = []discovery.EndpointPort{{Name: new("https"), Port: &port}}
	var protobuf bytes.Buffer
	if err := serializer.NewSerializer(nil, nil).Encode(&slice, &protobuf); err != nil {
		t.Fatal(err)
	}
	put := func(key string, value []byte) {
		if _, err := member.Server.Put(t.Context(), &pb.PutRequest{Key: []byte(key), Value: value}); err != nil {
			t.Fatal(err)
		}
	}
	put(masterLeasePrefix+"10.5.0.2", nil)
	put(masterLeasePrefix+"fd10:5::3", nil)
	put(endpointsKey+"-2", protobuf.Bytes()) // belongs to another Service
	serving := []netip.Addr{netip.MustParseAddr("10.5.0.2"), netip.MustParseAddr("fd10:5::3")}
	for _, tt := range []struct {
		stored []byte // for the Service "kubernetes"
		port   uint16
	}{
		{nil, 0}, {[]byte(`{"kind":"EndpointSlice"}`), 0}, {[]byte("k8s\x00\x12\x7f"), 0}, {protobuf.Bytes(), 7443},
	} {
		put(endpointsKey, tt.stored)
		if got, err := conn.APIServers(t.Context()); err != nil || !reflect.DeepEqual(got, APIServers{serving, tt.port}) {
			t.Errorf("APIServers with %q = %+v, %v; want %v and port %d", tt.stored, got, err, serving, tt.port)
		}
	}
}

// TestFromFiles loads the certificates of etcd and of the kube-apiserver in the Talos layout, and checks that
// an error names the missing file.
func TestFromFiles(t *testing.T) {
	pool, cert := etcdtest.NewCertificate(t)
	_, kubernetesCert := etcdtest.NewCertificate(t)
	key, err := x509.MarshalPKCS8PrivateKey(cert.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	type file struct {
		name, kind string
		data       []byte
		missing    string // the file that the error names until this file exists
	}
	const certificate, private = "CERTIFICATE", "PRIVATE KEY"
	for _, files := range [][]file{
		{
			{"ca.crt", certificate, cert.Certificate[0], "ca.crt"},
			{"admin.crt", certificate, cert.Certificate[0], "admin.crt"},
			{"admin.key", private, key, "admin.key"},
		},
		{
			{"ca.crt", certificate, kubernetesCert.Certificate[0], "ca.crt"},
			{"etcd-client.crt", certificate, cert.Certificate[0], "admin.crt"},
			{"etcd-client-ca.crt", certificate, cert.Certificate[0], "etcd-client-ca.crt"},
			{"etcd-client.key", private, key, "etcd-client.key"},
		},
	} {
		dir := t.TempDir()
		for _, f := range files {
			if _, err := FromFiles(dir); err == nil || !strings.Contains(err.Error(), "/"+f.missing) {
				t.Errorf("without %s: FromFiles = %v; want an error that names %s", f.name, err, f.missing)
			}
			if err := os.WriteFile(filepath.Join(dir, f.name), pem.EncodeToMemory(&pem.Block{Type: f.kind, Bytes: f.data}), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		config, err := FromFiles(dir)
		if err != nil || len(config.Certificates) != 1 || !config.RootCAs.Equal(pool) {
			t.Errorf("FromFiles = %+v, %v; want a certificate and the etcd CA", config, err)
		}
	}
}
