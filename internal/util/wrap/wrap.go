// Package wrap breaks text into lines that fit a terminal. It is separate from package text so that the agent does not
// link the wrapping library.
package wrap

import (
	"strings"

	"github.com/mitchellh/go-wordwrap"
)

// NoBreakSpace joins two words that must stay on one line.
const NoBreakSpace = "\u00a0"

// minColumns is the narrowest column of text. Overflowing a narrower terminal is more readable than one word per line.
const minColumns = 20

// Text wraps text between words to fit width columns, and indents all lines but the first by indent spaces. The first
// line leaves the same room for the caller's prefix. Words are never split. A width of zero or less disables wrapping.
func Text(text string, width, indent int) string {
	if width <= 0 {
		return text
	}
	wrapped := wordwrap.WrapString(text, uint(max(width-indent, minColumns)))
	return strings.ReplaceAll(wrapped, "\n", "\n"+strings.Repeat(" ", indent))
}

// Lines is like Text, but returns the individual lines.
func Lines(text string, width, indent int) []string {
	return strings.Split(Text(text, width, indent), "\n")
}
