package lint

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/compatibility"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

const (
	// linkedRelease is the Talos 1.x minor version of the linked machinery module.
	linkedRelease = 13
	// oldestAssumedRelease is the oldest Talos 1.x minor version that a file without a version is assumed to be for.
	oldestAssumedRelease = 10
)

// latestRelease returns the latest Talos 1.x minor version that lint has data for.
func latestRelease() int { return parseMinorVersion(latestSchema.Talos) }

// releaseRule is a check of the linked Talos module that only some releases have.
type releaseRule struct {
	message      string // part of the error message
	since, until int    // the first and last Talos 1.x minor version with the check; 0 means no bound
	// names, if set, limits the entry to the documents with these names.
	names []string
}

// releaseRules comes from a comparison of the error messages in pkg/machinery/config of Talos 1.3 to 1.14. It omits
// the checks of a new key, because earlier releases reject the key itself.
var releaseRules = []releaseRule{
	{message: ".persist should be enabled", since: 6},
	{message: "etcd config is only allowed on control plane machines", since: 6},
	{message: "CA key is not allowed on non-controlplane nodes", since: 7},
	{message: "install disk selector is invalid", since: 9},
	{message: "] is null", since: 9, until: 13},
	{message: "forwardKubeDNSToHost requires hostDNS.enabled", since: 13},
	{message: "mount spec is invalid for volumeType directory", since: 13, until: 13},
	{message: "contains an invalid format verb", since: 13},
	{message: "volumes are supported", until: 13, names: []string{"ETCD", "CRI", "KUBELET", "LOG"}},
	{message: "install instructions are required", until: 13},
	{message: "when .machine.network.kubespan is enabled", until: 13},
	{message: "cluster discovery service requires", until: 13},
	{message: "cluster controlplane endpoint is required", until: 13},
}

// installerImage returns the installer image of the machine, or nil.
func (m *machine) installerImage() *tree.Node {
	return m.document("UnattendedInstallConfig").Get("installer", "image").Or(m.document("").Get("machine", "install", "image"))
}

// findRelease returns the Talos 1.x minor version that the machine's files name. If they name none, it returns the
// oldest version that supports all documents, and false.
func (m *machine) findRelease() (release int, isNamed bool) {
	release = parseMinorVersion(m.version)
	if release == 0 {
		_, release = parseInstallerImage(m.installerImage().Text())
	}
	isNamed = release > 0
	if !isNamed {
		release = oldestAssumedRelease
	}
	for _, d := range m.documents {
		if since := latestSchema.Kinds[d.Get("kind").Text()]; since > oldestAssumedRelease {
			release = max(release, since)
		}
	}
	return release, isNamed
}

// severityForRelease returns the severity of a Talos error for a release, and a suffix for the message. The severity is ""
// if the release no longer has the check.
func severityForRelease(found violation, release int, isNamed bool) (_ Severity, suffix string) {
	var rule releaseRule
	for _, r := range releaseRules {
		isForDocument := r.names == nil || slices.Contains(r.names, found.document.Get("name").Text())
		if isForDocument && strings.Contains(found.message, r.message) {
			rule = r
		}
	}
	switch {
	case rule.until > 0 && release > rule.until:
		return "", ""
	case rule.until > 0 && !isNamed:
		return Warning, fmt.Sprintf(" (in Talos 1.%d and earlier)", rule.until)
	case release < rule.since && isNamed:
		return Note, fmt.Sprintf(" (in Talos 1.%d and later)", rule.since)
	case release < rule.since:
		return Warning, fmt.Sprintf(" (in Talos 1.%d and later)", rule.since)
	case release > latestRelease():
		return Warning, fmt.Sprintf(" (in Talos 1.%d, because vipctl has no data for Talos 1.%d)", linkedRelease, release)
	}
	return Error, ""
}

// unlessUpgraded qualifies a finding that takes the Talos release from the installer image.
const unlessUpgraded = " (ignore this if the node runs a later Talos release than its installer image)"

// checkInstallerSupport reports documents that are newer than the installer image in the same patch. It skips whole
// configurations, which often keep the image of the first installation.
func checkInstallerSupport(_ *cluster, m *machine, report reportFunc) {
	image := m.installerImage()
	_, version, _ := strings.Cut(image.KnownText(), ":v")
	release := parseMinorVersion(version)
	isWhole := !m.isPatch && !m.isLayered
	if isWhole || m.version != "" || release == 0 || strings.Contains(version, "-") {
		return
	}
	for _, d := range m.documents {
		kind := d.Get("kind")
		if since := latestSchema.Kinds[kind.Text()]; since > max(release, oldestAssumedRelease) && kind.File == image.File {
			report(kind, Warning, "", "%s requires Talos 1.%d or later, but this patch installs Talos 1.%d%s", kind.Text(), since, release, unlessUpgraded)
		}
	}
}

// checkKubernetesImages reports Kubernetes images that the machine's Talos release does not support.
func (g *fileGroup) checkKubernetesImages(m *machine) {
	version, severity, suffix := m.version, Error, ""
	if m.versionIsLayoutOnly || version == "" {
		// talosctl upgrade does not update the installer image in the configuration.
		_, version, _ = strings.Cut(m.installerImage().KnownText(), ":v")
		version, _, _ = strings.Cut(version, "@")
		severity, suffix = Warning, unlessUpgraded
	}
	legacy := m.document("")
	images := []*tree.Node{m.document("KubeletConfig").Get("image"), legacy.Get("machine", "kubelet", "image")}
	if m.role != worker {
		images = append(images,
			m.document("KubeAPIServerConfig").Get("image"), legacy.Get("cluster", "apiServer", "image"),
			m.document("KubeControllerManagerConfig").Get("image"), legacy.Get("cluster", "controllerManager", "image"),
			m.document("KubeSchedulerConfig").Get("image"), legacy.Get("cluster", "scheduler", "image"),
		)
	}
	for _, at := range images {
		if at.KnownText() == "" || m.isGenerated(at) {
			continue
		}
		kubernetes, err := v1alpha1.KubernetesVersionFromImageRef(at.Text())
		if err != nil {
			continue
		}
		if problem := describeIncompatibility(version, kubernetes.String()); problem != "" {
			g.report("release", at, severity, "", "%s%s", problem, suffix)
			return // the images usually have the same version
		}
	}
}

var (
	versionPattern       = text.LazyRegexp(`^v?\d+\.\d+(\.\d+)?([-+@]\S+)?$`)
	versionNumberPattern = text.LazyRegexp(`\d+\.\d+\.\d+`)
)

// checkVersions reports malformed versions in a generator file, and a Kubernetes version that Talos does not support.
func (g *fileGroup) checkVersions(talos, kubernetes *tree.Node) {
	for _, at := range []*tree.Node{talos, kubernetes} {
		if version := at.KnownText(); version != "" && !versionPattern().MatchString(version) {
			fix := versionNumberPattern().FindString(version)
			if fix != "" {
				fix = "v" + fix
			}
			g.report("release", at, Error, fix, "version %s does not have the form vMAJOR.MINOR.PATCH", version)
		}
	}
	if problem := describeIncompatibility(cmp.Or(g.targetVersion, talos.Text()), kubernetes.KnownText()); problem != "" {
		g.report("release", kubernetes, Error, "", "%s", problem)
	}
}

var kubernetesVersionPattern = text.LazyRegexp(`^v?(1\.\d+)\.\d+`)

// describeIncompatibility returns a message if a Talos version does not support a Kubernetes version. It returns "" if
// either version is unknown.
func describeIncompatibility(talosVersion, kubernetesVersion string) string {
	kubernetes := kubernetesVersionPattern().FindStringSubmatch(kubernetesVersion)
	talos := minorVersionPattern().FindStringSubmatch(talosVersion)
	if kubernetes == nil || talos == nil || talos[2] != "" { // the supported range can change during a prerelease
		return ""
	}
	release := parseMinorVersion(talosVersion)
	supported := listKubernetesVersions(release)
	if len(supported) == 0 || slices.Contains(supported, kubernetes[1]) {
		return ""
	}
	return fmt.Sprintf("Talos 1.%d does not support Kubernetes %s, only %s to %s", release, kubernetes[1], supported[0], supported[len(supported)-1])
}

// listKubernetesVersions returns the Kubernetes minor versions that a Talos 1.x minor version supports, in ascending
// order. It returns nil for an unknown release.
func listKubernetesVersions(release int) (supported []string) {
	const oldest, newest = 20, 50 // Kubernetes 1.x minor versions beyond the range of every known release
	if release == latestRelease() {
		return strings.Fields(latestSchema.Kubernetes)
	}
	talos, talosErr := compatibility.ParseTalosVersion(&machineapi.VersionInfo{Tag: fmt.Sprintf("v1.%d.0", release)})
	for minor := oldest; minor <= newest; minor++ {
		version := fmt.Sprintf("1.%d", minor)
		kubernetes, err := compatibility.ParseKubernetesVersion(version)
		if cmp.Or(talosErr, err) == nil && kubernetes.SupportedWith(talos) == nil {
			supported = append(supported, version)
		}
	}
	return supported
}
