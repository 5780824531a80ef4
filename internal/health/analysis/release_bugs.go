package analysis

import (
	"github.com/blang/semver/v4"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// releaseBugs lists the known bugs of Talos releases that affect a VIP. For each bug, fixed has the first
// fixed release of each minor version that received the fix, in ascending order.
var releaseBugs = []struct {
	since  semver.Version // zero if all earlier releases are affected
	what   string
	impact string
	fixed  []string
	// rare lists the first releases in which the bug is rare, if any. From those releases on, the bug is
	// reported only if shows returns true for the node.
	rare  []string
	shows func(*cluster.Node) bool
}{
	// siderolabs/talos#12526, #12602: a threshold was too low. #13895: a pod that reaches its own memory
	// limit is treated as if the whole node were out of memory.
	{
		since:  semver.MustParse("1.12.0-0"),
		what:   "Talos may OOM-kill kube-apiserver even when enough memory is available",
		impact: "The Kubernetes API is interrupted whenever Talos kills the VIP owner's kube-apiserver.",
		fixed:  []string{"1.14.0-beta.1"},
		rare:   []string{"1.12.2", "1.13.0-alpha.1"},
		shows: func(n *cluster.Node) bool { // Talos sends SIGKILL; OOMKilled means a real memory shortage
			last := n.StaticPod.Value.Ended
			return last.ExitCode == 128+9 && last.Reason != cluster.ContainerOOMKilled
		},
	},
	// siderolabs/talos#13883. The stale key belongs to a waiting candidate, not to the owner.
	{
		what:   "a candidate whose interface goes down can leave a stale election key",
		impact: "A stale election key can delay a failover by up to 60s.",
		fixed:  []string{"1.12.11", "1.13.8", "1.14.0-beta.1"},
	},
	// siderolabs/talos#11900, #11902
	{
		what:   "an IPv4 VIP is assigned as its own broadcast address",
		impact: "The VIP owner may be unable to reach its gateway.",
		fixed:  []string{"1.11.3", "1.12.0-alpha.1"},
	},
}

// KnownReleaseBugs returns the known bugs of the node's Talos release, their impacts, the first release that fixes all of
// them, and whether one of the bugs kills kube-apiserver.
func KnownReleaseBugs(n *cluster.Node) (faults, impacts []string, newest string, killsAPIServer bool) {
	release, ok := ParseRelease(n.Version.Value.Tag)
	for _, fault := range releaseBugs {
		isRare := fault.shows != nil && nextFixedRelease(release, fault.rare) == "" && !fault.shows(n)
		if fix := nextFixedRelease(release, fault.fixed); ok && fix != "" && release.GE(fault.since) && !isRare {
			faults, newest = append(faults, fault.what+" (fixed in v"+fix+")"), newerRelease(newest, fix)
			impacts = append(impacts, fault.impact)
			killsAPIServer = killsAPIServer || fault.shows != nil
		}
	}
	return faults, impacts, newest, killsAPIServer
}

// nextFixedRelease returns the first release after v that has a fix, or "" if v has the fix. fixed lists one release
// per minor version that received the fix, in ascending order. Later minor versions have always had the fix.
func nextFixedRelease(v semver.Version, fixed []string) string {
	for _, text := range fixed {
		fix := semver.MustParse(text)
		switch {
		case v.LT(fix) && v.Minor != fix.Minor && len(v.Pre) == 0: // do not recommend a pre-release of another minor version
			return fix.FinalizeVersion()
		case v.LT(fix):
			return text
		}
		if v.Major == fix.Major && v.Minor == fix.Minor {
			break
		}
	}
	return ""
}

// newerRelease returns the later of two releases, or b if a is "".
func newerRelease(a, b string) string {
	if a == "" || semver.MustParse(a).LT(semver.MustParse(b)) {
		return b
	}
	return a
}
