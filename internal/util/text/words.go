// Package text formats lists, numbers and durations for people, and makes text from other sources safe to
// print.
package text

import (
	"slices"
	"strconv"
	"strings"
)

// Add appends the words that are not in the list yet.
func Add(words []string, more ...string) []string {
	for _, word := range more {
		if !slices.Contains(words, word) {
			words = append(words, word)
		}
	}
	return words
}

// List joins words: a, b and c.
func List(words []string) string { return join(words, " and ") }

// Any joins alternatives: a, b or c.
func Any(words []string) string { return join(words, " or ") }

func join(words []string, before string) string {
	if len(words) < 2 {
		return strings.Join(words, "")
	}
	last := len(words) - 1
	return strings.Join(words[:last], ", ") + before + words[last]
}

// Verb returns one for a single name, and many for more.
func Verb(names []string, one, many string) string {
	if len(names) == 1 {
		return one
	}
	return many
}

// Count returns a number with its noun: "1 node is", "3 nodes are". one and many are the singular and the
// plural, with a verb if needed.
func Count(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return strconv.Itoa(n) + " " + many
}

// Short cuts a text that is longer than most bytes.
func Short(s string, most int) string {
	if len(s) <= most {
		return s
	}
	return strings.ToValidUTF8(s[:most], "") + "..."
}

// OneLine replaces all white space by single spaces, and trims the text.
func OneLine(s string) string { return strings.Join(strings.Fields(s), " ") }
