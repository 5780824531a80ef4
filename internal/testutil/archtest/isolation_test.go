package archtest

import (
	"go/build"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
)

var isolatingMain = regexp.MustCompile(`(?s)func TestMain\(.*(testenv\.Run|Exit\(Run|e2etest\.Main|netnstest\.Main)\(`)

func TestEveryPackageIsolatesItsTests(t *testing.T) {
	for name := range readImportTable(t) {
		for _, tags := range [][]string{nil, {"integration"}, {"integration", "slow"}} {
			config := build.Default
			config.BuildTags = tags
			directory := filepath.Join(root, name)
			pkg, _ := config.ImportDir(directory, 0) // the tags may exclude every file
			files := slices.Concat(pkg.TestGoFiles, pkg.XTestGoFiles)
			isolates := func(file string) bool {
				source, _ := os.ReadFile(filepath.Join(directory, file))
				return isolatingMain.Match(source)
			}
			if len(files) > 0 && !slices.ContainsFunc(files, isolates) {
				t.Errorf("%s with the tags %q needs a TestMain that calls testenv.Run", name, tags)
			}
		}
	}
}
