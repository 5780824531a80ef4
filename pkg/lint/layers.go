package lint

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// nodesDirectoryPattern matches the path of a file in a nodes directory, or in a subdirectory that is named after a
// role. The group is the directory of the shared files.
var nodesDirectoryPattern = text.LazyRegexp(`^(.*/)?nodes/(?:[a-z-]+/)?[^/]+$`)

func isNodeLayer(s *source) bool {
	return nodesDirectoryPattern().MatchString(path.Clean(s.Name)) && isMachineConfig(s) && !s.hasMachineToken()
}

// hasMachineToken reports whether a file has the secret that marks the first layer of a configuration.
func (s *source) hasMachineToken() bool {
	return slices.ContainsFunc(s.documents, func(d *tree.Node) bool { return d.Get("machine", "token").Exists() })
}

// readNodeLayers adds the machine that results from a node's patch and the files next to its nodes directory. A patch
// without a hostname and a machine type may be one of several for the node, so it is read as a separate patch.
func (g *fileGroup) readNodeLayers(s *source) {
	node := readMachine(s.documents[0], s.documents)
	directory := path.Clean(nodesDirectoryPattern().FindStringSubmatch(path.Clean(s.Name))[1])
	layers := g.findSharedLayers(directory, node.role)
	if layers == nil || (!node.hostname.Exists() && node.isPatch) {
		g.readMachineConfig(s)
		return
	}
	var patches []*patch
	for i, layer := range append(layers, s) {
		layer.consumed = true
		p := g.patchFromSource(g.renderForRole(layer, node.role), node.at)
		g.reportDuplicateDocuments(p.documents, i > 0)
		unescapeDollars(p.documents)
		patches = append(patches, p)
	}
	m := g.addMachine(tool{isLayered: true, layerRole: node.role}, node.at, nil, append(patches, g.patches...))
	m.location = directory
}

// findSharedLayers returns the configuration in a directory that has the secrets, followed by the patches that are
// named after the role. It returns nil unless exactly one configuration fits the role. An unknown role fits all files.
func (g *fileGroup) findSharedLayers(directory, role string) []*source {
	var bases, roleLayers []*source
	for _, s := range g.directories[directory] {
		if !s.isReadable() || !isMachineConfig(s) {
			continue
		}
		shared := readMachine(s.documents[0], s.documents)
		stem, _, _ := strings.Cut(path.Base(s.Name), ".")
		fileRole := cmp.Or(shared.role, inferRoleFromName(stem))
		switch {
		case shared.isPerNode, role != "" && fileRole != "" && fileRole != role:
		case s.hasMachineToken():
			bases = append(bases, s)
		case fileRole != "" && role == "": // the patch may or may not apply
			return nil
		case fileRole != "" && roleFileNamePattern().MatchString(stem):
			roleLayers = append(roleLayers, s)
		}
	}
	if len(bases) != 1 {
		return nil
	}
	return append(bases, roleLayers...)
}

// roleFileNamePattern matches the name of a patch for all nodes of one role.
var roleFileNamePattern = text.LazyRegexp(`(?i)^(control-?planes?|controllers?|workers?)$`)
