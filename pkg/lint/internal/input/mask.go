package input

import (
	"bytes"
	"path"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// lint cannot render a template, because the variables are unknown. It masks the template syntax instead, and checks
// the text that every rendering contains. Masking keeps the line numbers.

var (
	// templateTagPattern matches an expression, statement or comment of Jinja, Go or Terraform templates.
	templateTagPattern = text.LazyRegexp(`(?s)\{\{.*?\}\}|\{%.*?%\}|\{#.*?#\}|%\{[ ~]*(?:if|else|for|end)[^\n}]*\}|\$\{(?:[^{}\n]|\{[^{}\n]*\})*\}`)
	blockStartPattern  = text.LazyRegexp(
		`^(?:\{%|%\{)[-+~\s]*(?:(?:if|for|macro|call|filter|block|raw|with)\b|set [^=]*$)|^\{\{[-\s]*(?:if|range|with|define|block)\s`)
	blockEndPattern = text.LazyRegexp(`^(?:\{%|%\{)[-+~\s]*end|^\{\{[-\s]*end[-\s]*\}\}`)
	// silentTagPattern matches the comments and assignments, which produce no text.
	silentTagPattern = text.LazyRegexp(`^\{#|^\{%[-+\s]*(?:set|import|from)\b|^\{\{[-\s]*(?:/\*|\$\w+ *:?=)`)
	// structureTagPattern matches the tags that can produce several lines of YAML.
	structureTagPattern = text.LazyRegexp(`(?i)^\{%|indent|yaml|json|include|template`)
	identityKeyPattern  = text.LazyRegexp(`^(?:apiVersion|kind|name):`)
	variableNamePattern = text.LazyRegexp(`\w[\w.]*`)
)

// Markers in the intermediate text. YAML allows neither character.
const (
	conditionalMark = "\x00" // the line is part of a block, or may be missing for another reason
	valueMark       = "\x01" // precedes a masked expression
)

var markRemover = strings.NewReplacer(conditionalMark, "", valueMark, "")

// readAsTemplate replaces the template error of a machine configuration or patch with the documents that remain after
// masking, or with a YAML error that every rendering has. It leaves the file unchanged if no Talos document remains.
func (s *Source) readAsTemplate() {
	isMakejinja := bytes.Contains(s.Data, []byte("#{")) || bytes.Contains(s.Data, []byte("#%"))
	mayBeTalos := !s.Found || IsTemplate(s.Name) || talosContentPattern().Match(s.Data)
	if isMakejinja || !mayBeTalos || len(s.Data) > MaxSize || path.Ext(s.Name) == ".tf" {
		return
	}
	marked, isBalanced := maskTags(string(s.Data))
	if !isBalanced {
		return
	}
	masked, isPartial := omitConditionalLines(marked)
	documents, err := Parse(s.Name, []byte(masked))
	if s.isLiteralError(err, marked, masked) {
		s.Err = err
		return
	}
	if isPartial {
		documents = slices.DeleteFunc(documents, pruneEmptyValues)
	}
	if err != nil || !slices.ContainsFunc(documents, func(d *tree.Node) bool { return isTalosDocument(d, true) }) {
		return
	}
	if isPartial {
		s.PartialReason = "the template has parts that depend on its variables: " + s.Err.Instead
	}
	s.Documents, s.Err, s.IsMasked = documents, nil, true
}

// isLiteralError reports whether every rendering of a Talos template has the YAML error of its masked text. The parser
// can stop one line after a mistake, so masking must have changed neither the error's line nor the preceding line.
func (s *Source) isLiteralError(err *SyntaxError, marked, masked string) bool {
	name := path.Base(s.Name)
	isYAML := strings.Contains(name, ".yaml") || strings.Contains(name, ".yml")
	if err == nil || err.IsTemplate || !isYAML || !talosContentPattern().Match(s.Data) {
		return false
	}
	mayNeedOmittedLine := strings.Contains(err.Reason, "anchor") || strings.Contains(err.Reason, "closing")
	if mayNeedOmittedLine && markRemover.Replace(marked) != masked {
		return false
	}
	before, after := strings.Split(marked, "\n"), strings.Split(masked, "\n")
	for i := min(err.Line, len(before)) - 1; i >= 0; i-- {
		if before[i] != after[i] {
			return false
		}
		if _, hasContent := nestingLevel(before[i]); hasContent && i < err.Line-1 {
			break
		}
	}
	return true
}

// maskTags replaces each expression with a placeholder, and marks each line that a block touches. It returns false if
// the tags or blocks are not balanced.
func maskTags(template string) (marked string, isBalanced bool) {
	for start, end := range map[string]string{"{{": "}}", "{%": "%}", "{#": "#}"} {
		if strings.LastIndex(template, start) > strings.LastIndex(template, end) { // each search would read to the end
			return "", false
		}
	}
	var out strings.Builder
	depth, end := 0, 0
	write := func(text string) {
		if depth > 0 {
			text = strings.ReplaceAll(text, "\n", "\n"+conditionalMark)
		}
		out.WriteString(text)
	}
	for _, at := range templateTagPattern().FindAllStringIndex(template, -1) {
		write(template[end:at[0]])
		tag := template[at[0]:at[1]]
		end = at[1]
		newlines := strings.Repeat("\n", strings.Count(tag, "\n"))
		switch {
		case blockStartPattern().MatchString(tag):
			depth++
			write(conditionalMark + newlines)
		case blockEndPattern().MatchString(tag):
			write(newlines)
			if depth--; depth < 0 {
				return "", false
			}
		case silentTagPattern().MatchString(tag):
			write(newlines)
		case depth == 0 && (newlines != "" || structureTagPattern().MatchString(tag)):
			write(conditionalMark + valueMark + strings.ReplaceAll(newlines, "\n", "\n"+conditionalMark))
		case strings.HasPrefix(tag, "{%"), strings.HasPrefix(tag, "%{"), strings.Trim(tag, "{}- ") == "else":
			write(newlines)
		default:
			write(valueMark + "$(" + strings.Join(variableNamePattern().FindAllString(tag, -1), ".") + ")" + newlines)
		}
	}
	write(template[end:])
	return out.String(), depth == 0
}

// omitConditionalLines omits the marked lines and all lines whose parent may be a marked line. It reports whether
// there were any.
func omitConditionalLines(marked string) (masked string, isPartial bool) {
	const noParent = -1
	lines := strings.Split(marked, "\n")
	parent := noParent // the lowest level among the preceding omitted lines
	documentStart, isDocumentUnknown := 0, false
	for i, line := range lines {
		isConditional := strings.Contains(line, conditionalMark) || hasUnknownKey(line)
		line = markRemover.Replace(line)
		level, hasContent := nestingLevel(line)
		isSeparator := strings.HasPrefix(line, "---")
		if isSeparator {
			documentStart, parent = i+1, noParent
			isDocumentUnknown = isConditional // without the separator, the next lines continue another document
		}
		if isConditional && identityKeyPattern().MatchString(line) {
			clear(lines[documentStart:i])
			documentStart, isDocumentUnknown = i, true
		}
		isChild := parent != noParent && level > parent
		switch {
		case isConditional || isDocumentUnknown || isChild:
			if hasContent && !isChild {
				parent = level
			}
			isPartial, line = true, omitLine(line, hasContent || strings.Contains(lines[i], valueMark))
		case hasContent:
			parent = noParent
		}
		lines[i] = line
	}
	return strings.Join(lines, "\n"), isPartial
}

// omitLine returns the replacement for a line whose content is unknown. The replacement is a comment, except in a block
// scalar, where it is a placeholder that makes the whole text unknown.
func omitLine(line string, producesText bool) string {
	indentation := line[:len(line)-len(strings.TrimLeft(line, " "))]
	if !producesText || indentation == "" {
		return ""
	}
	return indentation + "# $(omitted)"
}

// hasUnknownKey reports whether an expression produces the key of a line, or the whole line.
func hasUnknownKey(line string) bool {
	line = strings.TrimSpace(line)
	key, _, isPair := strings.Cut(line+" ", ": ")
	return strings.HasPrefix(line, valueMark) || (isPair && strings.Contains(key, valueMark) && line[0] != '#')
}

// nestingLevel orders lines so that a child has a higher level than its parent. A list item can have the indentation of
// its parent key. hasContent is false for blank lines and comments.
func nestingLevel(line string) (level int, hasContent bool) {
	content := strings.TrimLeft(line, " ")
	level = 2 * (len(line) - len(content))
	content = strings.TrimSpace(content)
	if content == "-" || strings.HasPrefix(content, "- ") {
		level++
	}
	return level, content != "" && content[0] != '#'
}

// pruneEmptyValues removes the keys and items that have no content left. It reports whether n itself has none.
func pruneEmptyValues(n *tree.Node) bool {
	if n.Kind == yaml.ScalarNode || len(n.Children) == 0 {
		return !n.Exists()
	}
	kept := n.EmptyCopy()
	for key, value := range n.Pairs() {
		if !pruneEmptyValues(value) {
			kept.Append(key, value)
		}
	}
	n.Keys, n.Children = kept.Keys, kept.Children
	return len(n.Children) == 0
}

// IsTemplate reports whether the named file was read as a template.
func (files *Files) IsTemplate(name string) bool {
	s := files.opened[path.Clean(name)]
	return s != nil && s.IsMasked
}

// IsPartialTemplate reports whether only a part of the named file was read.
func (files *Files) IsPartialTemplate(name string) bool {
	s := files.opened[path.Clean(name)]
	return s != nil && s.PartialReason != ""
}

// dropRenderedTemplates removes the discovered templates whose rendered result is among the files. The result is next
// to the template, or has the same path outside a templates directory. A rendered talconfig.yaml also covers the
// templates of its patches, some of which render to nothing.
func (files *Files) dropRenderedTemplates() {
	tail := func(name string) string { return path.Base(path.Dir(name)) + "/" + path.Base(name) }
	paths, tails := make(map[string]bool), make(map[string]bool)
	for _, s := range files.Sources {
		if len(s.Documents) > 0 && s.SkipReason == "" && !s.IsMasked && !s.IsUnrendered() {
			paths[path.Clean(s.Name)], tails[tail(s.Name)] = true, true
		}
	}
	hasResult := func(s *Source) bool {
		name := path.Clean(strings.TrimSuffix(s.Name, path.Ext(s.Name)))
		return IsTemplate(s.Name) && (paths[name] || (strings.Contains("/"+name, "/templates/") && tails[tail(name)]))
	}
	generators := make(map[string]string)
	for _, s := range files.Sources {
		if strings.HasPrefix(path.Base(s.Name), "talconfig") && hasResult(s) && strings.Contains("/"+s.Name, "/templates/") {
			generators[path.Dir(s.Name)] = s.Name
		}
	}
	files.Sources = slices.DeleteFunc(files.Sources, func(s *Source) bool {
		isCovered := hasResult(s) || (IsTemplate(s.Name) && LookupClosest(generators, s.Name) != "")
		if s.Found && isCovered {
			s.Format = UnknownFormat // Directories still lists the file
			return true
		}
		return false
	})
}
