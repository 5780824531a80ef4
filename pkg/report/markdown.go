package report

import (
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
)

// encodeMarkdown returns the report of a run as GitHub Flavored Markdown.
func encodeMarkdown(doc any) ([]byte, error) {
	r, _ := doc.(*DrillReport) // lookupFormat has checked the type
	var out markdownWriter
	out.writeSummary(r.summarize())
	grids := r.roundGrids()
	for i, d := range r.Drills {
		if r.VIP == "" { // nothing is measured without a VIP
			break
		}
		details := d.detailGrids(r.drillHeading(i))
		details[0].addFooter(r.detailLines(d)...)
		grids = append(grids, details...)
	}
	if len(grids) > 0 {
		out.writeParagraph("## ", "Details")
	}
	for _, g := range grids {
		if err := out.writeGrid(g); err != nil {
			return nil, err
		}
	}
	out.writeParagraph("", r.provenance())
	return []byte(strings.TrimRight(out.String(), "\n") + "\n"), nil
}

type markdownWriter struct{ strings.Builder }

func (w *markdownWriter) writeSummary(s summary) {
	w.writeParagraph("# ", s.Headline)
	w.writeParagraph("", s.Introduction)
	w.writeTable(s.Table)
	w.writeLines(s.Table.Footer)
	for _, section := range s.Sections {
		w.writeParagraph("## ", section.Title)
		w.writeParagraph("", section.Lead)
		w.writeLines(section.Lines)
		w.writeLines(section.Footnotes)
	}
}

func (w *markdownWriter) writeGrid(g Grid) error {
	w.writeParagraph("### ", g.Title)
	w.writeTable(g)
	if len(g.Drawing) > 0 {
		if err := (Style{}).WriteGrids(w, []Grid{{Title: "```", Drawing: g.Drawing, Footer: []string{"```", ""}}}); err != nil {
			return err
		}
	}
	w.writeLines(g.Footer)
	return nil
}

func (w *markdownWriter) writeTable(g Grid) {
	if len(g.Rows) == 0 {
		return
	}
	head := g.Header
	if head == nil { // Markdown tables require a header row
		head = make([]string, len(g.Rows[0]))
	}
	w.WriteString(markdownRow(head) + "|" + strings.Repeat("---|", len(head)) + "\n")
	for _, row := range g.Rows {
		w.WriteString(markdownRow(row))
	}
	w.WriteString("\n")
}

func (w *markdownWriter) writeLines(lines []string) {
	for _, line := range lines {
		if strings.HasPrefix(line, prompt) { // an indented code block needs no escaping
			w.WriteString("    " + text.Printable(line) + "\n\n")
		} else {
			w.writeParagraph("", line)
		}
	}
}

// writeParagraph writes markup followed by plain text. It writes nothing if the text is empty.
func (w *markdownWriter) writeParagraph(markup, plain string) {
	if plain != "" {
		w.WriteString(markup + escapeMarkdown(plain) + "\n\n")
	}
}

func markdownRow(cells []string) string {
	row := "|"
	for _, c := range cells {
		row += " " + escapeMarkdown(c) + " |"
	}
	return row + "\n"
}

// escapeMarkdown escapes the characters in text that Markdown would interpret as markup.
func escapeMarkdown(text string) string {
	return strings.NewReplacer(`\`, `\\`, "|", `\|`, "*", `\*`, "_", `\_`, "`", "\\`", "<", "&lt;", "[", `\[`, "\n", " ").Replace(text)
}
