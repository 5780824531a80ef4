// Package gitignore reports which files a repository ignores.
package gitignore

import (
	"path"
	"slices"
	"strings"
)

// Ignored reports whether a .gitignore in the directory of a file, or above it, lists the file. read reads a file by
// its path.
func Ignored(name string, read func(path string) ([]byte, error)) bool {
	const highest = 10 // directories to look in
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
	return matchParts(strings.Split(strings.TrimPrefix(pattern, "/"), "/"), strings.Split(name, "/"))
}

func matchParts(patterns, names []string) bool {
	switch {
	case len(patterns) == 0:
		return true
	case len(names) == 0:
		return false
	case patterns[0] == "**" && matchParts(patterns[1:], names):
		return true
	case patterns[0] == "**":
		return matchParts(patterns, names[1:])
	}
	isMatch, _ := path.Match(patterns[0], names[0])
	return isMatch && matchParts(patterns[1:], names[1:])
}
