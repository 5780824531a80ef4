// Package archtest enforces the import rules in docs/architecture.md and the Go API rules in CONTRIBUTING.md.
package archtest

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const (
	root   = "../../.."
	module = "github.com/vipctl/vipctl/"
)

// allowedLayers maps each layer to the layers that it may import.
var allowedLayers = map[string][]string{
	"domain":    {"domain"},
	"adapter":   {"domain", "leaf", "storage"},
	"engine":    {"domain", "leaf"},
	"collector": {"domain", "adapter", "leaf"},
	"output":    {"domain", "engine", "output"},
	"workflow":  {"domain", "adapter", "engine", "collector", "workflow", "leaf", "storage"},
	"commands":  {"domain", "adapter", "engine", "collector", "workflow", "output", "commands", "leaf", "storage", "lab"},
	"main":      {"commands"},
	"lab":       {"lab"},
	"tool":      {"lab", "tool", "adapter", "domain", "commands", "leaf"},
	"e2e":       {"domain", "engine", "output", "commands", "leaf", "lab"},
	"leaf":      {"domain", "storage"},
	"storage":   {"domain"},
}

// purePackages lists the external packages that the domain and engine layers may import.
var purePackages = strings.Fields(`bytes cmp context crypto/sha256 embed encoding/base64 encoding/binary encoding/csv
	encoding/hex encoding/json encoding/json/v2 errors fmt io iter maps math math/bits
	net/netip net/url path reflect regexp slices sort strconv strings sync sync/atomic time unicode unicode/utf16 unicode/utf8
	github.com/agnivade/levenshtein github.com/bmatcuk/doublestar/v4 github.com/mitchellh/go-wordwrap
	github.com/blang/semver/v4 go.yaml.in/yaml/v4 golang.org/x/sync/errgroup
	github.com/siderolabs/talos/pkg/machinery/api/machine
	github.com/siderolabs/talos/pkg/machinery/compatibility
	github.com/siderolabs/talos/pkg/machinery/config/config
	github.com/siderolabs/talos/pkg/machinery/config/configloader
	github.com/siderolabs/talos/pkg/machinery/config/container
	github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1
	github.com/siderolabs/talos/pkg/machinery/config/validation`)

// clockFunctions lists the functions that the domain layer must not call, because it receives the time as an
// argument.
var clockFunctions = strings.Fields("Now Since Until Sleep After AfterFunc NewTimer NewTicker Tick")

// clientLibraries maps each client library to the packages that may import it.
var clientLibraries = map[string]string{
	"github.com/siderolabs/talos/":     "pkg/talos pkg/lint pkg/lab internal/health/safety", // purePackages limits lint and safety
	"github.com/cosi-project/runtime/": "pkg/talos pkg/lab",
	"go.etcd.io/etcd/":                 "pkg/etcd pkg/lab internal/backup/etcddb internal/testutil/etcdfile internal/testutil/etcdtest",
	"google.golang.org/grpc":           "pkg/talos pkg/etcd pkg/lab",
	"k8s.io/":                          "pkg/kube pkg/lab internal/util/jsonpath",
	"github.com/mdlayher/":             "pkg/arp pkg/lab",
	"github.com/vishvananda/netlink":   "internal/failover/agent internal/failover/connreset pkg/arp pkg/lab",
	"github.com/stmcginnis/gofish":     "pkg/power",
	"github.com/bougou/go-ipmi":        "pkg/power",
	"github.com/luthermonson/":         "pkg/power",
	"github.com/digitalocean/":         "pkg/power",
	"github.com/spf13/cobra":           "pkg/commands internal/cli/cobrautil internal/cli/factory",
	"github.com/mitchellh/go-wordwrap": "internal/util/wrap",
	"mvdan.cc/sh/":                     "internal/drill/talosctl",
}

// row holds the import rules of one package.
type row struct {
	layer   string
	imports []string // "pkg/lab/..." matches all packages under pkg/lab
}

var packageLine = regexp.MustCompile(`(?m)^([^#\s]+) \((\w+)\): (.+)$`)

// readImportTable reads the layer and the allowed imports of each package from testdata/imports.txt.
func readImportTable(t *testing.T) map[string]row {
	t.Helper()
	text, err := os.ReadFile("testdata/imports.txt")
	if err != nil {
		t.Fatal(err)
	}
	rows := make(map[string]row)
	for _, m := range packageLine.FindAllStringSubmatch(string(text), -1) {
		r := row{layer: m[2]}
		for name := range strings.SplitSeq(m[3], ", ") {
			switch {
			case name == "-":
			case strings.Contains(name, "internal/"), strings.Contains(name, "hack/"), name == "docs":
				r.imports = append(r.imports, name)
			default:
				r.imports = append(r.imports, "pkg/"+name)
			}
		}
		rows[m[1]] = r
	}
	return rows
}

func TestImportTableRespectsLayers(t *testing.T) {
	rows := readImportTable(t)
	for name, r := range rows {
		if allowedLayers[r.layer] == nil {
			t.Errorf("%s is in the layer %q, which does not exist", name, r.layer)
		}
		for _, to := range r.imports {
			target, ok := rows[strings.TrimSuffix(to, "/...")]
			if !ok || !slices.Contains(allowedLayers[r.layer], target.layer) {
				t.Errorf("%s (%s) may not import %s (%s)", name, r.layer, to, target.layer)
			}
			if (r.layer == "adapter" || r.layer == "collector") && strings.HasPrefix(to, "internal/health/") {
				t.Errorf("%s collects facts, and may not import %s, which evaluates them", name, to)
			}
		}
	}
}

func TestImportsMatchTable(t *testing.T) {
	rows := readImportTable(t)
	seen := make(map[string]bool)
	err := fs.WalkDir(os.DirFS(root), ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (d.Name() == "testdata" || (len(name) > 1 && name[0] == '.') || isModule(name)):
			return fs.SkipDir
		case path.Ext(name) != ".go":
			return nil
		}
		source, err := os.ReadFile(path.Join(root, name))
		if err != nil {
			return err
		}
		seen[path.Dir(name)] = true
		for _, complaint := range findViolations(t, rows, name, string(source)) {
			t.Errorf("%s: %s", name, complaint)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for name := range rows {
		if !seen[name] {
			t.Errorf("testdata/imports.txt lists %s, which does not exist", name)
		}
	}
}

// isModule reports whether dir is a separate Go module.
func isModule(dir string) bool {
	_, err := os.Stat(path.Join(root, dir, "go.mod"))
	return err == nil && dir != "."
}

// findViolations returns the violations of the import table and the layer rules in a file. Build constraints
// are ignored, so files for other operating systems are also checked.
func findViolations(t *testing.T, rows map[string]row, name, source string) (complaints []string) {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), name, source, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	complain := func(format string, args ...any) { complaints = append(complaints, fmt.Sprintf(format, args...)) }
	dir, test := path.Dir(name), strings.HasSuffix(name, "_test.go")
	home, ok := rows[dir]
	if !ok {
		return []string{"the package has no row in internal/testutil/archtest/testdata/imports.txt"}
	}
	isDevelopmentOnly := home.layer == "tool" || home.layer == "e2e"
	for _, spec := range file.Imports {
		imported, _ := strconv.Unquote(spec.Path.Value)
		ours, isOurs := strings.CutPrefix(imported, module)
		switch {
		case (ours == "internal/testutil/testenv" || ours == "internal/testutil/netnstest") && (test || strings.HasSuffix(dir, "test")):
		case isOurs && inLab(dir) != inLab(ours) && dir != "pkg/commands/labcmd" && !isDevelopmentOnly:
			complain("imports %s: only pkg/commands/labcmd knows both vipctl and the lab", ours)
		case test: // tests may import any other package
		case isOurs && !isImportAllowed(home.imports, ours):
			complain("imports %s, which internal/testutil/archtest/testdata/imports.txt does not allow", ours)
		case !isOurs && (home.layer == "domain" || home.layer == "engine") && !slices.Contains(purePackages, imported):
			complain("imports %s: a package of the layer %s does no I/O", imported, home.layer)
		}
		for library, who := range clientLibraries {
			if !test && strings.HasPrefix(imported, library) && !isDevelopmentOnly &&
				!slices.ContainsFunc(strings.Fields(who), func(w string) bool { return dir == w || strings.HasPrefix(dir, w+"/") }) {
				complain("imports %s, which is for %s", imported, who)
			}
		}
	}
	if home.layer == "domain" && !test {
		ast.Inspect(file, func(n ast.Node) bool {
			if s, ok := n.(*ast.SelectorExpr); ok && slices.Contains(clockFunctions, s.Sel.Name) && fmt.Sprint(s.X) == "time" {
				complain("calls time.%s: the domain is told the time", s.Sel.Name)
			}
			return true
		})
	}
	return complaints
}

func inLab(dir string) bool { return dir == "pkg/lab" || strings.HasPrefix(dir, "pkg/lab/") }

func isImportAllowed(imports []string, name string) bool {
	return slices.ContainsFunc(imports, func(i string) bool {
		dir, all := strings.CutSuffix(i, "...")
		return i == name || (all && strings.HasPrefix(name, dir))
	})
}

func TestFindViolations(t *testing.T) {
	rows := readImportTable(t)
	for name, tt := range map[string]struct{ file, imports, want string }{
		"what the row allows":                   {"pkg/checks/x.go", `"` + module + `pkg/vip"`, ""},
		"an engine that imports an adapter":     {"pkg/checks/x.go", `"` + module + `pkg/talos"`, "does not allow"},
		"an engine that does I/O":               {"pkg/chaos/x.go", `"os"`, "does no I/O"},
		"another world's client library":        {"pkg/arp/x.go", `"google.golang.org/grpc/codes"`, "which is for pkg/talos"},
		"a test that uses a client library":     {"pkg/arp/x_test.go", `"google.golang.org/grpc/codes"`, ""},
		"a test of vipctl that imports the lab": {"pkg/talos/x_test.go", `"` + module + `pkg/lab/pki"`, "only pkg/commands/labcmd"},
		"the lab that imports vipctl":           {"pkg/lab/node/x.go", `"` + module + `pkg/vip"`, "only pkg/commands/labcmd"},
		"a package without a row":               {"pkg/new/x.go", `"fmt"`, "no row"},
		"the domain that reads the clock":       {"pkg/vip/x.go", `"time"`, "is told the time"},
	} {
		got := strings.Join(findViolations(t, rows, tt.file, "package x\nimport "+tt.imports+"\nvar _ = time.Now()"), "; ")
		if (tt.want == "") != (got == "") || !strings.Contains(got, tt.want) {
			t.Errorf("%s: judge() = %q; want %q", name, got, tt.want)
		}
	}
}

// repoPathPattern matches the repository paths that a document mentions.
var repoPathPattern = regexp.MustCompile("(?:`|src: )((?:[.]ci|cmd|completions|docs|hack|internal|pkg|schemas|tests)/[\\w./-]*)")

// talosPaths lists the paths in the Talos repository that documents cite.
var talosPaths = regexp.MustCompile("^(internal/app|pkg/machinery|cmd/talosctl)/")

func TestDocumentedPathsExist(t *testing.T) {
	documents, err := fs.Glob(os.DirFS(root), "docs/*.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range append(documents, "README.md", "CONTRIBUTING.md", ".goreleaser.yaml") {
		text, err := os.ReadFile(path.Join(root, name))
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range repoPathPattern.FindAllStringSubmatch(string(text), -1) {
			if talosPaths.MatchString(m[1]) {
				continue
			}
			if _, err := os.Stat(path.Join(root, strings.TrimSuffix(m[1], "/..."))); err != nil {
				t.Errorf("%s names %s: %v", name, m[1], err)
			}
		}
	}
}
