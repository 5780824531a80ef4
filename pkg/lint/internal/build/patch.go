package build

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/typo"
	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
	"github.com/vipctl/vipctl/pkg/lint/internal/gitignore"
	"github.com/vipctl/vipctl/pkg/lint/internal/input"
	"github.com/vipctl/vipctl/pkg/lint/internal/model"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// Patch is a change to a machine configuration.
type Patch struct {
	at *tree.Node // the patch itself, or the reference to its file
	// documents holds a strategic merge patch. Operations holds a JSON patch.
	documents, Operations []*tree.Node
	only                  string // the machine type that the patch applies to; "" for all types
	lenient               bool   // talhelper drops unknown keys instead of passing them to Talos
	missing               bool   // the patch, or a part of it, could not be read
	fromTalhelper         bool
}

// NewPatch creates a patch and separates JSON patch operations from strategic merge documents.
func NewPatch(at *tree.Node, documents ...*tree.Node) *Patch {
	p := &Patch{at: at}
	for _, d := range documents {
		if input.IsJSONPatch(d) {
			p.Operations = append(p.Operations, d.Items()...)
		} else {
			p.documents = append(p.documents, d)
		}
	}
	return p
}

// parseInlinePatch parses a patch that is embedded in a file as a string. Node positions refer to the
// enclosing file.
func (b *Builder) parseInlinePatch(at *tree.Node) *Patch {
	documents, err := input.ParseWithPlaceholders(at.File, []byte(at.Value))
	if err != nil {
		input.ReportSyntaxError(b.Log, at, err)
		return &Patch{at: at, missing: true}
	}
	b.Log.ReserveMemory(at, finding.EstimateSize(documents...))
	for _, d := range documents {
		d.Walk(func(n *tree.Node) { n.Line, n.Column = n.Line+at.Line-1, n.Column+at.Column-1 })
	}
	return NewPatch(at, documents...)
}

// absolutePathPattern matches an absolute Unix or Windows path that is written with slashes.
var absolutePathPattern = text.LazyRegexp(`^([A-Za-z]:)?/`)

// loadPatchFile loads the patch file with the given name. A relative name is resolved against the directory
// of the referencing file, and then against the working directory.
func (b *Builder) loadPatchFile(at *tree.Node, name string) *Patch {
	dir, written := path.Dir(at.File), name
	name = strings.ReplaceAll(name, `\`, "/")
	beside := path.Join(dir, name)
	if at.HasPlaceholder() {
		return b.skipPatch(at, beside, "the name of the patch is a variable")
	}
	source, err := b.Files.OpenReferencedFile(beside)
	if path.IsAbs(name) || err != nil {
		if other, otherErr := b.Files.OpenReferencedFile(name); otherErr == nil {
			source, err = other, nil
		}
	}
	for rest := name; err != nil && absolutePathPattern().MatchString(name) && strings.Contains(rest, "/"); {
		_, rest, _ = strings.Cut(rest, "/")
		if other, otherErr := b.Files.OpenReferencedFile(path.Join(dir, rest)); otherErr == nil {
			b.Log.Report(finding.Invalid, at, finding.Note, rest,
				"checked %s instead of the patch's absolute path, which is not readable on this host", other.Name)
			return b.patchFromSource(other, at)
		}
	}
	if err == nil {
		if name != written {
			b.Log.Report(finding.Invalid, at, finding.Note, name, "the path of the patch has backslashes, which work only on Windows")
		}
		b.patchReferences = append(b.patchReferences, patchReference{at: at, name: name})
		return b.patchFromSource(source, at)
	}
	switch script := b.Files.FindScriptMentioning(at.File, name); {
	case b.Files.ReadFile != nil && gitignore.IsIgnored(beside, b.Files.ReadFile):
		b.Log.Report(finding.Invalid, at, finding.Note, "", "skipped missing patch %s, which is listed in .gitignore", name)
	case script != "":
		b.Log.Report(finding.Invalid, at, finding.Note, "", "skipped missing patch %s, which %s may generate", name, script)
	default:
		text := err.Error()
		reason := strings.TrimSpace(text[strings.LastIndex(text, ": ")+1:]) // strip the path from the error message
		b.patchReferences = append(b.patchReferences, patchReference{at: at, name: name, failure: cmp.Or(reason, "unknown error")})
	}
	return b.skipPatch(at, beside, "the patch is missing")
}

// skipPatch records that a patch file was not checked, and returns a missing patch.
func (b *Builder) skipPatch(at *tree.Node, name, reason string) *Patch {
	b.Files.Skipped = append(b.Files.Skipped, input.Skipped{Name: name, Why: reason + ": ", Found: true})
	return &Patch{at: at, missing: true}
}

// patchFromSource returns the contents of a file as a patch. A template that cannot be masked is treated as a
// missing patch.
func (b *Builder) patchFromSource(s *input.Source, at *tree.Node) *Patch {
	s.Referenced = true
	if s.SkipReason != "" && len(s.Documents) == 0 { // the whole file is encrypted
		return &Patch{at: at, missing: true}
	}
	s.Consumed = !s.IsUnrendered()
	switch {
	case s.Err == nil:
		b.Log.ReserveMemory(at, finding.EstimateSize(s.Documents...)/finding.ValueSize*finding.PointerSize) // bounds the work for repeated references
		p := NewPatch(at, s.Documents...)
		p.missing = s.PartialReason != ""
		return p
	case s.Consumed:
		b.Files.ReportFileSyntaxError(s)
	}
	return &Patch{at: at, missing: true}
}

// applyPatches applies patches to documents as talosctl does. isComplete indicates that the documents are the
// entire configuration. hasUnappliedChanges reports whether part of a patch was unreadable or rejected and may have
// configured the VIP or its link.
func applyPatches(log *finding.Log, t model.Tool, documents []*tree.Node, patches []*Patch, isComplete bool) (_ []*tree.Node, hasUnappliedChanges bool) {
	for _, p := range patches {
		changes, rejected := filterDocuments(log, p.documents, t, p.lenient)
		hasUnappliedChanges = hasUnappliedChanges || p.missing || rejected
		if p.Operations != nil {
			documents, rejected = applyJSONPatch(log, documents, p, t, isComplete && !hasUnappliedChanges)
			hasUnappliedChanges = hasUnappliedChanges || rejected
		}
		for _, change := range changes {
			documents = mergeDocument(log, t, documents, change)
		}
	}
	return documents, hasUnappliedChanges
}

// ApplyPatchesSilently is like applyPatches but discards the findings.
func ApplyPatchesSilently(documents []*tree.Node, patches []*Patch) []*tree.Node {
	documents, _ = applyPatches(new(finding.Log), model.Tool{}, documents, patches, false)
	return documents
}

// mergeDocument merges change into the document with the same kind and name. If no document matches, it
// appends change.
func mergeDocument(log *finding.Log, t model.Tool, documents []*tree.Node, change *tree.Node) []*tree.Node {
	at := slices.IndexFunc(documents, change.HasSameKindAndName)
	deleted := change.IsDeleteDirective()
	missing := func(at *tree.Node) {
		if !t.KeepsOriginalLayout && !t.IsLayered { // otherwise, an older Talos release or another patch may add the entry
			log.RecordRejection(at, "", "the patch deletes an entry that does not exist in the configuration")
		}
	}
	switch {
	case at < 0 && deleted:
		if change.Has("name") { // Talos allows deleting a nonexistent unnamed document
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
func applyJSONPatch(log *finding.Log, documents []*tree.Node, p *Patch, t model.Tool, isComplete bool) (_ []*tree.Node, lost bool) {
	if isComplete && len(documents) > 1 {
		log.RecordRejection(p.at, "Rewrite the patch as a strategic merge patch, without op and path.",
			"JSON patches cannot be applied to multi-document configurations, which are the default since Talos 1.12")
		isComplete = false
	}
	root := tree.Mapping(p.at)
	var others []*tree.Node
	for _, d := range documents {
		if d.Has("kind") {
			others = append(others, d)
		} else {
			root = d
		}
	}
	for _, op := range p.Operations {
		root = applyOperation(log, root, op, isComplete && (!p.fromTalhelper || !talhelperGeneratedPaths().MatchString(op.TextAt("path"))))
	}
	if len(root.Children) == 0 {
		return others, false
	}
	taken, lost := filterDocuments(log, []*tree.Node{root}, t, p.lenient)
	return append(taken, others...), lost
}

// applyOperation applies one operation of a JSON patch to a configuration.
func applyOperation(log *finding.Log, root, op *tree.Node, isComplete bool) *tree.Node {
	name, path, value := resolveOperationName(log, op), op.Get("path"), op.Get("value")
	keys, from := readPointer(log, path), readPointer(log, op.Get("from"))
	isAllowed := root.CanApply(name, keys)
	switch name {
	case "move", "copy":
		value = root.ResolvePointer(from)
		size := finding.EstimateSize(root, value) // each copy can double the configuration
		finding.EnforceMachineSizeLimit(op, size)
		log.ReserveMemory(op, size)
		isAllowed = value != nil && root.CanApply("add", keys)
	case "test":
		isAllowed = isAllowed && root.ResolvePointer(keys).Equal(value)
	}
	switch {
	case path.Text() == "" || (isComplete && !isAllowed):
		log.RecordRejection(op, "", "cannot apply the JSON patch because path %s does not exist", path.Text())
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

// readPointer returns the keys of a JSON pointer. It reports a path in another notation, and returns the keys of the
// likely correction.
func readPointer(log *finding.Log, at *tree.Node) []string {
	pointer := at.Text()
	if at.KnownText() != "" && pointer[0] != '/' {
		if !strings.Contains(pointer, "/") {
			pointer = strings.NewReplacer(".", "/", "[", "/", "]", "").Replace(pointer)
		}
		pointer = "/" + strings.TrimLeft(pointer, "./")
		log.RecordRejection(at, pointer, "a JSON patch path must start with a slash")
	}
	return tree.SplitPointer(pointer)
}

// resolveOperationName returns the name of a JSON patch operation. It reports a misspelled name and returns
// the likely correction.
func resolveOperationName(log *finding.Log, op *tree.Node) string {
	at := op.Get("op")
	name := at.RawText()
	if name == "" || slices.Contains(operationNames, name) || at.HasPlaceholder() {
		return name
	}
	suggestion := typo.Closest(name, operationNames)
	log.RecordRejection(at, suggestion, "unknown JSON patch operation %s (must be one of %s)", name, strings.Join(operationNames, ", "))
	return cmp.Or(suggestion, name)
}
