package connreset

import (
	"context"
	"fmt"
	"net/netip"

	"github.com/vipctl/vipctl/internal/util/pause"
)

// closeDeadConnections closes this node's connections to the dead endpoints, until ctx is canceled. Once is not enough:
// KubePrism keeps selecting an upstream until up to four dials have failed, and each takes up to 15s unless it is aborted.
func (r *resetter) closeDeadConnections(ctx context.Context) {
	failures := failureLog{log: r.Log, action: "close the connections to a dead node"}
	for pause.For(ctx, fastRetryInterval/2) == nil {
		select {
		case <-ctx.Done():
		case endpoints := <-r.DeadEndpoints:
			for _, endpoint := range endpoints {
				if closed, err := r.closeClientsOf(endpoint); closed > 0 || err != nil { // an idle pass must not rearm the log
					failures.record(ctx, err)
				}
			}
		}
	}
}

func (r *resetter) closeClientsOf(endpoint netip.AddrPort) (closed int, err error) {
	sockets, err := r.network.clientSockets(endpoint)
	established := 0
	for _, s := range sockets {
		if err := r.network.closeSocket(s); err != nil {
			return 0, fmt.Errorf("%w (the kernel requires CONFIG_INET_DIAG_DESTROY)", err)
		}
		if s.isEstablished {
			established++
		}
	}
	if established > 0 {
		r.Log("closed connections from this node to the dead kube-apiserver at %s: %d", endpoint, established)
	}
	return len(sockets), err
}
