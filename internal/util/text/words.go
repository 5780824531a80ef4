// Package text formats lists, numbers and durations for people, and makes text from other sources safe to
// print.
package text

import (
	"slices"
	"strconv"
	"strings"
)

// AppendUnique appends each word that is not already in the list.
func AppendUnique(words []string, more ...string) []string {
	const fewWords = 4 // searching for a few words is faster than building a set
	if len(more) <= fewWords {
		for _, word := range more {
			if !slices.Contains(words, word) {
				words = append(words, word)
			}
		}
		return words
	}
	isListed := SetOf(words)
	for _, word := range more {
		if !isListed[word] {
			isListed[word] = true
			words = append(words, word)
		}
	}
	return words
}

// Without returns a copy of words that omits the excluded words.
func Without(words []string, excluded ...string) []string {
	return slices.DeleteFunc(slices.Clone(words), func(word string) bool { return slices.Contains(excluded, word) })
}

// SetOf returns a set that contains the words.
func SetOf(words []string) map[string]bool {
	set := make(map[string]bool, len(words))
	for _, word := range words {
		set[word] = true
	}
	return set
}

// List joins words in the form "a, b and c".
func List(words []string) string { return join(words, " and ") }

// ListAlternatives joins alternatives in the form "a, b or c".
func ListAlternatives(words []string) string { return join(words, " or ") }

func join(words []string, before string) string {
	if len(words) < 2 {
		return strings.Join(words, "")
	}
	last := len(words) - 1
	return strings.Join(words[:last], ", ") + before + words[last]
}

// SingularOrPlural returns the singular form if there is exactly one name, and the plural form otherwise.
func SingularOrPlural(names []string, singular, plural string) string {
	if len(names) == 1 {
		return singular
	}
	return plural
}

// Count returns a number followed by the singular or plural form, such as "1 node is" or "3 nodes are".
func Count(n int, singular, plural string) string {
	if n == 1 {
		return "1 " + singular
	}
	return strconv.Itoa(n) + " " + plural
}

// Truncate truncates s to maxBytes and appends "..." if s is longer than that.
func Truncate(s string, maxBytes int) string {
	if len(s) <= maxBytes {
		return s
	}
	return strings.ToValidUTF8(s[:maxBytes], "") + "..."
}

// OneLine collapses each run of white space to a single space, and trims both ends.
func OneLine(s string) string { return strings.Join(strings.Fields(s), " ") }
