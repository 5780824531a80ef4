package report

import (
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
)

// encodeMarkdown returns the tables of a document as GitHub Flavored Markdown.
func encodeMarkdown(doc any) ([]byte, error) {
	shown, _ := doc.(Tabular) // lookupFormat has checked the type
	var out strings.Builder
	grids := shown.Grids(true)
	last := len(grids) - 1 // move the result, which a terminal shows last, to the top
	for _, g := range slices.Concat(grids[last:], grids[:last]) {
		if g.Title != "" {
			out.WriteString("### " + escapeMarkdown(g.Title) + "\n\n")
		}
		if len(g.Rows) > 0 {
			head := g.Header
			if head == nil { // Markdown tables require a header row
				head = make([]string, len(g.Rows[0]))
			}
			out.WriteString(markdownRow(head) + "|" + strings.Repeat("---|", len(head)) + "\n")
			for _, row := range g.Rows {
				out.WriteString(markdownRow(row))
			}
			out.WriteString("\n")
		}
		if len(g.Drawing) > 0 {
			if err := (Style{}).WriteGrids(&out, []Grid{{Title: "```", Drawing: g.Drawing, Footer: []string{"```", ""}}}); err != nil {
				return nil, err
			}
		}
		for _, line := range g.Footer {
			if strings.HasPrefix(line, "$ ") { // an indented code block needs no escaping
				out.WriteString("    " + text.Printable(line) + "\n\n")
			} else if line != "" {
				out.WriteString(escapeMarkdown(line) + "\n\n")
			}
		}
	}
	return []byte(strings.TrimRight(out.String(), "\n") + "\n"), nil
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
