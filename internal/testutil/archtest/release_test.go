package archtest

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/vipctl/vipctl/pkg/vip"
)

type workflow struct {
	On struct {
		Dispatch struct{ Inputs map[string]any } `yaml:"workflow_dispatch"`
	}
	Jobs map[string]struct {
		If       string
		Env      map[string]string
		Strategy struct {
			Matrix struct{ Include []struct{ From, To string } }
		}
	}
}

func readFile(t *testing.T, name string) string {
	t.Helper()
	data, err := os.ReadFile(path.Join(root, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func readWorkflow(t *testing.T, name string) (w workflow) {
	t.Helper()
	if err := yaml.Unmarshal([]byte(readFile(t, ".github/workflows/"+name)), &w); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return w
}

func TestReleaseUsesThePushedTag(t *testing.T) {
	got := readWorkflow(t, "release.yaml").Jobs["release"].Env["GORELEASER_CURRENT_TAG"]
	if want := "${{ github.ref_name }}"; got != want {
		t.Errorf("GORELEASER_CURRENT_TAG = %q; want %q", got, want)
	}
}

func TestReleaseNamesNoOwner(t *testing.T) {
	fixedOwner := regexp.MustCompile(`ghcr\.io/\w+|owner: \w+|--certificate-identity https://github\.com/\w+`)
	for _, file := range []string{".github/workflows/release.yaml", ".goreleaser.yaml"} {
		if found := fixedOwner.FindAllString(readFile(t, file), -1); found != nil {
			t.Errorf("%s has %q; want the repository that the workflow runs in", file, found)
		}
	}
}

func TestReleaseCanSkipRealTalos(t *testing.T) {
	const input = "skip-real-talos"
	release := readWorkflow(t, "release.yaml")
	if release.On.Dispatch.Inputs[input] == nil || !strings.Contains(release.Jobs["real-talos"].If, input) {
		t.Errorf("the release workflow has no input %s that skips the real-talos job", input)
	}
	// GitHub skips every job that depends on a skipped job, even indirectly, unless its condition has a status function.
	for _, job := range []string{"release", "stranger"} {
		if !strings.Contains(release.Jobs[job].If, "!cancelled()") {
			t.Errorf("job %s is skipped together with real-talos", job)
		}
	}
	if !strings.Contains(readFile(t, "CONTRIBUTING.md"), input+"=true") {
		t.Errorf("CONTRIBUTING.md does not document %s", input)
	}
}

func TestRealTalosReleasesArePinned(t *testing.T) {
	upgrades := readWorkflow(t, "real-talos.yaml").Jobs["try"].Strategy.Matrix.Include
	if len(upgrades) == 0 {
		t.Fatal("the matrix lists no Talos releases")
	}
	exact := regexp.MustCompile(`^v\d+\.\d+\.\d+$`)
	for _, upgrade := range upgrades {
		if !exact.MatchString(upgrade.From) || !exact.MatchString(upgrade.To) {
			t.Errorf("upgrade from %q to %q; want exact releases", upgrade.From, upgrade.To)
		}
	}
}

func TestRealTalosDrillsAllowExpectedResults(t *testing.T) {
	script := readFile(t, "hack/real-talos/drills")
	withAgents := vip.Timing{Agents: true}
	for mode, predicted := range map[string]vip.Prediction{
		"graceful": withAgents.Handover(),
		"hard":     withAgents.Crash(vip.LeadershipUnknown),
	} {
		match := regexp.MustCompile(`--mode ` + mode + ` --max-outage (\S+)`).FindStringSubmatch(script)
		if match == nil {
			t.Fatalf("the script has no %s drill with --max-outage", mode)
		}
		if limit, err := time.ParseDuration(match[1]); err != nil || limit <= predicted.Upper {
			t.Errorf("the %s drill allows %s; vipctl predicts up to %s", mode, match[1], predicted.Upper)
		}
	}
	if !regexp.MustCompile(`vipctl doctor .*--skip vip-release`).MatchString(script) {
		t.Error("a warning about a known Talos bug fails the script")
	}
}

// TestSuggestedCommandsHaveRequiredFlags searches the code and the docs for commands whose defaults
// would surprise a user who pastes them.
func TestSuggestedCommandsHaveRequiredFlags(t *testing.T) {
	rules := []struct {
		command      *regexp.Regexp
		flag, reason string
	}{
		{regexp.MustCompile(`kubectl .*logs .*-l .*`), "--tail=-1", "with a selector, kubectl prints only 10 lines"},
		{regexp.MustCompile(`talosctl -n \S+ upgrade[^-\w].*`), "--image", "the default image has none of the node's extensions"},
	}
	err := fs.WalkDir(os.DirFS(root), ".", func(name string, _ fs.DirEntry, err error) error {
		isSource := strings.HasSuffix(name, ".go") && !strings.HasSuffix(name, "_test.go")
		isDoc := strings.HasSuffix(name, ".md") || path.Base(name) == "NOTES.txt"
		if err != nil || (!isSource && !isDoc) {
			return err
		}
		content := strings.ReplaceAll(readFile(t, name), "\\\n", "") // join continued lines
		for _, rule := range rules {
			for _, command := range rule.command.FindAllString(content, -1) {
				if !strings.Contains(command, rule.flag) {
					t.Errorf("%s: %q needs %s: %s", name, command, rule.flag, rule.reason)
				}
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
