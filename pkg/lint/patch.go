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
	at *tree.Node // the patch itself, or the reference to its file
	// documents holds a strategic merge patch. operations holds a JSON patch.
	documents, operations []*tree.Node
	only                  string // the machine type that the patch applies to; "" for all types
	lenient               bool   // talhelper drops unknown keys instead of passing them to Talos
	missing               bool   // the patch, or a part of it, could not be read
	fromTalhelper         bool
}

// newPatch creates a patch and separates JSON patch operations from strategic merge documents.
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

// parseInlinePatch parses a patch that is embedded in a file as a string. Node positions refer to the
// enclosing file.
func (g *fileGroup) parseInlinePatch(at *tree.Node) *patch {
	documents, err := parse(at.File, []byte(at.Value))
	if err != nil && at.HasPlaceholder() {
		documents, err = parse(at.File, sanitizePlaceholders([]byte(at.Value)))
	}
	if err != nil {
		g.reportSyntaxError(at, err)
		return &patch{at: at, missing: true}
	}
	g.reserveMemory(at, estimateSize(documents...))
	for _, d := range documents {
		d.Walk(func(n *tree.Node) { n.Line, n.Column = n.Line+at.Line-1, n.Column+at.Column-1 })
	}
	return newPatch(at, documents...)
}

// loadPatchFile loads the patch file with the given name. A relative name is resolved against the directory
// of the referencing file, and then against the working directory.
func (g *fileGroup) loadPatchFile(at *tree.Node, name string) *patch {
	dir := path.Dir(at.File)
	beside := path.Join(dir, name)
	if at.HasPlaceholder() {
		return g.skipPatch(at, beside, "the name of the patch is a variable")
	}
	source, err := g.openReferencedFile(beside)
	if path.IsAbs(name) || err != nil {
		if other, otherErr := g.openReferencedFile(name); otherErr == nil {
			source, err = other, nil
		}
	}
	for rest := name; err != nil && path.IsAbs(name) && strings.Contains(rest, "/"); {
		_, rest, _ = strings.Cut(rest, "/")
		if other, otherErr := g.openReferencedFile(path.Join(dir, rest)); otherErr == nil {
			g.report(Invalid, at, Note, rest, "checked %s instead of the patch's absolute path, which is not readable on this host", other.Name)
			return g.patchFromSource(other, at)
		}
	}
	switch {
	case err == nil:
		g.patchReferences = append(g.patchReferences, patchReference{at: at, name: name})
		return g.patchFromSource(source, at)
	case g.readFile != nil && gitignore.IsIgnored(beside, g.readFile):
		g.report(Invalid, at, Note, "", "skipped missing patch %s, which is listed in .gitignore", name)
	case g.findScriptMentioning(at.File, name) != "":
		g.report(Invalid, at, Note, "", "skipped missing patch %s, which %s may generate", name, g.findScriptMentioning(at.File, name))
	default:
		text := err.Error()
		reason := strings.TrimSpace(text[strings.LastIndex(text, ": ")+1:]) // strip the path from the error message
		g.patchReferences = append(g.patchReferences, patchReference{at: at, name: name, failure: cmp.Or(reason, "unknown error")})
	}
	return g.skipPatch(at, beside, "the patch is missing")
}

// skipPatch records that a patch file was not checked, and returns a missing patch.
func (g *fileGroup) skipPatch(at *tree.Node, name, reason string) *patch {
	g.skipped = append(g.skipped, Left{Name: name, Why: reason + ": ", Found: true})
	return &patch{at: at, missing: true}
}

// patchFromSource returns the contents of a file as a patch. A template that cannot be masked is treated as a
// missing patch.
func (g *fileGroup) patchFromSource(s *source, at *tree.Node) *patch {
	s.referenced = true
	if s.skipReason != "" && len(s.documents) == 0 { // the whole file is encrypted
		return &patch{at: at, missing: true}
	}
	s.consumed = s.err == nil || !s.err.isTemplate
	switch {
	case s.err == nil:
		g.reserveMemory(at, estimateSize(s.documents...)/valueSize*pointerSize) // bounds the work for repeated references
		p := newPatch(at, s.documents...)
		p.missing = s.partialReason != ""
		return p
	case s.consumed:
		g.reportFileSyntaxError(s)
	}
	return &patch{at: at, missing: true}
}

// applyPatches applies patches to documents as talosctl does. isComplete indicates that the documents are the
// entire configuration. hasUnappliedChanges reports whether part of a patch was unreadable or rejected and may have
// configured the VIP or its link.
func (g *fileGroup) applyPatches(t tool, documents []*tree.Node, patches []*patch, isComplete bool) (_ []*tree.Node, hasUnappliedChanges bool) {
	for _, p := range patches {
		changes, rejected := g.filterDocuments(p.documents, p.lenient)
		hasUnappliedChanges = hasUnappliedChanges || p.missing || rejected
		if p.operations != nil {
			documents, rejected = g.applyJSONPatch(documents, p, isComplete && !hasUnappliedChanges)
			hasUnappliedChanges = hasUnappliedChanges || rejected
		}
		for _, change := range changes {
			documents = g.mergeDocument(t, documents, change)
		}
	}
	return documents, hasUnappliedChanges
}

// applyPatchesSilently is like applyPatches but discards the findings.
func applyPatchesSilently(documents []*tree.Node, patches []*patch) []*tree.Node {
	documents, _ = (&fileGroup{}).applyPatches(tool{}, documents, patches, false)
	return documents
}

// mergeDocument merges change into the document with the same kind and name. If no document matches, it
// appends change.
func (g *fileGroup) mergeDocument(t tool, documents []*tree.Node, change *tree.Node) []*tree.Node {
	at := slices.IndexFunc(documents, change.HasSameKindAndName)
	deleted := change.IsDeleteDirective()
	missing := func(at *tree.Node) {
		if !t.keepsOriginalLayout && !t.isLayered { // otherwise, an older Talos release or another patch may add the entry
			g.recordRejection(at, "", "the patch deletes an entry that does not exist in the configuration")
		}
	}
	switch {
	case at < 0 && deleted:
		if change.Get("name").Exists() { // Talos allows deleting a nonexistent unnamed document
			missing(change)
		}
		return documents
	case at < 0:
		return append(slices.Clip(documents), tree.WithoutDeletes(change))
	case deleted:
		return slices.Delete(slices.Clone(documents), at, at+1)
	}
	documents = slices.Clone(documents)
	documents[at] = tree.Merge("", documents[at], change, missing)
	return documents
}

// operationNames lists the JSON patch operations in RFC 6902.
var operationNames = []string{"add", "replace", "remove", "move", "copy", "test"}

// applyJSONPatch applies the operations of a JSON patch in order. If the configuration is partial, missing
// parent keys are created instead of reported.
func (g *fileGroup) applyJSONPatch(documents []*tree.Node, p *patch, isComplete bool) (_ []*tree.Node, lost bool) {
	if isComplete && len(documents) > 1 {
		g.recordRejection(p.at, "Rewrite the patch as a strategic merge patch, without op and path.",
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
		root = g.applyOperation(root, op, isComplete && (!p.fromTalhelper || !talhelperGeneratedPaths().MatchString(op.Get("path").Text())))
	}
	if len(root.Children) == 0 {
		return others, false
	}
	taken, lost := g.filterDocuments([]*tree.Node{root}, p.lenient)
	return append(taken, others...), lost
}

// applyOperation applies one operation of a JSON patch to a configuration.
func (g *fileGroup) applyOperation(root, op *tree.Node, isComplete bool) *tree.Node {
	name, path, value := g.resolveOperationName(op), op.Get("path"), op.Get("value")
	keys, from := tree.SplitPointer(path.Text()), tree.SplitPointer(op.Get("from").Text())
	isPointer := strings.HasPrefix(path.Text(), "/") || path.HasPlaceholder()
	isAllowed := isPointer && root.CanApply(name, keys)
	switch name {
	case "move", "copy":
		value = root.ResolvePointer(from)
		size := estimateSize(root, value) // each copy can double the configuration
		enforceMachineSizeLimit(op, size)
		g.reserveMemory(op, size)
		isAllowed = isPointer && value != nil && root.CanApply("add", keys)
	case "test":
		isAllowed = isAllowed && root.ResolvePointer(keys).Equal(value)
	}
	switch {
	case !isPointer || (isComplete && !isAllowed):
		g.recordRejection(op, "", "cannot apply the JSON patch because path %s does not exist", path.Text())
		return root
	case name == "remove":
		return root.WithValueAt(keys, path, nil, true)
	case name == "test" || value == nil:
		return root
	case name == "move":
		root = root.WithValueAt(from, path, nil, true)
	}
	return root.WithValueAt(keys, path, value, name == "replace")
}

// resolveOperationName returns the name of a JSON patch operation. It reports a misspelled name and returns
// the likely correction.
func (g *fileGroup) resolveOperationName(op *tree.Node) string {
	at := op.Get("op")
	name := at.RawText()
	if name == "" || slices.Contains(operationNames, name) || at.HasPlaceholder() {
		return name
	}
	suggestion := typo.Closest(name, operationNames)
	g.recordRejection(at, suggestion, "unknown JSON patch operation %s (must be one of %s)", name, strings.Join(operationNames, ", "))
	return cmp.Or(suggestion, name)
}
