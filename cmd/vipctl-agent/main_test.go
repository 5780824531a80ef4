package main

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
)

// TestPackages counts the third-party packages in the agent. docs/security.md states the number for security
// reviewers.
func TestPackages(t *testing.T) {
	list := testenv.Go(t, "list", "-deps", "-tags", "grpcnotrace", "-f", "{{with .Module}}{{.Path}}{{end}}", ".")
	list.Env, list.Stderr = append(list.Env, "GOOS=linux"), os.Stderr
	out, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	all, forAPI := 0, 0
	for _, module := range strings.Fields(string(out)) {
		switch module {
		case "github.com/vipctl/vipctl":
			continue
		case "google.golang.org/grpc", "google.golang.org/protobuf":
			forAPI++
		}
		all++
	}
	page, err := os.ReadFile("../../docs/security.md")
	if err != nil {
		t.Fatal(err)
	}
	want := fmt.Sprintf("%d third-party packages, %d of which belong to gRPC and Protocol Buffers", all, forAPI)
	if !strings.Contains(strings.Join(strings.Fields(string(page)), " "), want) {
		t.Errorf("docs/security.md must say: %s", want)
	}
}

func TestMain(m *testing.M) { os.Exit(testenv.Run(m.Run)) }
