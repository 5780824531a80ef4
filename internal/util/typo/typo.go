// Package typo suggests corrections for misspelled words.
package typo

import (
	"strings"

	"github.com/agnivade/levenshtein"
)

// Hint suggests similar known words, or lists all known words.
func Hint(word string, known []string) string {
	if similar := Similar(word, known); len(similar) > 0 {
		return "did you mean " + strings.Join(similar, " or ") + "?"
	}
	return "expected one of " + strings.Join(known, ", ")
}

// Similar returns the closest known word, or else the known words in which a hyphenated part starts with word.
func Similar(word string, known []string) (similar []string) {
	if near := Closest(word, known); near != "" {
		return []string{near}
	}
	for _, k := range known {
		if len(word) > 2 && strings.Contains("-"+k, "-"+strings.ToLower(word)) {
			similar = append(similar, k)
		}
	}
	return similar
}

// Closest returns the known word that is closest to word, or "" if none is close. The maximum edit distance is
// one, or two for a word of more than four letters. Words with different digits never match: cp-9 is not a
// misspelling of cp-1.
func Closest(word string, known []string) (near string) {
	limit := 2
	if len(word) > 4 {
		limit = 3
	}
	for _, k := range known {
		d := levenshtein.ComputeDistance(strings.ToLower(word), strings.ToLower(k))
		if d < limit && d < len(word) && extractDigits(word) == extractDigits(k) {
			near, limit = k, d
		}
	}
	return near
}

func extractDigits(word string) string {
	return strings.Map(func(r rune) rune {
		if r < '0' || r > '9' {
			return -1
		}
		return r
	}, word)
}
