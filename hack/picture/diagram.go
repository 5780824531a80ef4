//go:build linux

package main

import (
	"bytes"
	"fmt"
	"html"
	"slices"
	"strings"
	"time"
)

// Sizes in pixels.
const (
	diagramWidth = 830 // the width of a Markdown page on GitHub
	panelHeight  = 306
	labelLeft    = 20
	plotLeft     = 112
	plotRight    = diagramWidth - 20
	barHeight    = 24
	laneHeight   = 29
	leaseHeight  = 48
	padding      = 8
	charWidth    = 7 // an upper estimate for the average character of a label
)

const tickInterval = 15 * time.Second

// diagramHeader is the format string for the start of the image. The background is opaque, for GitHub's dark theme.
const diagramHeader = `<svg xmlns="http://www.w3.org/2000/svg" width="%[1]d" height="%[2]d" viewBox="0 0 %[1]d %[2]d" role="img">
<title>%[3]s</title>
<desc>%[4]s</desc>
<style>
text { fill: #1f2328; font: 13px -apple-system, "Segoe UI", Helvetica, Arial, sans-serif }
.heading { font-size: 18px; font-weight: bold } .summary { font-size: 14px } .dim { fill: #59636e } .bold { font-weight: bold }
.middle { text-anchor: middle }
rect.owner { fill: #0969da } rect.waiting { fill: #ddf4ff } rect.absent { fill: #e6eaef }
rect.up { fill: #aceebb } rect.down { fill: #cf222e } text.owner, text.down { fill: #fff; font-weight: bold }
.lease { fill: #fff1c2; stroke: #9a6700; stroke-width: 1.5; stroke-linejoin: round } circle { fill: #9a6700 }
.axis { stroke: #818b98 } .fault { stroke: #1f2328; stroke-dasharray: 3 3 }
</style>
<rect width="%[1]d" height="%[2]d" rx="6" fill="#fff"/>
`

// barStyle is the appearance of a bar. The bar shows the first label that fits.
type barStyle struct {
	class  string
	labels []string
}

var roleStyles = map[role]barStyle{
	owner:       {class: "owner", labels: []string{"owns the VIP", "VIP"}},
	nextInLine:  {class: "waiting", labels: []string{"candidate, next in line", "next in line", "next"}},
	laterInLine: {class: "waiting", labels: []string{"candidate, last in line", "last in line", "last"}},
	rebooting:   {class: "absent", labels: []string{"rebooting", "boot"}},
	poweredOff:  {class: "absent", labels: []string{"powered off, but still elected", "powered off"}},
	booting:     {class: "absent", labels: []string{"booting", "boot"}},
}

// panel is a failover with its captions.
type panel struct {
	failover
	heading, summary, fault string
}

// renderDiagram returns an SVG image of the panels. All panels have the same time scale, so that their downtimes compare.
func renderDiagram(title string, panels []panel) []byte {
	var description []string
	for _, p := range panels {
		description = append(description, p.heading+". "+p.summary)
	}
	var c canvas
	fmt.Fprintf(&c, diagramHeader, diagramWidth, len(panels)*panelHeight+padding,
		html.EscapeString(title), html.EscapeString(strings.Join(description, " ")))
	for i, p := range panels {
		c.drawPanel(p, i*panelHeight)
	}
	c.WriteString("</svg>\n")
	return c.Bytes()
}

// canvas collects SVG elements.
type canvas struct{ bytes.Buffer }

// xOf returns the horizontal position of a time relative to the fault.
func xOf(t time.Duration) float64 {
	return plotLeft + (plotRight-plotLeft)*float64(t-windowStart)/float64(windowEnd-windowStart)
}

func (c *canvas) drawPanel(p panel, top int) {
	c.drawText("heading", labelLeft, top+32, p.heading)
	c.drawText("summary", labelLeft, top+54, p.summary)
	c.drawText("middle bold", xOf(0), top+80, p.fault)
	lanesTop := top + 90
	y := lanesTop
	for _, l := range p.lanes {
		c.drawText("", labelLeft, baseline(y), l.node)
		for _, s := range l.spans {
			c.drawBar(roleStyles[s.role], s.from, s.to, y)
		}
		y += laneHeight
	}
	y += padding
	c.drawLease(p.failover, y)
	y += leaseHeight + padding
	axis := y + laneHeight
	c.drawLine("fault", xOf(0), lanesTop-5, xOf(0), y)
	c.drawDowntime(p.failover, y)
	c.drawAxis(axis)
}

// drawLease plots the time that the old owner's lease has left.
func (c *canvas) drawLease(f failover, top int) {
	bottom := top + leaseHeight
	point := func(t, renewal time.Duration) string {
		left := max(0, leaseTTL-(t-renewal))
		return fmt.Sprintf(" %.1f,%.1f", xOf(t), float64(bottom)-leaseHeight*float64(left)/float64(leaseTTL))
	}
	points := fmt.Sprintf("%d,%d", plotLeft, bottom)
	ends := append(slices.Clone(f.renewals[1:]), f.leaseEnd)
	for i, renewal := range f.renewals {
		if ends[i] > windowStart {
			points += point(max(renewal, windowStart), renewal) + point(ends[i], renewal)
		}
	}
	fmt.Fprintf(c, "<polygon class=\"lease\" points=\"%s %.1f,%d\"/>\n", points, xOf(f.leaseEnd), bottom)
	for _, renewal := range f.renewals {
		if renewal >= windowStart {
			fmt.Fprintf(c, "<circle cx=\"%.1f\" cy=\"%d\" r=\"3.5\"/>\n", xOf(renewal), top)
		}
	}

	c.drawText("", labelLeft, top+20, "Time left on")
	c.drawText("", labelLeft, top+36, f.oldOwner+"'s lease")
	c.drawText("", plotLeft+padding, bottom-padding, "renewed to 60s every 20s")
	if !f.hasExpired {
		c.drawText("bold", xOf(f.leaseEnd)+padding, bottom-padding, f.oldOwner+" resigns and revokes its lease")
		return
	}
	c.drawText("", xOf(0)+padding, bottom-padding, "no more renewals")
	c.drawText("middle bold", xOf(f.leaseEnd), top+20, "the lease expires")
	c.drawLine("axis", xOf(f.leaseEnd), top+26, xOf(f.leaseEnd), bottom)
}

func (c *canvas) drawDowntime(f failover, top int) {
	down := "down for " + f.downtime()
	c.drawText("bold", labelLeft, baseline(top), "VIP")
	c.drawBar(barStyle{class: "up", labels: []string{"up"}}, windowStart, f.downFrom, top)
	after := "up"
	if f.downTo-f.downFrom < time.Second { // the bar is too narrow for a label
		after = "up again after " + f.downtime()
	}
	c.drawBar(barStyle{class: "up", labels: []string{after}}, f.downTo, windowEnd, top)
	const narrowest = 500 * time.Millisecond // keeps the bar visible
	c.drawBar(barStyle{class: "down", labels: []string{down}}, f.downFrom, max(f.downTo, f.downFrom+narrowest), top)
}

func (c *canvas) drawAxis(y int) {
	c.drawLine("axis", plotLeft, y, plotRight, y)
	for t := windowStart; t <= windowEnd; t += tickInterval {
		c.drawLine("axis", xOf(t), y, xOf(t), y+4)
		c.drawText("middle dim", xOf(t), y+18, fmt.Sprintf("%.0fs", t.Seconds()))
	}
}

// drawBar leaves a gap of one pixel to the next bar. It omits a bar that is no wider than the gap.
func (c *canvas) drawBar(style barStyle, from, to time.Duration, top int) {
	width := xOf(to) - xOf(from) - 1
	if width <= 0 || style.class == "" {
		return
	}
	fmt.Fprintf(c, "<rect class=\"%s\" x=\"%.1f\" y=\"%d\" width=\"%.1f\" height=\"%d\"/>\n", style.class, xOf(from), top, width, barHeight)
	for _, label := range style.labels {
		if float64(len(label)*charWidth+padding) <= width {
			c.drawText(style.class, xOf(from)+padding, baseline(top), label)
			return
		}
	}
}

// baseline returns the vertical position of the text in a bar.
func baseline(barTop int) int { return barTop + 17 }

func (c *canvas) drawText(class string, x float64, y int, text string) {
	fmt.Fprintf(c, "<text class=\"%s\" x=\"%.1f\" y=\"%d\">%s</text>\n", class, x, y, html.EscapeString(text))
}

func (c *canvas) drawLine(class string, x1 float64, y1 int, x2 float64, y2 int) {
	fmt.Fprintf(c, "<path class=\"%s\" d=\"M%.1f %dL%.1f %d\"/>\n", class, x1, y1, x2, y2)
}
