package lint

import (
	"cmp"
	"embed"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// The schema of a document is the Go type that Talos reads it into.

// schemaOf returns the type for a document, or nil if Talos's loader does not know its kind.
func schemaOf(d *tree.Node) reflect.Type {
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

// keyIn returns the type of a key's value in a mapping of type t, or that of the items of a list. It is nil if Talos
// does not know the key.
func keyIn(t reflect.Type, key string) reflect.Type {
	t = pointedTo(t)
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

// keysOf returns the keys of a mapping of type t, or nothing if it can have any.
func keysOf(t reflect.Type) (keys []string) {
	if t = pointedTo(t); t.Kind() == reflect.Struct {
		for _, field := range reflect.VisibleFields(t) {
			if name, inline := yamlName(field); !inline {
				keys = append(keys, name)
			}
		}
	}
	return keys
}

// yamlName returns the key of a field. If it is inline, the mapping has the field's own keys instead.
func yamlName(field reflect.StructField) (name string, inline bool) {
	name, options, _ := strings.Cut(field.Tag.Get("yaml"), ",")
	return cmp.Or(name, strings.ToLower(field.Name)), options == "inline"
}

func pointedTo(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t
}

// typeAt returns the type of the value at a path such as machine.network.interfaces[].vip.
func typeAt(t reflect.Type, path string) reflect.Type {
	for key := range strings.SplitSeq(strings.ReplaceAll(path, "[]", ".[]"), ".") {
		if t = keyIn(t, key); t == nil {
			return nil
		}
	}
	return t
}

// fromTalos has what Talos's own code says, in files that hack/talos-data writes.
//
//go:embed talos
var fromTalos embed.FS

// known is what the newest release says about documents.
var known struct {
	Talos string
	Kinds map[string]int    // with the release of Talos 1 that added them; 10 stands for older ones, too
	Keys  map[string]string // the paths of all keys, by the kind of document
	// Refused has the keys that Talos rejects next to documents; "if set" accepts false, 0 or nothing, and
	// ResolverConfig.hostDNS is a document with that key.
	Refused map[string]string
	Values  map[string]string // what values can be, by their Go type
}

var kinds = readKnown()

func readKnown() []string {
	text, _ := fromTalos.ReadFile("talos/documents.json")
	if err := json.Unmarshal(text, &known); err != nil {
		panic(err)
	}
	return slices.Sorted(maps.Keys(known.Kinds))
}

// judgeRelease only trusts the release in the files of talhelper, topf and Omni. Elsewhere it can be that of the
// installation.
func judgeRelease(_ *cluster, m *machine, found found) {
	for _, d := range m.documents {
		kind := d.Get("kind")
		since := known.Kinds[kind.Text()]
		stated := m.release > 0 && m.version != "" && (m.isSingle || m.commonFile == "")
		if stated && since > max(m.release, 10) && !strings.Contains(m.version, "-") {
			found(kind, Error, "", "%s requires Talos 1.%d or later, but the configuration is for Talos 1.%d", kind.Text(), since, m.release)
		}
	}
	severity, unless := Error, ""
	if m.upgrades {
		severity, unless = Note, " (ignore this if the cluster was created with an older Talos version)"
	}
	for path, names := range known.Refused {
		old, instead := m.document("").Get(strings.Split(path, ".")...), ""
		names, ifSet := strings.CutSuffix(names, " if set")
		by := slices.DeleteFunc(strings.Fields(names), func(name string) bool { return !m.hasDocument(name) })
		if m.validated || len(by) == 0 || !old.Exists() || ifSet && !hasValue(old) { // Talos itself has judged what is validated
			continue
		}
		if old == m.host {
			instead = m.hostDocument()
		}
		found(old, severity, instead, "%s cannot be combined with its %s, %s%s", path, text.Verb(by, "replacement", "replacements"), text.List(by), unless)
	}
}

// hasDocument reports whether there is a document of a kind, or one with a key, such as ResolverConfig.hostDNS. Its
// loader drops keys of Talos 1.14, but a tool generates them.
func (m *machine) hasDocument(name string) bool {
	kind, key, hasKey := strings.Cut(name, ".")
	d, isGenerated := m.document(kind), m.commonFile != "" && m.release >= withKubeDocuments
	return d != nil && (!hasKey || isGenerated || d.Get(key).Exists())
}

// hasValue reports whether n is more than false, 0 or empty.
func hasValue(n *tree.Node) bool {
	return len(n.Below) > 0 || n.Text() != "" && n.Text() != "0" && !n.Is(false)
}

// judgeNext counts what the newest release refuses in a tool's file for an older one. People and programs raise the release
// there without a look at the patches.
func (g *group) judgeNext(s *source) {
	isOlder := func(m *machine) bool {
		return m.commonFile == s.Name && 0 < m.release && m.release < release(known.Talos) && !m.upgrades
	}
	if g.talos != "" || !slices.ContainsFunc(g.machines, isOlder) {
		return
	}
	isRefused := make(map[tree.Place]bool)
	next := &group{talos: known.Talos, readFile: g.readFile, sources: g.sources, opened: g.opened}
	s.form.read(next, s)
	for _, m := range next.machines {
		judgeRelease(nil, m, func(at *tree.Node, severity Severity, _, _ string, _ ...any) {
			if severity == Error {
				next.refuse(at, "", "")
			}
		})
	}
	for _, f := range next.refused {
		isRefused[f.place()] = true
	}
	for _, f := range slices.Concat(g.findings, g.refused) {
		delete(isRefused, f.place())
	}
	if n := len(isRefused); n > 0 {
		found := s.first().Get("talosVersion").Or(s.first())
		g.found("release", found, Note, "", "Talos 1.%d will reject %s in this file or its patches (run with --talos v1.%[1]d for details)", release(known.Talos), text.Count(n, "key", "keys"))
	}
}
