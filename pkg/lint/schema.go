package lint

import (
	"cmp"
	"embed"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// The schema of a document is the Go type that Talos decodes the document into.

// lookupSchema returns the Go type of a document, or nil if the Talos loader does not support its kind.
func lookupSchema(d *tree.Node) reflect.Type {
	kind := d.Get("kind")
	isKnown := latestSchema.Kinds[kind.Text()] > 0 && d.Get("apiVersion").Text() == "v1alpha1"
	if kind.Exists() && !isKnown {
		return loadSchema(d)
	}
	cached, ok := schemas.Load(kind.Text())
	if !ok {
		cached = loadSchema(d)
		schemas.Store(kind.Text(), cached)
	}
	schema, _ := cached.(reflect.Type)
	return schema
}

// schemas caches the result of loadSchema for each known document kind.
var schemas sync.Map

func loadSchema(d *tree.Node) reflect.Type {
	text := []byte("debug: false")
	if kind := d.Get("kind"); kind.Exists() {
		text = tree.Encode(tree.Mapping(d, "apiVersion", d.Get("apiVersion"), "kind", kind))
	}
	config, err := configloader.NewFromBytes(text)
	if err != nil {
		return nil
	}
	return reflect.TypeOf(config.Documents()[0])
}

// lookupKeyType returns the type of the value under key in a mapping of type t, or the element type if t is a
// list. It returns nil for an unknown key.
func lookupKeyType(t reflect.Type, key string) reflect.Type {
	t = derefType(t)
	switch t.Kind() {
	case reflect.Map, reflect.Slice:
		return t.Elem()
	case reflect.Struct:
		for _, field := range reflect.VisibleFields(t) {
			switch name, inline := yamlName(field); {
			case inline && field.Type.Kind() == reflect.Map:
				return field.Type.Elem()
			case !inline && name == key:
				return field.Type
			}
		}
	}
	return nil
}

// listKeys returns the YAML keys of struct type t. It returns nil for other types, such as maps, which accept
// any key.
func listKeys(t reflect.Type) (keys []string) {
	if t = derefType(t); t.Kind() == reflect.Struct {
		for _, field := range reflect.VisibleFields(t) {
			if name, inline := yamlName(field); !inline {
				keys = append(keys, name)
			}
		}
	}
	return keys
}

// yamlName returns the YAML key of a struct field. The keys of an inline field appear directly in the parent
// mapping.
func yamlName(field reflect.StructField) (name string, inline bool) {
	name, options, _ := strings.Cut(field.Tag.Get("yaml"), ",")
	return cmp.Or(name, strings.ToLower(field.Name)), options == "inline"
}

func derefType(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t
}

// lookupPathType returns the type of the value at a path such as machine.network.interfaces[].vip, or nil for
// an unknown path.
func lookupPathType(t reflect.Type, path string) reflect.Type {
	for key := range strings.SplitSeq(strings.ReplaceAll(path, "[]", ".[]"), ".") {
		if t = lookupKeyType(t, key); t == nil {
			return nil
		}
	}
	return t
}

// talosData holds the files that hack/talos-data generates from the Talos source code.
//
//go:embed talos
var talosData embed.FS

// latestSchema describes the documents of the latest supported Talos release.
var latestSchema struct {
	Talos      string
	Kubernetes string            // space-separated minor versions that the release supports
	Kinds      map[string]int    // the Talos 1.x minor version that added each kind; 10 means 1.10 or earlier
	Keys       map[string]string // space-separated key paths, by document kind
	// Refused maps a legacy key to the documents that Talos rejects in combination with that key. The suffix
	// "if set" means that a false, zero or empty value is allowed. An entry such as ResolverConfig.hostDNS
	// means a document that has the given key.
	Refused map[string]string
	Values  map[string]string // space-separated enum values, by Go type
}

var knownKinds = loadLatestSchema()

func loadLatestSchema() []string {
	text, _ := talosData.ReadFile("talos/documents.json")
	if err := json.Unmarshal(text, &latestSchema); err != nil {
		panic(err)
	}
	return slices.Sorted(maps.Keys(latestSchema.Kinds))
}

// checkTalosVersionSupport reports documents that the target Talos release does not support, and legacy keys
// that conflict with a document. It relies only on an explicitly stated release, because an installer image
// may still name the release that was first installed.
func checkTalosVersionSupport(_ *cluster, m *machine, report reportFunc) {
	for _, d := range m.documents {
		kind := d.Get("kind")
		since := latestSchema.Kinds[kind.Text()]
		stated := m.release > 0 && m.version != "" && (m.isPerNode || m.generatorFile == "")
		if stated && since > max(m.release, 10) && !strings.Contains(m.version, "-") {
			report(kind, Error, "", "%s requires Talos 1.%d or later, but the configuration is for Talos 1.%d", kind.Text(), since, m.release)
		}
	}
	severity, unless := Error, ""
	if m.keepsOriginalLayout {
		severity, unless = Note, " (ignore this if the cluster was created with an older Talos version)"
	}
	if m.validated { // Talos validation has already reported any conflict
		return
	}
	for _, c := range m.findLegacyConflicts() {
		fix := ""
		if c.at == m.hostname {
			fix = m.renderHostnameDocument()
		}
		report(c.at, severity, fix, "%s cannot be combined with its %s, %s%s",
			c.path, text.SingularOrPlural(c.replacements, "replacement", "replacements"), text.List(c.replacements), unless)
	}
}

// legacyConflict is a key of the legacy document that Talos rejects in combination with other documents.
type legacyConflict struct {
	path         string
	at           *tree.Node
	replacements []string
}

// findLegacyConflicts returns the machine's legacy keys that conflict with its documents.
func (m *machine) findLegacyConflicts() (conflicts []legacyConflict) {
	legacy := m.document("")
	for path, names := range latestSchema.Refused {
		at := legacy.Get(strings.Split(path, ".")...)
		names, ifSet := strings.CutSuffix(names, " if set")
		if !at.Exists() || (ifSet && !hasNonZeroValue(at)) {
			continue
		}
		replacements := slices.DeleteFunc(strings.Fields(names), func(name string) bool { return !m.hasDocument(name) })
		if len(replacements) > 0 {
			conflicts = append(conflicts, legacyConflict{path: path, at: at, replacements: replacements})
		}
	}
	return conflicts
}

// hasDocument reports whether the machine has a document of the given kind. A name such as
// ResolverConfig.hostDNS also requires the key. The key is assumed to exist in a configuration generated for
// Talos 1.14 or later, because the linked loader drops keys added in that release.
func (m *machine) hasDocument(name string) bool {
	kind, key, hasKey := strings.Cut(name, ".")
	d, isGenerated := m.document(kind), m.generatorFile != "" && m.release >= kubeDocumentsRelease
	return d != nil && (!hasKey || isGenerated || d.Get(key).Exists())
}

// hasNonZeroValue reports whether n is set to a value other than false, zero or empty.
func hasNonZeroValue(n *tree.Node) bool {
	if len(n.Children) > 0 {
		return true
	}
	return n.Text() != "" && n.Text() != "0" && !n.EqualsBool(false)
}

// checkTalosUpgradeCompatibility adds a note to each generator file that has keys that the next Talos release
// rejects, if that release is the latest. Users and bots often bump the version in such a file without reviewing the patches.
func (g *fileGroup) checkTalosUpgradeCompatibility() {
	if g.targetVersion != "" {
		return
	}
	isOneBehind := make(map[string]bool)
	for _, m := range g.machines {
		if m.release == latestRelease()-1 && !m.keepsOriginalLayout {
			isOneBehind[m.generatorFile] = true
		}
	}
	isReported := make(map[tree.Position]bool)
	for _, f := range slices.Concat(g.findings, g.rejections) {
		isReported[f.position()] = true
	}
	for _, s := range g.sources {
		if isOneBehind[s.Name] {
			g.reportKeysRejectedByLatestTalos(s, isReported)
		}
	}
}

// reportKeysRejectedByLatestTalos reads a generator file for the latest Talos release, and counts the errors at positions that have no
// finding yet.
func (g *fileGroup) reportKeysRejectedByLatestTalos(s *source, isReported map[tree.Position]bool) {
	isRejected := make(map[tree.Position]bool)
	next := &fileGroup{targetVersion: latestSchema.Talos, readFile: g.readFile, sources: g.sources, opened: g.opened, directories: g.directories, scriptWords: g.scriptWords, reserved: g.reserved}
	s.format.read(next, s)
	for _, m := range next.machines {
		checkTalosVersionSupport(nil, m, func(at *tree.Node, severity Severity, _, _ string, _ ...any) {
			if severity == Error {
				next.recordRejection(at, "", "")
			}
		})
	}
	for _, f := range next.rejections {
		if !isReported[f.position()] {
			isRejected[f.position()] = true
		}
	}
	if n := len(isRejected); n > 0 {
		at := s.firstDocument().Get("talosVersion").Or(s.firstDocument())
		g.report("release", at, Note, "", "Talos 1.%d will reject %s in this file or its patches (run with --talos v1.%[1]d for details)", latestRelease(), text.Count(n, "key", "keys"))
	}
}
