package nodes

import (
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// VersionsID is the ID of VersionsCheck.
const VersionsID = "versions-alike"

// VersionsCheck verifies that every control plane node runs the same Talos version.
var VersionsCheck = diagnosis.Check{
	ID:       VersionsID,
	Category: diagnosis.CategoryNodes,
	Title:    "every control plane node runs the same Talos version",
	Impact:   "A Talos upgrade is incomplete.",
	Evidence: []diagnosis.Evidence{
		diagnosis.FromEachNode("Talos version", func(n *cluster.Node) cluster.Fact[cluster.Version] { return n.Version }).Required(),
	},
	Rules:    []diagnosis.Rule{checkVersions, checkCordons, checkUnknownRelease},
	RunsLast: true,
	Details: []string{
		"Talos rolls back to the previous release if the new release fails to boot, for example because its " +
			"image lacks a system extension. doctor suspects a rollback if a node booted later than an upgraded node " +
			"but still runs the older release. Different versions are not reported while a node is upgrading.",
		"A Talos release that is newer than vipctl's data is reported as a note.",
	},
}

// VIPReleaseID is the ID of VIPReleaseCheck.
const VIPReleaseID = "vip-release"

// VIPReleaseCheck verifies that no control plane node runs a Talos release with a known VIP bug.
var VIPReleaseCheck = diagnosis.Check{
	ID:       VIPReleaseID,
	Category: diagnosis.CategoryVIP,
	Title:    "no control plane node runs a Talos release with a known VIP bug",
	Impact:   "Depending on the bug, a failover takes longer or the Kubernetes API is interrupted.",
	Evidence: []diagnosis.Evidence{
		diagnosis.HasVIP,
		diagnosis.FromEachNode("Talos release", recognizedRelease).Required(),
		diagnosis.APIServerPod.If(mayKillAPIServers),
	},
	Rules:    []diagnosis.Rule{checkReleaseBugs},
	RunsLast: true,
	Details: []string{
		"- Talos v1.12 and v1.13 can OOM-kill kube-apiserver " +
			"([#13895](https://github.com/siderolabs/talos/issues/13895)). This is rare in v1.12.2 and\n" +
			"  later, so vipctl reports the bug for those releases only if a kube-apiserver was killed.\n" +
			"- The stale election key bug ([#13883](https://github.com/siderolabs/talos/issues/13883)) is fixed in " +
			"v1.12.11, v1.13.8 and v1.14.0-beta.1.\n" +
			"- Before v1.11.3, Talos assigns an IPv4 VIP as its own broadcast address " +
			"([#11900](https://github.com/siderolabs/talos/issues/11900)).\n" +
			"  The VIP owner may then be unable to reach its gateway.\n" +
			"- No Talos release notifies neighbors when an IPv6 VIP moves. If the sysctl " +
			"`net.ipv6.conf.all.ndisc_notify` is 1, the kernel notifies\n" +
			"  them about two seconds after the move.",
	},
}

var (
	mixedVersions = diagnosis.Type{
		Check: VersionsID, Severity: diagnosis.Warn,
		Summary:  "the nodes run different Talos versions",
		Evidence: "The versions are {versions}.",
		Fix: []string{
			"If the upgraded nodes work as intended, upgrade the others one at a time, with the VIP owner last. " +
				"An upgrade reboots the node, so first check that it is safe:",
			"$ vipctl can-i upgrade",
			"If an upgrade fails, read the node's kernel log. If the log shows a full boot partition, reinstall the node.",
		},
	}
	upgradeRolledBack = diagnosis.Type{
		Check: VersionsID, Severity: diagnosis.Warn, Blocks: diagnosis.OnlyUpgrade,
		Supersedes: []*diagnosis.Type{&mixedVersions, &releaseHasBugs},
		Summary:    "{nodes} still {runs|run} Talos {version}",
		Evidence: "{nodes} {has|have} booted since {upgraded} was upgraded to {newVersion}. " +
			"Likely cause: a rollback, a skipped upgrade, or a new installation from an older image.",
		Impact:      "The upgrade is incomplete, and can fail again if it is repeated unchanged.",
		BlockReason: "{nodes} still {runs|run} Talos {version} and must be upgraded first",
		Fix: []string{
			"Compare the system extensions of the nodes:",
			"$ talosctl -n {cluster} get extensions",
			"Upgrade {nodes} with the extensions that the other nodes have. First check that the upgrade is safe:",
			"$ vipctl can-i upgrade",
		},
	}
	unknownRelease = diagnosis.Type{
		Check: VersionsID, Severity: diagnosis.Note,
		Summary: "vipctl has no data for Talos {versions}",
		Impact:  "The checks and the advice assume the behavior of Talos 1.{newest}.",
		Fix:     []string{"Check for a newer vipctl release."},
	}
	releaseHasBugs = diagnosis.Type{
		Check: VIPReleaseID, Severity: diagnosis.Warn,
		Summary:  "Talos {version} on {nodes} has {count}",
		Evidence: "In this release, {bugs}.",
		Fix:      []string{"Upgrade to Talos v{fixedIn} or later, one minor release at a time."},
	}
	ipv6MoveUnannounced = diagnosis.Type{
		Check: VIPReleaseID, Severity: diagnosis.Note,
		Summary: "Talos does not announce moves of the IPv6 VIP {vip}",
		Impact:  "After a failover, clients may need up to a minute to find the new VIP owner.",
		Fix:     []string{`Set net.ipv6.conf.all.ndisc_notify to "1" in {sysctlSetting}.`},
	}
)

func recognizedRelease(n *cluster.Node) cluster.Fact[cluster.Version] {
	if _, ok := analysis.ParseRelease(n.Version.Value.Tag); n.Version.Known() && !ok {
		return cluster.Fact[cluster.Version]{Reason: cluster.Failed, Detail: n.Version.Value.Tag + " is not a recognized Talos release"}
	}
	return n.Version
}

// mayKillAPIServers reports whether a node's release has a bug that only the status of its kube-apiserver pod reveals.
func mayKillAPIServers(d *diagnosis.Diagnosis) bool {
	return d.Nodes.Any(func(n *cluster.Node) bool {
		return analysis.RunsTalosMinorAtLeast(n, 12) && !analysis.RunsTalosMinorAtLeast(n, 14)
	})
}

// checkVersions reports incomplete upgrades. An upgrade was probably rolled back if the node booted later than another
// node, but runs an older release.
func checkVersions(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	versions := d.Nodes.FormatGroupedBy(func(n *cluster.Node) string { return n.Version.Value.Tag })
	if len(versions) < 2 || d.Nodes.Any(func(n *cluster.Node) bool { return n.Stage.Value.Stage == cluster.StageUpgrading }) {
		return
	}
	obstacle, mustWait := findUpgradeObstacle(d, found), isDegraded(found)
	mixed := found.Add(&mixedVersions).With("versions", strings.Join(versions, "; "))
	if mustWait {
		mixed.Fix = waitWithUpgrade
	}
	if d.Nodes.Any(d.Etcd.IsDowngradedTooFar) {
		mixed.Impact, mixed.Fix = "A Talos downgrade is incomplete.", []string{"Do not downgrade any other node."}
	}
	if obstacle != nil {
		deferUpgrade(d, mixed, obstacle)
		mixed.Nodes = slices.Clone(obstacle.Nodes)
		return
	}
	for _, n := range d.Nodes.Each() {
		isNewer := func(other *cluster.Node) bool { return analysis.RunsNewerTalos(other, n) }
		upgraded := analysis.FindFirst(d.Nodes.Each(), func(other *cluster.Node) bool {
			return isNewer(other) && other.Kernel.Known() && n.Kernel.Value.BootedAt.After(other.Kernel.Value.BootedAt)
		})
		if upgraded != nil {
			s := found.Add(&upgradeRolledBack, n.Name).With("version", n.Version.Value.Tag).
				With("upgraded", upgraded.Name).With("newVersion", upgraded.Version.Value.Tag)
			s.BlockedNodes = d.Nodes.NamesMatching(isNewer)
			if mustWait {
				s.Fix = waitWithUpgrade
			}
		}
	}
}

// checkUnknownRelease adds a single note for all Talos releases that are newer than vipctl.
func checkUnknownRelease(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	var versions []string
	for _, n := range d.Nodes.Each() {
		if analysis.RunsTalosMinorAtLeast(n, analysis.NewestKnownMinor+1) {
			versions = text.AppendUnique(versions, n.Version.Value.Tag)
		}
	}
	if len(versions) > 0 {
		found.Add(&unknownRelease).With("versions", versions).With("newest", analysis.NewestKnownMinor)
	}
}

// checkReleaseBugs reports the known bugs of the nodes' Talos releases that affect a VIP.
func checkReleaseBugs(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	if len(d.VIPs) == 0 {
		return
	}
	for _, v := range d.VIPs {
		if d.Nodes.IsIPv6MoveUnannounced(v.Addr) {
			found.Add(&ipv6MoveUnannounced).On(v.Addr)
		}
	}
	obstacle, mustWait := findUpgradeObstacle(d, found), isDegraded(found)
	isUnstable := func(n *cluster.Node) bool {
		_, isCrashLooping := d.Nodes.APIServers.LastRestart(n)
		return (isCrashLooping || d.Nodes.APIServers.HasFailed(n)) && d.Etcd.HasHealthyMember(n)
	}
	for _, n := range d.Nodes.Each() {
		bugs, impacts, fixedIn, killsAPIServer := analysis.KnownReleaseBugs(n)
		if len(bugs) == 0 {
			continue
		}
		s := found.Add(&releaseHasBugs, n.Name).With("version", n.Version.Value.Tag).With("fixedIn", fixedIn).
			With("count", text.SingularOrPlural(bugs, "a known VIP bug", "known VIP bugs")).With("bugs", strings.Join(bugs, ". Also, "))
		s.Impact = strings.Join(impacts, " ")
		if !mustWait {
			continue
		}
		s.Fix = waitWithUpgrade
		if killsAPIServer && d.Nodes.Any(isUnstable) { // the bug may be the cause
			continue
		}
		s.Severity, s.IsDeferred, s.Evidence = diagnosis.Note, true, ""
		if obstacle != nil {
			deferUpgrade(d, s, obstacle)
		}
	}
}

var waitWithUpgrade = []string{"Do not start an upgrade until the other problems are fixed."}

// isDegraded reports whether a problem must be fixed before doctor advises an upgrade.
func isDegraded(found *diagnosis.Report) bool {
	return slices.ContainsFunc(found.Symptoms, func(s *diagnosis.Symptom) bool {
		blocksUpgrade := s.Prevents("upgrade") && !s.MayBePlanned
		return (s.Severity != diagnosis.Note && s.IsDegradation()) || blocksUpgrade || s.Is(&generatedHostname)
	})
}

// findUpgradeObstacle returns the first symptom that must be fixed before the healthy nodes are upgraded, or nil. On an
// upgraded node, any broken component counts, because the upgrade could break that component on every node.
func findUpgradeObstacle(d *diagnosis.Diagnosis, found *diagnosis.Report) *diagnosis.Symptom {
	isUpgraded := func(n *cluster.Node) bool {
		return d.Nodes.Any(func(other *cluster.Node) bool { return analysis.RunsNewerTalos(n, other) })
	}
	return analysis.FindFirst(found.Symptoms, func(s *diagnosis.Symptom) bool {
		essential := diagnosis.AllOfNode | diagnosis.AllOfCluster
		if !slices.ContainsFunc(d.Nodes.FilterByNames(s.Nodes), isUpgraded) {
			essential &^= diagnosis.Readiness | diagnosis.Candidacy
		}
		isOutage := s.Severity == diagnosis.Fail && s.Breaks&essential != 0
		return isOutage || s.Is(&generatedHostname)
	})
}

// deferUpgrade makes a symptom block the upgrade of the healthy nodes, because an upgrade takes nodes down one at a time
// and may have caused the obstacle.
func deferUpgrade(d *diagnosis.Diagnosis, s, obstacle *diagnosis.Symptom) {
	s.With("obstacle", obstacle.SummaryText())
	s.Blocks, s.BlockReason = diagnosis.OnlyUpgrade, "upgrades must wait until all nodes are healthy: {obstacle}"
	s.BlockedNodes = d.Nodes.NamesMatching(func(n *cluster.Node) bool { return !slices.Contains(obstacle.Nodes, n.Name) })
	s.Obstacle = obstacle
}
