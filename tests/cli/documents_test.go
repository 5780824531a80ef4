//go:build linux

package cli

import (
	"errors"
	"io/fs"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/vipctl/vipctl/pkg/commands"
)

// skippedCommands lists the prefixes of documented commands that TestDocumentedCommands does not run, each
// with the test that covers the command or the reason why none does.
var skippedCommands = []struct{ line, why string }{
	{"go install github.com/vipctl/vipctl/cmd/vipctl@", ".ci/run --nightly release installs the commit that it tests"},
	{"go install ./cmd/vipctl", ".ci/run --nightly release installs the same package by its import path"},
	{"go run ./cmd/vipctl lab demo", "TestDemoAsDocumented, without the compiler"},
	{"source <(vipctl completion ", "needs bash or zsh; TestBashCompletionNeedsNoPackage loads the script for bash"},
	{"vipctl completion fish ", "needs fish"},
	{"git clone ", "needs GitHub"},
	{"go run ./cmd/vipctl lab run ", "TestDocumentedLabRuns, without the compiler"},
	{"docker run ", "needs Docker"},
	{"go test ", "runs this"},
	{".ci/run", "runs this"},
	{"vipctl lab up ", "TestLabStaysUp, with a name"},
	{"vipctl lab down", "TestLabStaysUp, with a name"},
	{"vipctl monitor", "TestMonitor; runs until interrupted"},
	{"vipctl failover-test --mode ", "TestLab and TestDrillsInRounds"},
	{"vipctl runs compare ", "TestReleasedRuns; needs twelve power cuts"},
	{"vipctl power cycle ", "TestPower"},
	{"vipctl owner --history", "TestHistory; needs earlier failovers"},
	{"vipctl etcd --context ", "TestSeveralContexts"},
	{"vipctl roll ", "TestRoll"},
	{"talosctl ", "the lab makes no credentials"},
	{"minijinja-cli ", "needs minijinja"},
	{"pveum ", "needs Proxmox VE"},
	{"sudo ", "changes this machine"},
	{"helm ", "needs a cluster with pods; .ci/run --nightly deploy renders the chart"},
	{"kubectl ", "needs a cluster with pods"},
}

// documentedCommand is a command line in the documentation, with its documented output.
type documentedCommand struct {
	where, line, output string
	isTranscript        bool
}

var (
	fence  = regexp.MustCompile("(?ms)^ *```([a-z]*)\n(.*?)^ *```$")
	inline = regexp.MustCompile("`([^`]+)`")
)

// documentPaths returns the paths of the documentation pages in the repository.
func documentPaths(t *testing.T) []string {
	t.Helper()
	pages, err := filepath.Glob("../../docs/*.md")
	if err != nil || len(pages) == 0 {
		t.Fatalf("%d pages, %v", len(pages), err)
	}
	for i := range pages {
		pages[i] = strings.TrimPrefix(pages[i], "../../")
	}
	others := []string{
		"README.md", "CONTRIBUTING.md", "SECURITY.md", "pkg/lab/README.md", "pkg/lab/faults.md", "hack/kube-apiserver/README.md",
	}
	return append(others, pages...)
}

// commandLines returns the command lines in all documents, grouped by code block. A block without a language
// contains only commands, plus their output if it starts with "$ ". A YAML block contains CI commands.
func commandLines(t *testing.T) (blocks [][]documentedCommand) {
	t.Helper()
	for _, name := range documentPaths(t) {
		text := readRepoFile(t, name)
		for _, m := range fence.FindAllStringSubmatch(text, -1) {
			var block []documentedCommand
			switch language, code := m[1], dedent(m[2]); {
			case language == "sh":
				block = []documentedCommand{{where: name, line: code}}
			case language == "yaml":
				for _, run := range regexp.MustCompile(`(?m)^[ -]*run: (.*)$`).FindAllStringSubmatch(code, -1) {
					block = append(block, documentedCommand{where: name, line: run[1]})
				}
			case language == "" && strings.HasPrefix(code, "$ "):
				block = parseTranscript(name, code)
			case language == "":
				for line := range strings.Lines(code) {
					line, _, _ = strings.Cut(line, " #")
					block = append(block, documentedCommand{where: name, line: strings.TrimSpace(line)})
				}
			}
			blocks = append(blocks, block)
		}
		for _, m := range inline.FindAllStringSubmatch(fence.ReplaceAllString(text, ""), -1) {
			if line := strings.Join(strings.Fields(m[1]), " "); strings.HasPrefix(line, "vipctl ") && !isCommandName(line) {
				blocks = append(blocks, []documentedCommand{{where: name, line: line}})
			}
		}
	}
	return blocks
}

// dedent removes the indentation of a code block in a list.
func dedent(code string) string {
	indent := code[:len(code)-len(strings.TrimLeft(code, " "))]
	return regexp.MustCompile(`(?m)^`+indent).ReplaceAllString(code, "")
}

// parseTranscript returns the commands that follow "$ " in a code block, each with its output.
func parseTranscript(page, code string) (list []documentedCommand) {
	code = regexp.MustCompile(`\\\n *`).ReplaceAllString(code, "") // continuation lines
	for _, example := range regexp.MustCompile(`(?m)^\$ `).Split(code, -1)[1:] {
		line, output, _ := strings.Cut(example, "\n")
		list = append(list, documentedCommand{where: page, line: line, output: output, isTranscript: true})
	}
	return list
}

// isCommandName reports whether line is only the name of a command, as used in prose, instead of a full
// command line.
func isCommandName(line string) bool {
	cmd, _, err := commands.Tree().Find(strings.Fields(line)[1:])
	return err == nil && cmd.CommandPath() == line
}

// TestCommandsExist checks that every vipctl invocation in the documentation and in help uses valid commands,
// flags and arguments.
func TestCommandsExist(t *testing.T) {
	for _, block := range commandLines(t) {
		for _, p := range block {
			checkInvocations(t, p)
		}
	}
	var help func(cmd *cobra.Command)
	help = func(cmd *cobra.Command) {
		checkInvocations(t, documentedCommand{where: cmd.CommandPath() + " --help", line: cmd.Example})
		for _, c := range cmd.Commands() {
			help(c)
		}
	}
	help(commands.Tree())
}

// checkInvocations validates each vipctl invocation in a documented command line.
func checkInvocations(t *testing.T, p documentedCommand) {
	t.Helper()
	for _, part := range regexp.MustCompile(`[|&;<>()'"\n]`).Split(p.line, -1) {
		words := strings.Fields(part)
		for i, word := range words {
			if path.Base(word) != "vipctl" || (i > 0 && !slices.Contains([]string{"sudo", "run", "--"}, words[i-1])) {
				continue
			}
			cmd, rest, err := commands.Tree().Find(words[i+1:])
			if err == nil {
				err = cmd.ParseFlags(rest)
			}
			if err == nil {
				err = cmd.ValidateArgs(cmd.Flags().Args())
			}
			if err != nil && !errors.Is(err, pflag.ErrHelp) {
				t.Errorf("%s: %q: %v", p.where, part, err)
			}
		}
	}
}

// TestProceduresAreTranscripts checks that TestGuides runs every command of the guides to the most dangerous tasks.
func TestProceduresAreTranscripts(t *testing.T) {
	unsupportedByLab := []string{
		"talosctl -n 10.5.0.2 -e 10.5.0.2 upgrade-k8s --to VERSION\n",         // the lab has no Kubernetes manifests
		"talosctl -n 10.5.0.2 apply-config --insecure --file 10.5.0.2.yaml\n", // a wiped lab node keeps its configuration
	}
	for _, page := range procedureGuides {
		for _, m := range fence.FindAllStringSubmatch(readRepoFile(t, "docs/"+page), -1) {
			isFile, code := slices.Contains([]string{"yaml", "bash", "crontab"}, m[1]), dedent(m[2])
			if !isFile && !strings.HasPrefix(code, "$ ") && !slices.Contains(unsupportedByLab, code) {
				t.Errorf("%s: no test runs %q", page, code)
			}
		}
	}
}

// procedureGuides require the real talosctl and kubectl.
var procedureGuides = []string{"backups.md", "nodes.md", "recovery.md", "vip.md"}

// TestLinksAreValid checks that relative links point to existing files and headings. Only the syntax of web
// URLs is checked.
func TestLinksAreValid(t *testing.T) {
	t.Parallel()
	for _, name := range documentPaths(t) {
		prose := inline.ReplaceAllString(fence.ReplaceAllString(readRepoFile(t, name), ""), "")
		for _, m := range regexp.MustCompile(`\]\(([^)]*)\)`).FindAllStringSubmatch(prose, -1) {
			to, err := url.Parse(m[1])
			switch {
			case err != nil:
				t.Errorf("%s: %v", name, err)
			case to.Host != "" || to.Scheme != "":
				if to.Scheme != "https" || !strings.Contains(to.Host, ".") {
					t.Errorf("%s links to %s, which is not an https URL", name, m[1])
				}
			default:
				file := name
				if to.Path != "" {
					file = path.Join(path.Dir(name), to.Path)
				}
				if _, err := os.Stat(filepath.Join("..", "..", file)); err != nil {
					t.Errorf("%s: %v", name, err)
				} else if to.Fragment != "" && !slices.Contains(anchors(readRepoFile(t, file)), to.Fragment) {
					t.Errorf("%s links to %s, and %s has no such heading", name, m[1], file)
				}
			}
		}
	}
}

// TestReferencedPagesExist checks the pages and headings that the binary, the chart and the alert rules refer to.
func TestReferencedPagesExist(t *testing.T) {
	t.Parallel()
	reference := regexp.MustCompile(`(?:\s|/blob/main/)(docs/[a-z-]+\.md)(?:#([a-z0-9-]+))?`)
	check := func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || !slices.Contains([]string{".go", ".yaml", ".service"}, path.Ext(name)) {
			return err
		}
		for _, m := range reference.FindAllStringSubmatch(readRepoFile(t, name), -1) {
			page, heading := m[1], m[2]
			text, err := os.ReadFile(filepath.Join("..", "..", page))
			if err != nil {
				t.Errorf("%s: %v", name, err)
			} else if heading != "" && !slices.Contains(anchors(string(text)), heading) {
				t.Errorf("%s refers to %s, which has no heading %s", name, page, heading)
			}
		}
		return nil
	}
	for _, dir := range []string{"deploy", "internal", "pkg"} {
		if err := fs.WalkDir(os.DirFS("../.."), dir, check); err != nil {
			t.Fatal(err)
		}
	}
}

// TestReleasedLinksResolve checks the links that released binaries, manifests and charts contain. The links to checks, lint
// rules and alerts use their IDs, which other tests keep stable.
func TestReleasedLinksResolve(t *testing.T) {
	for page, headings := range map[string][]string{
		"agent-reference": nil, "alerts": nil, "architecture": nil, "checks": nil, "lint": nil, "measurements": nil, "monitor": nil,
		"monitor-reference": nil, "power": nil, "releases": nil,
		"backups":   {"restore-a-healthy-cluster"},
		"diagnose":  {"find-problems"},
		"drills":    {"blockers"},
		"failover":  {"install-the-agent", "reset-stale-connections", "close-connections-to-a-dead-node"},
		"recovery":  {"restore-from-a-snapshot", "choose-between-two-clusters"},
		"reference": {"configuration-file", "sources-of-the-owner"},
		"roll":      {"upgrade-kubernetes"},
		"safety":    {"blockers"},
		"security":  {"redaction"},
		"vip":       {"change-the-address", "move-from-kube-vip"},
	} {
		found := anchors(readRepoFile(t, "docs/"+page+".md"))
		for _, heading := range headings {
			if !slices.Contains(found, heading) {
				t.Errorf("docs/%s.md has no heading %s", page, heading)
			}
		}
	}
}

// anchors returns the link anchors that GitHub generates for the headings of a document.
func anchors(text string) (names []string) {
	for _, m := range regexp.MustCompile(`(?m)^#+ (.*)$`).FindAllStringSubmatch(fence.ReplaceAllString(text, ""), -1) {
		name := regexp.MustCompile(`[^\p{L}\p{N}_ -]`).ReplaceAllString(strings.ToLower(m[1]), "")
		names = append(names, strings.ReplaceAll(name, " ", "-"))
	}
	return names
}
