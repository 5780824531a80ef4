package commands

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/syntax"

	"github.com/vipctl/vipctl/internal/cli/factory/factorytest"
	"github.com/vipctl/vipctl/internal/health/safety"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/report"
)

var staging = cluster.Selection{
	Context: `the "staging" site, 2`, Talosconfig: "/my files/it's $talos", Kubeconfig: `/my files/"kube"; config`, KubeContext: "admin@it's staging",
}

var (
	promptedCommand = regexp.MustCompile(`(?m)^ *(?:Fix +)?\$ (.*)$`)
	// mentionedCommand captures what follows a vipctl command and its flags, also in a sentence.
	mentionedCommand = regexp.MustCompile(`vipctl (?:doctor|owner|etcd backup|can-i|monitor|roll)\b((?: [\w.:/-]+)*)`)
)

func TestFlagsReachAdviceAndHints(t *testing.T) {
	for _, line := range []string{"doctor", "owner", "owner -o name", "owner -o json"} {
		h := factorytest.New(t, newRootCommand)
		h.SetUpCluster()[1].AcquireVIP(factorytest.TheVIP)
		t.Run(line, func(t *testing.T) {
			t.Parallel()
			stdout, stderr, _ := h.RunLine(line + " --context staging")
			mentions := mentionedCommand.FindAllString(stdout+stderr, -1)
			lacksContext := func(command string) bool { return !strings.Contains(command, " --context staging") }
			if len(mentions) == 0 || slices.ContainsFunc(mentions, lacksContext) {
				t.Errorf("want --context in every command:\n%s%s", stdout, stderr)
			}
		})
	}
}

// loadStoredSnapshots returns every snapshot in the repository.
func loadStoredSnapshots(t *testing.T) (snapshots []*cluster.Snapshot) {
	t.Helper()
	root := os.DirFS("../..")
	err := fs.WalkDir(root, ".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".json" || !strings.Contains(path, "testdata") {
			return err
		}
		data, err := fs.ReadFile(root, path)
		if snapshot, invalid := cluster.Parse(data); invalid == nil {
			snapshots = append(snapshots, snapshot)
		}
		return err
	})
	if err != nil || len(snapshots) < 300 {
		t.Fatalf("found %d snapshots: %v", len(snapshots), err)
	}
	return snapshots
}

// renderAllAdvice returns the output of doctor, owner, etcd and can-i, as tables and as JSON.
func renderAllAdvice(t *testing.T, a *checks.Assessment) string {
	t.Helper()
	docs := []any{report.NewDoctor(a, a.Run(checks.All()), false), report.NewOwnership(a), report.NewEtcd(a)}
	for _, action := range []checks.Action{safety.Shutdown, safety.Remove} {
		if permissions, err := report.NewPermissions(a, action); err == nil {
			docs = append(docs, permissions)
		}
	}
	var out bytes.Buffer
	for _, doc := range docs {
		if err := errors.Join(report.Write(&out, report.Table, doc), json.NewEncoder(&out).Encode(doc)); err != nil {
			t.Fatal(err)
		}
	}
	return out.String()
}

// splitCalls returns the arguments that a shell would pass to each program of a command line.
func splitCalls(t *testing.T, line string) (calls [][]string) {
	t.Helper()
	file, err := syntax.NewParser().Parse(strings.NewReader(line), "")
	if err != nil {
		t.Fatalf("%s: %v", line, err)
	}
	syntax.Walk(file, func(node syntax.Node) bool {
		if call, isCall := node.(*syntax.CallExpr); isCall {
			args, err := expand.Fields(&expand.Config{}, call.Args...)
			if err != nil {
				t.Fatalf("%s: %v", line, err)
			}
			calls = append(calls, args)
		}
		return true
	})
	return calls
}

// selectsStaging reports whether a call selects the staging cluster, or contacts no cluster.
func selectsStaging(t *testing.T, args []string) bool {
	t.Helper()
	has := func(flag, value string) bool {
		i := slices.Index(args, flag)
		return i > 0 && i+1 < len(args) && args[i+1] == value
	}
	switch args[0] {
	case "kubectl":
		return has("--kubeconfig", staging.Kubeconfig) && (args[1] == "config" || has("--context", staging.KubeContext))
	case "talosctl":
		createsTalosconfig := args[1] == "gen" || has("--talosconfig", "talosconfig")
		if slices.Contains(args, "kubeconfig") && !slices.Contains(args, staging.Kubeconfig) {
			return false
		}
		return createsTalosconfig || (has("--talosconfig", staging.Talosconfig) && has("--context", staging.Context))
	case "vipctl":
		f := factorytest.New(t, newRootCommand).F
		cmd, rest, err := newRootCommand(f).Find(args[1:])
		if err := errors.Join(err, cmd.ParseFlags(rest)); err != nil {
			t.Errorf("%q: %v", args, err)
		}
		got := f.Flags.Selection()
		isSelected := got.Context == staging.Context && got.Talosconfig == staging.Talosconfig && got.Kubeconfig == staging.Kubeconfig
		return isSelected || cmd.Flag("context") == nil
	default:
		return true
	}
}
