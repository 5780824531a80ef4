package commands

import (
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/vipctl/vipctl/internal/util/wrap"
)

// The Markdown that the documentation of checks has, besides paragraphs, lists, tables and code blocks.
var (
	markedCode  = regexp.MustCompile("`([^`]+)`")
	markedLink  = regexp.MustCompile(`\[([^\]]+)\]\(([^)]+)\)`)
	markedWord  = regexp.MustCompile(`\*([^*]+)\*`)
	markedItem  = regexp.MustCompile(`\n(-|[0-9]+\.) `)
	markedLabel = regexp.MustCompile(` (\*[A-Z][a-z ]+:\*)`)
	typed       = regexp.MustCompile(`^(talosctl|vipctl|kubectl|ip) `)
)

// noBreak stands in for the spaces of a command while lines are wrapped. It is printable, but does not count as a space.
const noBreak = "\u2800"

// writePlain prints Markdown as plain text. On a terminal, it wraps everything but commands.
func writePlain(out io.Writer, width int, markdown string) error {
	var all []string
	for i, block := range strings.Split(markdown, "\n\n") {
		if i > 0 {
			all = append(all, "")
		}
		lines := strings.Split(block, "\n")
		switch {
		case strings.HasPrefix(block, "```"):
			for _, line := range lines[1 : len(lines)-1] {
				if typed.MatchString(line) {
					line = "$ " + line
				}
				all = append(all, "  "+strings.ReplaceAll(line, " ", noBreak))
			}
		case len(lines) > 1 && strings.HasPrefix(strings.TrimLeft(lines[1], "| "), "---"):
			for j, row := range lines[2:] {
				if j > 0 {
					all = append(all, "")
				}
				all = append(all, plainRow(row)...)
			}
		default:
			text := strings.ReplaceAll(markedItem.ReplaceAllString(block, "\r$1 "), "\n", " ")
			text = markedLabel.ReplaceAllString(text, "\r$1")
			for line := range strings.SplitSeq(text, "\r") {
				all = append(all, plain(strings.Join(strings.Fields(line), " ")))
			}
		}
	}
	for i, line := range all {
		all[i] = wrapPlain(line, width)
	}
	_, err := fmt.Fprintln(out, strings.ReplaceAll(strings.Join(all, "\n"), noBreak, " "))
	return err
}

// wrapPlain wraps a line. What follows a label is indented.
func wrapPlain(line string, width int) string {
	lead := leads.FindString(line)
	indent := len(lead)
	if lead == "" && labels.MatchString(line) {
		indent = 2
	}
	return lead + wrap.Text(line[len(lead):], width, indent)
}

var (
	leads  = regexp.MustCompile(`^(- |[0-9]+\. |  Impact    |  Fix       | {12})`)
	labels = regexp.MustCompile(`^[A-Z][a-z ]+: `)
)

// plainRow renders a table row in the layout of a doctor problem: the summary, the impact, and one line for each step of the
// fix.
func plainRow(row string) (lines []string) {
	for i, cell := range strings.SplitN(row, " | ", 3) {
		label := []string{"", "  Impact    ", "  Fix       "}[i]
		for line := range strings.SplitSeq(cell, "<br>") {
			line = strings.TrimPrefix(line, "- ")
			if code := markedCode.FindStringSubmatch(line); code != nil && code[0] == line && typed.MatchString(code[1]) {
				line = "$" + noBreak + line
			}
			lines = append(lines, label+plain(line))
			label = strings.Repeat(" ", len(label))
		}
	}
	return lines
}

func plain(text string) string {
	text = markedCode.ReplaceAllStringFunc(text, func(code string) string {
		code = strings.Join(strings.Fields(strings.Trim(code, "`")), " ")
		if typed.MatchString(code) {
			code = strings.ReplaceAll(code, " ", noBreak)
		}
		return strings.ReplaceAll(code, "*", "\x00")
	})
	text = markedLink.ReplaceAllStringFunc(text, func(link string) string {
		parts := markedLink.FindStringSubmatch(link)
		switch isNumber := strings.HasPrefix(parts[1], "#"); {
		case !strings.HasPrefix(parts[2], "https:"):
			return parts[1]
		case isNumber:
			return parts[2]
		default:
			return parts[1] + ", " + parts[2]
		}
	})
	return strings.ReplaceAll(markedWord.ReplaceAllString(text, "$1"), "\x00", "*")
}
