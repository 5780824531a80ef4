package build

import (
	"fmt"
	"sync"

	"github.com/vipctl/vipctl/pkg/lint/internal/input"
	"github.com/vipctl/vipctl/pkg/lint/internal/schema"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// BaseConfig is a configuration that talosctl generates, without any patches. Base configurations are shared and must
// not be modified. Their nodes have no file name.
type BaseConfig struct{ Documents []*tree.Node }

// baseConfigs caches each base configuration by role and release.
var baseConfigs sync.Map

// LoadBaseConfig returns the base configuration for a Talos 1.x minor version, or for the closest known version. Any
// role other than worker selects the control plane.
func LoadBaseConfig(role string, release int) *BaseConfig {
	type key struct {
		role    string
		release int
	}
	if role != schema.Worker {
		role = schema.ControlPlane
	}
	release = min(max(release, schema.OldestRelease), schema.LatestRelease())
	if cached, ok := baseConfigs.Load(key{role, release}); ok {
		return cached.(*BaseConfig) //nolint:forcetypeassert // the map holds no other type
	}
	var data []byte
	for r := release; data == nil; r-- { // each file also covers later releases, up to the next file
		data, _ = schema.Data.ReadFile(fmt.Sprintf("talos/%s-1.%d.yaml", role, r))
	}
	base := &BaseConfig{}
	base.Documents, _ = input.Parse("", data)
	baseConfigs.Store(key{role, release}, base)
	return base
}

// LegacyDocument returns the v1alpha1 document, which talosctl writes first.
func (b *BaseConfig) LegacyDocument() *tree.Node { return b.Documents[0] }

// generateDefaultConfig returns the unpatched configuration that talosctl generates for a machine. The generated
// values get the position of at.
func generateDefaultConfig(at *tree.Node, version, kind string, endpoint *tree.Node) (documents []*tree.Node) {
	var instantiate func(n *tree.Node) *tree.Node
	instantiate = func(n *tree.Node) *tree.Node {
		clone := *n
		clone.Position, clone.Keys, clone.Children = at.Position, nil, nil
		switch {
		case n.Value == PlaceholderEndpoint && endpoint != nil:
			return endpoint
		case n.Value == PlaceholderEndpoint:
			clone.Tag, clone.Value = "!!null", ""
		}
		for _, key := range n.Keys {
			clone.Keys = append(clone.Keys, instantiate(key))
		}
		for _, child := range n.Children {
			clone.Children = append(clone.Children, instantiate(child))
		}
		return &clone
	}
	for _, d := range LoadBaseConfig(kind, schema.ParseMinorVersion(version)).Documents {
		documents = append(documents, instantiate(d))
	}
	documents[0].Get("machine", "type").Value = kind
	if schema.ParseMinorVersion(version) < schema.MultiDocumentRelease {
		// Generators of that time also wrote these empty sections, to which a JSON patch can add.
		documents[0].Get("machine").AppendAll(tree.Mapping(at, "registries", tree.Mapping(at)))
		documents[0].Get("cluster").AppendAll(tree.Mapping(at, "extraManifests", tree.Sequence(at), "inlineManifests", tree.Sequence(at)))
	}
	return documents
}
