package node

import (
	"fmt"
	"strings"

	"github.com/blang/semver/v4"
)

// Release is a release of Talos. The zero Release is the newest.
type Release struct {
	version semver.Version
	known   bool
}

// Change is a change of Talos. It has the first release with the change or, if it was backported, the first one
// of each minor version.
type Change []semver.Version

func since(versions ...string) (c Change) {
	for _, v := range versions {
		c = append(c, semver.MustParse(v))
	}
	return c
}

// The changes that clients of a VIP can see.
var (
	NoUserDisks = since("1.10.0-0") // a reboot has no phase unmountUser
	altNames    = since("1.10.0-0") // a VIP's configuration can use another name of the link, such as enx020000000002 (siderolabs/talos d45eaeb74)
	NoBroadcast = since("1.11.3")   // an IPv4 VIP is not its own broadcast address (siderolabs/talos#11902)
	// Documents are the configuration documents for VIPs, which allow several VIPs on a link.
	Documents  = since("1.12.0-alpha.2")
	etcdAtIPv4 = since("1.12.2")        // etcd listens at 127.0.0.1 although the node has IPv6 addresses (siderolabs/talos#12542)
	Force      = since("1.12.0-beta.0") // the reboot mode FORCE, which older releases treat as a normal reboot
	KeepsLogs  = since("1.12.0")        // the logs of Talos's controllers survive a reboot (siderolabs/talos#12115)
	OpenHealth = since("1.14.0-0")      // a new cluster's kube-apiserver answers /readyz and similar paths without authentication
	BootIDs    = since("1.14.0-0")      // the boot ID is a resource
	// A candidate whose operator is stopped revokes its lease. In older releases its key stays in the queue
	// until the lease expires (siderolabs/talos f7790816e).
	RevokesLease = since("1.12.11", "1.13.8", "1.14.0-beta.1")
)

// ParseRelease reads a version such as v1.13.9. The lab cannot imitate releases before v1.8.
func ParseRelease(s string) (Release, error) {
	text, ok := strings.CutPrefix(s, "v")
	version, err := semver.Parse(text)
	switch {
	case !ok || err != nil:
		return Release{}, fmt.Errorf("%q is not a valid Talos version (example: v1.13.9)", s)
	case version.LT(semver.MustParse("1.8.0-0")):
		return Release{}, fmt.Errorf("%s is not supported: the lab requires Talos v1.8 or later", s)
	}
	return Release{version: version, known: true}, nil
}

// Has reports whether the node's release has the change. A version that cannot be read counts as the newest.
func (c Config) Has(change Change) bool {
	r, _ := ParseRelease(c.TalosVersion)
	return r.Has(change)
}

// Has reports whether the release has the change.
func (r Release) Has(c Change) bool {
	for _, first := range c {
		if r.known && r.version.Major == first.Major && r.version.Minor == first.Minor {
			return r.version.GTE(first)
		}
	}
	return !r.known || r.version.GTE(c[len(c)-1])
}
