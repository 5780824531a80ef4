package archtest

import (
	"go/ast"
	"go/doc"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// go doc shows no members for an alias of an internal type, so the comment of the alias must list them.
func TestAliasesDocumentTheirMembers(t *testing.T) {
	api, err := os.ReadFile("testdata/exported.txt")
	if err != nil {
		t.Fatal(err)
	}
	listItem := regexp.MustCompile(`(?m)^  - (\w+)`)
	for _, dir := range []string{"pkg/checks", "pkg/chaos"} {
		for _, typ := range readPackageDoc(t, dir).Types {
			spec := typ.Decl.Specs[0].(*ast.TypeSpec)
			if _, isImported := spec.Type.(*ast.SelectorExpr); !isImported || !spec.Assign.IsValid() {
				continue
			}
			member := regexp.MustCompile(dir + `: (?:type ` + typ.Name + ` struct,|method \(\*?` + typ.Name + `\)) ([A-Z]\w*)`)
			if got, want := sortedCaptures(listItem, typ.Doc), sortedCaptures(member, string(api)); !slices.Equal(got, want) {
				t.Errorf("%s: the comment of %s lists %q; want %q", dir, typ.Name, got, want)
			}
		}
	}
}

func sortedCaptures(pattern *regexp.Regexp, text string) []string {
	var captures []string
	for _, match := range pattern.FindAllStringSubmatch(text, -1) {
		captures = append(captures, match[1])
	}
	slices.Sort(captures)
	return captures
}

func readPackageDoc(t *testing.T, dir string) *doc.Package {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(root, dir, "*.go"))
	if err != nil || len(names) == 0 {
		t.Fatalf("%s has no Go files: %v", dir, err)
	}
	positions := token.NewFileSet()
	var files []*ast.File
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(positions, name, nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, file)
	}
	pkg, err := doc.NewFromFiles(positions, files, module+dir)
	if err != nil {
		t.Fatal(err)
	}
	return pkg
}
