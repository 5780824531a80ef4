package build

import (
	"cmp"
	"path"
	"slices"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
	"github.com/vipctl/vipctl/pkg/lint/internal/input"
	"github.com/vipctl/vipctl/pkg/lint/internal/model"
	"github.com/vipctl/vipctl/pkg/lint/internal/schema"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// reserveMachineMemory reserves the memory for a configuration and the patches that apply to it.
func reserveMachineMemory(log *finding.Log, at *tree.Node, documents []*tree.Node, patches []*Patch) {
	size := finding.EstimateSize(documents...)
	for _, p := range patches {
		if size <= finding.MaxMachineSize {
			size += finding.PointerSize + finding.EstimateSize(p.documents...) + finding.EstimateSize(p.Operations...)
		}
	}
	finding.EnforceMachineSizeLimit(at, size)
	log.ReserveMemory(at, size)
}

var (
	versionPattern       = text.LazyRegexp(`^v?\d+\.\d+(\.\d+)?([-+@]\S+)?$`)
	versionNumberPattern = text.LazyRegexp(`\d+\.\d+\.\d+`)
)

// checkVersions reports malformed versions in a generator file, and a Kubernetes version that Talos does not support.
func (b *Builder) checkVersions(talos, kubernetes *tree.Node) {
	for _, at := range []*tree.Node{talos, kubernetes} {
		if version := at.KnownText(); version != "" && !versionPattern().MatchString(version) {
			fix := versionNumberPattern().FindString(version)
			if fix != "" {
				fix = "v" + fix
			}
			b.Log.Report("release", at, finding.Error, fix, "version %s does not have the form vMAJOR.MINOR.PATCH", version)
		}
	}
	if problem := schema.DescribeIncompatibility(cmp.Or(b.TargetVersion, talos.Text()), kubernetes.KnownText()); problem != "" {
		b.Log.Report("release", kubernetes, finding.Error, "", "%s", problem)
	}
}

// addMachine applies patches to the configuration that starts at the given node, and adds the resulting
// machine to the inventory.
func (b *Builder) addMachine(t model.Tool, at *tree.Node, documents []*tree.Node, patches []*Patch) *model.Machine {
	reserveMachineMemory(b.Log, at, documents, patches)
	unpatched := model.ReadMachine(at, documents)
	patches = slices.DeleteFunc(slices.Clone(patches), func(p *Patch) bool { return p.only != "" && p.only != cmp.Or(t.LayerRole, unpatched.Role) })
	t.Version = cmp.Or(b.TargetVersion, t.Version)
	t.NewestRelease = findNewestRelease(t.Version, documents, patches)
	accepted, hasUnread := filterDocuments(b.Log, documents, t, false)
	isPartial := b.Files.IsPartialTemplate(at.File)
	hasUnread = hasUnread || isPartial
	documents = withoutDeleteDirectives(accepted)
	isWhole := (t.GeneratesConfig || unpatched.Complete) && !t.KeepsOriginalLayout && !hasUnread
	documents, lost := applyPatches(b.Log, t, documents, patches, isWhole)
	m := model.ReadMachine(at, documents)
	t.ClusterName = cmp.Or(t.ClusterName, m.ClusterName)
	m.Tool, m.HasUnreadParts, m.Complete = t, hasUnread || lost, (m.Complete || t.GeneratesConfig) && !t.IsLayered
	m.HasOmittedBlocks = isPartial || slices.ContainsFunc(patches, func(p *Patch) bool { return p.missing && len(p.documents) > 0 })
	m.Location = cmp.Or(t.GeneratorFile, path.Dir(at.File))
	m.Cloud = m.Cloud || model.IsCloudPlatform(t.Platform)
	kernelArgs := m.LegacySetting("machine", "install", "extraKernelArgs")
	m.HasExternalAddress = m.Cloud || model.SuggestsExternalAddress(append(t.BootSettings, kernelArgs))
	if t.Version != "" {
		m.Release = schema.ParseMinorVersion(t.Version)
	}
	if t.ConvertsInterfaces && m.Release >= schema.MultiDocumentRelease {
		convertInterfacesToDocuments(m)
	}
	b.Inventory.Machines = append(b.Inventory.Machines, m)
	if at := m.FindUnknownAddress(); at != nil {
		b.Files.Skipped = append(b.Files.Skipped, input.Skipped{Name: at.File, Why: "an address is a variable or is encrypted: ", Found: true, IsPartial: true})
	}
	m.HasJSONPatch = !t.GeneratesConfig && slices.ContainsFunc(patches, func(p *Patch) bool { return p.Operations != nil })
	b.selectSettingsToValidate(m, patches)
	return m
}

// selectSettingsToValidate selects the whole configuration of a machine if it is known, and otherwise only the user's
// settings.
func (b *Builder) selectSettingsToValidate(m *model.Machine, patches []*Patch) {
	switch {
	case m.GeneratorFile != "" && (m.KeepsOriginalLayout || m.HasUnreadParts):
		m.OwnSettings = ApplyPatchesSilently(nil, patches)
	case !m.Complete || m.HasUnreadParts || m.IsPatch, b.Files.IsTemplate(m.At.File): // a template is usually one of several layers
		m.OwnSettings = m.Documents
	default:
		m.IsFullyKnown = true
	}
}

// withoutDeleteDirectives returns documents without the documents and values that are marked "$patch: delete".
func withoutDeleteDirectives(documents []*tree.Node) (kept []*tree.Node) {
	for _, d := range documents {
		if !d.IsDeleteDirective() {
			kept = append(kept, tree.WithoutDeletes(d))
		}
	}
	return kept
}

// addGeneratedMachine is like addMachine but starts from the default configuration that talosctl generates.
func (b *Builder) addGeneratedMachine(t model.Tool, at *tree.Node, kind string, endpoint *tree.Node, patches []*Patch) *model.Machine {
	t.GeneratesConfig = true
	patches = append(patches, b.Patches...)
	return b.addMachine(t, at, generateDefaultConfig(at, selectLayout(t.Version, patches), kind, endpoint), patches)
}

// newSubnetsPatch returns a patch that sets the pod and service subnets. A nil value is omitted.
func newSubnetsPatch(at *tree.Node, release int, pods, services *tree.Node) *Patch {
	subnets := []any{"podSubnets", pods, "serviceSubnets", services}
	if release >= schema.KubeDocumentsRelease {
		return NewPatch(at, newDocument(at, "KubeNetworkConfig", subnets...))
	}
	return NewPatch(at, tree.Mapping(at, "cluster", tree.Mapping(at, "network", tree.Mapping(at, subnets...))))
}

// newHostnamePatch returns a patch that sets the hostname. A nil name is omitted.
func newHostnamePatch(at *tree.Node, release int, name *tree.Node) *Patch {
	if release >= schema.MultiDocumentRelease && name.Exists() {
		return NewPatch(at, newDocument(at, "HostnameConfig", "hostname", name, "auto", tree.Scalar(at, "off")))
	}
	return NewPatch(at, tree.Mapping(at, "machine", tree.Mapping(at, "network", tree.Mapping(at, "hostname", name))))
}

func newDocument(at *tree.Node, kind string, pairs ...any) *tree.Node {
	return tree.Mapping(at, append([]any{"apiVersion", tree.Scalar(at, "v1alpha1"), "kind", tree.Scalar(at, kind)}, pairs...)...)
}
