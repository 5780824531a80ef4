package analysis

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/blang/semver/v4"

	"github.com/vipctl/vipctl/internal/etcdflags"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// NewestKnownMinor is the newest minor release of Talos 1 for which vipctl has data.
const NewestKnownMinor = 15

// ParseRelease parses a Talos version tag. A custom build, such as v1.13.7-3-gabcdef0-dirty, counts as the
// release that it is based on.
func ParseRelease(tag string) (semver.Version, bool) {
	v, err := semver.ParseTolerant(tag)
	if err != nil {
		return v, false
	}
	if len(v.Pre) > 0 && !slices.Contains([]string{"alpha", "beta", "rc"}, v.Pre[0].VersionStr) {
		v.Pre = nil
	}
	return v, true
}

// RunsTalosMinorAtLeast reports whether the node runs Talos 1.<release> or later.
func RunsTalosMinorAtLeast(n *cluster.Node, release int) bool {
	version, ok := ParseRelease(n.Version.Value.Tag)
	return ok && (version.Major > 1 || version.Minor >= uint64(release))
}

// ClientDrainSince is the first minor release of Talos 1 that leaves the drain of an upgrade to talosctl. Earlier releases drain
// the node themselves, and proceed if that fails.
const ClientDrainSince = 13

// RestartsEtcdOnChange reports whether Talos restarts the node's etcd as soon as the etcd image, arguments, listen subnets
// or trusted CAs change. The nodes do not coordinate these restarts (internal/app/machined/pkg/controllers/etcd/service.go).
// Releases before 1.15 apply such a change at the next boot. The controllers that do so also report the etcd membership.
func RestartsEtcdOnChange(n *cluster.Node) bool {
	return n.EtcdMembership.Known() || RunsTalosMinorAtLeast(n, 15)
}

// RunsNewerTalos reports whether the node is known to run a newer Talos release than the other node.
func RunsNewerTalos(n, other *cluster.Node) bool {
	return IsNewerRelease(n.Version.Value.Tag, other.Version.Value.Tag)
}

// IsNewerRelease reports whether both tags are versions, and the first is the later one.
func IsNewerRelease(tag, other string) bool {
	release, _ := ParseRelease(tag)
	otherRelease, isKnown := ParseRelease(other)
	return isKnown && release.GT(otherRelease)
}

// RejectedEtcdArgs returns the entries of the node's cluster.etcd.extraArgs that prevent etcd from starting.
// The running etcd may predate those entries. If an etcd with the same entries exited without naming the
// invalid flag, RejectedEtcdArgs returns all entries.
func (s *Nodes) RejectedEtcdArgs(n *cluster.Node) (refused []string) {
	args, all := n.EtcdConfig.Value.ExtraArgs, []string{}
	if len(args) == 0 {
		return nil
	}
	refuses := func(how FailureCause, message string) bool {
		return slices.ContainsFunc(s.byEtcdFailure()[how], func(other *cluster.Node) bool {
			isSame := other.Version.Value.Tag == n.Version.Value.Tag && maps.Equal(other.EtcdConfig.Value.ExtraArgs, args)
			return isSame && strings.Contains(other.EtcdError.Value, message)
		})
	}
	for _, name := range slices.Sorted(maps.Keys(args)) {
		flag, isKnown := etcdflags.FindUnsupported(name)
		if flag.Talos > 0 { // reported by UnsupportedEtcdArgs
			continue
		}
		all = append(all, name+": "+args[name])
		switch {
		case isKnown:
			refused = append(refused, name+" ("+flag.Reason+")")
		case !etcdflags.IsValidValue(name, args[name]):
			refused = append(refused, name+": "+args[name]+" ("+etcdflags.DescribeExpectedValue(name)+")")
		case !etcdflags.IsKnown(name) && !RunsTalosMinorAtLeast(n, etcdflags.LatestRelease+1):
			refused = append(refused, name+" (unknown etcd flag)")
		case refuses(InvalidArgument, "-"+name):
			refused = append(refused, name+": "+args[name])
		}
	}
	if len(refused) == 0 && refuses(UsageOnly, "") {
		return all
	}
	return refused
}

// UnsupportedEtcdArgs returns the node's etcd arguments that some Talos release no longer accepts. The key
// is the minor version of the first such release, such as 14 for Talos 1.14.
func UnsupportedEtcdArgs(n *cluster.Node) map[int][]string {
	gone := map[int][]string{}
	for _, name := range slices.Sorted(maps.Keys(n.EtcdConfig.Value.ExtraArgs)) {
		if flag, _ := etcdflags.FindUnsupported(name); flag.Talos > 0 {
			gone[flag.Talos] = append(gone[flag.Talos], name)
		}
	}
	return gone
}

// IsCorruptAlarm reports whether an alarm means that the data of a member differs from that of the others.
func IsCorruptAlarm(alarm cluster.Alarm) bool { return alarm.Alarm == cluster.AlarmCorrupt }

// defaultQuota is etcd's default database quota in bytes (DefaultQuotaBytes, v3.6.12). Talos does not
// override it.
const defaultQuota = 2 << 30

// QuotaOf returns the size limit of the node's etcd database in bytes. A negative value means no limit.
func QuotaOf(n *cluster.Node) int64 {
	quota, _ := strconv.ParseInt(n.EtcdConfig.Value.ExtraArgs["quota-backend-bytes"], 0, 64)
	return cmp.Or(quota, defaultQuota)
}

// isNearQuota reports whether a size is more than 80 % of a node's quota.
func isNearQuota(n *cluster.Node, size int64) bool { return QuotaOf(n) > 0 && size > QuotaOf(n)/5*4 }

// IsDatabaseNearQuota reports whether the node's etcd database is close to its quota. It is false once a NOSPACE alarm has
// been raised.
func (s *Nodes) IsDatabaseNearQuota(n *cluster.Node) bool {
	if !n.EtcdConfig.Known() || !isNearQuota(n, n.LatestEtcd().Value.DBSize) {
		return false
	}
	return !slices.ContainsFunc(s.Alarms(), func(alarm cluster.Alarm) bool { return alarm.Alarm == cluster.AlarmNoSpace })
}

// IsNearQuotaAfterDefrag reports whether the node's etcd database would still be close to its quota after
// defragmentation.
func IsNearQuotaAfterDefrag(n *cluster.Node) bool {
	return isNearQuota(n, n.LatestEtcd().Value.DBInUse)
}

// WasEtcdQueried reports whether the snapshot includes etcd data. A snapshot of vipctl owner does not.
func (s *Nodes) WasEtcdQueried() bool {
	return s.Count(TalosAPIResponds) == 0 ||
		s.Count(func(n *cluster.Node) bool { return n.Etcd.Reason != cluster.NotAsked }) > 0
}

// AreAlarmsForbidden reports whether the talosconfig's role may not read etcd alarms on any node.
func (s *Nodes) AreAlarmsForbidden() bool {
	return s.Count(isStatusForbidden) > 0 && s.Count(ReportsAlarms) == 0
}

// ReportsAlarms reports whether the node returned the etcd alarms of all members.
func ReportsAlarms(n *cluster.Node) bool { return n.Alarms.Known() || n.LatestEtcd().Known() }

// UnmatchedSubnets returns the subnets if the node is known to have no address in any of them. Otherwise it returns nil.
func UnmatchedSubnets(n *cluster.Node, subnets []string) []string {
	if !n.Addresses.Known() {
		return nil
	}
	for _, subnet := range subnets {
		prefix, err := netip.ParsePrefix(subnet)
		isIn := func(a cluster.Address) bool { return prefix.Contains(a.Prefix.Addr()) }
		if err != nil || slices.ContainsFunc(n.Addresses.Value, isIn) { // an exclusion ("!SUBNET") does not parse
			return nil
		}
	}
	return subnets
}
