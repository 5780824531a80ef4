package text

import (
	"regexp"
	"strings"
)

// quoted matches the first value that a library quotes from a file, and all that follows: a YAML tag, or
// text in quotation marks. The first alternative allows a character of YAML's own syntax, as in "expected
// ',' or '}'".
var quoted = regexp.MustCompile("(?s)'[],:?}-]'|[!`'\"].*")

// WithoutValues cuts a library's message before the first value that it quotes from a file, which may be a
// secret.
func WithoutValues(said string) string {
	said = quoted.ReplaceAllStringFunc(said, func(match string) string {
		if len(match) == len("','") && match[0] == match[2] {
			return match
		}
		return ""
	})
	return strings.TrimRight(said, " :")
}
