// Package gitignore reports which files a repository ignores.
package gitignore

import (
	"path"
	"slices"
	"strings"

	"github.com/bmatcuk/doublestar/v4"
)

// IsIgnored reports whether a .gitignore file in the named file's directory or in a parent directory matches
// the file. It calls read to load each .gitignore file.
func IsIgnored(name string, read func(path string) ([]byte, error)) bool {
	const highest = 10 // maximum number of directories to search
	folder := path.Dir(name)
	for rest := path.Base(name); strings.Count(rest, "/") < highest; {
		lines, _ := read(path.Join(folder, ".gitignore"))
		for _, line := range slices.Backward(strings.Split(string(lines), "\n")) { // the last match in the nearest file decides
			pattern, isException := strings.CutPrefix(strings.TrimSpace(line), "!")
			if matches(pattern, rest) {
				return !isException
			}
		}
		above := path.Join(folder, "..")
		if above == folder {
			break
		}
		rest, folder = path.Join(path.Base(folder), rest), above
	}
	return false
}

// matches reports whether a pattern matches a file, or a directory that contains it. name is relative to the .gitignore.
func matches(pattern, name string) bool {
	pattern = strings.TrimSuffix(pattern, "/")
	if pattern == "" {
		return false
	}
	if !strings.Contains(pattern, "/") {
		pattern = "**/" + pattern
	}
	if strings.HasSuffix(pattern, "/**") { // matches the contents of a directory, but not a file of that name
		pattern += "/*"
	}
	pattern = escapeBraces.Replace(strings.TrimPrefix(pattern, "/"))
	return doublestar.MatchUnvalidated(pattern, name) || doublestar.MatchUnvalidated(pattern+"/**/*", name)
}

// escapeBraces disables the {a,b} alternatives of doublestar, which Git does not have. Existing escapes are kept.
var escapeBraces = strings.NewReplacer(`\\`, `\\`, `\{`, `\{`, `\}`, `\}`, `{`, `\{`, `}`, `\}`)
