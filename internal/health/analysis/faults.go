package analysis

import (
	"github.com/blang/semver/v4"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// releaseFaults are known faults of Talos releases that affect a VIP: what they do, and the first release with the fix
// of each line that got it, in order.
var releaseFaults = []struct {
	since semver.Version // the zero value if all earlier releases have it
	what  string
	fixed []string
	// rare are the first releases in which it hardly ever happens, nil if there are none. From then on it counts only if
	// the node shows it.
	rare  []string
	shows func(*cluster.Node) bool
}{
	// siderolabs/talos#12526, #12602: a threshold was too low. #13895: pods that reach their own limit count as if the
	// whole node had no memory left.
	{
		since: semver.MustParse("1.12.0-0"),
		what:  "Talos may OOM-kill kube-apiserver even when enough memory is available",
		fixed: []string{"1.14.0-beta.1"},
		rare:  []string{"1.12.2", "1.13.0-alpha.1"},
		shows: func(n *cluster.Node) bool { // Talos sends SIGKILL; if the kernel did it, memory really was short
			last := n.StaticPod.Value.Ended
			return last.ExitCode == 128+9 && last.Reason != "OOMKilled"
		},
	},
	// siderolabs/talos#13883. The key is that of a candidate that waits.
	{
		what:  "a candidate whose interface goes down can leave a stale election key, which delays failover by up to 60s",
		fixed: []string{"1.12.11", "1.13.8", "1.14.0-beta.1"},
	},
	// siderolabs/talos#11900, #11902
	{
		what:  "an IPv4 VIP is assigned as its own broadcast address, which can prevent the owner from reaching the gateway",
		fixed: []string{"1.11.3", "1.12.0-alpha.1"},
	},
}

// KnownReleaseBugs are the known faults of a node's release, the first release without any of them, and whether one ends
// kube-apiservers.
func KnownReleaseBugs(n *cluster.Node) (faults []string, newest string, endsServers bool) {
	release, ok := ParseRelease(n.Version.Value.Tag)
	for _, fault := range releaseFaults {
		isRare := fault.shows != nil && nextFix(release, fault.rare) == "" && !fault.shows(n)
		if fix := nextFix(release, fault.fixed); ok && fix != "" && release.GE(fault.since) && !isRare {
			faults, newest = append(faults, fault.what+" (fixed in v"+fix+")"), newer(newest, fix)
			endsServers = endsServers || fault.shows != nil
		}
	}
	return faults, newest, endsServers
}

// nextFix returns the first release after v that has a fix, "" if v has it. fixed has one release of each line that got
// the fix, in order; later lines have always had it.
func nextFix(v semver.Version, fixed []string) string {
	for _, text := range fixed {
		fix := semver.MustParse(text)
		switch {
		case v.LT(fix) && v.Minor != fix.Minor && len(v.Pre) == 0: // a pre-release of another line is for testers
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

// newer returns the later of two releases; "" is none.
func newer(a, b string) string {
	if a == "" || semver.MustParse(a).LT(semver.MustParse(b)) {
		return b
	}
	return a
}
