package build

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/pkg/lint/internal/input"
	"github.com/vipctl/vipctl/pkg/lint/internal/schema"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// LoadBaseConfig returns the documents that talosctl generates for a Talos 1.x minor version, or for the closest known
// version. Any role other than worker selects the control plane. The v1alpha1 document comes first, and the nodes have
// no file name.
func LoadBaseConfig(role string, release int) []*tree.Node {
	if role != schema.Worker {
		role = schema.ControlPlane
	}
	if release >= schema.Prerelease {
		return loadPrereleaseConfig(role)
	}
	release = max(release, schema.OldestRelease)
	var data []byte
	for ; data == nil; release-- { // each file also covers later releases, up to the next file
		data, _ = schema.Data.ReadFile(fmt.Sprintf("talos/%s-1.%d.yaml", role, release))
	}
	documents, _ := input.Parse("", data)
	return documents
}

func loadPrereleaseConfig(role string) []*tree.Node {
	patch := schema.PrereleaseControlPlanePatch
	if role == schema.Worker {
		patch = schema.PrereleaseWorkerPatch
	}
	changes, _ := input.Parse("", []byte(patch))
	return ApplyPatchesSilently(LoadBaseConfig(role, schema.LatestRelease()), []*Patch{NewPatch(changes[0], changes...)})
}

// selectLayout returns the Talos 1.x minor version whose generated configuration the patches apply to. The layout
// changes between the builds of Prerelease, so a patch with one of its new etcd documents selects the new layout.
func selectLayout(version string, patches []*Patch) int {
	isEtcdDocument := func(d *tree.Node) bool { return strings.HasPrefix(d.DocumentKind(), "Etcd") }
	hasEtcdDocument := func(p *Patch) bool { return slices.ContainsFunc(p.documents, isEtcdDocument) }
	if schema.ParseSeries(version) == schema.Prerelease && slices.ContainsFunc(patches, hasEtcdDocument) {
		return schema.Prerelease
	}
	return schema.ParseMinorVersion(version)
}

// generateDefaultConfig returns the unpatched configuration that talosctl generates for a machine. The generated
// values get the position of at.
func generateDefaultConfig(at *tree.Node, release int, kind string, endpoint *tree.Node) (documents []*tree.Node) {
	documents = LoadBaseConfig(kind, release)
	for _, d := range documents {
		d.Walk(func(n *tree.Node) { n.Position = at.Position })
		for _, n := range d.Scalars() {
			if n.Value == PlaceholderEndpoint {
				*n = *cmp.Or(endpoint, &tree.Node{Position: at.Position, Kind: n.Kind, Tag: "!!null"})
			}
		}
	}
	documents[0].Get("machine", "type").Value = kind
	if release < schema.MultiDocumentRelease {
		// Generators of that time also wrote these empty sections, to which a JSON patch can add.
		documents[0].Get("machine").AppendAll(tree.Mapping(at, "registries", tree.Mapping(at)))
		documents[0].Get("cluster").AppendAll(tree.Mapping(at, "extraManifests", tree.Sequence(at), "inlineManifests", tree.Sequence(at)))
	}
	return documents
}
