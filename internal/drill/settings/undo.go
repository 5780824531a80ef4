package settings

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
)

// Undo restores the settings that a command has changed.
type Undo struct {
	// Names are the settings that still have the change. There is nothing to undo if Names is empty.
	Names []string
	// Patches are strategic merge patches for one call of talosctl, each on one line. Patches is nil if an earlier value may be secret,
	// or a patch could have side effects, such as the loss of a list item that was added since.
	Patches []string
}

// Undo returns the undo for a later configuration. It omits the settings that were changed again since the command.
//
// Talos appends to a list, and ignores a zero value. The patches therefore delete each setting before they set its earlier value.
// Applied a second time, they fail or have no effect.
func (c Change) Undo(now Digests) Undo {
	paths := c.find(applied, now)
	if slices.ContainsFunc(c.paths(), c.isSignificant) {
		paths = slices.DeleteFunc(paths, func(path Path) bool { return !c.isSignificant(path) && c.lacksValue(path) })
		if !slices.ContainsFunc(paths, c.isSignificant) {
			return Undo{}
		}
	}
	undo := Undo{Names: namesOf(paths)}
	isEditedList := func(path Path) bool { return now[path].content() != c.After[path].content() }
	if slices.ContainsFunc(paths, c.lacksValue) || slices.ContainsFunc(paths, isEditedList) ||
		slices.ContainsFunc(paths, isInUnknownDocument(paths)) {
		return undo
	}

	var placeholders, deletions, values patchSet
	deleted := Path("none")
	for _, path := range paths {
		switch value := c.Values[path]; {
		case c.Before[path] == mapping:
			values.set(path, map[string]any{})
		case c.Before[path] != "":
			values.set(path, value)
			if now[path] == "" && c.Before[path].items() == nil {
				continue
			}
			if now[path] == "" { // only an existing list can be deleted
				placeholders.set(path, value)
			}
			deletions.set(path, map[string]any{"$patch": "delete"})
		case !deleted.contains(path) && !hasOtherSetting(now, path, paths):
			if deleted = path; path.isDocument() { // talosctl panics on the deletion of an absent document
				placeholders.set(path, map[string]any{})
			}
			deletions.set(path, map[string]any{"$patch": "delete"})
		}
	}
	undo.Patches = slices.Concat(placeholders.encode(), deletions.encode(), values.encode())
	return undo
}

// lacksValue reports whether a setting had a value that may be secret.
func (c Change) lacksValue(path Path) bool {
	return c.Before[path] != "" && c.Before[path] != mapping && c.Values[path] == nil
}

// isInUnknownDocument returns a test for the settings of an unknown kind of document that the undo would not replace as a whole.
// Any patch for such a document can reset its other settings, as it does for each CEL expression.
func isInUnknownDocument(paths []Path) func(Path) bool {
	return func(path Path) bool {
		header, _ := path.split()
		isReplaced := slices.ContainsFunc(paths, func(other Path) bool { return other.isDocument() && other.contains(path) })
		return header[1] != "" && !publicSections().MatchString(header[1]) && !isReplaced
	}
}

// hasOtherSetting reports whether a mapping contains a setting that is not among the paths.
func hasOtherSetting(now Digests, parent Path, paths []Path) bool {
	for path := range now {
		if parent.contains(path) && !slices.Contains(paths, path) {
			return true
		}
	}
	return false
}

// patchSet has a patch for each document.
type patchSet struct {
	headers   [][]string
	documents []map[string]any
}

// set sets the value at a path. A mapping must be set before its keys.
func (s *patchSet) set(path Path, value any) {
	header, keys := path.split()
	if len(s.headers) == 0 || !slices.Equal(s.headers[len(s.headers)-1], header) {
		document := map[string]any{}
		for i, key := range headerKeys {
			if header[i] != "" {
				document[key] = header[i]
			}
		}
		s.headers, s.documents = append(s.headers, header), append(s.documents, document)
	}
	node := s.documents[len(s.documents)-1]
	if len(keys) == 0 {
		content, _ := value.(map[string]any)
		maps.Copy(node, content)
		return
	}
	for _, key := range keys[:len(keys)-1] {
		child, exists := node[key].(map[string]any)
		if !exists {
			child = map[string]any{}
			node[key] = child
		}
		node = child
	}
	node[keys[len(keys)-1]] = value
}

var stringOrEmptyObject = text.LazyRegexp(`"(?:[^"\\]|\\.)*"|\{\}`)

// encode returns the patches as JSON without "{}", which a roll would replace with the node's address.
func (s *patchSet) encode() (patches []string) {
	for _, document := range s.documents {
		encoded, _ := json.Marshal(document) // the values were JSON before
		patches = append(patches, stringOrEmptyObject().ReplaceAllStringFunc(string(encoded), func(token string) string {
			if token == "{}" {
				return "{ }"
			}
			return strings.ReplaceAll(token, "{}", `{\u007d`)
		}))
	}
	return patches
}
