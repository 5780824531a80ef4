package archtest

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
)

// TestSuggestedCommandsHaveRequiredFlags searches the code and the docs for commands whose defaults
// would surprise a user who pastes them.
func TestSuggestedCommandsHaveRequiredFlags(t *testing.T) {
	rules := []struct {
		command      *regexp.Regexp
		flag, reason string
	}{
		{regexp.MustCompile(`kubectl .*logs .*-l .*`), "--tail=-1", "with a selector, kubectl prints only 10 lines"},
		{regexp.MustCompile(`talosctl -n \S+ upgrade[^-\w].*`), "--image", "the default image has none of the node's extensions"},
	}
	err := fs.WalkDir(os.DirFS(root), ".", func(name string, _ fs.DirEntry, err error) error {
		isSource := strings.HasSuffix(name, ".go") && !strings.HasSuffix(name, "_test.go")
		isDoc := strings.HasSuffix(name, ".md") || path.Base(name) == "NOTES.txt"
		if err != nil || (!isSource && !isDoc) {
			return err
		}
		data, err := os.ReadFile(path.Join(root, name))
		content := strings.ReplaceAll(string(data), "\\\n", "") // join continued lines
		for _, rule := range rules {
			for _, command := range rule.command.FindAllString(content, -1) {
				if !strings.Contains(command, rule.flag) {
					t.Errorf("%s: %q needs %s: %s", name, command, rule.flag, rule.reason)
				}
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// The user of a binary has no docs directory.
func TestMessagesLinkToGuidesByURL(t *testing.T) {
	localGuide := regexp.MustCompile(`(?m)^[^/\n]*\bdocs/[a-z-]+\.md`) // neither in a comment nor in a URL
	for _, dir := range []string{"cmd", "internal", "pkg"} {
		err := fs.WalkDir(os.DirFS(root), dir, func(name string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
				return err
			}
			data, err := os.ReadFile(path.Join(root, name))
			if line := localGuide.Find(data); line != nil {
				t.Errorf("%s: %s", name, line)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}
