package report

import (
	"io"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
)

// writeMarkdown prints a document's tables as those of GitHub and GitLab.
func writeMarkdown(_ Style, w io.Writer, doc any) error {
	shown, _ := doc.(Tabular) // or the document has no such format
	var out strings.Builder
	grids := shown.Grids(true)
	last := len(grids) - 1 // a terminal has the answer at its end, a ticket first
	for _, g := range slices.Concat(grids[last:], grids[:last]) {
		if g.Title != "" {
			out.WriteString("### " + markdown(g.Title) + "\n\n")
		}
		if len(g.Rows) > 0 {
			head := g.Header
			if head == nil { // a table must have one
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
				return err
			}
		}
		for _, line := range g.Footer {
			if strings.HasPrefix(line, "$ ") { // an indented code block needs no escaping
				out.WriteString("    " + text.Printable(line) + "\n\n")
			} else if line != "" {
				out.WriteString(markdown(line) + "\n\n")
			}
		}
	}
	return writePrintable(w, strings.TrimRight(out.String(), "\n")+"\n")
}

func markdownRow(cells []string) string {
	row := "|"
	for _, c := range cells {
		row += " " + markdown(c) + " |"
	}
	return row + "\n"
}

// markdown keeps Markdown from taking a text for more than a text.
func markdown(text string) string {
	return strings.NewReplacer(`\`, `\\`, "|", `\|`, "*", `\*`, "_", `\_`, "`", "\\`", "<", "&lt;", "[", `\[`, "\n", " ").Replace(text)
}
