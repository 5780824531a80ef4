//go:build linux

package main

import (
	"fmt"
	"html"
	"strings"
)

// Sizes in pixels. In most terminal fonts the width of a character is 0.6 times its height.
const (
	fontSize       = 14
	rowHeight      = 18
	margin         = 14
	titleBarHeight = 32 // height of the title bar
	width          = columns*fontSize*6/10 + 2*margin
)

// svgHeader is the format string for the start of the image. It uses GitHub's code colors for light and dark
// mode.
const svgHeader = `<svg xmlns="http://www.w3.org/2000/svg" width="%[1]d" height="%[2]d" viewBox="0 0 %[1]d %[2]d" role="img" xml:space="preserve">
<title>%[3]s</title>
<style>
rect, path { fill: #f6f8fa; stroke: #d1d9e0 }
text { fill: #1f2328; font: %[4]dpx ui-monospace, SFMono-Regular, Menlo, Consolas, "DejaVu Sans Mono", monospace; white-space: pre }
.title { font-weight: bold }
.c31 { fill: #cf222e } .c32 { fill: #1a7f37 } .c33 { fill: #9a6700 }
@media (prefers-color-scheme: dark) {
rect, path { fill: #151b23; stroke: #3d444d }
text { fill: #f0f6fc }
.c31 { fill: #ff7b72 } .c32 { fill: #3fb950 } .c33 { fill: #d29922 }
}
</style>
<rect x="0.5" y="0.5" width="%[5]d" height="%[6]d" rx="6"/>
<path d="M0.5 %[7]d.5H%[5]d.5"/>
<text class="title" x="%[8]d" y="21">%[3]s</text>
`

// renderSVG returns an SVG image of the rows. It uses text elements rather than shapes, so that the content
// can be searched, copied and read by screen readers.
func renderSVG(title string, rows [][]cell) string {
	height := titleBarHeight + len(rows)*rowHeight + 2*margin
	var b strings.Builder
	fmt.Fprintf(&b, svgHeader, width, height, html.EscapeString(title), fontSize, width-1, height-1, titleBarHeight, margin)
	for i, row := range rows {
		if len(row) > 0 {
			fmt.Fprintf(&b, "<text x=\"%d\" y=\"%d\">%s</text>\n", margin, titleBarHeight+margin+i*rowHeight+fontSize-1, renderRow(row))
		}
	}
	b.WriteString("</svg>\n")
	return b.String()
}

// renderRow returns the escaped text of a row, with a tspan around each colored run.
func renderRow(row []cell) string {
	var b strings.Builder
	for len(row) > 0 {
		color, text := row[0].color, ""
		for len(row) > 0 && row[0].color == color {
			text += string(row[0].char)
			row = row[1:]
		}
		if text = html.EscapeString(text); color != "" {
			text = fmt.Sprintf(`<tspan class="c%s">%s</tspan>`, color, text)
		}
		b.WriteString(text)
	}
	return b.String()
}
