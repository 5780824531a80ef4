package etcd

import (
	"maps"
	"slices"

	"github.com/vipctl/vipctl/internal/etcdflags"
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// ArgumentsID is the ID of ArgumentsCheck.
const ArgumentsID = "etcd-arguments"

// ArgumentsCheck verifies that all etcd arguments are valid in the current and the next etcd release.
var ArgumentsCheck = diagnosis.Check{
	ID:       ArgumentsID,
	Category: diagnosis.CategoryEtcd,
	Title:    "all etcd arguments are valid in the current and the next etcd release",
	Impact:   "etcd cannot start on the node.",
	Evidence: []diagnosis.Evidence{diagnosis.EtcdConfig.Required(), diagnosis.EtcdStatus.If(hasPinnedVersion)},
	Rules:    []diagnosis.Rule{checkInvalidArguments, checkRemovedFlags, checkPinnedImage, checkPendingSettings},
	Details: []string{
		"Talos accepts a machine configuration with invalid `cluster.etcd.extraArgs`. Before Talos 1.15, etcd reads the " +
			"arguments only at its next start, usually at a reboot. Since 1.15, the arguments can also be in `EtcdMemberConfig`, " +
			"and a change restarts etcd immediately. Change one node at a time.",
		"An argument is invalid if etcd rejects its value, if the flag is unknown to etcd or has been removed, " +
			"or if Talos sets the flag itself. The check also warns about flags that etcd no longer supports in a " +
			"later Talos release.",
		"The check also reports an etcd image that is older than the version of the etcd cluster. Such an etcd exits at its start.",
	},
}

var (
	invalidArguments = diagnosis.Type{
		Check: ArgumentsID, Severity: diagnosis.Warn, Breaks: diagnosis.EtcdArguments, Blocks: diagnosis.WithBoot,
		Summary:     "etcd on {nodes} has invalid arguments",
		Evidence:    "{etcdArgsSetting} contains {arguments}.",
		Impact:      "etcd cannot start with this configuration. A member that is still running will fail at its next restart.",
		BlockReason: "etcd would not restart until you correct {arguments} in {etcdArgsSetting}",
		Fix:         []string{"Correct or remove the rejected setting in {etcdArgsSetting} on every node that has it:", diagnosis.EditConfig},
	}
	imageTooOld = diagnosis.Type{
		Check: ArgumentsID, Severity: diagnosis.Warn, Breaks: diagnosis.EtcdArguments, Blocks: diagnosis.WithBoot,
		Summary:     "the etcd image of {nodes} is too old for the cluster",
		Evidence:    "{etcdImageSetting} selects etcd {version}, but the cluster's version is {required}.",
		Impact:      "etcd cannot start with this image. A member that is still running will fail at its next restart.",
		BlockReason: "etcd would not restart, because {etcdImageSetting} selects etcd {version} and the cluster's version is {required}",
		Fix:         []string{"Remove {etcdImageSetting}, or set it to etcd {required}:", diagnosis.EditConfig},
	}
	settingsPending = diagnosis.Type{
		Check: ArgumentsID, Severity: diagnosis.Note,
		Summary: "the etcd configuration of {nodes} was updated after etcd started",
		Impact:  "Any changed setting takes effect at the next reboot.",
	}
	removedFlags = diagnosis.Type{
		Check: ArgumentsID, Severity: diagnosis.Warn,
		Summary:     "etcd on {nodes} has flags that Talos 1.{release} does not support",
		Evidence:    "{etcdArgsSetting} contains {flags}.",
		Impact:      "etcd does not start with these flags on Talos 1.{release} and later.",
		BlockReason: "etcd would not start on Talos 1.{release} or later until you remove {flags} from {etcdArgsSetting}",
		Fix:         []string{"Remove {flags} from {etcdArgsSetting}:", diagnosis.EditConfig},
	}
)

// checkInvalidArguments reports arguments that prevent etcd from starting. That is a failure once they have stopped etcd
// on any node.
func checkInvalidArguments(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	hasExited := func(n *cluster.Node) bool { return analysis.IsEtcdStopped(n) && len(d.Nodes.RejectedEtcdArgs(n)) > 0 }
	hasAnyExited := d.Nodes.Any(hasExited)
	for _, n := range d.Nodes.Each() {
		invalid := d.Nodes.RejectedEtcdArgs(n)
		if len(invalid) == 0 {
			continue
		}
		s := found.Add(&invalidArguments, n.Name).With("arguments", invalid)
		if hasAnyExited {
			s.Severity = diagnosis.Fail
		}
		if hasAnyExited && len(invalid) > 1 { // the error shows which argument is wrong
			s.Error = lastError(analysis.FindFirst(d.Nodes.Each(), hasExited))
		}
		if hasExited(n) {
			s.AddEtcdRestart()
		}
	}
}

// checkRemovedFlags reports flags that etcd has removed in the current or a later Talos release.
func checkRemovedFlags(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	for _, n := range d.Nodes.Each() {
		flagsByRelease := analysis.UnsupportedEtcdArgs(n)
		for _, release := range slices.Sorted(maps.Keys(flagsByRelease)) {
			s := found.Add(&removedFlags, n.Name).With("flags", flagsByRelease[release]).With("release", release)
			if analysis.RunsTalosMinorAtLeast(n, release) {
				s.Severity, s.Breaks, s.Blocks = diagnosis.Fail, diagnosis.EtcdArguments, diagnosis.WithBoot
			} else {
				s.MayBlock, s.FirstRelease = diagnosis.OnlyUpgrade, release
			}
			var replacements []string
			for _, name := range flagsByRelease[release] {
				if flag, _ := etcdflags.FindUnsupported(name); flag.Replacement != "" {
					replacements = append(replacements, flag.Replacement)
				}
			}
			if len(replacements) > 0 {
				s.With("replacements", replacements).With("since", etcdflags.RenameRelease)
				s.AddFix("In Talos 1.{since} and later, you can set {replacements} instead.")
			}
		}
	}
}

// checkPinnedImage reports an etcd image in the machine configuration that is older than the cluster's version.
func checkPinnedImage(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	required := d.Etcd.ClusterVersion()
	for _, n := range d.Nodes.Each() {
		version := pinnedVersion(n)
		if !version.IsOlderThan(required) {
			continue
		}
		s := found.Add(&imageTooOld, n.Name).With("version", version).With("required", required)
		if analysis.IsEtcdStopped(n) {
			s.Severity = diagnosis.Fail
			s.AddEtcdRestart()
		}
	}
}

// pinnedVersion returns the version of the node's etcd image, or 0 if that is known to be the version of its Talos release.
func pinnedVersion(n *cluster.Node) analysis.EtcdVersion {
	version := analysis.EtcdVersionOfImage(n.EtcdConfig.Value.Image)
	if version == analysis.EtcdVersionOfTalos(n.Version.Value.Tag) {
		return 0
	}
	return version
}

func hasPinnedVersion(d *diagnosis.Diagnosis) bool {
	return d.Nodes.Any(func(n *cluster.Node) bool { return pinnedVersion(n) != 0 })
}

// checkPendingSettings reports valid settings that a running etcd has not read. A change of the VIP also updates the
// configuration, so nodes without any setting are skipped.
func checkPendingSettings(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	for _, n := range d.Nodes.Each() {
		config, started := n.EtcdConfig.Value, analysis.Service(n, "etcd").Since
		hasValidSettings := len(config.ExtraArgs)+len(config.AdvertisedSubnets) > 0 && len(d.Nodes.RejectedEtcdArgs(n)) == 0
		isRunning := !analysis.IsEtcdStopped(n) && !started.IsZero()
		isUnread := config.ChangedAt.After(started) && !analysis.RestartsEtcdOnChange(n)
		if hasValidSettings && isRunning && isUnread {
			found.Add(&settingsPending, n.Name)
		}
	}
}
