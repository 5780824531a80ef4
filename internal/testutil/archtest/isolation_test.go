package archtest

import (
	"bytes"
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

// .ci/run would never select a test that calls testenv.OnlyIntegration anywhere else.
func TestOnlyIntegrationIsTheFirstLineOfATest(t *testing.T) {
	call := regexp.MustCompile(`(?m)^(.*)\n\t*testenv\.OnlyIntegration\(`)
	for name := range readImportTable(t) {
		files, _ := filepath.Glob(filepath.Join(root, name, "*.go"))
		for _, file := range files {
			source, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			if !bytes.Contains(source, []byte("OnlyIntegration")) {
				continue
			}
			for _, m := range call.FindAllSubmatch(source, -1) {
				if !bytes.HasPrefix(m[1], []byte("func Test")) {
					t.Errorf("%s calls testenv.OnlyIntegration after %q", file, m[1])
				}
			}
		}
	}
}
