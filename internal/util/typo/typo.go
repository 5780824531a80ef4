// Package typo finds the word that was probably meant.
package typo

import "strings"

// Hint suggests the closest known word, or lists all known words.
func Hint(word string, known []string) string {
	if near := Meant(word, known); near != "" {
		return "did you mean " + near + "?"
	}
	return "expected one of " + strings.Join(known, ", ")
}

// Meant returns the known word that differs by one letter, or by two in a word of more than four; "" if there is
// none. Words with different numbers mean different things: cp-9 is not a misspelled cp-1.
func Meant(word string, known []string) (near string) {
	least := 2
	if len(word) > 4 {
		least = 3
	}
	for _, k := range known {
		d := distance(strings.ToLower(word), strings.ToLower(k))
		if d < least && d < len(word) && digits(word) == digits(k) {
			near, least = k, d
		}
	}
	return near
}

func digits(word string) string {
	return strings.Map(func(r rune) rune {
		if r < '0' || r > '9' {
			return -1
		}
		return r
	}, word)
}

// distance counts the letters to insert, remove or change to turn one word into the other (the Levenshtein distance).
func distance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			changed := diagonal
			if a[i] != b[j] {
				changed++
			}
			diagonal = row[j+1]
			row[j+1] = min(changed, row[j]+1, diagonal+1)
		}
	}
	return row[len(b)]
}
