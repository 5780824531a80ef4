//go:build linux && (integration || slow)

package apiserver_test

import (
	"context"
	"os"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer/protobuf"

	"github.com/vipctl/vipctl/pkg/lab/apiserver"
	"github.com/vipctl/vipctl/pkg/lab/etcd"
)

// TestEndpoints reads in etcd what a server writes there from its start to its end.
func TestEndpoints(t *testing.T) {
	c := newCluster(t)
	client, err := etcd.NewClient(c.Etcd, c.EtcdEndpoint)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = client.Close() }()
	const key = "/registry/masterleases/127.0.0.1"
	await := func(what string, there int64) *clientv3.GetResponse {
		t.Helper()
		for deadline := time.Now().Add(patience); ; time.Sleep(10 * time.Millisecond) {
			found, err := client.Get(t.Context(), key)
			if err != nil {
				t.Fatal(err)
			}
			if found.Count == there {
				return found
			}
			if time.Now().After(deadline) {
				t.Fatalf("%s: etcd has %d entries; want %d", what, found.Count, there)
			}
		}
	}
	if _, err := client.Put(t.Context(), key, "of its last run"); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(c.UnreadyFile, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	stopped := make(chan error, 1)
	go func() { stopped <- apiserver.Serve(ctx, c.Config, make(events, 16)) }()
	await("before it is ready", 0)
	if err := os.Remove(c.UnreadyFile); err != nil {
		t.Fatal(err)
	}
	entry := await("once it is ready", 1).Kvs[0]
	if lease, err := client.TimeToLive(t.Context(), clientv3.LeaseID(entry.Lease)); err != nil || lease.GrantedTTL != 15 {
		t.Errorf("the entry's lease is %+v, %v; want 15s", lease, err)
	}
	var slice discoveryv1.EndpointSlice
	for deadline := time.Now().Add(patience); len(slice.Endpoints) == 0 && time.Now().Before(deadline); {
		stored, err := client.Get(t.Context(), "/registry/endpointslices/default/kubernetes")
		if err != nil {
			t.Fatal(err)
		}
		if stored.Count == 0 {
			continue
		}
		scheme := runtime.NewScheme()
		if _, _, err := protobuf.NewSerializer(scheme, scheme).Decode(stored.Kvs[0].Value, nil, &slice); err != nil {
			t.Fatal(err)
		}
	}
	if len(slice.Endpoints) != 1 || slice.Endpoints[0].Addresses[0] != "127.0.0.1" || *slice.Ports[0].Port != int32(c.Advertise.Port()) {
		t.Errorf("the endpoints are %+v; want the server's address and port", slice)
	}
	stop()
	if err := <-stopped; err != nil {
		t.Fatal(err)
	}
	await("once it has stopped", 0)
}
