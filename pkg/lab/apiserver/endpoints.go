//go:build linux

package apiserver

import (
	"bytes"
	"context"
	"net/netip"
	"path"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer/protobuf"

	"github.com/vipctl/vipctl/pkg/lab/background"
)

const (
	// endpointRenewInterval is how often a kube-apiserver renews its endpoint of the kubernetes service.
	// endpointTTL is the TTL of the endpoint's lease in seconds (Kubernetes v1.36
	// pkg/controlplane/instance.go).
	endpointRenewInterval = 10 * time.Second
	endpointTTL           = 15
	// endpointPoll is how often the server checks its readiness before it first registers its endpoint.
	endpointPoll = 100 * time.Millisecond

	masterLeases = "/registry/masterleases/"
	serviceName  = "kubernetes"
	serviceSlice = "/registry/endpointslices/default/" + serviceName
)

// endpointReconciler maintains this server's endpoint of the kubernetes service. Clients read the endpoints
// from etcd to discover the kube-apiservers and their port.
type endpointReconciler struct {
	etcd *clientv3.Client
	own  netip.AddrPort
}

func (e endpointReconciler) key() string { return masterLeases + e.own.Addr().String() }

// run removes the endpoint from the server's previous run and registers the endpoint once the server is
// ready. Like a real kube-apiserver, it then renews the endpoint regardless of readiness until ctx is done
// (Kubernetes v1.36 pkg/controlplane/controller/kubernetesservice/controller.go).
func (e endpointReconciler) run(ctx context.Context, ready func(context.Context) bool) {
	for e.remove(ctx) != nil && background.Sleep(ctx, endpointPoll) {
	}
	for !ready(ctx) && background.Sleep(ctx, endpointPoll) {
	}
	for wait := time.Duration(0); background.Sleep(ctx, wait); wait = endpointRenewInterval {
		_ = e.renew(ctx) // errors are retried at the next interval
	}
}

// renew writes the endpoint with a new lease.
func (e endpointReconciler) renew(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, endpointRenewInterval)
	defer cancel()
	lease, err := e.etcd.Grant(ctx, endpointTTL)
	if err != nil {
		return err
	}
	value, err := encodeProtobuf(&corev1.Endpoints{
		APIVersion: "v1", Kind: "Endpoints",
		Subsets: []corev1.EndpointSubset{{Addresses: []corev1.EndpointAddress{{IP: e.own.Addr().String()}}}},
	})
	if err != nil {
		return err
	}
	if _, err := e.etcd.Put(ctx, e.key(), value, clientv3.WithLease(lease.ID)); err != nil {
		return err
	}
	return e.updateEndpointSlice(ctx)
}

// removeOnShutdown removes the endpoint during shutdown. It uses a short timeout, because etcd may have stopped as
// well.
func (e endpointReconciler) removeOnShutdown(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, endpointPoll)
	defer cancel()
	return e.remove(ctx)
}

// remove deletes the endpoint, if it exists.
func (e endpointReconciler) remove(ctx context.Context) error {
	resp, err := e.etcd.Delete(ctx, e.key())
	if err != nil || resp.Deleted == 0 {
		return err
	}
	return e.updateEndpointSlice(ctx)
}

// updateEndpointSlice updates the service's EndpointSlice with the addresses of all registered servers.
func (e endpointReconciler) updateEndpointSlice(ctx context.Context) error {
	entries, err := e.etcd.Get(ctx, masterLeases, clientv3.WithPrefix(), clientv3.WithKeysOnly())
	if err != nil {
		return err
	}
	slice := &discoveryv1.EndpointSlice{
		APIVersion: discoveryv1.SchemeGroupVersion.String(), Kind: "EndpointSlice",
		Name: serviceName, Namespace: metav1.NamespaceDefault, Labels: map[string]string{discoveryv1.LabelServiceName: serviceName},
		AddressType: discoveryv1.AddressTypeIPv4,
		Ports:       []discoveryv1.EndpointPort{{Name: new("https"), Protocol: new(corev1.ProtocolTCP), Port: new(int32(e.own.Port()))}},
	}
	if e.own.Addr().Is6() {
		slice.AddressType = discoveryv1.AddressTypeIPv6
	}
	for _, entry := range entries.Kvs {
		slice.Endpoints = append(slice.Endpoints, discoveryv1.Endpoint{
			Addresses: []string{path.Base(string(entry.Key))}, Conditions: discoveryv1.EndpointConditions{Ready: new(true)},
		})
	}
	value, err := encodeProtobuf(slice)
	if err != nil {
		return err
	}
	// Write the slice only if it has changed.
	_, err = e.etcd.Txn(ctx).If(clientv3.Compare(clientv3.Value(serviceSlice), "=", value)).Else(clientv3.OpPut(serviceSlice, value)).Commit()
	return err
}

// encodeProtobuf encodes the object in the storage format of a real kube-apiserver. The endpoint objects need
// this format because clients read them directly from etcd.
func encodeProtobuf(o runtime.Object) (string, error) {
	var value bytes.Buffer
	err := protobuf.NewSerializer(nil, nil).Encode(o, &value)
	return value.String(), err
}
