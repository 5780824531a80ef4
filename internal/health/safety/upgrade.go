package safety

import (
	"cmp"
	"path"
	"slices"
	"strings"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/compatibility"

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
	// releasePattern captures the Talos release at the start of a version or image tag. A custom image can add a suffix.
	releasePattern = text.LazyRegexp(`^v?(1\.\d+\.\d+(?:-(?:alpha|beta|rc)\.\d+)?)`)
)

// Image identifies a Talos image. A field is "" if the image reference does not show the value.
type Image struct{ Version, Schematic string }

// ParseImage returns the Talos release and the schematic in the reference of an installer image.
func ParseImage(reference string) Image {
	reference, _, _ = strings.Cut(reference, "@") // remove the digest
	name, tag, _ := strings.Cut(path.Base(reference), ":")
	return Image{Version: TalosRelease(tag), Schematic: schematicPattern().FindString(name)}
}

func isValidImage(reference string) bool {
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
	if !isValidImage(image) || knownRelease(version) != nil {
		return ""
	}
	if version == "" {
		return "cannot verify that Talos supports this upgrade, because the image tag is not a Talos version"
	}
	return "cannot verify that Talos " + version + " supports this upgrade and the Kubernetes version, because vipctl has no data for that release"
}

// knownRelease returns a Talos release, or nil if machinery has no compatibility data for it.
func knownRelease(version string) *compatibility.TalosVersion {
	release, err := compatibility.ParseTalosVersion(&machineapi.VersionInfo{Tag: version})
	if err != nil || release.UpgradeableFrom(release) != nil {
		return nil
	}
	return release
}

// checkUpgrade returns the reasons why Talos would reject an upgrade of the node.
func (p *Policy) checkUpgrade(action Action, node string) (blockers []Blocker) {
	if action.Roles != "" && !slices.Contains(strings.Split(action.Roles, ","), "os:admin") {
		b := certainBlocker(Upgrade.Name, "an upgrade requires the os:admin role (current roles: %s)", action.Roles)
		blockers = append(blockers, b.WithFix("pass a talosconfig with that role to --talosconfig"))
	}
	if action.Image != "" && !isValidImage(action.Image) {
		b := certainBlocker(Upgrade.Name, "%q is not a valid installer image", action.Image)
		return append(blockers, b.WithFix(suggestImage(action.Image, p.snapshot.Node(node))))
	}
	target, n := knownRelease(ParseImage(action.Image).Version), p.snapshot.Node(node)
	if target == nil || n == nil {
		return blockers
	}
	return append(blockers, checkCompatibility(n, target)...)
}

// suggestImage completes an invalid image with the node's current schematic. n may be nil.
func suggestImage(invalid string, n *cluster.Node) string {
	schematic := "SCHEMATIC"
	if n != nil && schematicPattern().MatchString(n.Schematic.Value) {
		schematic = n.Schematic.Value
	}
	version := cmp.Or(TalosRelease(invalid), ParseImage(invalid).Version, "VERSION")
	return "copy the installer image from https://factory.talos.dev. On bare metal without SecureBoot, " +
		"use --image factory.talos.dev/metal-installer/" + schematic + ":" + version
}

// checkCompatibility repeats the checks of the Talos installer, except that of the kubelet version.
func checkCompatibility(n *cluster.Node, target *compatibility.TalosVersion) (blockers []Blocker) {
	if analysis.IsRequestFailure(n.Version) || analysis.IsRequestFailure(n.StaticPods) {
		return []Blocker{uncertainBlocker(Upgrade.Name, "cannot read the Talos and Kubernetes versions of %s", n.Name).causedBy(n.Name)}
	}
	block := func(err error, fix string) {
		if err != nil {
			blockers = append(blockers, certainBlocker(Upgrade.Name, "%s", err).WithFix(fix))
		}
	}
	if current, err := compatibility.ParseTalosVersion(&machineapi.VersionInfo{Tag: n.Version.Value.Tag}); err == nil {
		block(target.UpgradeableFrom(current), "change the Talos version by one minor release at a time")
	}
	for _, pod := range n.StaticPods.Value {
		if kubernetes, err := compatibility.ParseKubernetesVersion(pod.Version); err == nil {
			block(kubernetes.SupportedWith(target), "first change the Kubernetes version with talosctl upgrade-k8s")
		}
	}
	return blockers
}

// affectsUpgrade reports whether a symptom that blocks only upgrades applies to an upgrade of the node to an image. An
// unknown image is assumed to have the next minor version. No such symptom blocks a downgrade, which can be the repair.
func affectsUpgrade(s *diagnosis.Symptom, n *cluster.Node, image string) bool {
	current, _ := analysis.ParseRelease(n.Version.Value.Tag)
	target, isKnown := analysis.ParseRelease(ParseImage(image).Version)
	if !isKnown {
		return int(current.Minor)+1 >= s.FirstRelease
	}
	return target.GTE(current) && int(target.Minor) >= s.FirstRelease
}
