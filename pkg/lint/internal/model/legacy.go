package model

import (
	"slices"
	"strings"

	"github.com/vipctl/vipctl/pkg/lint/internal/schema"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// LegacyConflict is a key of the legacy document that Talos rejects in combination with other documents.
type LegacyConflict struct {
	Path         string
	At           *tree.Node
	Replacements []string
}

// FindLegacyConflicts returns the machine's legacy keys that conflict with its documents.
func (m *Machine) FindLegacyConflicts() (conflicts []LegacyConflict) {
	legacy := m.Document("")
	for path, names := range schema.Latest.Refused {
		at := legacy.Get(strings.Split(path, ".")...)
		names, ifSet := strings.CutSuffix(names, " if set")
		if !at.Exists() || (ifSet && !hasNonZeroValue(at)) {
			continue
		}
		replacements := slices.DeleteFunc(strings.Fields(names), func(name string) bool { return !m.hasDocument(name) })
		if len(replacements) > 0 {
			conflicts = append(conflicts, LegacyConflict{Path: path, At: at, Replacements: replacements})
		}
	}
	return conflicts
}

// hasDocument reports whether the machine has a document of the given kind. A name such as
// ResolverConfig.hostDNS also requires the key. The key is assumed to exist in a configuration generated for
// Talos 1.14 or later, because the linked loader drops keys added in that release.
func (m *Machine) hasDocument(name string) bool {
	kind, key, hasKey := strings.Cut(name, ".")
	d, isGenerated := m.Document(kind), m.GeneratorFile != "" && m.Release >= schema.KubeDocumentsRelease
	return d != nil && (!hasKey || isGenerated || d.Has(key))
}

// hasNonZeroValue reports whether n is set to a value other than false, zero or empty.
func hasNonZeroValue(n *tree.Node) bool {
	if len(n.Children) > 0 {
		return true
	}
	return n.Text() != "" && n.Text() != "0" && !n.EqualsBool(false)
}

// RenderHostnameDocument returns a HostnameConfig document for the machine. The document turns auto off,
// because the setting of the generated document would otherwise remain in effect.
func (m *Machine) RenderHostnameDocument() string {
	return "apiVersion: v1alpha1\nkind: HostnameConfig\nhostname: " + m.Hostname.Text() + "\nauto: off"
}
