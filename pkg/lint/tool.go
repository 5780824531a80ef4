package lint

import (
	"cmp"
	"path"
	"slices"
	"strconv"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// tool describes the program that consumes a file, such as talhelper or Omni. The zero value means that Talos
// reads the file directly.
type tool struct {
	generatorFile       string // the file that lists all machines of a cluster; "" if each machine has its own file
	clusterName         string // "" if unknown
	version             string // Talos version; "" if unknown
	platform            string // Talos platform of the machines; "" if unknown
	generatesConfig     bool   // the tool generates the rest of each configuration, including secrets
	convertsInterfaces  bool   // the tool converts interface entries to documents for Talos 1.12 and later
	keepsOriginalLayout bool   // a cluster keeps the configuration layout of the Talos release that created it
	versionIsLayoutOnly bool   // version selects the configuration layout, and the machines may run a later release
	// isLayered is true if a script is assumed to merge several files for a node. The script may apply further
	// patches. layerRole is the machine type of the node, or "" if it is unknown.
	isLayered bool
	layerRole string
	// converted holds the settings that the tool turns into documents which lint does not reproduce, or is nil.
	converted *tree.Node
}

// addMachine applies patches to the configuration that starts at the given node, and adds the resulting
// machine to the group.
func (g *fileGroup) addMachine(t tool, at *tree.Node, documents []*tree.Node, patches []*patch) *machine {
	g.reserveMachineMemory(at, documents, patches)
	unpatched := readMachine(at, documents)
	accepted, hasUnread := g.filterDocuments(documents, false)
	isPartial := g.isPartialTemplate(at.File)
	hasUnread = hasUnread || isPartial
	documents = withoutDeleteDirectives(accepted)
	isWhole := (t.generatesConfig || unpatched.complete) && !t.keepsOriginalLayout && !hasUnread
	patches = slices.DeleteFunc(slices.Clone(patches), func(p *patch) bool { return p.only != "" && p.only != cmp.Or(t.layerRole, unpatched.role) })
	documents, lost := g.applyPatches(t, documents, patches, isWhole)
	m := readMachine(at, documents)
	t.version = cmp.Or(g.targetVersion, t.version)
	t.clusterName = cmp.Or(t.clusterName, m.clusterName)
	m.tool, m.hasUnreadParts, m.complete = t, hasUnread || lost, (m.complete || t.generatesConfig) && !t.isLayered
	m.hasOmittedBlocks = isPartial || slices.ContainsFunc(patches, func(p *patch) bool { return p.missing && len(p.documents) > 0 })
	m.location = cmp.Or(t.generatorFile, path.Dir(path.Clean(at.File)))
	m.cloud = m.cloud || (t.platform != "" && t.platform != bareMetal)
	if t.version != "" {
		m.release = parseMinorVersion(t.version)
	}
	if t.convertsInterfaces && m.release >= multiDocumentRelease {
		m.convertInterfacesToDocuments()
	}
	g.machines = append(g.machines, m)
	if at := m.findUnknownAddress(); at != nil {
		g.skipped = append(g.skipped, Left{Name: at.File, Why: "a VIP or a node address is a variable or is encrypted: ", Found: true, IsPartial: true})
	}
	m.hasJSONPatch = !t.generatesConfig && slices.ContainsFunc(patches, func(p *patch) bool { return p.operations != nil })
	g.validateKnownSettings(m, documents, patches)
	return m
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

// validateKnownSettings validates a machine's whole configuration if it is known, and otherwise only the user's settings.
// documents is the configuration after the patches were applied.
func (g *fileGroup) validateKnownSettings(m *machine, documents []*tree.Node, patches []*patch) {
	var own []*tree.Node
	switch {
	case m.generatorFile != "" && (m.keepsOriginalLayout || m.hasUnreadParts):
		own = applyPatchesSilently(nil, patches)
	case !m.complete || m.hasUnreadParts || m.isPatch, g.isTemplate(m.at.File): // a template is usually one of several layers
		own = documents
	default:
		g.validate(m, nil)
	}
	if len(own) > 0 {
		g.validate(m, own)
	}
}

// addGeneratedMachine is like addMachine but starts from the default configuration that talosctl generates.
func (g *fileGroup) addGeneratedMachine(t tool, at *tree.Node, kind string, endpoint *tree.Node, patches []*patch) *machine {
	t.generatesConfig = true
	return g.addMachine(t, at, generateDefaultConfig(at, t.version, kind, endpoint), append(patches, g.patches...))
}

// The Talos 1.x minor versions that changed the configuration format.
const (
	kubePrismRelease     = 5
	oldestRelease        = 8  // the oldest release in talosData, also used for earlier releases
	multiDocumentRelease = 12 // adds Layer2VIPConfig and makes generated configurations multi-document
	kubeDocumentsRelease = 14 // adds KubeClusterConfig and related documents
)

var minorVersionPattern = text.LazyRegexp(`^v?1\.(\d+)(\.0-(?:alpha|beta|rc))?`)

// parseMinorVersion returns the minor version of a Talos 1.x version, or 0 if it is unknown. A prerelease of
// a .0 version counts as the previous minor version, because it may lack some of the new features.
func parseMinorVersion(version string) int {
	m := minorVersionPattern().FindStringSubmatch(version)
	if m == nil {
		return 0
	}
	n, _ := strconv.Atoi(m[1])
	if m[2] != "" {
		n--
	}
	return max(n, 1) // report Talos 1.0 as 1, because 0 means unknown
}

// IsRelease reports whether text is a Talos version that LintFor accepts.
func IsRelease(text string) bool { return parseMinorVersion(text) > 0 }

// newSubnetsPatch returns a patch that sets the pod and service subnets. A nil value is omitted.
func newSubnetsPatch(at *tree.Node, version string, pods, services *tree.Node) *patch {
	subnets := []any{"podSubnets", pods, "serviceSubnets", services}
	if parseMinorVersion(version) >= kubeDocumentsRelease {
		return newPatch(at, newDocument(at, "KubeNetworkConfig", subnets...))
	}
	return newPatch(at, tree.Mapping(at, "cluster", tree.Mapping(at, "network", tree.Mapping(at, subnets...))))
}

// newHostnamePatch returns a patch that sets the hostname. A nil name is omitted.
func newHostnamePatch(at *tree.Node, version string, name *tree.Node) *patch {
	if parseMinorVersion(version) >= multiDocumentRelease && name.Exists() {
		return newPatch(at, newDocument(at, "HostnameConfig", "hostname", name, "auto", tree.Scalar(at, "off")))
	}
	return newPatch(at, tree.Mapping(at, "machine", tree.Mapping(at, "network", tree.Mapping(at, "hostname", name))))
}

func newDocument(at *tree.Node, kind string, pairs ...any) *tree.Node {
	return tree.Mapping(at, append([]any{"apiVersion", tree.Scalar(at, "v1alpha1"), "kind", tree.Scalar(at, kind)}, pairs...)...)
}
