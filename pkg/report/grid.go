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

// Style controls the appearance of tables. The zero value is plain text.
type Style struct {
	// Color enables colored verdicts. The output is equally informative without color.
	Color bool
	// Width is the terminal width in columns. Zero disables wrapping.
	Width int
}

// Grid is a table before layout. If Header is empty, the rows are name-value pairs. On a terminal, the cells
// of the last column are wrapped.
type Grid struct {
	Title   string // optional line above the table
	Header  []string
	Rows    [][]string
	Footer  []string   // lines below the table
	Drawing [][]stroke // preformatted lines, which are never wrapped
}

// newGrid returns a table with the given columns and no rows.
func newGrid(header ...string) Grid { return Grid{Header: header} }

func (g *Grid) addRow(cells ...string) { g.Rows = append(g.Rows, cells) }

func (g *Grid) addFooter(lines ...string) { g.Footer = append(g.Footer, lines...) }

func (g Grid) isEmpty() bool { return g.Title == "" && len(g.Rows)+len(g.Footer)+len(g.Drawing) == 0 }

// A single long cell widens every row, so a damaged record could exhaust the memory. A table is refused if it exceeds
// both limits, which are in bytes. The number of ordinary rows is not limited.
const (
	maxTableSize = 64 << 20
	maxRowWidth  = 4 << 10
)

// paddedWidth estimates the size of a row in bytes once each cell is padded to the width of its column.
func (g Grid) paddedWidth() (size int64) {
	var widths []int
	for _, row := range g.Rows {
		for c, cell := range row {
			if c == len(widths) {
				widths = append(widths, 0)
			}
			widths[c] = max(widths[c], len(cell))
		}
	}
	for _, width := range widths {
		size += int64(width)
	}
	return size
}

// withoutColumns returns a copy of g without the named columns.
func (g Grid) withoutColumns(names ...string) Grid {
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
		g.addRow(keep(row)...)
	}
	g.Header = keep(g.Header)
	return g
}

// withoutColumnIfEmpty returns g without the named column if no row has a value in that column.
func (g Grid) withoutColumnIfEmpty(name string) Grid {
	column := slices.Index(g.Header, name)
	for _, row := range g.Rows {
		if row[column] != "" {
			return g
		}
	}
	return g.withoutColumns(name)
}

// stroke is a segment of a preformatted line. An empty Hue means no color.
type stroke struct {
	Text string
	Hue  lipgloss.Color
}

// WriteGrids prints the grids, separated by blank lines.
func (s Style) WriteGrids(w io.Writer, grids []Grid) error {
	var out bytes.Buffer
	for _, g := range slices.DeleteFunc(slices.Clone(grids), Grid.isEmpty) {
		if out.Len() > 0 {
			out.WriteByte('\n')
		}
		if g.Title != "" {
			fmt.Fprintln(&out, s.renderLine(g.Title))
		}
		if err := s.writeTable(&out, g); err != nil {
			return err
		}
		for _, line := range g.Drawing {
			var drawn strings.Builder
			for _, part := range line {
				drawn.WriteString(s.colorize(part.Hue, text.Printable(part.Text)))
			}
			fmt.Fprintln(&out, strings.TrimRight(drawn.String(), " "))
		}
		for _, line := range g.Footer {
			fmt.Fprintln(&out, s.renderLine(line))
		}
	}
	_, err := w.Write(out.Bytes())
	return err
}

// writeTable aligns the header and rows in columns that are two spaces apart, without trailing spaces.
func (s Style) writeTable(out io.Writer, g Grid) error {
	if len(g.Rows) == 0 {
		return nil
	}
	if width := g.paddedWidth(); width > maxRowWidth && width*int64(len(g.Rows)) > maxTableSize {
		return fmt.Errorf("the table exceeds the limit of %d MiB. Use -o json instead", maxTableSize>>20)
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
	left := s.Width // the width that remains for the last column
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
				cells[c] = s.colorVerdict(cells[c])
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
		line = strings.ReplaceAll(line, " \x1b[0m", " ") // tablewriter resets the color a second time after the padding
		fmt.Fprintln(out, strings.TrimRight(line, " \n"))
	}
	return nil
}

// verdictColors maps the words that are highlighted at the start of a cell to ANSI colors.
var verdictColors = map[string]lipgloss.Color{
	"ok": "2", "pass": "2", "healthy": "2",
	"warn": "3", "unknown": "3", "skip": "3", "degraded": "3", "disputed": "3", "inconclusive": "3", "interrupted": "3", "refused": "3",
	"FAIL": "1", "DOWN": "1", "fail": "1", "noQuorum": "1", "unhealthy": "1", "notWhole": "1", "splitBrain": "1", "objectiveMissed": "1",
	"OK": "2", "PASS": "2", "Healthy": "2",
	passWithNewProblems: "3", passWithFollowUp: "3",
	"WARN": "3", "UNKNOWN": "3", "SKIP": "3", "Degraded": "3", "Disputed": "3", "Unknown": "3",
	"Down": "1", "Split": "1", "Unhealthy": "1", "Unreachable": "1", "No quorum": "1",
}

// colorVerdict colors the cell if it is a verdict, or else its first word if that word is a verdict.
func (s Style) colorVerdict(cell string) string {
	word, _, _ := strings.Cut(cell, " ")
	if _, isVerdict := verdictColors[cell]; isVerdict {
		word = cell
	}
	return s.colorize(verdictColors[strings.TrimSuffix(word, ":")], word) + cell[len(word):]
}

// colorize renders text in a color of the terminal's ANSI palette.
func (s Style) colorize(hue lipgloss.Color, text string) string {
	if !s.Color || hue == "" {
		return text
	}
	brush := lipgloss.NewRenderer(io.Discard)
	brush.SetColorProfile(termenv.ANSI)
	return brush.NewStyle().Foreground(hue).Render(text)
}

// renderLine renders a title or footer line, and colors a leading severity.
func (s Style) renderLine(line string) string {
	line = wrapSentence(text.Printable(line), s.Width)
	if severityLabel().MatchString(line) {
		return s.colorVerdict(line)
	}
	return line
}

// renderWithPrefix renders a message after a prefix, and aligns the wrapped lines with the start of the message.
func (s Style) renderWithPrefix(prefix, message string) string {
	return prefix + wrap.Text(message, s.Width, lipgloss.Width(prefix))
}

// prompt is the shell prompt that marks a line as a command that the user can paste.
const prompt = "$ "

// A label is a severity at the start of a line, or an indented word such as "Impact", followed by two or more spaces.
var (
	severityLabel = text.LazyRegexp(`^(FAIL|WARN|NOTE)  `)
	indentedLabel = text.LazyRegexp(`^ +\S+  +`)
)

// quotedCommand matches a vipctl command with flags in a sentence.
var quotedCommand = text.LazyRegexp(`"vipctl [a-z -]+ --(\\'|'[^']*'|[^"'])+"`)

// commandEnd matches the punctuation at which a sentence continues after a command.
var commandEnd = text.LazyRegexp(`[,;] |\(`)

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
	isQuoted := strings.Contains(sentence, `"`) && strings.Contains(command, `"`) // such as a command in a log line
	if found && !isQuoted {                                                       // keep the command on one line
		end := len(command)
		if at := commandEnd().FindStringIndex(command); at != nil {
			end = at[0]
		}
		text = sentence + ": " + strings.ReplaceAll(command[:end], " ", wrap.NoBreakSpace) + command[end:]
	}
	text = quotedCommand().ReplaceAllStringFunc(text, func(hint string) string { return strings.ReplaceAll(hint, " ", wrap.NoBreakSpace) })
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
