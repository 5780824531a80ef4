package analysis

import (
	"cmp"
	"fmt"
	"path"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// EtcdVersion is a minor version of etcd 3, such as 6 for etcd 3.6. It is 0 if the version is unknown.
//
// An etcd exits if its version is below that of the cluster. The cluster's version rises once every member has a newer etcd, and
// falls only with "talosctl etcd downgrade enable" (MustDetectDowngrade in etcd).
type EtcdVersion int

func (v EtcdVersion) String() string { return fmt.Sprintf("3.%d", int(v)) }

// IsOlderThan reports whether both versions are known, and v is the older one.
func (v EtcdVersion) IsOlderThan(other EtcdVersion) bool { return v != 0 && v < other }

// DefaultEtcdVersion returns the version of the etcd in Talos 1.<minor> (DefaultEtcdVersion in pkg/machinery/constants).
func DefaultEtcdVersion(minor int) EtcdVersion {
	switch {
	case minor <= 0 || minor > NewestKnownMinor:
		return 0
	case minor <= 10:
		return 5
	case minor <= 13:
		return 6
	default:
		return 7
	}
}

// EtcdVersionOfTalos returns the version of the etcd in a Talos release, such as v1.13.9.
func EtcdVersionOfTalos(tag string) EtcdVersion {
	release, _ := ParseRelease(tag)
	return DefaultEtcdVersion(int(release.Minor))
}

func parseEtcdVersion(version string) EtcdVersion {
	release, isKnown := ParseRelease(version)
	if !isKnown || release.Major != 3 {
		return 0
	}
	return EtcdVersion(release.Minor)
}

// EtcdVersionOfImage returns the version in the tag of an etcd image.
func EtcdVersionOfImage(reference string) EtcdVersion {
	reference, _, _ = strings.Cut(reference, "@")
	_, tag, _ := strings.Cut(path.Base(reference), ":")
	return parseEtcdVersion(tag)
}

// OverriddenEtcdVersion returns the version of the node's etcd image if that is not the version of its Talos release, or else 0.
func OverriddenEtcdVersion(n *cluster.Node) EtcdVersion {
	configured, byDefault := EtcdVersionOfImage(n.EtcdConfig.Value.Image), EtcdVersionOfTalos(n.Version.Value.Tag)
	if byDefault == 0 || configured == byDefault {
		return 0
	}
	return configured
}

func configuredEtcdVersion(n *cluster.Node) EtcdVersion {
	return cmp.Or(OverriddenEtcdVersion(n), EtcdVersionOfTalos(n.Version.Value.Tag))
}

// IsDowngradedTooFar reports whether the node's etcd has exited because the Talos release has an older etcd than the cluster.
func (s *Etcd) IsDowngradedTooFar(n *cluster.Node) bool {
	return rejectedVersion(n) != 0 && OverriddenEtcdVersion(n) == 0 && configuredEtcdVersion(n).IsOlderThan(s.ClusterVersion())
}

var unsupportedVersion = text.LazyRegexp(`version \\?"(3\.\d+\.\d+)\\?" is not supported`)

// rejectedVersion returns the version of the data with which the node's etcd was too old to start, or 0.
func rejectedVersion(n *cluster.Node) EtcdVersion {
	if !IsEtcdStopped(n) || EtcdFailureCause(n) != Outdated {
		return 0
	}
	if match := unsupportedVersion().FindStringSubmatch(Service(n, "etcd").Why + n.EtcdError.Value); match != nil {
		return parseEtcdVersion(match[1])
	}
	return 6 // etcd 3.5 has no storage version, and reports an "invalid downgrade"
}

// ClusterVersion returns the version of the etcd cluster. The storage version of a member follows the cluster's version. Before
// Talos 1.11, it is not reported, and the cluster has the version of its oldest member.
func (s *Etcd) ClusterVersion() EtcdVersion {
	var stored, rejected, running []EtcdVersion
	for _, n := range s.nodes {
		status := n.LatestEtcd().Value
		stored, rejected = append(stored, parseEtcdVersion(status.StorageVersion)), append(rejected, rejectedVersion(n))
		running = append(running, parseEtcdVersion(status.Version))
		if status.Version == "" || n.EtcdConfig.Value.Image == "" {
			running = append(running, configuredEtcdVersion(n))
		}
	}
	return cmp.Or(oldestKnown(stored), oldestKnown(rejected), oldestKnown(running))
}

func oldestKnown(versions []EtcdVersion) (oldest EtcdVersion) {
	for _, v := range versions {
		if oldest == 0 || v.IsOlderThan(oldest) {
			oldest = v
		}
	}
	return oldest
}
