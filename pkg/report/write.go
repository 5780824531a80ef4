// Package report prints results: as tables for people, and as JSON and YAML for scripts. Scripts rely on the documents:
// fields can be added, but never renamed. Their JSON Schemas are in schemas/. Nothing is judged here.
package report

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"slices"

	"sigs.k8s.io/yaml"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/typo"
)

// The formats.
const (
	Table = "table" // for people
	Wide  = "wide"  // for people, with more columns and rows
	JSON  = "json"  // one indented value
	YAML  = "yaml"  // the same document
	Name  = "name"  // one name a line, for a loop in a script
	JUnit = "junit" // for a CI system that shows tests
	SARIF = "sarif" // for one that shows findings in the code

	Markdown = "markdown" // for a ticket
	HTML     = "html"     // a page by itself
)

// format is a way to print a document, and one of a stream of them (--watch).
type format struct {
	name          string
	whole, inLine func(s Style, w io.Writer, doc any) error
	has           func(doc any) bool // which documents have this form; nil for every one
}

// formats are all formats, in the order in which help shows them. A new one gets its line
// here.
var formats = []format{
	{Table, func(s Style, w io.Writer, doc any) error { return s.tables(w, doc, false) }, Style.sentence, nil},
	{Wide, func(s Style, w io.Writer, doc any) error { return s.tables(w, doc, true) }, Style.sentence, nil},
	{JSON, asJSON("  "), asJSON(""), nil},
	{YAML, asYAML(""), asYAML("---\n"), nil},
	{Name, nameLines, nameLines, is[named]},
	{JUnit, writeJUnit, writeJUnit, is[Tested]},
	{SARIF, writeSARIF, writeSARIF, is[*LintReport]},
	{Markdown, writeMarkdown, writeMarkdown, is[*DrillReport]},
	{HTML, writeHTML, writeHTML, is[*DrillReport]},
}

func is[T any](doc any) bool { _, ok := doc.(T); return ok }

// Formats lists the formats that a document has, or for nil, those that every document has.
func Formats(doc any) []string {
	var names []string
	for _, f := range formats {
		if f.has == nil || f.has(doc) {
			names = append(names, f.name)
		}
	}
	return names
}

// FormatError says that a document has no such format.
type FormatError struct {
	Format string
	Known  []string // the formats that it has
}

func (e *FormatError) Error() string {
	if slices.ContainsFunc(formats, func(f format) bool { return f.name == e.Format }) {
		return fmt.Sprintf("output format %q is not supported by this command", e.Format)
	}
	return fmt.Sprintf("unknown output format %q", e.Format)
}

// Hint names the one that was probably meant, or lists all.
func (e *FormatError) Hint() string { return typo.Hint(e.Format, e.Known) }

// CheckFormat returns a *FormatError if a document has no such format.
func CheckFormat(format string, doc any) error {
	_, err := formatOf(format, doc)
	return err
}

// Tabular is a document that has a form for people.
type Tabular interface {
	// Grids is a pure function of the document.
	Grids(wide bool) []Grid
}

// Write prints v plainly, in the format. For Table and Wide v must be Tabular. An unknown
// format is a *FormatError, and nothing is printed.
func Write(w io.Writer, format string, v any) error { return Style{}.Write(w, format, v) }

// Write prints v in the format, in this style, which matters for Table and Wide only.
func (s Style) Write(w io.Writer, format string, v any) error {
	f, err := formatOf(format, v)
	if err != nil {
		return err
	}
	return f.whole(s, w, v)
}

// WriteLine prints a document of a stream in one write: as compact JSON on a line of its own, as a YAML document after its
// separator, or as a sentence for people.
func (s Style) WriteLine(w io.Writer, format string, v any) error {
	f, err := formatOf(format, v)
	if err != nil {
		return err
	}
	return f.inLine(s, w, v)
}

func formatOf(name string, doc any) (format, error) {
	i := slices.IndexFunc(formats, func(f format) bool { return f.name == name && (f.has == nil || f.has(doc)) })
	if i < 0 {
		return format{}, &FormatError{name, Formats(doc)}
	}
	return formats[i], nil
}

func (s Style) tables(w io.Writer, doc any, wide bool) error {
	t, ok := doc.(Tabular)
	if !ok {
		return fmt.Errorf("%T cannot be printed as a table", doc)
	}
	return s.WriteGrids(w, t.Grids(wide))
}

// sentence prints an event for people. Documents that are not events have tables.
func (s Style) sentence(w io.Writer, doc any) error {
	var line string
	switch event := doc.(type) {
	case OwnershipEvent:
		line = event.Line()
	case MonitorEvent:
		line = event.Line()
	default:
		return s.tables(w, doc, false)
	}
	_, err := fmt.Fprintln(w, wrapSentence(text.Printable(line), s.Width))
	return err
}

// named is a document that is a list of names.
type named interface{ Names() []string }

// nameLines prints what a document is a list of, for a loop in the shell.
func nameLines(_ Style, w io.Writer, doc any) error {
	list, _ := doc.(named) // or the document has no such format
	_, err := fmt.Fprintln(w, text.PrintableLines(list.Names()))
	return err
}

func asJSON(indent string) func(_ Style, w io.Writer, doc any) error {
	return func(_ Style, w io.Writer, doc any) error {
		data, err := marshal(doc, indent)
		if err != nil {
			return err
		}
		return writePrintable(w, string(data))
	}
}

func asYAML(separator string) func(_ Style, w io.Writer, doc any) error {
	return func(_ Style, w io.Writer, doc any) error {
		data, err := marshal(doc, "")
		if err != nil {
			return err
		}
		out, err := yaml.JSONToYAML([]byte(text.PrintableDocument(string(data)))) // which refuses control characters
		if err != nil {
			return err
		}
		return writePrintable(w, separator+string(out))
	}
}

func writePrintable(w io.Writer, s string) error {
	_, err := io.WriteString(w, text.PrintableDocument(s))
	return err
}

// marshal is json.MarshalIndent that leaves < and > as they are.
func marshal(v any, indent string) ([]byte, error) {
	var out bytes.Buffer
	e := json.NewEncoder(&out)
	e.SetEscapeHTML(false)
	e.SetIndent("", indent)
	err := e.Encode(v)
	return out.Bytes(), err
}
