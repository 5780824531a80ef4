package report

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/charmbracelet/lipgloss"
	"github.com/muesli/termenv"
	"github.com/olekukonko/tablewriter"
	"github.com/olekukonko/tablewriter/tw"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/wrap"
)

// Style is how tables look. The zero value is plain text.
type Style struct {
	// Color paints verdicts. The words alone carry the meaning.
	Color bool
	// Width is how many columns the terminal has; 0 is no terminal, and nothing is wrapped.
	Width int
}

// Grid is a table before it is text. Without a Header its rows are names and values. On a
// terminal the cells of the last column are wrapped.
type Grid struct {
	Title   string // a line above, "" for none
	Header  []string
	Rows    [][]string
	Footer  []string   // lines below
	Drawing [][]stroke // lines that keep their columns
}

func (g Grid) isEmpty() bool { return g.Title == "" && len(g.Rows)+len(g.Footer)+len(g.Drawing) == 0 }

// without leaves out columns.
func (g Grid) without(names ...string) Grid {
	keep := func(cells []string) (kept []string) {
		for i, cell := range cells {
			if !slices.Contains(names, g.Header[i]) {
				kept = append(kept, cell)
			}
		}
		return kept
	}
	rows := g.Rows
	g.Rows = nil
	for _, row := range rows {
		g.Rows = append(g.Rows, keep(row))
	}
	g.Header = keep(g.Header)
	return g
}

// stroke is a part of a drawn line. A Hue of "" is no color.
type stroke struct {
	Text string
	Hue  lipgloss.Color
}

// WriteGrids prints the grids one below the other, with an empty line between.
func (s Style) WriteGrids(w io.Writer, grids []Grid) error {
	var out bytes.Buffer
	for _, g := range slices.DeleteFunc(slices.Clone(grids), Grid.isEmpty) {
		if out.Len() > 0 {
			out.WriteByte('\n')
		}
		if g.Title != "" {
			fmt.Fprintln(&out, s.line(g.Title))
		}
		if err := s.table(&out, g); err != nil {
			return err
		}
		for _, line := range g.Drawing {
			var drawn strings.Builder
			for _, part := range line {
				drawn.WriteString(s.brush(part.Hue, text.Printable(part.Text)))
			}
			fmt.Fprintln(&out, strings.TrimRight(drawn.String(), " "))
		}
		for _, line := range g.Footer {
			fmt.Fprintln(&out, s.line(line))
		}
	}
	_, err := w.Write(out.Bytes())
	return err
}

// table lays out header and rows in columns two spaces apart, without spaces at the end.
func (s Style) table(out io.Writer, g Grid) error {
	if len(g.Rows) == 0 {
		return nil
	}
	var printed bytes.Buffer
	table := tablewriter.NewTable(&printed,
		tablewriter.WithRendition(tw.Rendition{
			Borders: tw.BorderNone, Symbols: tw.NewSymbols(tw.StyleNone), Settings: tw.Settings{Separators: tw.SeparatorsNone, Lines: tw.LinesNone},
		}),
		tablewriter.WithPadding(tw.Padding{Right: "  ", Overwrite: true}),
		tablewriter.WithAlignment(tw.MakeAlign(len(g.Rows[0]), tw.AlignLeft)), tablewriter.WithHeaderAlignment(tw.AlignLeft),
		tablewriter.WithHeaderAutoFormat(tw.Off), tablewriter.WithRowAutoWrap(tw.WrapNone), tablewriter.WithHeaderAutoWrap(tw.WrapNone),
	)
	if len(g.Header) > 0 {
		table.Header(g.Header)
	}
	left := s.Width // for the last column
	for c := range len(g.Rows[0]) - 1 {
		widest := 0
		for _, row := range append([][]string{g.Header}, g.Rows...) {
			if c < len(row) {
				widest = max(widest, lipgloss.Width(row[c]))
			}
		}
		left -= widest + 2
	}
	for _, row := range g.Rows {
		cells := make([]string, len(row))
		for c, cell := range row {
			cells[c] = cmp.Or(text.OneLine(text.PrintableDocument(cell)), "-")
			if c == len(row)-1 && s.Width > 0 {
				cells[c] = wrap.Text(cells[c], max(left, 1), 0)
			}
			if s.Color {
				cells[c] = s.paint(cells[c])
			}
		}
		if err := table.Append(cells); err != nil {
			return err
		}
	}
	if err := table.Render(); err != nil {
		return err
	}
	for line := range strings.Lines(printed.String()) {
		line = strings.ReplaceAll(line, " \x1b[0m", " ") // the table ends the color again after the padding
		fmt.Fprintln(out, strings.TrimRight(line, " \n"))
	}
	return nil
}

// hues are the words that are colored at the beginning of a cell.
var hues = map[string]lipgloss.Color{
	"ok": "2", "pass": "2", "healthy": "2",
	"warn": "3", "unknown": "3", "skip": "3", "degraded": "3", "disputed": "3", "inconclusive": "3", "interrupted": "3", "refused": "3",
	"FAIL": "1", "DOWN": "1", "fail": "1", "noQuorum": "1", "unhealthy": "1", "notWhole": "1", "splitBrain": "1", "objectiveMissed": "1",
	"OK": "2", "PASS": "2", "Healthy": "2",
	"WARN": "3", "UNKNOWN": "3", "SKIP": "3", "Degraded": "3", "Disputed": "3", "Unknown": "3",
	"Down": "1", "Split": "1", "Unhealthy": "1", "Unreachable": "1", "No quorum": "1",
}

// paint colors the first word of a cell if it is a verdict.
func (s Style) paint(cell string) string {
	word, _, _ := strings.Cut(cell, " ")
	if _, isVerdict := hues[cell]; isVerdict {
		word = cell
	}
	return s.brush(hues[strings.TrimSuffix(word, ":")], word) + cell[len(word):]
}

// brush colors a text, in the terminal's own colors.
func (s Style) brush(hue lipgloss.Color, text string) string {
	if !s.Color || hue == "" {
		return text
	}
	brush := lipgloss.NewRenderer(io.Discard)
	brush.SetColorProfile(termenv.ANSI)
	return brush.NewStyle().Foreground(hue).Render(text)
}

// line renders a title or footer line, and colors a leading severity.
func (s Style) line(line string) string {
	line = wrapSentence(text.Printable(line), s.Width)
	if severityLabel().MatchString(line) {
		return s.paint(line)
	}
	return line
}

// hanging renders a message after a prefix, and aligns the wrapped lines with the start of the message.
func (s Style) hanging(prefix, message string) string {
	return prefix + wrap.Text(message, s.Width, lipgloss.Width(prefix))
}

// prompt precedes a command to paste.
const prompt = "$ "

// A label is a severity at the start of a line, or an indented word such as "Impact", followed by two or more spaces.
var (
	severityLabel = text.Pattern(`^(FAIL|WARN|NOTE)  `)
	indentedLabel = text.Pattern(`^ +\S+  +`)
)

// wrapSentence breaks a sentence between words, and indents the continuation lines. A command stays on one line so that it can be
// pasted, even after a colon at the end of a sentence.
func wrapSentence(line string, width int) string {
	if width <= 0 || lipgloss.Width(line) <= width {
		return line
	}
	label := cmp.Or(severityLabel().FindString(line), indentedLabel().FindString(line))
	text := strings.TrimLeft(line[len(label):], " ")
	lead := line[:len(line)-len(text)]
	if strings.HasPrefix(text, prompt) || (len(lead) <= maxCommandIndent && isCommand(text)) {
		return line
	}
	indent := len(lead)
	if lead == "" {
		indent = 2
	}
	sentence, command, found := strings.Cut(text, ": ")
	for found && !isCommand(command) {
		var more string
		more, command, found = strings.Cut(command, ": ")
		sentence += ": " + more
	}
	if found { // keep the command on one line
		end := len(command)
		if i := strings.IndexAny(command, ",;("); i >= 0 {
			end = i
		}
		text = sentence + ": " + strings.ReplaceAll(command[:end], " ", wrap.NoBreakSpace) + command[end:]
	}
	return lead + strings.ReplaceAll(wrap.Text(text, width, indent), wrap.NoBreakSpace, " ")
}

// maxCommandIndent is the deepest indentation at which a command without a prompt is recognized. The sections of a
// problem are indented further. They mark their commands, and their prose can start with the name of a program.
const maxCommandIndent = 8

// isCommand reports whether the line is a command to type.
func isCommand(line string) bool {
	word, _, _ := strings.Cut(line, " ")
	return slices.Contains([]string{"talosctl", "vipctl", "kubectl", "ip"}, word)
}
