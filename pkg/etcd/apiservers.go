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
	return uint16(findProtoField(findProtoField(findProtoField(slice, raw).bytes, ports).bytes, port).number) //nolint:gosec // a port
}

// protoValue is the value of a Protobuf field: bytes or a number.
type protoValue struct {
	bytes  []byte
	number uint64
}

// findProtoField returns the first field with the given number in a Protobuf message, or the zero value.
func findProtoField(message []byte, wanted protowire.Number) (found protoValue) {
	for len(message) > 0 {
		number, kind, n := protowire.ConsumeTag(message)
		if n < 0 {
			return protoValue{}
		}
		message = message[n:]
		switch kind {
		case protowire.BytesType:
			found.bytes, n = protowire.ConsumeBytes(message)
		case protowire.VarintType:
			found.number, n = protowire.ConsumeVarint(message)
		default:
			n = protowire.ConsumeFieldValue(number, kind, message)
		}
		switch {
		case n < 0:
			return protoValue{}
		case number == wanted:
			return found
		}
		message, found = message[n:], protoValue{}
	}
	return protoValue{}
}
