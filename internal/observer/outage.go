package observer

import (
	"errors"
	"slices"

	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/collect"
)

// DescribeOutage returns a progress message if a collection has failed only because the nodes are off, starting or
// unreachable. It returns "" for nil, and for an error that waiting cannot resolve.
func DescribeOutage(err error) string {
	failed, ok := errors.AsType[*collect.NoNodeAvailableError](err)
	if !ok {
		return ""
	}
	hasReason := func(reasons ...cluster.Reason) bool {
		return slices.ContainsFunc(failed.Reasons, func(r cluster.Reason) bool { return slices.Contains(reasons, r) })
	}
	if hasReason(cluster.WrongCertificate, cluster.Unauthorized) { // the other nodes would reject the talosconfig too
		return ""
	}
	// After a power cut, a server certificate can appear expired until the clocks are synchronized.
	if !hasReason(cluster.NoConnection, cluster.Refused, cluster.Silent, cluster.Expired) {
		return ""
	}
	return "cannot query any control plane node: " + failed.Brief()
}
