package commands

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/cli/factory/factorytest"
	"github.com/vipctl/vipctl/internal/monitor/web"
	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/kube"
	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

// walk calls visit for every command that a user can see.
func walk(cmd *cobra.Command, visit func(*cobra.Command)) {
	if cmd.Hidden {
		return
	}
	visit(cmd)
	for _, c := range cmd.Commands() {
		walk(c, visit)
	}
}

func TestEveryCommandHasHelp(t *testing.T) {
	walk(newRootCommand(newHarness(t).F), func(cmd *cobra.Command) {
		if cmd.Name() == "help" {
			return // a built-in cobra command
		}
		if cmd.Short == "" || !unicode.IsUpper([]rune(cmd.Short)[0]) || strings.HasSuffix(cmd.Short, ".") {
			t.Errorf("%s: Short = %q; want an initial capital and no trailing period", cmd.CommandPath(), cmd.Short)
		}
		if cmd.Runnable() && cmd.Example == "" {
			t.Errorf("%s has no example", cmd.CommandPath())
		}
	})
}

// TestHelpFitsATerminal checks that every help page fits 80 columns and omits flags that the command rejects.
func TestHelpFitsATerminal(t *testing.T) {
	walk(newRootCommand(newHarness(t).F), func(cmd *cobra.Command) {
		line := strings.TrimPrefix(cmd.CommandPath()+" --help", "vipctl ")
		page, _, _ := vipctl(t, line)
		for row := range strings.SplitSeq(page, "\n") {
			if utf8.RuneCountInString(row) > 80 {
				t.Errorf("vipctl %s has a line of %d columns: %s", line, len(row), row)
			}
		}
	})
	for _, line := range []string{"lab logs", "lab down", "lab fault inject"} {
		if page, _, _ := vipctl(t, line+" --help"); strings.Contains(page, "--output") {
			t.Errorf("help of vipctl %s has --output, which the command rejects", line)
		}
	}
}

func TestHelpListsCoreCommandsFirst(t *testing.T) {
	page, _, _ := vipctl(t, "--help")
	_, sections, _ := strings.Cut(page, "Commands:\n")
	var listed []string
	for _, match := range regexp.MustCompile(`(?m)^  ([a-z-]+) `).FindAllStringSubmatch(sections, 5) {
		listed = append(listed, match[1])
	}
	if want := []string{"owner", "etcd", "doctor", "failover-test", "completion"}; !slices.Equal(listed, want) {
		t.Errorf("vipctl --help starts with the commands %v, want %v", listed, want)
	}
	for _, cmd := range newRootCommand(newHarness(t).F).Commands() {
		if cmd.IsAvailableCommand() && cmd.GroupID == "" {
			t.Errorf("%s is missing from helpGroups", cmd.CommandPath())
		}
	}
}

func TestHelpListsBooleanFlagsWithoutAValue(t *testing.T) {
	walk(newRootCommand(newHarness(t).F), func(cmd *cobra.Command) {
		var page strings.Builder
		cmd.InitDefaultHelpFlag()
		cmd.SetOut(&page)
		if err := cmd.Help(); err != nil || strings.Contains(page.String(), "true|false") {
			t.Errorf("%s: %v\n%s", cmd.CommandPath(), err, page.String())
		}
	})
}

// typosOf returns the prefixes of a command's name, the name with each letter dropped or replaced, and its SuggestFor words.
func typosOf(cmd *cobra.Command) []string {
	name := cmd.Name()
	typos := append([]string{"drill", "reboot", "upgrade", strings.ToUpper(name)}, cmd.SuggestFor...)
	for i := range name {
		typos = append(typos, name[:i], name[:i]+name[i+1:], name[:i]+"x"+name[i+1:])
	}
	return typos
}

func TestTyposNeverSuggestDisruptiveCommands(t *testing.T) {
	disruptive := []string{
		"failover", "failover-test", "roll", "agent", "power off", "power cycle", "runs prune",
		"lab down", "lab power", "lab fault inject",
	}
	walk(newRootCommand(newHarness(t).F), func(cmd *cobra.Command) {
		if !slices.Contains(disruptive, strings.TrimPrefix(cmd.CommandPath(), "vipctl ")) {
			return
		}
		cmd.SuggestFor = append(cmd.SuggestFor, "synonym")
		for _, typo := range typosOf(cmd) {
			err := cmd.Parent().ValidateArgs([]string{typo})
			suggested := strings.Fields(strings.TrimSuffix(usererr.HintOf(err), "?"))
			pointsToHelp := strings.HasSuffix(usererr.HintOf(err), ` --help"`)
			if cli.CodeOf(err) != cli.ExitUsage || (slices.Contains(suggested, cmd.Name()) && !pointsToHelp) {
				t.Errorf("%s %s: error %v, hint %q; want a usage error that does not suggest %s",
					cmd.Parent().CommandPath(), typo, err, usererr.HintOf(err), cmd.Name())
			}
		}
	})
}

// Bad input must produce a specific error and a hint. Stdout must be empty, or contain one JSON value if JSON
// was requested.
func TestBadInput(t *testing.T) {
	t.Setenv("HOME", t.TempDir())
	w := talostest.New(t)
	good := w.WriteTalosconfig(time.Hour, "127.0.0.1:1")
	expired := w.WriteTalosconfig(-time.Minute, "127.0.0.1:1")
	noEndpoints := w.WriteTalosconfig(time.Hour)
	garbage := factorytest.WriteTempFile(t, "garbage", "garbage\n")
	unknownKey := factorytest.WriteTempFile(t, "config.yaml", "apiVersion: vipctl.dev/v1alpha1\nnodez: {}\n")
	truncated := factorytest.WriteTempFile(t, "half.json", `{"apiVersion":"vipctl.dev/v1alpha1","kind":"Snapshot","nodes":[{"na`)
	newer := factorytest.WriteTempFile(t, "newer.json", `{"apiVersion":"vipctl.dev/v7","kind":"Snapshot","nodes":{}}`)
	const healthy = snapshots + "healthy.json"
	for _, tt := range []struct {
		args                string
		wantCode            cli.ExitCode
		wantError, wantHint string
	}{
		{args: "ownr", wantCode: 2, wantError: `unknown command "ownr"`, wantHint: "did you mean owner or power?"},
		{args: "drill", wantCode: 2, wantError: `unknown command "drill"`, wantHint: "vipctl failover-test --help"},
		{args: "check", wantCode: 2, wantError: `unknown command "check"`, wantHint: "vipctl doctor --help"},
		{args: "upgrade", wantCode: 2, wantError: `unknown command "upgrade"`, wantHint: "vipctl roll --help"},
		{args: "frobnicate", wantCode: 2, wantError: `unknown command "frobnicate"`, wantHint: "vipctl --help"},
		{args: "reboot cp-2", wantCode: 2, wantError: `unknown command "reboot"`, wantHint: "roll --help"},
		{args: "health", wantCode: 2, wantError: `unknown command "health"`, wantHint: "vipctl doctor --help"},
		{args: "help ownr", wantCode: 2, wantError: `unknown command "ownr"`, wantHint: "did you mean owner or power?"},
		{args: "help lab falt", wantCode: 2, wantError: `unknown command "falt"`, wantHint: "did you mean fault?"},
		{args: "owner cp-1", wantCode: 2, wantError: `"cp-1"`, wantHint: "vipctl owner --help"},
		{
			args:      "recover a b",
			wantCode:  2,
			wantError: "vipctl recover expects at most one run",
			wantHint:  "vipctl recover 01K",
		},
		{
			args:      "doctor explain",
			wantCode:  2,
			wantError: "vipctl doctor explain expects one check ID",
			wantHint:  "vipctl doctor explain vip-segment",
		},
		{args: "owner --no-such", wantCode: 2, wantError: "unknown flag: --no-such", wantHint: "vipctl owner --help"},
		{args: "owner --contxt x", wantCode: 2, wantError: "unknown flag: --contxt", wantHint: "--context"},
		{args: "owner --timeout 5", wantCode: 2, wantError: "must be a duration", wantHint: "200ms"},
		{
			args:      "owner --timeout -1s",
			wantCode:  2,
			wantError: "--timeout: -1s is not a positive duration",
			wantHint:  "--timeout 5s",
		},
		{
			args:      "etcd --timeout 0",
			wantCode:  2,
			wantError: "--timeout: 0s is not a positive duration",
			wantHint:  "--timeout 5s",
		},
		{
			args:      "owner --watch --timeout 0",
			wantCode:  2,
			wantError: "--timeout: 0s is not a positive duration",
			wantHint:  "--timeout 5s",
		},
		{args: "completion tcsh", wantCode: 2, wantError: "shell", wantHint: "fish"},

		{args: "owner", wantCode: 2, wantError: "no talosconfig found", wantHint: "--talosconfig or TALOSCONFIG"},
		{
			args:      "owner --talosconfig no/such",
			wantCode:  2,
			wantError: "talosconfig no/such: no such file",
			wantHint:  "--talosconfig",
		},
		{
			args:      "owner --context= --nodes= --endpoints= --talosconfig no/such",
			wantCode:  2,
			wantError: "no/such",
			wantHint:  "--talosconfig",
		},
		{
			args:      "owner --talosconfig " + garbage,
			wantCode:  2,
			wantError: "not a valid talosconfig",
			wantHint:  "--talosconfig",
		},
		{
			args:      "owner --context other --talosconfig " + good,
			wantCode:  2,
			wantError: `has no context "other"`,
			wantHint:  "lab",
		},
		{
			args:      "doctor --talosconfig " + noEndpoints,
			wantCode:  2,
			wantError: "has no endpoints",
			wantHint:  "--endpoints",
		},
		{
			args:      "owner --talosconfig " + expired,
			wantCode:  1,
			wantError: "expired at ",
			wantHint:  "talosctl -n NODE config new FILE",
		},
		{
			args:      "owner -e not/an/endpoint --talosconfig " + good,
			wantCode:  2,
			wantError: `endpoint "not/an/endpoint"`,
			wantHint:  "--endpoints",
		},
		{
			args:      "owner --timeout 2s --talosconfig " + good,
			wantCode:  1,
			wantError: "cannot query any control plane node",
			wantHint:  "--endpoints",
		},
		{
			args:      "owner --vip ten --talosconfig " + good,
			wantCode:  2,
			wantError: `--vip: "ten" is not an IP address`,
			wantHint:  "10.5.0.50",
		},
		{args: "owner --vip=", wantCode: 2, wantError: "--vip", wantHint: "unset"},
		{args: "doctor --vip ,", wantCode: 2, wantError: "--vip", wantHint: "unset"},
		{
			args:      "owner --config no/such.yaml --talosconfig " + good,
			wantCode:  2,
			wantError: "no/such.yaml",
			wantHint:  "--config or VIPCTL_CONFIG",
		},
		{
			args:      "owner --config " + unknownKey + " --talosconfig " + good,
			wantCode:  2,
			wantError: unknownKey + `:2: unknown key "nodez"`,
			wantHint:  "schemas/config.json",
		},
		{
			args:      "etcd --kubeconfig no/such --talosconfig " + good,
			wantCode:  2,
			wantError: "kubeconfig no/such: ",
			wantHint:  "--kubeconfig",
		},
		{
			args:      "etcd --kubeconfig /dev/zero --talosconfig " + good,
			wantCode:  2,
			wantError: "kubeconfig /dev/zero: not a regular file",
			wantHint:  "--kubeconfig",
		},
		{
			args:      "etcd --talosconfig /dev/zero",
			wantCode:  2,
			wantError: "talosconfig /dev/zero: file is larger than 16 MiB",
			wantHint:  "--talosconfig",
		},

		{
			args:      "monitor --notify-file /dev/zero --talosconfig " + good,
			wantCode:  2,
			wantError: "--notify-file: read /dev/zero: file is larger than 1 MiB",
			wantHint:  "URL",
		},
		{
			args:      "monitor --listen 127.0.0.1:0 --web.config.file /dev/zero --talosconfig " + good,
			wantCode:  2,
			wantError: "--web.config.file: read /dev/zero: not a regular file",
			wantHint:  "Prometheus",
		},

		{
			args:      "owner --context lob --talosconfig " + good,
			wantCode:  2,
			wantError: `has no context "lob"`,
			wantHint:  "did you mean --context lab?",
		},
		{
			args:      "doctor explain nodes-anser",
			wantCode:  2,
			wantError: `unknown check "nodes-anser"`,
			wantHint:  "vipctl doctor explain nodes-answer",
		},
		{
			args:      "doctor --skip etcd-qourum",
			wantCode:  2,
			wantError: `unknown check "etcd-qourum"`,
			wantHint:  "did you mean etcd-quorum?",
		},
		{
			args:      "doctor --category node",
			wantCode:  2,
			wantError: `unknown category "node"`,
			wantHint:  "did you mean nodes?",
		},
		{args: "can-i rebot", wantCode: 2, wantError: `unknown action "rebot"`, wantHint: "did you mean reboot?"},
		{
			args:      "lint --skip vip-lnk x.yaml",
			wantCode:  2,
			wantError: `unknown rule "vip-lnk"`,
			wantHint:  "did you mean vip-link",
		},
		{
			args:      "failover-test --mode gracefol",
			wantCode:  2,
			wantError: `unknown mode "gracefol"`,
			wantHint:  "did you mean graceful?",
		},
		{args: "doctor --only vip-frob", wantCode: 2, wantError: `"vip-frob"`, wantHint: "vip-one-owner"},
		{args: "doctor --category frob", wantCode: 2, wantError: `"frob"`, wantHint: "etcd"},
		{
			args:      "doctor --fail-on pass",
			wantCode:  2,
			wantError: `--fail-on: unknown status "pass"`,
			wantHint:  "warn or fail",
		},
		{args: "etcd --without=", wantCode: 2, wantError: "--without", wantHint: "unset"},
		{args: "etcd --without cp-9 --from " + healthy, wantCode: 2, wantError: `"cp-9"`, wantHint: "cp-1, cp-2, cp-3"},
		{
			args:      "owner -n cp-9 --from " + healthy,
			wantCode:  2,
			wantError: `"cp-9"`,
			wantHint:  "one of cp-1, cp-2, cp-3",
		},
		{
			args:      "etcd -n cp-1,cp-9 --from " + healthy,
			wantCode:  2,
			wantError: `"cp-9"`,
			wantHint:  "one of cp-1, cp-2, cp-3",
		},
		{
			args:      "doctor -n 10.5.0.99 --from " + healthy,
			wantCode:  2,
			wantError: `"10.5.0.99"`,
			wantHint:  "one of cp-1, cp-2, cp-3",
		},
		{
			args:      "can-i reboot -n cp-9 --from " + healthy,
			wantCode:  2,
			wantError: `"cp-9"`,
			wantHint:  "one of cp-1, cp-2, cp-3",
		},
		{
			args:      "owner --watch --from " + healthy,
			wantCode:  2,
			wantError: "--watch cannot be combined with --from",
			wantHint:  "remove --watch",
		},
		{
			args:      "owner --watch --save x",
			wantCode:  2,
			wantError: "--watch cannot be combined with --save",
			wantHint:  "--watch",
		},
		{
			args:      "owner --history --watch",
			wantCode:  2,
			wantError: "--history cannot be combined with --watch",
			wantHint:  "remove",
		},
		{
			args:      "owner --history --from " + healthy,
			wantCode:  2,
			wantError: "--history cannot be combined with --from",
			wantHint:  "remove --history",
		},
		{
			args:      "owner --watch --election",
			wantCode:  2,
			wantError: "--watch cannot be combined with --election",
			wantHint:  "--watch",
		},

		{
			args:      "owner --save x --from " + healthy,
			wantCode:  2,
			wantError: "--save cannot be combined with --from",
			wantHint:  "copy the file",
		},
		{args: "owner --save -", wantCode: 2, wantError: "stdout", wantHint: "--save snapshot.json"},
		{args: "owner --save=", wantCode: 2, wantError: "--save", wantHint: "--save snapshot.json"},
		{args: "doctor --from=", wantCode: 2, wantError: "--from", wantHint: "--from snapshot.json"},
		{
			args:      "owner --context lab --from " + healthy,
			wantCode:  2,
			wantError: "--context cannot be combined with --from",
			wantHint:  "remove --context",
		},
		{
			args:      "etcd -e 10.5.0.2 --from " + healthy,
			wantCode:  2,
			wantError: "--endpoints cannot be combined with --from",
			wantHint:  "remove --endpoints",
		},
		{
			args:      "doctor --vip 10.5.0.50 --from " + healthy,
			wantCode:  2,
			wantError: "--vip cannot be combined with --from",
			wantHint:  "remove --vip",
		},
		{
			args:      "owner --vip 10.5.0.99 --from " + healthy,
			wantCode:  2,
			wantError: "VIP 10.5.0.99 is not in the vipctl snapshot",
			wantHint:  "10.5.0.50",
		},
		{
			args:      "owner --from no/such",
			wantCode:  2,
			wantError: "--from: open no/such: no such file",
			wantHint:  "--save FILE",
		},
		{
			args:      "etcd --from -",
			wantCode:  2,
			wantError: "--from: stdin: not a vipctl snapshot",
			wantHint:  "--save FILE",
		},
		{
			args:      "owner --from " + truncated,
			wantCode:  2,
			wantError: "--from: " + truncated + ": not a vipctl snapshot: unexpected end of JSON input",
			wantHint:  "--save FILE",
		},
		{args: "doctor --from " + newer, wantCode: 2, wantError: `version "vipctl.dev/v7"`, wantHint: "newer release"},
	} {
		stdout, stderr, code := vipctl(t, tt.args)
		message, hint, _ := strings.Cut(stderr, "\nhint: ")
		if code != tt.wantCode || stdout != "" {
			t.Errorf("vipctl %s = exit code %d, stdout %q; want %d and no stdout", tt.args, code, stdout, tt.wantCode)
		}
		if !strings.HasPrefix(message, "error: ") || !strings.Contains(message, tt.wantError) {
			t.Errorf("vipctl %s: stderr = %q; want an error with %q", tt.args, stderr, tt.wantError)
		}
		if !strings.Contains(hint, tt.wantHint) {
			t.Errorf("vipctl %s: stderr = %q; want a hint with %q", tt.args, stderr, tt.wantHint)
		}
		stdout, _, _ = vipctl(t, tt.args+" -o json")
		var doc struct {
			Kind, Error, Hint string
			ExitCode          cli.ExitCode
		}
		if err := json.Unmarshal([]byte(stdout), &doc); err != nil || doc.Kind != "Error" {
			t.Errorf("vipctl %s -o json wrote %q (%v); want one Error document", tt.args, stdout, err)
			continue
		}
		if doc.ExitCode != tt.wantCode {
			t.Errorf("vipctl %s -o json: exitCode = %d; want %d", tt.args, doc.ExitCode, tt.wantCode)
		}
		if !strings.Contains(doc.Error, tt.wantError) || !strings.Contains(doc.Hint, tt.wantHint) {
			t.Errorf("vipctl %s -o json = %+v; want error %q and hint %q", tt.args, doc, tt.wantError, tt.wantHint)
		}
	}
	_, stderr, code := vipctl(t, "owner -o xml")
	if code != 2 || !strings.Contains(stderr, `"xml"`) || !strings.HasSuffix(stderr, " table, wide, json, yaml, name\n") {
		t.Errorf("vipctl owner -o xml = exit code %d, %q; want 2 and the list of formats", code, stderr)
	}
	if _, stderr, code := vipctl(t, "owner -o jsn"); code != 2 || !strings.Contains(stderr, "hint: did you mean json?") {
		t.Errorf("vipctl owner -o jsn = exit code %d, %q; want 2 and a suggestion of json", code, stderr)
	}
	if entries, err := os.ReadDir(os.Getenv("HOME")); err != nil || len(entries) > 0 { // unlike talosctl, vipctl must not create a missing talosconfig
		t.Errorf("the home directory has %v, %v; want nothing", entries, err)
	}
}

// If the host has no talosconfig but a lab is running, the hint points to the lab.
func TestHintPointsToRunningLab(t *testing.T) {
	h := newHarness(t)
	h.F.LabExec = func() string { return "vipctl lab exec --" }
	if code := h.Run("doctor", "--all"); code != 2 || !strings.HasSuffix(h.Err.String(), "\n  $ vipctl lab exec -- vipctl doctor --all\n") {
		t.Errorf("vipctl doctor --all = %d, %s; want 2 and a hint to run the command in the lab", code, h.Err)
	}
}

// An address has several notations, but nodes report only one.
func TestVIPFlagAcceptsAnyNotation(t *testing.T) {
	for typed, want := range map[string]string{
		"10.5.0.50": "10.5.0.50", "::ffff:10.5.0.50": "10.5.0.50", "fd00:0::50": "fd00::50", "fe80::50%eth0": "fe80::50",
	} {
		list, err := (&factory.Flags{VIPs: []string{typed}}).ParseVIPs()
		if err != nil || len(list) != 1 || list[0].String() != want {
			t.Errorf("--vip %q = %v, %v; want %s", typed, list, err, want)
		}
	}
}

func TestVersion(t *testing.T) {
	if out, _, code := vipctl(t, "version"); code != 0 || !regexp.MustCompile(`^vipctl \S+ \(go1\.\d+.*, \w+/\w+\)\n$`).MatchString(out) {
		t.Errorf("vipctl version = exit code %d, %q; want one line", code, out)
	}
	if out, _, code := vipctl(t, "--version"); code != 0 || !strings.HasPrefix(out, "vipctl ") || strings.Count(out, "\n") != 1 {
		t.Errorf("vipctl --version = exit code %d, %q; want one line", code, out)
	}
	if out, _, code := vipctl(t, "version -o yaml"); code != 0 || !strings.Contains(out, "\nkind: VersionReport\n") {
		t.Errorf("vipctl version -o yaml = exit code %d, %q; want a VersionReport", code, out)
	}
}

// The help page must list every exit code.
func TestExitCodesTopic(t *testing.T) {
	out, _, _ := vipctl(t, "help exit-codes")
	for _, c := range cli.ExitCodes {
		if !strings.Contains(strings.Join(strings.Fields(out), " "), fmt.Sprint(c.Code, " ", c.Meaning)) {
			t.Errorf("vipctl help exit-codes prints %q; want %q in it", out, c.Meaning)
		}
	}
}

func TestMain(m *testing.M) {
	if os.Args[0] == "vipctl" { // a command has started a child process
		os.Exit(Main())
	}
	os.Exit(testenv.Run(m.Run))
}

func newHarness(t *testing.T) *factorytest.Harness {
	t.Helper()
	return factorytest.New(t, newRootCommand)
}

// vipctl splits line at spaces and runs it in a new harness.
func vipctl(t *testing.T, line string) (stdout, stderr string, code cli.ExitCode) {
	t.Helper()
	return newHarness(t).RunLine(line)
}

// snapshots is the directory of lab snapshots, each named after its fault.
const snapshots = "../checks/testdata/snapshots/"

// A user can pass a file that contains a password by mistake.
func TestErrorsQuoteNoSecret(t *testing.T) {
	for _, content := range []string{
		"hunter2\n",
		"*hunter2\n",
		"!hunter2",
		"!!int hunter2",
		"- hunter2",
		"[hunter2, x]\n",
		"password: *hunter2\n",
		"hunter2”x\n",
		"contexts: hunter2\n",
		"apiVersion: v1\nkind: hunter2\n",
		"apiVersion: hunter2\n",
		"clusters: hunter2\nkind: Config\napiVersion: v1\n",
		"%TAG hunter2 x\n",
		"current-context: a\ncontexts: [{name: a, context: {cluster: a}}]\n" +
			"clusters: [{name: a, cluster: {server: 'https://a', proxy-url: 'ftp://a:hunter2@b'}}]\n",
		"basic_auth_users: hunter2\n",
	} {
		path := factorytest.WriteTempFile(t, "password", content)
		if _, err := kube.Load(path); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("the kubeconfig %q: %v; want an error without hunter2", content, err)
		}
		if err := web.ValidateConfig(path); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("the file for --web.config.file %q: %v; want an error without hunter2", content, err)
		}
		for _, line := range []string{
			"owner --talosconfig " + path, "owner --config " + path, "owner --from " + path,
			"lint " + path,
		} {
			stdout, stderr, code := vipctl(t, line)
			output := strings.ReplaceAll(stdout+stderr, path, "")
			if strings.Contains(output, "hunter2") || strings.Contains(output, "'h'") || (code == 0 && !strings.HasPrefix(line, "lint")) {
				t.Errorf("vipctl %s = %d\n%s\nfor a file that contains %q; want an error without hunter2", line, code, output, content)
			}
		}
	}
}
