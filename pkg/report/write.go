// Package report renders results as tables for people, and as JSON, YAML and other formats for programs. It
// does not evaluate cluster health.
//
// Scripts rely on the documents, so fields can be added but never renamed. The JSON Schemas are in schemas/.
package report

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/util/jsonpath"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/typo"
)

// Output formats.
const (
	Table = "table" // human-readable tables
	Wide  = "wide"  // like Table, with more columns and rows
	JSON  = "json"  // one indented JSON value
	YAML  = "yaml"  // the JSON document as YAML
	Name  = "name"  // one name per line, for shell loops
	JUnit = "junit" // test results for CI systems
	SARIF = "sarif" // findings for code scanning tools

	Markdown = "markdown" // for issues and tickets
	HTML     = "html"     // a self-contained page
)

// format is an output format.
type format struct {
	name     string
	encode   encoder            // nil for the tables, which depend on the Style
	supports func(doc any) bool // reports whether doc supports the format; nil means that all documents do
}

// encoder converts a document to an output format.
type encoder func(doc any) ([]byte, error)

// writeEncoded prints an encoded document in a single write.
func writeEncoded(w io.Writer, separator string, encode encoder, doc any) error {
	data, err := encode(doc)
	if err != nil {
		return err
	}
	_, err = io.WriteString(w, separator+text.PrintableDocument(string(data)))
	return err
}

// formats lists all output formats, in the order in which help shows them.
var formats = []format{
	{Table, nil, nil},
	{Wide, nil, nil},
	{JSON, encodeJSON, nil},
	{YAML, encodeYAML, nil},
	{Name, encodeNames, hasType[nameLister]},
	{JUnit, encodeJUnit, hasType[Tested]},
	{SARIF, encodeSARIF, hasType[*LintReport]},
	{Markdown, encodeMarkdown, hasType[*DrillReport]},
	{HTML, encodeHTML, hasType[*DrillReport]},
}

func hasType[T any](doc any) bool { _, ok := doc.(T); return ok }

// Formats returns the names of the formats that doc supports. For nil, it returns the formats that all
// documents support. All documents also support "jsonpath=TEMPLATE", which is not listed because it requires a template.
func Formats(doc any) []string {
	var names []string
	for _, f := range formats {
		if f.supports == nil || f.supports(doc) {
			names = append(names, f.name)
		}
	}
	return names
}

// FormatError indicates an output format that is unknown or that a document does not support.
type FormatError struct {
	Format string
	Known  []string // the supported formats
}

func (e *FormatError) Error() string {
	if slices.ContainsFunc(formats, func(f format) bool { return f.name == e.Format }) {
		return fmt.Sprintf("output format %q is not supported by this command", e.Format)
	}
	return fmt.Sprintf("unknown output format %q", e.Format)
}

// Hint suggests a similar format, or lists all supported formats.
func (e *FormatError) Hint() string { return typo.Hint(e.Format, e.Known) }

// CheckFormat returns a *FormatError if doc does not support the format, and another error for an invalid JSONPath template.
func CheckFormat(format string, doc any) error {
	_, err := lookupFormat(format, doc)
	return err
}

// Tabular is a document that can be rendered as tables.
type Tabular interface {
	// Grids returns the tables. It must be a pure function of the document.
	Grids(wide bool) []Grid
}

// Write prints v in the given format, without color or wrapping. For Table and Wide, v must be Tabular. For
// an unsupported format, Write prints nothing and returns a *FormatError.
func Write(w io.Writer, format string, v any) error { return Style{}.Write(w, format, v) }

// Write prints v in the given format. The style affects only Table and Wide.
func (s Style) Write(w io.Writer, format string, v any) error {
	f, err := lookupFormat(format, v)
	if err != nil {
		return err
	}
	if f.encode == nil {
		return s.writeTables(w, v, format == Wide)
	}
	return writeEncoded(w, "", f.encode, v)
}

// WriteLine prints one document of a stream in a single write: as one line of compact JSON, as a YAML
// document with a separator, or as a line of text.
func (s Style) WriteLine(w io.Writer, format string, v any) error {
	switch format {
	case Table, Wide:
		return s.writeEvent(w, v)
	case JSON:
		return writeEncoded(w, "", encodeJSONLine, v)
	case YAML:
		return writeEncoded(w, "---\n", encodeYAML, v)
	default:
		return s.Write(lineWriter{w}, format, v)
	}
}

// lineWriter ends each write with a newline, which the result of a JSONPath template may lack.
type lineWriter struct{ io.Writer }

func (w lineWriter) Write(document []byte) (int, error) {
	_, err := w.Writer.Write(slices.Concat(bytes.TrimSuffix(document, []byte("\n")), []byte("\n")))
	return len(document), err
}

func lookupFormat(name string, doc any) (format, error) {
	if kind, template, _ := strings.Cut(name, "="); kind == "jsonpath" {
		return newJSONPathFormat(template)
	}
	i := slices.IndexFunc(formats, func(f format) bool { return f.name == name && (f.supports == nil || f.supports(doc)) })
	if i < 0 {
		return format{}, &FormatError{name, Formats(doc)}
	}
	return formats[i], nil
}

// newJSONPathFormat returns the format that applies a template to the JSON document.
func newJSONPathFormat(source string) (format, error) {
	template, err := jsonpath.Parse(source)
	encode := func(doc any) ([]byte, error) {
		data, err := encodeJSONLine(doc)
		if err != nil {
			return nil, err
		}
		return template.Apply(data)
	}
	return format{encode: encode}, err
}

func (s Style) writeTables(w io.Writer, doc any, wide bool) error {
	t, ok := doc.(Tabular)
	if !ok {
		return fmt.Errorf("%T cannot be printed as a table", doc)
	}
	return s.WriteGrids(w, t.Grids(wide))
}

// writeEvent prints an event as a line of text. Other documents are printed as tables.
func (s Style) writeEvent(w io.Writer, doc any) error {
	var line string
	switch event := doc.(type) {
	case OwnershipEvent:
		line = event.Line()
	case MonitorEvent:
		line = event.Line()
	default:
		return s.writeTables(w, doc, false)
	}
	_, err := fmt.Fprintln(w, wrapSentence(text.Printable(line), s.Width))
	return err
}

// nameLister is a document that supports -o name.
type nameLister interface{ Names() []string }

// encodeNames returns one name per line.
func encodeNames(doc any) ([]byte, error) {
	list, _ := doc.(nameLister) // lookupFormat has checked the type
	if len(list.Names()) == 0 {
		return nil, nil
	}
	return []byte(text.PrintableLines(list.Names()) + "\n"), nil
}

func encodeJSON(doc any) ([]byte, error) { return marshal(doc, "  ") }

func encodeJSONLine(doc any) ([]byte, error) { return marshal(doc, "") }

func encodeYAML(doc any) ([]byte, error) {
	data, err := encodeJSONLine(doc)
	if err != nil {
		return nil, err
	}
	return jsonToYAML([]byte(text.PrintableDocument(string(data))), yamlChunkSize) // the converter rejects control characters
}

// marshal is like json.MarshalIndent, but does not escape HTML characters and adds a trailing newline.
func marshal(v any, indent string) ([]byte, error) {
	var out bytes.Buffer
	e := json.NewEncoder(&out)
	e.SetEscapeHTML(false)
	e.SetIndent("", indent)
	err := e.Encode(v)
	return out.Bytes(), err
}
