package profile

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// notFaults lists the functions of package snap that no fault needs. They build a healthy state or a part of a snapshot.
var notFaults = strings.Fields(`
	AccessedThroughProxy AddEstablishedConnection AddLogGroups BootedAfterShutdown DropClosingConnections EnableNDISCNotify
	IPv6VIP Load MoveVIP NewLogGroup OwnershipFactsOnly PeersConnectedTo PrivateSecondVIP
	Reconnected ReduceToEtcdCommandFacts
	ReduceToOwnerCommandFacts SetDiscoveredNodeCount ListedByDiscovery Retired SetTalosReleaseOnMetal SetUptimeOnAll TwoVIPs UniqueClusterID`)

func TestEveryFaultOfSnapIsCrossed(t *testing.T) {
	parse := func(name string) *ast.File {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		return file
	}
	declarations := map[string]ast.Node{}
	files, _ := filepath.Glob("../snap/*.go")
	for _, name := range files {
		ast.Inspect(parse(name), func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.FuncDecl:
				declarations[n.Name.Name] = n
				return false
			case *ast.ValueSpec:
				declarations[n.Names[0].Name] = n
			}
			return true
		})
	}

	isUsed := map[string]bool{}
	var markUsed func(ast.Node) bool
	markUsed = func(n ast.Node) bool {
		if id, ok := n.(*ast.Ident); ok && declarations[id.Name] != nil && !isUsed[id.Name] {
			isUsed[id.Name] = true
			ast.Inspect(declarations[id.Name], markUsed)
		}
		return true
	}
	ast.Inspect(parse("faults.go"), markUsed)

	for name, declaration := range declarations {
		if _, isFunction := declaration.(*ast.FuncDecl); !isFunction || !ast.IsExported(name) {
			continue
		}
		if !isUsed[name] && !slices.Contains(notFaults, name) {
			t.Errorf("no profile is crossed with snap.%s: add a row to faults.go, or add the name to notFaults", name)
		}
	}
	for _, name := range notFaults {
		if isUsed[name] || declarations[name] == nil {
			t.Errorf("remove %s from notFaults", name)
		}
	}
}

func TestEveryProfileChangesTheCluster(t *testing.T) {
	for _, p := range All {
		if reflect.DeepEqual(p.Cluster(), Perfect.Cluster()) {
			t.Errorf("%s changes nothing", p.Name)
		}
	}
}
