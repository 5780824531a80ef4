package archtest

import (
	"cmp"
	"flag"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
)

var update = flag.Bool("update", false, "add what is exported to testdata/exported.txt")

// TestExportedAPIIsCompatible compares the packages under pkg/ with testdata/exported.txt. Every
// line of the file must still hold, as in Go's own api/*.txt. Everything exported must also be in
// the file: any commit can be released, and an unrecorded type could later change unnoticed.
func TestExportedAPIIsCompatible(t *testing.T) {
	const file = "testdata/exported.txt"
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	current := exportedAPI(t)
	recorded := strings.Split(strings.TrimSpace(string(data)), "\n")
	if *update {
		recorded = slices.Compact(slices.Sorted(slices.Values(slices.Concat(recorded, current))))
		if err := os.WriteFile(file, []byte(strings.Join(recorded, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}

	broken, unrecorded := compareAPI(recorded, current)
	if len(broken) > 0 {
		t.Errorf(`this part of the Go API was removed or changed:

%s

Restore it, add the replacement next to it, and mark the old name "// Deprecated:".
If it was never released, delete its lines from internal/testutil/archtest/%s.`, strings.Join(broken, "\n"), file)
	}
	if len(unrecorded) > 0 {
		t.Errorf(`this part of the Go API is not recorded:

%s

Run "go test ./internal/testutil/archtest -update" to record it.`, strings.Join(unrecorded, "\n"))
	}
}

// compareAPI returns the recorded lines that no longer hold, and the current lines that are not recorded.
func compareAPI(recorded, current []string) (broken, unrecorded []string) {
	withNewNames := newAliasResolver(current)
	for _, line := range recorded {
		if !slices.Contains(current, line) && !slices.Contains(current, withNewNames(line)) {
			broken = append(broken, line)
		}
	}
	for _, line := range current {
		if !slices.Contains(recorded, line) {
			unrecorded = append(unrecorded, line)
		}
	}
	return broken, unrecorded
}

// TestLostComparabilityIsDetected follows a type through the two commits that it takes to break
// "==": one adds the type, and a later one adds a slice to it.
func TestLostComparabilityIsDetected(t *testing.T) {
	apiOf := func(source string) []string { return packageAPI(compile(t, "p", source, nil)) }
	const isComparable = "type Member struct, comparable with =="
	added := apiOf("type Member struct{ ID int }")
	if _, unrecorded := compareAPI(nil, added); !slices.Contains(unrecorded, isComparable) {
		t.Errorf("unrecorded = %q; want %q", unrecorded, isComparable)
	}
	for _, changed := range []string{
		"type Member struct{ ID int; Addrs []string }",
		"type Member struct{ ID int; addrs []string }",
		"type Member struct{ ID int; extra extra }; type extra struct{ labels map[string]string }",
	} {
		if broken, _ := compareAPI(added, apiOf(changed)); !slices.Equal(broken, []string{isComparable}) {
			t.Errorf("%s: broken = %q; want %q", changed, broken, isComparable)
		}
	}
}

// TestAliasOfInternalTypeIsFollowed moves a public type to an internal package, and then changes it there.
func TestAliasOfInternalTypeIsFollowed(t *testing.T) {
	const (
		member = "type Member struct{ ID int };"
		method = "func (Member) Peer() Member { return Member{} };"
	)
	recorded := packageAPI(compile(t, "p", member+method+"var First Member", nil))
	for _, tt := range []struct {
		name, source string
		wantBroken   []string
	}{
		{name: "unchanged", source: member + method},
		{name: "field removed", source: "type Member struct{};" + method, wantBroken: []string{"type Member struct, ID int"}},
		{name: "method removed", source: member, wantBroken: []string{"method (Member) Peer() p.Member"}},
		{
			name:       "comparability lost",
			source:     "type Member struct{ ID int; addrs []string };" + method,
			wantBroken: []string{"type Member struct, comparable with =="},
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			moved := compile(t, "m/internal/moved", tt.source, nil)
			public := compile(t, "p", `import "m/internal/moved"; type Member = moved.Member; var First moved.Member`, moved)
			broken, unrecorded := compareAPI(recorded, packageAPI(public))
			if !slices.Equal(broken, tt.wantBroken) || len(unrecorded) > 0 {
				t.Errorf("broken = %q, unrecorded = %q; want only %q broken", broken, unrecorded, tt.wantBroken)
			}
		})
	}
}

// compile type-checks a package of one file, which can import the given dependency.
func compile(t *testing.T, importPath, source string, dependency *types.Package) *types.Package {
	t.Helper()
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, "p.go", "package "+path.Base(importPath)+"\n"+source, 0)
	if err != nil {
		t.Fatal(err)
	}
	config := types.Config{Importer: singleImporter{dependency}}
	pkg, err := config.Check(importPath, files, []*ast.File{file}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return pkg
}

// singleImporter resolves every import path to the same package.
type singleImporter struct{ pkg *types.Package }

func (i singleImporter) Import(string) (*types.Package, error) { return i.pkg, nil }

// newAliasResolver returns a function that rewrites the type aliases in an API line to the current type
// names.
func newAliasResolver(exported []string) func(line string) string {
	alias := regexp.MustCompile(`^(pkg/.*): type (\w+) = (\w+\.)(\w+)$`)
	type name struct {
		declared, receiver, used *regexp.Regexp
		dir, pkg, now            string
	}
	var names []name
	for _, line := range exported {
		if m := alias.FindStringSubmatch(line); m != nil && path.Base(m[1])+"." == m[3] {
			names = append(names, name{
				declared: regexp.MustCompile(`^` + m[1] + `: type ` + m[2] + `\b`),
				receiver: regexp.MustCompile(`^(` + m[1] + `: method \(\*?)` + m[2] + `\)`),
				used:     regexp.MustCompile(`\b` + m[3] + m[2] + `\b`),
				dir:      m[1],
				pkg:      m[3],
				now:      m[4],
			})
		}
	}
	return func(line string) string {
		for _, n := range names {
			line = n.declared.ReplaceAllString(line, n.dir+": type "+n.now)
			line = n.receiver.ReplaceAllString(line, "${1}"+n.now+")")
			line = n.used.ReplaceAllString(line, n.pkg+n.now)
		}
		return line
	}
}

// exportedAPI lists the exported API of the packages under pkg/ on Linux, where every file is compiled.
func exportedAPI(t *testing.T) (lines []string) {
	t.Helper()
	list := testenv.Go(t, "list", "-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}", "./pkg/...")
	list.Dir, list.Env, list.Stderr = root, append(list.Env, "GOOS=linux"), os.Stderr
	out, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	compiled := make(map[string]string)
	for line := range strings.Lines(string(out)) {
		name, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		compiled[name] = file
	}
	from := importer.ForCompiler(token.NewFileSet(), "gc", func(name string) (io.ReadCloser, error) { return os.Open(compiled[name]) })
	for _, name := range slices.Sorted(maps.Keys(compiled)) {
		dir, ours := strings.CutPrefix(name, module)
		if !ours || !strings.HasPrefix(dir, "pkg/") || strings.HasPrefix(dir, "pkg/lab/") || dir == "pkg/talos/talostest" {
			continue
		}
		if strings.Contains(dir, "/internal/") {
			continue
		}
		if _, err := os.ReadDir(path.Join(root, dir)); err != nil { // reading the directory invalidates the test cache when files change
			t.Fatal(err)
		}
		pkg, err := from.Import(name)
		if err != nil {
			t.Fatal(err)
		}
		for _, line := range packageAPI(pkg) {
			lines = append(lines, dir+": "+line)
		}
	}
	return append(lines, exposedInternalTypes(t, lines, compiled, from)...)
}

// qualifiedName matches a package name and an exported name, such as checks.Blocker.
var qualifiedName = regexp.MustCompile(`\b([a-z]\w*)\.([A-Z]\w*)`)

// exposedInternalTypes lists the members of the internal types that the public API exposes. Other
// programs cannot name these types, but they can use their fields and methods. Lines start with the
// package name instead of the import path, which is free to change.
func exposedInternalTypes(t *testing.T, public []string, compiled map[string]string, from types.Importer) (lines []string) {
	t.Helper()
	importPaths := make(map[string]string) // by package name
	for name := range compiled {
		if strings.HasPrefix(name, module) && strings.Contains(name, "/internal/") {
			importPaths[path.Base(name)] = name
		}
	}
	seen := make(map[string]bool)
	all := slices.Clone(public)
	for i := 0; i < len(all); i++ { // an exposed type can expose further types
		if strings.HasPrefix(all[i], "pkg/commands/") {
			continue // these packages only take internal types as parameters, which other programs cannot create
		}
		for _, match := range qualifiedName.FindAllStringSubmatch(all[i], -1) {
			qualified, pkgName, typeName := match[0], match[1], match[2]
			if importPaths[pkgName] == "" || seen[qualified] {
				continue
			}
			seen[qualified] = true
			pkg, err := from.Import(importPaths[pkgName])
			if err != nil {
				t.Fatal(err)
			}
			object := pkg.Scope().Lookup(typeName)
			if object == nil { // a public package has the same name
				continue
			}
			for _, line := range typeMembers(typeName, types.Unalias(object.Type()).(*types.Named)) {
				all = append(all, "internal/"+pkgName+": "+line)
			}
		}
	}
	return all[len(public):]
}

// packageAPI returns one line for each export of a package. An alias of an internal type counts as the declaration of that
// type, because other programs know the type only by its alias.
func packageAPI(pkg *types.Package) (lines []string) {
	publicNames := make(map[string]string) // by the qualified name of the internal type
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	for _, name := range pkg.Scope().Names() {
		object := pkg.Scope().Lookup(name)
		if !object.Exported() {
			continue
		}
		switch o := object.(type) {
		case *types.Const:
			add("const %s %s = %s", name, formatType(o.Type()), o.Val().ExactString())
		case *types.Var:
			add("var %s %s", name, formatType(o.Type()))
		case *types.Func:
			add("func %s%s", name, signature(o))
		case *types.TypeName:
			target := types.Unalias(o.Type())
			if o.IsAlias() && !isInternal(target) {
				add("type %s = %s", name, formatType(target))
				continue
			}
			if o.IsAlias() {
				publicNames[formatType(target)] = pkg.Name() + "." + name
			}
			lines = append(lines, typeMembers(name, target.(*types.Named))...)
		}
	}
	for i, line := range lines {
		lines[i] = qualifiedName.ReplaceAllStringFunc(line, func(name string) string { return cmp.Or(publicNames[name], name) })
	}
	return lines
}

// isInternal reports whether an internal package declares the type.
func isInternal(t types.Type) bool {
	named, ok := t.(*types.Named)
	return ok && named.Obj().Pkg() != nil && strings.Contains(named.Obj().Pkg().Path(), "/internal/")
}

// typeMembers lists the definition, fields and methods of a type. An interface is a single line, because
// adding a method breaks its implementations.
func typeMembers(name string, t *types.Named) (lines []string) {
	switch u := t.Underlying().(type) {
	case *types.Struct:
		lines = append(lines, "type "+name+typeParameters(t.TypeParams())+" struct")
		if isComparable(t) {
			lines = append(lines, "type "+name+" struct, comparable with ==")
		}
		for f := range u.Fields() {
			field := f.Name()
			if f.Embedded() {
				field = "embedded"
			}
			if f.Exported() {
				lines = append(lines, fmt.Sprintf("type %s struct, %s %s", name, field, formatType(f.Type())))
			}
		}
	case *types.Interface:
		var methods []string
		for m := range u.Methods() {
			methods = append(methods, m.Name()+signature(m))
		}
		return []string{"type " + name + " interface { " + strings.Join(methods, "; ") + " }"}
	default:
		lines = append(lines, "type "+name+" "+formatType(u))
	}
	of := types.NewMethodSet(t)
	for m := range types.NewMethodSet(types.NewPointer(t)).Methods() {
		receiver := "*" + name
		if of.Lookup(nil, m.Obj().Name()) != nil {
			receiver = name
		}
		if m.Obj().Exported() {
			lines = append(lines, fmt.Sprintf("method (%s) %s%s", receiver, m.Obj().Name(), signature(m.Obj().(*types.Func))))
		}
	}
	return lines
}

// isComparable reports whether == compiles for a type. A generic type is instantiated with comparable type
// arguments.
func isComparable(t *types.Named) bool {
	arguments := slices.Repeat([]types.Type{types.Typ[types.Int]}, t.TypeParams().Len())
	if len(arguments) == 0 {
		return types.Comparable(t)
	}
	filled, err := types.Instantiate(nil, t, arguments, false)
	return err == nil && types.Comparable(filled)
}

func signature(f *types.Func) string {
	s := f.Signature()
	bare := types.NewSignatureType(nil, nil, nil, s.Params(), s.Results(), s.Variadic())
	return typeParameters(s.TypeParams()) + strings.TrimPrefix(formatType(bare), "func")
}

func typeParameters(list *types.TypeParamList) string {
	var names []string
	for p := range list.TypeParams() {
		names = append(names, p.String()+" "+formatType(p.Constraint()))
	}
	if names == nil {
		return ""
	}
	return "[" + strings.Join(names, ", ") + "]"
}

// formatType formats a type without parameter names, which are free to change.
func formatType(t types.Type) string {
	text := types.TypeString(t, (*types.Package).Name)
	expr, err := parser.ParseExpr(text)
	if err != nil {
		return text
	}
	ast.Inspect(expr, func(n ast.Node) bool {
		if f, ok := n.(*ast.FuncType); ok {
			for _, list := range []*ast.FieldList{f.Params, f.Results} {
				for i := range list.NumFields() { // zero for a nil list
					list.List[i].Names = nil
				}
			}
		}
		return true
	})
	return types.ExprString(expr)
}
