package etcd

import (
	"bytes"
	"context"
	"net/netip"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

const (
	// masterLeasePrefix is followed by the address of each serving kube-apiserver. A kube-apiserver writes
	// its key when it becomes ready, and then every 10s with a 15s lease
	// (pkg/controlplane/reconcilers/lease.go, Kubernetes v1.34).
	masterLeasePrefix = "/registry/masterleases/"
	// endpointsKey holds the EndpointSlice of the "kubernetes" Service.
	endpointsKey = "/registry/endpointslices/default/kubernetes"
)

// APIServers describes the kube-apiservers that are registered in etcd.
type APIServers struct {
	Serving []netip.Addr // the advertised addresses; empty if none is registered
	Port    uint16       // 0 if unknown
}

// APIServers reads the addresses and port of the serving kube-apiservers. It requires quorum.
func (c *Conn) APIServers(ctx context.Context) (known APIServers, err error) {
	started := time.Now()
	serving, err := rangePrefix(ctx, c.conn, masterLeasePrefix)
	if err != nil {
		return APIServers{}, classifyError(ctx, err, started)
	}
	for _, kv := range serving.Kvs {
		if addr, addrErr := netip.ParseAddr(strings.TrimPrefix(string(kv.Key), masterLeasePrefix)); addrErr == nil {
			known.Serving = append(known.Serving, addr)
		}
	}
	endpoints, err := rangePrefix(ctx, c.conn, endpointsKey)
	if err != nil {
		return APIServers{}, classifyError(ctx, err, started)
	}
	for _, kv := range endpoints.Kvs {
		if string(kv.Key) == endpointsKey {
			known.Port = endpointSlicePort(kv.Value)
		}
	}
	return known, nil
}

// endpointSlicePort returns the port of a stored EndpointSlice. It returns 0 if there is no port or the
// encoding is not Protobuf, the default. The field numbers are from runtime.Unknown
// (apimachinery/pkg/runtime/generated.proto), and from EndpointSlice and EndpointPort
// (api/discovery/v1/generated.proto).
func endpointSlicePort(stored []byte) uint16 {
	slice, isProtobuf := bytes.CutPrefix(stored, []byte("k8s\x00"))
	if !isProtobuf {
		return 0
	}
	const raw, ports, port = 2, 3, 3
	endpointSlice, _ := protowire.ConsumeBytes(findProtoField(slice, raw, protowire.BytesType))
	endpointPort, _ := protowire.ConsumeBytes(findProtoField(endpointSlice, ports, protowire.BytesType))
	number, _ := protowire.ConsumeVarint(findProtoField(endpointPort, port, protowire.VarintType))
	return uint16(number) // a port
}

// findProtoField returns the encoded value of the first matching field in a Protobuf message, or nil.
func findProtoField(message []byte, wanted protowire.Number, wantedType protowire.Type) []byte {
	for {
		number, wireType, size := protowire.ConsumeField(message)
		if size < 0 { // the message has ended or is malformed
			return nil
		}
		if number == wanted && wireType == wantedType {
			return message[protowire.SizeTag(number):size]
		}
		message = message[size:]
	}
}
