package build

import (
	"bytes"
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/input"
	"github.com/vipctl/vipctl/pkg/lint/internal/model"
)

// readNodeLayers adds the machine that results from a node's patch and the files next to its nodes directory. A patch
// that does not identify a node and its role may be one of several for the node, so it is read as a separate patch.
func (b *Builder) readNodeLayers(s *input.Source) {
	node := model.ReadMachine(s.Documents[0], s.Documents)
	directory := path.Clean(input.NodesDirectoryPattern().FindStringSubmatch(path.Clean(s.Name))[1])
	isMainPatch := node.IsPerNode && node.Role != "" && (node.Hostname.Exists() || !node.IsPatch)
	layers := b.findSharedLayers(directory, node.Role)
	if layers == nil || !isMainPatch {
		b.readMachineConfig(s)
		return
	}
	var patches []*Patch
	for i, layer := range append(layers, s) {
		layer.Consumed = true
		p := b.patchFromSource(b.Files.RenderForRole(layer, node.Role), node.At)
		ReportDuplicateDocuments(b.Log, p.documents, i > 0)
		unescapeDollars(p.documents)
		patches = append(patches, p)
	}
	m := b.addMachine(model.Tool{IsLayered: true, LayerRole: node.Role}, node.At, nil, append(patches, b.Patches...))
	m.Location = directory
}

// findSharedLayers returns the configuration in a directory that has the secrets, followed by the patches that are
// named after the role. It returns nil unless exactly one configuration fits the role, and no other patch may undo a
// part of it.
func (b *Builder) findSharedLayers(directory, role string) []*input.Source {
	var bases, roleLayers []*input.Source
	for _, s := range b.Files.Directories[directory] {
		if s.Format != input.MachineConfig {
			continue
		}
		shared := model.ReadMachine(s.Documents[0], s.Documents)
		stem, _, _ := strings.Cut(path.Base(s.Name), ".")
		fileRole := cmp.Or(shared.Role, model.InferRoleFromName(stem), role)
		switch {
		case shared.IsPerNode, fileRole != role:
		case s.HasMachineToken():
			bases = append(bases, s)
		case roleFileNamePattern().MatchString(stem):
			roleLayers = append(roleLayers, s)
		case mayOverrideLayers(s):
			return nil
		}
	}
	if len(bases) != 1 || slices.ContainsFunc(b.Files.Directories[path.Join(directory, "patches")], mayOverrideLayers) {
		return nil
	}
	return append(bases, roleLayers...)
}

// mayOverrideLayers reports whether a patch deletes a setting or sets the cluster endpoint.
func mayOverrideLayers(s *input.Source) bool {
	if s.Format != input.MachineConfig {
		return false
	}
	return bytes.Contains(s.Data, []byte("$patch")) || model.ReadMachine(s.Documents[0], s.Documents).Endpoint.Exists()
}

// roleFileNamePattern matches the name of a patch for all nodes of one role.
var roleFileNamePattern = text.LazyRegexp(`(?i)^(control-?planes?|controllers?|workers?)$`)
