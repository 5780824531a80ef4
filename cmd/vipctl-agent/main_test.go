package main

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
)

// The agent runs with privileges on every control plane node, so a new dependency must be a deliberate choice.
func TestPackages(t *testing.T) {
	list := testenv.Go(t, "list", "-deps", "-tags", "grpcnotrace", "-f", "{{with .Module}}{{.Path}}{{end}}", ".")
	list.Env, list.Stderr = append(list.Env, "GOOS=linux"), os.Stderr
	out, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	const limit = 130
	modules := slices.DeleteFunc(strings.Fields(string(out)), func(module string) bool { return module == "github.com/vipctl/vipctl" })
	if len(modules) > limit {
		t.Errorf("the agent has %d third-party packages; want at most %d", len(modules), limit)
	}
}

func TestMain(m *testing.M) { os.Exit(testenv.Run(m.Run)) }
