package commands

import (
	"encoding/json"
	"os"
	"reflect"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/report"
)

// injectedText is untrusted text. Parsing it as a template panics, and printing it unescaped forges a line.
const injectedText = "{0} it's\n::error::forged"

var nodeName = regexp.MustCompile(`cp-\d`)

// findForgedLine returns the first line of output that injected text has forged, or "".
func findForgedLine(output string) string {
	for line := range strings.Lines(output) {
		if strings.HasPrefix(strings.TrimSpace(line), "::error::") {
			return line
		}
	}
	return ""
}

// editStrings applies edit to every string in v. Named string types are enumerations and are left unchanged.
func editStrings(v reflect.Value, edit func(string) string) {
	switch v.Kind() {
	case reflect.String:
		if v.CanSet() && v.Type() == reflect.TypeFor[string]() && v.Len() > 0 {
			v.SetString(edit(v.String()))
		}
	case reflect.Pointer:
		editStrings(v.Elem(), edit)
	case reflect.Struct:
		for _, field := range v.Fields() {
			editStrings(field, edit)
		}
	case reflect.Slice:
		for i := range v.Len() {
			editStrings(v.Index(i), edit)
		}
	case reflect.Map:
		if !v.CanSet() {
			return
		}
		for _, key := range v.MapKeys() {
			value := reflect.New(v.Type().Elem()).Elem()
			value.Set(v.MapIndex(key))
			editStrings(value, edit)
			v.SetMapIndex(key, value)
		}
	default:
	}
}

// injectIntoSnapshot returns a saved snapshot as JSON, with edit applied to its strings.
func injectIntoSnapshot(t *testing.T, path string, edit func(string) string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	snapshot, err := cluster.Parse(data)
	if err != nil {
		t.Fatal(err)
	}
	editStrings(reflect.ValueOf(snapshot), edit)
	for s := snapshot; s != nil; s = s.Earlier {
		s.APIVersion, s.Kind, s.Context = cluster.APIVersion, cluster.Kind, injectedText
	}
	if data, err = json.Marshal(snapshot); err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// injections lists the ways to inject text into a snapshot. Editing every string also changes states such as
// "Running", so the narrower edits reach more rules.
var injections = map[string]func(string) string{
	"every string": func(s string) string { return s + injectedText },
	"node names":   func(s string) string { return nodeName.ReplaceAllString(s, "${0}"+injectedText) },
	"messages": func(s string) string {
		if strings.Contains(s, " ") {
			return s + injectedText
		}
		return s
	},
}

const doctorAsJSON = "doctor -o json"

// renderSnapshot returns the stdout and stderr of several commands for a snapshot, by command line. It loads and
// evaluates the snapshot only once, which is several times faster than running the commands.
func renderSnapshot(t *testing.T, snapshot string) map[string]string {
	t.Helper()
	defer func() {
		if failure := recover(); failure != nil {
			t.Fatalf("panic: %v\n%s", failure, debug.Stack())
		}
	}()
	loaded, err := readSnapshot(t.Context(), strings.NewReader(snapshot), "-")
	if err != nil {
		t.Fatal(err)
	}
	assessment := checks.Assess(loaded)
	results := assessment.Run(checks.All())
	fullDoctor := report.NewDoctor(assessment, results, true)
	fullDoctor.Timeline = assessment.Timeline(36500 * 24 * time.Hour)
	canI := func(name string) *report.Permissions {
		action, err := parseAction(name, "")
		if err != nil {
			t.Fatal(err)
		}
		doc, err := report.NewPermissions(assessment, action)
		if err != nil {
			t.Fatal(err)
		}
		return doc
	}

	outputs := make(map[string]string)
	for _, command := range []struct {
		line, format        string
		doc                 any
		warnsAboutEndpoints bool
	}{
		{line: "owner -o wide", format: "wide", doc: report.NewOwnership(assessment), warnsAboutEndpoints: true},
		{line: "etcd -o wide", format: "wide", doc: report.NewEtcd(assessment), warnsAboutEndpoints: true},
		{line: "doctor --all --since 36500d", format: "table", doc: fullDoctor},
		{line: doctorAsJSON, format: "json", doc: report.NewDoctor(assessment, results, false)},
		{line: "can-i shutdown", format: "table", doc: canI("shutdown")},
		{line: "can-i reboot -o name", format: "name", doc: canI("reboot")},
	} {
		h := newHarness(t)
		if command.warnsAboutEndpoints {
			factory.WarnAboutEndpoints(h.F.Streams, loaded)
		}
		if err := h.F.Style().Write(h.Out, command.format, command.doc); err != nil {
			t.Fatalf("%s: %v", command.line, err)
		}
		if doc, isCanI := command.doc.(*report.Permissions); isCanI && command.format == report.Name {
			printUnsafeNodes(h.F.Streams, doc.Items)
		}
		outputs[command.line] = h.Out.String() + h.Err.String()
	}
	return outputs
}

// TestCommandsMatchRenderedSnapshot checks that the commands print exactly the output that TestSnapshotTextIsEscaped
// inspects.
func TestCommandsMatchRenderedSnapshot(t *testing.T) {
	testenv.RaceOnlyNightly(t)
	for _, file := range []string{"healthy.json", "power-off-owner.json", "two-of-three-down.json"} {
		for name, edit := range injections {
			t.Run(file+"/"+name, func(t *testing.T) {
				snapshot := injectIntoSnapshot(t, snapshots+file, edit)
				for line, want := range renderSnapshot(t, snapshot) {
					h := newHarness(t)
					h.F.Streams.In = strings.NewReader(snapshot)
					stdout, stderr, _ := h.RunLine(line + " --from -")
					if diff := cmp.Diff(want, stdout+stderr); diff != "" {
						t.Errorf("vipctl %s (-want +got):\n%s", line, diff)
					}
				}
			})
		}
	}
}

// newLintOnlyRoot builds a command tree with only the lint command. Cobra never frees a command tree that has flag
// completions, so thousands of complete trees would slow down every later garbage collection.
func newLintOnlyRoot(f *factory.Factory) *cobra.Command {
	return f.ConfigureRoot(&cobra.Command{Use: "vipctl"}, newLintCommand(f))
}

func TestFileNamesAreEscaped(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows does not allow these file names")
	}
	t.Chdir(t.TempDir())
	const misspelled = "machine:\n  netwrk: {}\n"
	for _, tt := range []struct{ flag, name, content, want string }{
		{name: "a\n::error::b.yaml", content: misspelled, want: `a\n::error::b.yaml:2:3`},
		{name: "::error::b.yaml", content: misspelled, want: "./::error::b.yaml:2:3"},
		{
			name:    "my node.yaml",
			content: "machine:\n  type: worker\n{% if ENV.DEBUG %}\ndebug: {{ ENV.DEBUG }}\n{% endif %}\n",
			want:    "minijinja-cli 'my node.yaml' |",
		},
		{
			name:    "my node.yaml.j2",
			content: "machine:\n  type: worker\n{% if hostvars.debug %}\ndebug: {{ hostvars.debug }}\n{% endif %}\n",
			want:    `-a 'src='\''my node.yaml.j2'\'' dest=out.yaml' &&`,
		},
		{name: "my secret.yaml", content: "machine:\n  type: ENC[a]\nsops: {}\n", want: "sops --decrypt 'my secret.yaml' |"},
		{
			flag:    "--talosconfig",
			name:    "my\n::error::config",
			content: "[",
			want:    `--talosconfig $'my\n::error::config' config info`,
		},
	} {
		if err := os.WriteFile(tt.name, []byte(tt.content), 0o600); err != nil {
			t.Fatal(err)
		}
		args := []string{"lint", tt.name}
		if tt.flag != "" {
			args = []string{"owner", tt.flag, tt.name}
		}
		h := newHarness(t)
		h.Run(args...)
		output := h.Out.String() + h.Err.String()
		if findForgedLine(output) != "" || !strings.Contains(output, tt.want) {
			t.Errorf("vipctl %q printed:\n%swant %s and no forged line", args, output, tt.want)
		}
	}
}
