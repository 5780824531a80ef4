package input

import (
	"bytes"
	"slices"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/schema"
)

// roleBlockPattern matches a Jinja block for control plane nodes that contains no other statement, such as
// {% if ENV.IS_CONTROLLER %}. The groups are the text for control plane nodes and the text for workers.
var roleBlockPattern = text.LazyRegexp(`(?i)\{%[- ]*if +` +
	`(?:(?:ENV\.)?(?:is_)?control(?:ler|_?plane)(?: *\| *\w+)*(?: *== *["']true["'])?|[\w.]+ *== *["']controlplane["'])` +
	`[- ]*%\}((?:[^{]|\{[^%])*)(?:\{%[- ]*else[- ]*%\}((?:[^{]|\{[^%])*))?\{%[- ]*endif[- ]*%\}`)

// RenderForRole returns a template with its blocks for control plane nodes resolved for a machine type. The result has
// the same line numbers. Any other file is returned unchanged.
func (files *Files) RenderForRole(s *Source, role string) *Source {
	if !s.IsMasked {
		return s
	}
	data := roleBlockPattern().ReplaceAllFunc(s.Data, func(block []byte) []byte {
		branches := roleBlockPattern().FindSubmatch(block)
		blank := func(branch []byte) []byte { return bytes.Repeat([]byte("\n"), bytes.Count(branch, []byte("\n"))) }
		if role == schema.ControlPlane {
			return slices.Concat(branches[1], blank(branches[2]))
		}
		return slices.Concat(blank(branches[1]), branches[2])
	})
	rendering := LoadSource(File{Name: s.Name, Data: data})
	if rendering.IsUnrendered() {
		return s
	}
	files.ReserveMemoryForSource(rendering)
	s.PartialReason = rendering.PartialReason
	return rendering
}
