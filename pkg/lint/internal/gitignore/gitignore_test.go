package gitignore

import (
	"io/fs"
	"testing"
)

func TestIsIgnored(t *testing.T) {
	for _, tt := range []struct {
		folder, lines string
		want          bool // of a/b/c.yaml
	}{
		{"a", "c.yaml\n", true},
		{"a/b", "*.yaml\r\n", true},
		{".", "a/*/c.yaml\n", true},
		{".", "b/c.yaml\n", false},
		{".", "**/b/c.yaml\n", true},
		{".", "b/\n", true},
		{"a", "/c.yaml\n", false},
		{"a", "*.yaml\n!c.yaml\n", false},
		{"a", "# c.yaml\n\n", false},
		{"x", "c.yaml\n", false},
		{".", "a/**/c.yaml\n", true},
		{".", "a/**/b/c.yaml\n", true},
		{".", "a/**\n", true},
		{".", "a/**/a/c.yaml\n", false},
		{".", "a/b/c.yaml/**\n", false},
		{".", "*.{yaml,yml}\n", false},
		{".", "[!d].yaml\n", true},
		{".", "[!c].yaml\n", false},
		{".", "[c.yaml\n", false},
	} {
		got := IsIgnored("a/b/c.yaml", func(path string) ([]byte, error) {
			if path == tt.folder+"/.gitignore" || "./"+path == tt.folder+"/.gitignore" {
				return []byte(tt.lines), nil
			}
			return nil, fs.ErrNotExist
		})
		if got != tt.want {
			t.Errorf("with %q in %s, a/b/c.yaml is ignored: %t; want %t", tt.lines, tt.folder, got, tt.want)
		}
	}
}

func TestNearestFileDecides(t *testing.T) {
	files := map[string]string{".gitignore": "*.yaml\n", "a/.gitignore": "!c.yaml\n"}
	read := func(path string) ([]byte, error) { return []byte(files[path]), nil }
	for name, want := range map[string]bool{"a/c.yaml": false, "a/d.yaml": true, "c.yaml": true} {
		if got := IsIgnored(name, read); got != want {
			t.Errorf("%s is ignored: %t; want %t", name, got, want)
		}
	}
}
