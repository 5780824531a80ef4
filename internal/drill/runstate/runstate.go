// Package runstate defines the records that drills, rolls and power cycles keep in their run directories, so that
// another process can undo a fault or resume a roll. Records written by earlier releases must remain readable.
package runstate

import (
	"cmp"
	"fmt"
	"net/netip"

	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// ClusterID returns the ID under which a cluster is recorded and locked, or "" if it is unknown. snapshot may be nil.
func ClusterID(snapshot *cluster.Snapshot) (id string) {
	if snapshot == nil {
		return ""
	}
	for _, n := range snapshot.Nodes {
		id = cmp.Or(id, n.Cluster.Value)
	}
	return id
}

// WrapSaveError wraps an error from writing to a run directory.
func WrapSaveError(err error) error {
	return usererr.WithHint(fmt.Errorf("cannot save the state of the run: %w", err), "set XDG_STATE_HOME to a writable directory")
}

// NodeAddresses returns the known node addresses of a snapshot, at which a run reaches the Kubernetes API.
func NodeAddresses(snapshot *cluster.Snapshot) (addrs []netip.Addr) {
	for _, n := range snapshot.Nodes {
		if n.Addr.IsValid() {
			addrs = append(addrs, n.Addr)
		}
	}
	return addrs
}
