package lint

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/util/typo"
	"github.com/vipctl/vipctl/pkg/lint/internal/gitignore"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// patch is a change to a machine configuration.
type patch struct {
	at *tree.Node // the patch, or what names it
	// documents are a strategic merge patch, operations a JSON patch.
	documents, operations []*tree.Node
	only                  string // the type of machine that it is for; "" for all
	lenient               bool   // talhelper drops keys that Talos does not know
	missing               bool   // it could not be read
	fromTalhelper         bool
}

// newPatch sorts documents by the kind of patch that they are.
func newPatch(at *tree.Node, documents ...*tree.Node) *patch {
	p := &patch{at: at}
	for _, d := range documents {
		if isJSONPatch(d) {
			p.operations = append(p.operations, d.Items()...)
		} else {
			p.documents = append(p.documents, d)
		}
	}
	return p
}

func isJSONPatch(d *tree.Node) bool {
	items := d.Items()
	return len(items) > 0 && items[0].Get("op").Exists() && items[0].Get("path").Exists()
}

// textPatch reads a patch that is a string in a file. Its nodes have their places in that file.
func (g *group) textPatch(at *tree.Node) *patch {
	documents, err := parse(at.File, []byte(at.Value))
	if err != nil && at.Unknown() {
		documents, err = parse(at.File, withoutBraces([]byte(at.Value)))
	}
	if err != nil {
		g.syntax(at, err)
		return &patch{at: at, missing: true}
	}
	for _, d := range documents {
		d.Each(func(n *tree.Node) { n.Line, n.Column = n.Line+at.Line-1, n.Column+at.Column-1 })
	}
	return newPatch(at, documents...)
}

// filePatch reads a patch from a file. Its name is relative to the file that names it, or to where the tool runs.
func (g *group) filePatch(at *tree.Node, name string) *patch {
	if at.Unknown() {
		return &patch{at: at, missing: true}
	}
	dir := path.Dir(at.File)
	beside := path.Join(dir, name)
	source, err := g.openNamed(beside)
	if path.IsAbs(name) || err != nil {
		if other, otherErr := g.openNamed(name); otherErr == nil {
			source, err = other, nil
		}
	}
	for rest := name; err != nil && path.IsAbs(name) && strings.Contains(rest, "/"); {
		_, rest, _ = strings.Cut(rest, "/")
		if other, otherErr := g.openNamed(path.Join(dir, rest)); otherErr == nil {
			g.found(Invalid, at, Note, rest, "checked %s instead of the patch's absolute path, which is not readable on this host", other.Name)
			return g.patchIn(other, at)
		}
	}
	switch {
	case err == nil:
		return g.patchIn(source, at)
	case g.readFile != nil && gitignore.Ignored(beside, g.readFile):
		g.found(Invalid, at, Note, "", "skipped missing patch %s, which is listed in .gitignore", name)
	default:
		text := err.Error()
		reason := strings.TrimSpace(text[strings.LastIndex(text, ": ")+1:]) // without the path
		g.refuse(at, "", "cannot read patch %s: %s", name, reason)
	}
	return &patch{at: at, missing: true}
}

// patchIn reads a patch that is an entire file. A template counts as missing, because it could say anything.
func (g *group) patchIn(s *source, at *tree.Node) *patch {
	s.read = s.err == nil || !s.err.template
	switch {
	case s.err == nil:
		return newPatch(at, s.documents...)
	case s.read:
		g.syntaxIn(s)
	}
	return &patch{at: at, missing: true}
}

// apply applies patches to documents, as talosctl does. isComplete means that the documents have everything that the
// configuration has. lost means that part of a patch is missing, which could be the VIP or its link.
func (g *group) apply(t tool, documents []*tree.Node, patches []*patch, isComplete bool) (_ []*tree.Node, lost bool) {
	for _, p := range patches {
		changes, refused := g.accepted(p.documents, p.lenient)
		lost = lost || p.missing || refused
		if p.operations != nil {
			documents, refused = g.applyJSON(documents, p, isComplete && !lost)
			lost = lost || refused
		}
		for _, change := range changes {
			documents = g.overlay(t, documents, change)
		}
	}
	return documents, lost
}

// overlay merges a document into the one of the same kind and name, or adds it.
func (g *group) overlay(t tool, documents []*tree.Node, change *tree.Node) []*tree.Node {
	at := slices.IndexFunc(documents, change.SameDocument)
	deleted := change.Deletes()
	missing := func(at *tree.Node) {
		if !t.upgrades { // else the first release can have generated it
			g.refuse(at, "", "the patch deletes an entry that does not exist in the configuration")
		}
	}
	switch {
	case at < 0 && deleted:
		if change.Get("name").Exists() { // Talos accepts it for other documents
			missing(change)
		}
		return documents
	case at < 0:
		return append(slices.Clip(documents), tree.WithoutDeletes(change))
	case deleted:
		return slices.Delete(slices.Clone(documents), at, at+1)
	}
	documents = slices.Clone(documents)
	documents[at] = tree.Merged("", documents[at], change, missing)
	return documents
}

// operationNames are those of RFC 6902.
var operationNames = []string{"add", "replace", "remove", "move", "copy", "test"}

// applyJSON applies the operations of a JSON patch in order. If the documents are not the complete configuration, it
// adds what is missing on the way to a value.
func (g *group) applyJSON(documents []*tree.Node, p *patch, isComplete bool) (_ []*tree.Node, lost bool) {
	if isComplete && len(documents) > 1 {
		g.refuse(p.at, "Rewrite the patch as a strategic merge patch, without op and path.",
			"JSON patches cannot be applied to multi-document configurations, which are the default since Talos 1.12")
		isComplete = false
	}
	root, others := tree.Mapping(p.at), []*tree.Node(nil)
	for _, d := range documents {
		if d.Get("kind").Exists() {
			others = append(others, d)
		} else {
			root = d
		}
	}
	for _, op := range p.operations {
		root = g.applyOperation(root, op, isComplete && (!p.fromTalhelper || !writtenByTalhelper().MatchString(op.Get("path").Text())))
	}
	if len(root.Below) == 0 {
		return others, false
	}
	taken, lost := g.accepted([]*tree.Node{root}, p.lenient)
	return append(taken, others...), lost
}

// applyOperation applies one operation of a JSON patch to a configuration.
func (g *group) applyOperation(root, op *tree.Node, isComplete bool) *tree.Node {
	name, path, value := g.operationName(op), op.Get("path"), op.Get("value")
	keys, from := tree.Pointer(path.Text()), tree.Pointer(op.Get("from").Text())
	isPointer := strings.HasPrefix(path.Text(), "/") || path.Unknown()
	isAllowed := isPointer && root.Allows(name, keys)
	switch name {
	case "move", "copy":
		value = root.To(from)
		isAllowed = isPointer && value != nil && root.Allows("add", keys)
	case "test":
		isAllowed = isAllowed && root.To(keys).Equal(value)
	}
	switch {
	case !isPointer || isComplete && !isAllowed:
		g.refuse(op, "", "cannot apply the JSON patch because path %s does not exist", path.Text())
		return root
	case name == "remove":
		return root.With(keys, path, nil, true)
	case name == "test" || value == nil:
		return root
	case name == "move":
		root = root.With(from, path, nil, true)
	}
	return root.With(keys, path, value, name == "replace")
}

// operationName returns the name of an operation, or the one that was probably meant.
func (g *group) operationName(op *tree.Node) string {
	at := op.Get("op")
	name := at.RawText()
	if name == "" || slices.Contains(operationNames, name) || at.Unknown() {
		return name
	}
	right := typo.Meant(name, operationNames)
	g.refuse(at, right, "unknown JSON patch operation %s (must be one of %s)", name, strings.Join(operationNames, ", "))
	return cmp.Or(right, name)
}
