package rules

import (
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// The checks of this subject.
const (
	VersionsAlike = "versions-alike"
	VIPRelease    = "vip-release"
)

var versionsAlikeCheck = Check{
	ID:       VersionsAlike,
	Category: CategoryNodes,
	Title:    "every control plane node runs the same Talos version",
	Impact:   "a Talos upgrade is incomplete",
	Requires: nodesReport(itsVersion),
	Rules:    []Rule{findReleases},
	RunsLast: true,
	Details: []string{
		"Talos returns to its former system if the new one does not boot, for example because its image lacks " +
			"an extension.",
	},
}

var vipReleaseCheck = Check{
	ID:       VIPRelease,
	Category: CategoryVIP,
	Title:    "no control plane node runs a Talos release with a known VIP bug",
	Impact:   "a failover may take longer, or the owner may lose its gateway",
	Requires: ofVIP(nodesReport(itsRelease)),
	Rules:    []Rule{findReleases},
	RunsLast: true,
	Details: []string{
		"- The end of the kube-apiserver ([#13895](https://github.com/siderolabs/talos/issues/13895)) is rare from v1.12.2 on, so vipctl\n" +
			"  then names it only if a kube-apiserver was killed.\n" +
			"- The ghost key ([#13883](https://github.com/siderolabs/talos/issues/13883)) is also fixed in v1.13.8 and v1.14.0-beta.1.\n" +
			"- Before v1.11.3, an IPv4 VIP is its own broadcast address ([#11900](https://github.com/siderolabs/talos/issues/11900)).\n" +
			"- No release tells neighbours when an IPv6 VIP moves. With the setting that doctor names in a note, the kernel does, about\n" +
			"  two seconds after the move.",
	},
}

var (
	faultyRelease = &symptomType{Check: VIPRelease, Grade: Warn,
		what: "{nodes} {runs|run} Talos {1}: {2}",
		do:   []remedy.Step{remedy.Say("upgrade to Talos v{3} or later, one minor release after the other")}}
	// An upgrade takes nodes down, one after the other, and may be what broke one.
	faultyReleaseLater = &symptomType{Check: VIPRelease, Grade: Note,
		what:   faultyRelease.what + "; upgrade once all nodes are well",
		blocks: blockRule{actions: onlyUpgrade, certainty: Fail, why: "upgrade it once all nodes are well: {4}"}}
	notAnnounced = &symptomType{Check: VIPRelease, Grade: Note,
		what: "Talos does not tell neighbours when an IPv6 VIP moves, and clients may need up to a minute to find {vip}: set machine.sysctls: net.ipv6.conf.all.ndisc_notify: \"1\""}
	versionsDiffer = &symptomType{Check: VersionsAlike, Grade: Warn,
		what: "the nodes do not run the same Talos version: {1}",
		do: []remedy.Step{remedy.Say("finish the upgrade, node by node, the VIP's owner last:"), remedy.Run("vipctl can-i upgrade"),
			remedy.Say("if a node refuses, its dmesg says why; if its boot partition has no room for the new release, install the node again")}}
	upgradeStopped = &symptomType{Check: VersionsAlike, Grade: Warn,
		what:   versionsDiffer.what,
		do:     []remedy.Step{remedy.Say("upgrade no {3} before all nodes are well")},
		blocks: blockRule{actions: onlyUpgrade, certainty: Fail, why: "upgrade it once all nodes are well: {2}"}}
)

// findReleases finds unfinished upgrades, then the known faults of the releases.
func findReleases(d *Diagnosis, found *Symptoms) {
	isUpgrading := d.Nodes.Count(func(n *cluster.Node) bool { return n.Stage.Value.Stage == "upgrading" }) > 0
	mustWait := func(f *Symptom) bool {
		return f.symptomType == unusualName || f.Grade == Fail && f.breaks&(allOfNode|allOfCluster) != 0
	}
	faulty, differ, ill, whatIsIll := faultyRelease, versionsDiffer, []string(nil), ""
	if i := slices.IndexFunc(*found, mustWait); i >= 0 {
		faulty, differ, ill, whatIsIll = faultyReleaseLater, upgradeStopped, (*found)[i].nodes, d.What((*found)[i])
	} else if !isUpgrading {
		findFallenBack(d, found)
	}
	well := slices.DeleteFunc(d.Nodes.Names(), func(name string) bool { return slices.Contains(ill, name) })
	versions := d.having(func(n *cluster.Node) string { return n.Version.Value.Tag })
	if len(versions) > 1 && !isUpgrading {
		may := "further node"
		if len(ill) > 0 {
			may = "node but " + text.List(ill)
		}
		found.add(differ, ill, strings.Join(versions, "; "), whatIsIll, may).blockOn(well)
	}
	for _, v := range d.VIPs {
		if d.Nodes.IsUnannounced(v.Addr) {
			found.addForVIP(v.Addr, notAnnounced, nil)
		}
	}
	for _, n := range d.Snapshot.Each() {
		if faults, newest, endsServers := analysis.FaultsOf(n); len(faults) > 0 && len(d.VIPs) > 0 {
			k := faulty
			if endsServers && d.ServerOf(n).Serves != Pass { // then the upgrade is what helps
				k = faultyRelease
			}
			found.add(k, []string{n.Name}, n.Version.Value.Tag, strings.Join(faults, "; "), newest, whatIsIll).blockOn(well)
		}
	}
}
