package commands

import (
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/wrap"
)

// These patterns match the Markdown elements and the commands in the documentation of checks.
var (
	markdownCode     = regexp.MustCompile("`([^`]+)`")
	markdownLink     = regexp.MustCompile(`\[([^\]]+)\]\(([^)]+)\)`)
	markdownEmphasis = regexp.MustCompile(`\*([^*]+)\*`)
	markdownListItem = regexp.MustCompile(`\n(-|[0-9]+\.) `)
	markdownLabel    = regexp.MustCompile(` (\*[A-Z][a-z ]+:\*)`)
	commandPrefix    = regexp.MustCompile(`^(talosctl|vipctl|kubectl|ip) `)
)

const manualURL = "https://github.com/vipctl/vipctl/blob/main/docs/"

// noBreak replaces the spaces in a command during line wrapping. U+2800 is printable but is not classified as
// white space.
const noBreak = "\u2800"

// writeMarkdownAsText prints Markdown as plain text. On a terminal, it wraps everything but commands.
func writeMarkdownAsText(out io.Writer, width int, markdown string) error {
	var all []string
	for i, block := range strings.Split(markdown, "\n\n") {
		if i > 0 {
			all = append(all, "")
		}
		lines := strings.Split(block, "\n")
		switch {
		case strings.HasPrefix(block, "```"):
			for _, line := range lines[1 : len(lines)-1] {
				if commandPrefix.MatchString(line) {
					line = "$ " + line
				}
				all = append(all, "  "+strings.ReplaceAll(line, " ", noBreak))
			}
		case strings.HasPrefix(block, "|"): // a table with two columns
			for _, row := range lines[2:] {
				all = append(all, "- "+stripMarkdown(strings.Replace(strings.Trim(row, "| "), " | ", ": ", 1)))
			}
		default:
			prose := strings.ReplaceAll(markdownListItem.ReplaceAllString(block, "\r$1 "), "\n", " ")
			prose = markdownLabel.ReplaceAllString(prose, "\r$1")
			for line := range strings.SplitSeq(prose, "\r") {
				all = append(all, stripMarkdown(text.OneLine(line)))
			}
		}
	}
	for i, line := range all {
		if !strings.HasPrefix(line, "  $"+noBreak) {
			all[i] = wrapWithHangingIndent(line, width)
		}
	}
	_, err := fmt.Fprintln(out, strings.ReplaceAll(strings.Join(all, "\n"), noBreak, " "))
	return err
}

// wrapWithHangingIndent wraps a line to width. Continuation lines are indented if the line starts with a list marker or a
// label.
func wrapWithHangingIndent(line string, width int) string {
	lead := linePrefix.FindString(line)
	indent := len(lead)
	if lead == "" && labelPrefix.MatchString(line) {
		indent = 2
	}
	return lead + wrap.Text(line[len(lead):], width, indent)
}

var (
	linePrefix  = regexp.MustCompile(`^(- |[0-9]+\. )`)
	labelPrefix = regexp.MustCompile(`^[A-Z][a-z ]+: `)
)

// stripMarkdown removes inline code, link and emphasis markup from prose. The URLs of other pages are kept.
func stripMarkdown(prose string) string {
	prose = markdownCode.ReplaceAllStringFunc(prose, func(code string) string {
		code = text.OneLine(strings.Trim(code, "`"))
		if commandPrefix.MatchString(code) {
			code = strings.ReplaceAll(code, " ", noBreak)
		}
		return strings.ReplaceAll(code, "*", "\x00")
	})
	prose = markdownLink.ReplaceAllStringFunc(prose, func(link string) string {
		parts := markdownLink.FindStringSubmatch(link)
		switch isNumber := strings.HasPrefix(parts[1], "#"); {
		case strings.HasPrefix(parts[2], "#"): // another check
			return parts[1]
		case !strings.HasPrefix(parts[2], "https:"):
			return parts[1] + " (" + manualURL + parts[2] + ")"
		case isNumber:
			return parts[2]
		default:
			return parts[1] + ", " + parts[2]
		}
	})
	return strings.ReplaceAll(markdownEmphasis.ReplaceAllString(prose, "$1"), "\x00", "*")
}
