//go:build linux

package cli

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// readRepoFile reads a file of the repository.
func readRepoFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// The README lists the guides, and docs/reference.md the other pages.
func TestEveryPageIsInAnIndex(t *testing.T) {
	pages, err := filepath.Glob("../../docs/*.md")
	if err != nil || len(pages) == 0 {
		t.Fatalf("%d pages, %v", len(pages), err)
	}
	_, guides, _ := strings.Cut(readRepoFile(t, "README.md"), "\n## Documentation\n")
	references, _, _ := strings.Cut(readRepoFile(t, "docs/reference.md"), "\n## ")
	for _, path := range pages {
		name := filepath.Base(path)
		if !strings.Contains(guides, "](docs/"+name+")") && !strings.Contains(references, "]("+name+")") {
			t.Errorf("no index links to %s", name)
		}
	}
}

// hack/check-release tests the commands of that page after a release. Elsewhere, they would fail unnoticed.
func TestOnlyTheReleasesPageNeedsARelease(t *testing.T) {
	const page = "docs/releases.md"
	needsRelease := regexp.MustCompile(`/releases/(latest|download)|ghcr\.io/vipctl|/cmd/vipctl@(latest|v\d)`)
	for _, name := range documentPaths(t) {
		if found := needsRelease.FindString(readRepoFile(t, name)); found != "" && name != page {
			t.Errorf("%s has %q, which belongs in %s", name, found, page)
		}
	}
	script := readRepoFile(t, "hack/check-release")
	for line := range strings.Lines(fence.FindStringSubmatch(readRepoFile(t, page))[2]) {
		if words := strings.Fields(line); len(words) > 0 && words[0] != "#" && !strings.Contains(script, "\t\""+words[0]+" ") {
			t.Errorf("hack/check-release has no case for %q", line)
		}
	}
}
