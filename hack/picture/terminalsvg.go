//go:build linux

package main

import (
	"bytes"
	"fmt"
	"html"
	"strings"
)

// Sizes in pixels. In most terminal fonts the width of a character is 0.6 times its height.
const (
	fontSize       = 14
	rowHeight      = 18
	margin         = 14
	titleBarHeight = 32
	terminalWidth  = columns*fontSize*6/10 + 2*margin
)

// terminalHeader is the format string for the start of the image. It uses GitHub's code colors for light and dark
// mode.
const terminalHeader = `<svg xmlns="http://www.w3.org/2000/svg" width="%[1]d" height="%[2]d" viewBox="0 0 %[1]d %[2]d" role="img" xml:space="preserve">
<title>%[3]s</title>
<style>
rect, path { fill: #f6f8fa; stroke: #d1d9e0 }
text { fill: #1f2328; font: %[4]dpx ui-monospace, SFMono-Regular, Menlo, Consolas, "DejaVu Sans Mono", monospace; white-space: pre }
.bold { font-weight: bold }
.red { fill: #cf222e } .green { fill: #1a7f37 } .yellow { fill: #9a6700 } .dim { fill: #59636e }
@media (prefers-color-scheme: dark) {
rect, path { fill: #151b23; stroke: #3d444d }
text { fill: #f0f6fc }
.red { fill: #ff7b72 } .green { fill: #3fb950 } .yellow { fill: #d29922 } .dim { fill: #9198a1 }
}
</style>
<rect x="0.5" y="0.5" width="%[5]d" height="%[6]d" rx="6"/>
<path d="M0.5 %[7]d.5H%[5]d.5"/>
<text class="bold" x="%[8]d" y="21">%[3]s</text>
`

// renderTerminal returns an SVG image of the rows. It uses text elements rather than shapes, so that the content
// can be searched, copied and read by screen readers.
func renderTerminal(title string, rows [][]cell) []byte {
	height := titleBarHeight + len(rows)*rowHeight + 2*margin
	var b bytes.Buffer
	fmt.Fprintf(&b, terminalHeader, terminalWidth, height, html.EscapeString(title), fontSize,
		terminalWidth-1, height-1, titleBarHeight, margin)
	for i, row := range rows {
		if len(row) > 0 {
			fmt.Fprintf(&b, "<text x=\"%d\" y=\"%d\">%s</text>\n", margin, titleBarHeight+margin+i*rowHeight+fontSize-1, renderRow(row))
		}
	}
	b.WriteString("</svg>\n")
	return b.Bytes()
}

// renderRow returns the escaped text of a row, with a tspan around each styled run.
func renderRow(row []cell) string {
	var b strings.Builder
	for len(row) > 0 {
		class, text := row[0].class, ""
		for len(row) > 0 && row[0].class == class {
			text += string(row[0].char)
			row = row[1:]
		}
		if text = html.EscapeString(text); class != "" {
			text = fmt.Sprintf(`<tspan class="%s">%s</tspan>`, class, text)
		}
		b.WriteString(text)
	}
	return b.String()
}
