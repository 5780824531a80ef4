package safety

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

var (
	// referencePattern matches an OCI image reference: [HOST/]PATH[:TAG][@DIGEST]. The path must be in lower case.
	referencePattern = text.LazyRegexp(`^([\w.:\[\]-]+/)?([a-z0-9][a-z0-9._-]*/)*[a-z0-9][a-z0-9._-]*(:\w[\w.-]*)?(@\w+:[0-9a-f]+)?$`)
	// schematicPattern matches the ID of an Image Factory schematic.
	schematicPattern = text.LazyRegexp(`^[0-9a-f]{64}$`)
	// platformPattern matches the name of a Talos platform, such as metal or hcloud.
	platformPattern = text.LazyRegexp(`^[a-z][a-z0-9-]*$`)
	// releasePattern captures the Talos release at the start of a version or image tag. A custom image can add a suffix.
	releasePattern = text.LazyRegexp(`^v?(1\.\d+\.\d+(?:-(?:alpha|beta|rc)\.\d+)?)`)
)

// The versions that the installer of Talos 1.N accepts, as offsets from N. They match Talos's compatibility package
// (pkg/machinery/compatibility) up to analysis.NewestKnownMinor. The limits of the host are assumed for later releases too.
const (
	oldestHost, newestHost             = -2, 1
	oldestKubernetes, newestKubernetes = 18, 23
)

// Talos publishes plainInstaller, the image without system extensions, only up to the minor release lastPlainInstaller.
const (
	plainInstaller     = "ghcr.io/siderolabs/installer:"
	lastPlainInstaller = 13
)

// emptySchematic is the ID of the Image Factory schematic without customizations.
const emptySchematic = "376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba"

// HasExtensions reports whether a schematic can contain system extensions.
func HasExtensions(schematic string) bool { return schematic != "" && schematic != emptySchematic }

// Image identifies a Talos image. A field is "" if the image reference does not show the value.
type Image struct{ Version, Schematic string }

// Outside this range of minor releases, the tag of a private image is the image's own version.
const (
	oldestPlausibleMinor = 7                             // the oldest release to which Talos 1.8 can be downgraded
	newestPlausibleMinor = analysis.NewestKnownMinor + 3 // about a year of Talos releases
)

// ParseImage returns the Talos release and the schematic in the reference of an installer image, or in a roll's placeholder
// "installer:VERSION".
func ParseImage(reference string) Image {
	reference, _, _ = strings.Cut(reference, "@") // remove the digest
	name, tag, _ := strings.Cut(path.Base(reference), ":")
	image := Image{Version: TalosRelease(tag), Schematic: schematicPattern().FindString(name)}
	isOfficial := image.Schematic != "" || strings.Contains(reference, "siderolabs/") || strings.HasPrefix(reference, "installer:v")
	release, _ := analysis.ParseRelease(image.Version)
	isPlausible := release.Minor >= oldestPlausibleMinor && release.Minor <= newestPlausibleMinor
	if !isOfficial && !isPlausible {
		image.Version = ""
	}
	return image
}

// IsValidImage reports whether a reference can name an installer image.
func IsValidImage(reference string) bool {
	lacksSchematic := strings.HasPrefix(reference, "factory.talos.dev/") && ParseImage(reference).Schematic == ""
	isOnlyVersion := !strings.ContainsAny(reference, "/:") && strings.HasPrefix(strings.TrimPrefix(reference, "v"), "1.")
	return referencePattern().MatchString(reference) && !lacksSchematic && !isOnlyVersion
}

// TalosRelease returns the release in a version or image tag, such as v1.14.1, or "" if there is none.
func TalosRelease(version string) string {
	found := releasePattern().FindStringSubmatch(version)
	if found == nil {
		return ""
	}
	return "v" + found[1]
}

// UpgradeWarning returns why the policy cannot verify that Talos supports an upgrade to an image, or "".
func UpgradeWarning(image string) string {
	version := ParseImage(image).Version
	release, isKnown := analysis.ParseRelease(version)
	if !IsValidImage(image) || (isKnown && release.Minor <= analysis.NewestKnownMinor) {
		return ""
	}
	if version == "" {
		return "cannot verify that Talos supports this upgrade, because the image tag is not a Talos version"
	}
	return "vipctl has no data for Talos " + version + ", so the Kubernetes versions that it supports were not checked"
}

// checkImage returns the reasons why the node cannot install or run the image of an action.
func (p *Policy) checkImage(action Action, node string) (blockers []Blocker) {
	if action.Name == Upgrade.Name {
		blockers = p.checkUpgrade(action, node)
	}
	if slices.ContainsFunc(blockers, func(b Blocker) bool { return b.fix == stepwise }) { // the installer rejects the image
		return blockers
	}
	return append(blockers, p.checkEtcdDowngrade(action, node)...)
}

// checkUpgrade returns the reasons why Talos would reject an upgrade of the node.
func (p *Policy) checkUpgrade(action Action, node string) (blockers []Blocker) {
	if action.Roles != "" && !slices.Contains(strings.Split(action.Roles, ","), "os:admin") {
		b := certainBlocker(Upgrade.Name, "an upgrade requires the os:admin role (current roles: %s)", action.Roles)
		blockers = append(blockers, b.WithFix("pass a talosconfig with that role to --talosconfig"))
	}
	if action.Image != "" && !IsValidImage(action.Image) {
		b := certainBlocker(Upgrade.Name, "%q is not a valid installer image", action.Image)
		return append(blockers, b.WithFix(SuggestImage(action.Image, p.snapshot.Node(node))))
	}
	target, isKnown := analysis.ParseRelease(ParseImage(action.Image).Version)
	n := p.snapshot.Node(node)
	if !isKnown || n == nil {
		return blockers
	}
	return append(blockers, checkCompatibility(n, int(target.Minor))...)
}

// SuggestImage returns advice with the complete installer image for the node's schematic and platform. It returns "" if the
// user's image is usable as it is. reference may be "", and n may be nil.
func SuggestImage(reference string, n *cluster.Node) string {
	n = cmp.Or(n, &cluster.Node{})
	version := cmp.Or(TalosRelease(reference), ParseImage(reference).Version)
	target, isKnown := analysis.ParseRelease(version)
	isIncompatible := isKnown && slices.ContainsFunc(checkCompatibility(n, int(target.Minor)), func(b Blocker) bool { return b.fix == stepwise })
	if IsValidImage(reference) && !isIncompatible && !isUnpublished(reference) && !losesExtensions(n, reference) {
		return ""
	}

	schematic := "SCHEMATIC"
	if schematicPattern().MatchString(n.Schematic.Value) {
		schematic = n.Schematic.Value
	} else if n.Schematic.Known() {
		schematic = emptySchematic
	}
	platform := "metal"
	if platformPattern().MatchString(n.Version.Value.Platform) {
		platform = n.Version.Value.Platform
	}
	advice := "to keep the system extensions, use --image "
	if !isKnown || isIncompatible {
		version = cmp.Or(TalosRelease(n.Version.Value.Tag), "VERSION")
		advice = "to keep the system extensions, change only the version in --image "
	}
	return fmt.Sprintf("%sfactory.talos.dev/%s-installer/%s:%s (with SecureBoot, %s-installer-secureboot)", advice, platform, schematic, version, platform)
}

func isUnpublished(reference string) bool {
	target, _ := analysis.ParseRelease(ParseImage(reference).Version)
	return strings.HasPrefix(reference, plainInstaller) && target.Minor > lastPlainInstaller
}

// losesExtensions reports whether an image has no schematic, although the node has system extensions.
func losesExtensions(n *cluster.Node, reference string) bool {
	return HasExtensions(n.Schematic.Value) && !HasExtensions(ParseImage(reference).Schematic)
}

const stepwise = "change the Talos version by one minor release at a time"

// checkCompatibility repeats the checks of the Talos installer, except that of the kubelet version.
func checkCompatibility(n *cluster.Node, minor int) (blockers []Blocker) {
	if analysis.IsRequestFailure(n.Version) || analysis.IsRequestFailure(n.StaticPods) {
		return []Blocker{uncertainBlocker(Upgrade.Name, "cannot read the Talos and Kubernetes versions of %s", n.Name).causedBy(n.Name)}
	}
	switch host, isKnown := analysis.ParseRelease(n.Version.Value.Tag); {
	case isKnown && int(host.Minor) < minor+oldestHost, host.Minor == 7 && minor == 9: // Talos 1.9 requires 1.8
		blockers = append(blockers, certainBlocker(Upgrade.Name, "Talos %s is too old to upgrade to 1.%d", host, minor).WithFix(stepwise))
	case isKnown && int(host.Minor) > minor+newestHost:
		blockers = append(blockers, certainBlocker(Upgrade.Name, "Talos %s is too new to downgrade to 1.%d", host, minor).WithFix(stepwise))
	}
	if minor > analysis.NewestKnownMinor { // see UpgradeWarning
		return blockers
	}
	oldest, newest := minor+oldestKubernetes, minor+newestKubernetes
	for _, pod := range n.StaticPods.Value {
		version, isKnown := analysis.ParseRelease(pod.Version)
		if !isKnown || (int(version.Minor) >= oldest && int(version.Minor) <= newest) {
			continue
		}
		age := "old"
		if int(version.Minor) > newest {
			age = "new"
		}
		b := certainBlocker(Upgrade.Name, "Kubernetes %s is too %s for Talos 1.%d, which requires 1.%d-1.%d", version, age, minor, oldest, newest)
		blockers = append(blockers, b.WithFix("first change the Kubernetes version with talosctl upgrade-k8s"))
	}
	return blockers
}

// imageWarnings returns what the node loses by installing an image, and why the installation may fail.
func imageWarnings(n *cluster.Node, reference string) (warnings []string) {
	image := ParseImage(reference)
	current, _ := analysis.ParseRelease(n.Version.Value.Tag)
	target, isKnown := analysis.ParseRelease(image.Version)
	if isUnpublished(reference) { // a registry mirror may have the image
		warnings = append(warnings, "ghcr.io/siderolabs/installer is not published for Talos 1.14 and later, "+
			"so copy the installer image from https://factory.talos.dev")
	}
	if isKnown && target.LT(current) {
		warnings = append(warnings, fmt.Sprintf("the image downgrades %s from v%s to v%s", n.Name, current, target))
	}
	if isKnown && current.Major > 0 && target.Minor > current.Minor+1 {
		warnings = append(warnings, fmt.Sprintf("the image skips Talos 1.%d, but Talos tests only upgrades between adjacent minor releases", current.Minor+1))
	}
	isComplete := strings.Contains(reference, "/") // a roll's placeholder has only the version
	if isComplete && HasExtensions(n.Schematic.Value) && n.Schematic.Value != image.Schematic {
		warnings = append(warnings, fmt.Sprintf("the upgrade replaces the schematic %.12s of %s, and removes all system extensions that the new image lacks",
			n.Schematic.Value, n.Name))
	}
	return warnings
}

// affectsUpgrade reports whether a symptom that blocks only upgrades applies to an upgrade of the node to an image. An
// unknown image is assumed to have the next minor version. No such symptom blocks a downgrade, which can be the repair.
func affectsUpgrade(s *diagnosis.AnalyzedSymptom, n *cluster.Node, image string) bool {
	current, _ := analysis.ParseRelease(n.Version.Value.Tag)
	target, isKnown := analysis.ParseRelease(ParseImage(image).Version)
	if !isKnown {
		return int(current.Minor)+1 >= s.FirstRelease
	}
	return target.GTE(current) && int(target.Minor) >= s.FirstRelease
}
