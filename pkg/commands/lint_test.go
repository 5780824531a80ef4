package commands

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	"github.com/siderolabs/talos/pkg/machinery/config/generate"
	"github.com/siderolabs/talos/pkg/machinery/config/machine"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/factory/factorytest"
	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/lint"
)

// lintCases is the directory of lint test cases, which reproduce mistakes from real files.
const lintCases = "../lint/testdata/cases/"

// generateConfigOnce caches the configuration, because its RSA key takes up to a second to generate.
var generateConfigOnce = sync.OnceValues(func() (string, error) {
	input, err := generate.NewInput("lab", "https://10.5.0.50:6443", "1.36.3", generate.WithInstallDisk("/dev/sda"))
	if err != nil {
		return "", err
	}
	cfg, err := input.Config(machine.TypeControlPlane)
	if err != nil {
		return "", err
	}
	return cfg.EncodeString()
})

// generateConfig returns a complete control plane configuration with secrets, as talosctl gen config creates it.
func generateConfig(t *testing.T) string {
	t.Helper()
	text, err := generateConfigOnce()
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func TestLint(t *testing.T) {
	testenv.RaceOnlyNightly(t)
	good := factorytest.WriteTempFile(t, "controlplane.yaml", generateConfig(t))
	patch := factorytest.WriteTempFile(t, "vip.yaml", "apiVersion: v1alpha1\nkind: Layer2VIPConfig\nname: 10.5.0.50\nlink: eth0\n")
	broken := factorytest.WriteTempFile(t, "broken.yaml", "machine: [\n")
	kubernetes := factorytest.WriteTempFile(t, "service.yaml", "apiVersion: v1\nkind: Service\n")
	empty := factorytest.WriteTempFile(t, "empty.yaml", "")
	const (
		inlinePatch = `{"machine":{"network":{"interfaces":[{"interface":"eth0","vip":{"ip":"10.5.0.50"}}]}}}`
		patchCase   = lintCases + "patch-for-control-planes-only"
	)
	for _, tt := range []struct {
		line                   string
		wantCode               cli.ExitCode
		wantStdout, wantStderr string
	}{
		{
			line:       good + " --config-patch @" + patch,
			wantCode:   0,
			wantStdout: "No problems found in 1 file (VIP 10.5.0.50)",
		},
		{
			line:       good + " --config-patch " + patch,
			wantCode:   0,
			wantStdout: "No problems found in 1 file (VIP 10.5.0.50)",
		},
		{line: good + " --config-patch " + inlinePatch, wantCode: 3, wantStdout: "--config-patch:1:38: error: eth0 "},
		{line: good, wantCode: 0, wantStdout: "1 file, but no VIP", wantStderr: "$ vipctl lint --vip "},
		{
			line:       lintCases + "vip-on-two-of-three",
			wantCode:   3,
			wantStdout: "vip-on-two-of-three/cp-1.yaml:5:9: error: ",
		},
		{line: patchCase, wantCode: 0, wantStdout: "2 files, but no VIP", wantStderr: "vip seems to set a VIP"},
		{
			line:       patchCase + " --config-patch-control-plane @" + patchCase + "/vip",
			wantCode:   0,
			wantStdout: "\n1 note found in 2 files (VIP 10.40.0.10)",
		},
		{line: patchCase + " --config-patch-worker @" + patchCase + "/vip", wantCode: 3, wantStdout: "[vip-on-worker]"},
		{
			line:       lintCases + "templates",
			wantCode:   0,
			wantStdout: "could not be checked in full",
			wantStderr: "\n  $ minijinja-cli controlplane.yaml.j2 | vipctl lint -\n",
		},
		{line: lintCases + "etcd-election-timeout", wantCode: 0, wantStdout: "[etcd-timeouts]"},
		{line: lintCases + "etcd-election-timeout --skip etcd-timeouts", wantCode: 0, wantStdout: "No problems"},
		{
			line:       lintCases + "vip-off-the-subnet " + lintCases + "vip-off-the-subnet/cp-1.yaml",
			wantCode:   3,
			wantStdout: " 2 files ",
		},
		{line: good + " " + broken, wantCode: 2, wantStdout: broken + ":2:1: error: "},
		{
			line:       good + " " + kubernetes + " " + empty,
			wantCode:   0,
			wantStdout: " 1 file, ",
			wantStderr: "warning: skipped " + kubernetes + ": ",
		},
		{line: filepath.Dir(kubernetes), wantCode: 2, wantStderr: filepath.Dir(kubernetes) + "\nhint: "},
		{line: empty, wantCode: 2, wantStderr: empty + "\nhint: "},
		{line: "no/such.yaml", wantCode: 2, wantStderr: "error: no/such.yaml: no such file"},
		{line: good + " --config-patch @no/such", wantCode: 2, wantStderr: "--config-patch: open no/such"},
		{line: good + " --config-patch=", wantCode: 2, wantStderr: "--config-patch has no value"},
		{
			line:       good + " --skip frob",
			wantCode:   2,
			wantStderr: `--skip: unknown rule "frob"` + "\nhint: expected one of syntax, ",
		},
		{line: good + " -o xml", wantCode: 2, wantStderr: "one of table, wide, json, yaml, junit, sarif"},
		{line: "", wantCode: 2, wantStderr: "\nhint: "},
		{line: good + " --vip 10.5.0.50", wantCode: 2, wantStderr: "--vip and --link"},
		{line: "--vip 10.5.0.50", wantCode: 2, wantStderr: "--link eth0"},
		{line: "--vip ten --link eth0", wantCode: 2, wantStderr: `"ten" is not an IP address`},
		{line: "--vip 127.0.0.1 --link eth0", wantCode: 2, wantStderr: "VIP 127.0.0.1"},
		{line: "--vip 10.5.0.50 --link a:b", wantCode: 2, wantStderr: `"a:b"`},
		{line: "--vip 10.5.0.50 --link eth0 --style new", wantCode: 2, wantStderr: "--style legacy"},
		{line: "--vip 10.5.0.50,10.5.0.51 --link eth0 --style legacy", wantCode: 2, wantStderr: "--style document"},
	} {
		out, stderr, code := vipctl(t, "lint "+tt.line)
		if code != tt.wantCode {
			t.Errorf("vipctl lint %s: exit code %d; want %d\n%s%s", tt.line, code, tt.wantCode, out, stderr)
		}
		if !strings.Contains(out, tt.wantStdout) || (tt.wantStdout == "" && out != "") {
			t.Errorf("vipctl lint %s: stdout = %q; want %q", tt.line, out, tt.wantStdout)
		}
		if !strings.Contains(stderr, tt.wantStderr) || (tt.wantStderr == "" && stderr != "") {
			t.Errorf("vipctl lint %s: stderr = %q; want %q", tt.line, stderr, tt.wantStderr)
		}
	}
	h := newHarness(t)
	h.F.Streams.In = strings.NewReader("machine: {type: 1\n")
	if code := h.Run("lint", "-"); code != 2 || !strings.HasPrefix(h.Out.String(), "stdin:1:10: error: ") {
		t.Errorf("vipctl lint - = exit code %d, %q; want 2 and the position in stdin", code, h.Out)
	}
	out, _, _ := vipctl(t, "lint -o json "+lintCases+"vip-on-the-parent-of-its-vlan")
	var doc struct {
		Kind     string
		Findings []lint.Finding
	}
	if err := json.Unmarshal([]byte(out), &doc); err != nil || doc.Kind != "LintReport" {
		t.Fatalf("vipctl lint -o json wrote %q (%v); want a LintReport", out, err)
	}
	if len(doc.Findings) != 1 || doc.Findings[0].Instead != "link: enp0s31f6.4000" {
		t.Errorf("findings = %+v; want one that suggests the VLAN interface", doc.Findings)
	}
}

// An editor's lock file is a dangling symbolic link.
func TestLintSkipsUnreadableFiles(t *testing.T) {
	vip := factorytest.WriteTempFile(t, "vip.yaml", "apiVersion: v1alpha1\nkind: Layer2VIPConfig\nname: 10.5.0.50\nlink: eth0\n")
	alone, _, _ := vipctl(t, "lint "+vip)
	dir := filepath.Dir(vip)
	for name, target := range map[string]string{".#vip.yaml": "anna@laptop.4711:1766450000", "folder.yaml": dir} {
		if err := os.Symlink(target, filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	out, stderr, code := vipctl(t, "lint "+dir)
	if code != 0 || out != alone {
		t.Errorf("vipctl lint of a directory with unreadable symlinks = exit code %d, %q; want 0, %q", code, out, alone)
	}
	for _, want := range []string{".#vip.yaml: no such file or directory\n", "folder.yaml: is a directory\n"} {
		if !strings.Contains(stderr, want) {
			t.Errorf("stderr = %q; want %q", stderr, want)
		}
	}
}

func TestGeneratedPatchFitsTheRelease(t *testing.T) {
	for flags, want := range map[string]struct{ stdout, stderr string }{
		"":                               {"Layer2VIPConfig", ""},
		"--talos v1.12":                  {"Layer2VIPConfig", ""},
		"--talos v1.10":                  {"interfaces:", "DHCP"},
		"--style legacy":                 {"dhcp: true", "DHCP"},
		"--talos v1.10 --style document": {"Layer2VIPConfig", "--style legacy"},
		"--talos latest":                 {"Layer2VIPConfig", "latest"},
	} {
		stdout, stderr, code := vipctl(t, "lint --vip 10.5.0.50 --link eth0 "+flags)
		hasStderr := strings.Contains(stderr, want.stderr) && (stderr == "") == (want.stderr == "")
		if code != 0 || !strings.Contains(stdout, want.stdout) || !hasStderr {
			t.Errorf("%q: exit code %d, %q, %q; want %q", flags, code, stdout, stderr, want)
		}
	}
}

// Talos must accept the patch that lint generates, and lint must find no problems in that patch.
func TestGeneratedPatchesAreValid(t *testing.T) {
	base := generateConfig(t)
	for _, tt := range []struct {
		flags string
		vips  []string // each with its interface
	}{
		{"--vip 10.5.0.50 --link eth0", []string{"10.5.0.50 eth0"}},
		{"--vip 10.5.0.50,fd00::50 --link bond0.7", []string{"10.5.0.50 bond0.7", "fd00::50 bond0.7"}},
		{"--vip 10.5.0.50 --link eth0 --style legacy", []string{"10.5.0.50 eth0"}},
		{"--vip fd00::50 --link eth0 --style legacy", []string{"fd00::50 eth0"}},
		{"--vip 10.5.0.50 --link eth0.7 --style legacy", []string{"10.5.0.50 eth0.7"}},
	} {
		out, stderr, code := vipctl(t, "lint "+tt.flags)
		if code != 0 {
			t.Errorf("vipctl lint %s = exit code %d, %q", tt.flags, code, stderr)
		}
		patch, err := configpatcher.LoadPatch([]byte(out))
		if err != nil {
			t.Errorf("vipctl lint %s prints %s, which is not a valid patch: %v", tt.flags, out, err)
			continue
		}
		patched, err := configpatcher.Apply(configpatcher.WithBytes([]byte(base)), []configpatcher.Patch{patch})
		if err != nil {
			t.Fatal(err)
		}
		text, err := patched.Bytes()
		if err != nil {
			t.Fatal(err)
		}
		cfg, err := configloader.NewFromBytes(text)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := cfg.Validate(metal{}); err != nil {
			t.Errorf("vipctl lint %s prints %s, which Talos rejects: %v", tt.flags, out, err)
		}
		var got []string
		for _, v := range cfg.NetworkVirtualIPConfigs() {
			got = append(got, v.VIP().String()+" "+v.Link())
		}
		for _, d := range cfg.Machine().Network().Devices() {
			if v := d.VIPConfig(); v != nil {
				got = append(got, v.IP()+" "+d.Interface())
			}
			for _, vlan := range d.Vlans() {
				if v := vlan.VIPConfig(); v != nil {
					got = append(got, v.IP()+" "+d.Interface()+".7")
				}
			}
		}
		if !slices.Equal(got, tt.vips) {
			t.Errorf("vipctl lint %s prints %s, which configures %q; want %q", tt.flags, out, got, tt.vips)
		}
		basePath := factorytest.WriteTempFile(t, "a.yaml", base)
		patchPath := factorytest.WriteTempFile(t, "vip.yaml", out)
		out, _, code = vipctl(t, "lint "+basePath+" --config-patch @"+patchPath)
		if code != 0 || strings.Count(out, "\n") != 1 {
			t.Errorf("the patch from vipctl lint %s does not pass lint: %s", tt.flags, out)
		}
	}
}

// metal is a runtime mode that requires installation, which has the strictest validation.
type metal struct{}

func (metal) String() string        { return "metal" }
func (metal) RequiresInstall() bool { return true }
func (metal) InContainer() bool     { return false }

// GitHub shows the rule descriptions next to each finding.
func TestSARIFExplainsRules(t *testing.T) {
	out, _, _ := vipctl(t, "lint -o sarif "+factorytest.WriteTempFile(t, "a.yaml", "machine: {type: controlplane}\n"))
	var log struct {
		Runs []struct {
			Tool struct {
				Driver struct {
					Rules []struct {
						ID                    string
						FullDescription, Help struct{ Text, Markdown string }
					}
				}
			}
		}
	}
	if err := json.Unmarshal([]byte(out), &log); err != nil {
		t.Fatal(err)
	}
	rules := log.Runs[0].Tool.Driver.Rules
	for _, r := range rules {
		full := r.FullDescription.Text
		if len(full) < 20 || len(full) > 1000 || strings.Contains(full, "\n") {
			t.Errorf("%s has fullDescription %q; want one line of 20-1000 bytes", r.ID, full)
			continue
		}
		if !strings.HasPrefix(r.Help.Markdown, full[:20]) || r.Help.Text == "" {
			t.Errorf("%s has help %+v; want the text from docs/lint.md", r.ID, r.Help)
		}
	}
	if len(rules) == 0 {
		t.Error("the SARIF log has no rules")
	}
}

func TestLintIgnoresTheOrderOfArguments(t *testing.T) {
	patch := factorytest.WriteTempFile(t, "patch.yaml", "machine:\n  network:\n    hostnme: cp-1\n")
	dir := filepath.Dir(patch)
	talconfig := "clusterName: home\nendpoint: https://10.5.0.2:6443\nnodes:\n  - {hostname: cp-1, ipAddress: 10.5.0.2, controlPlane: true}\n"
	if err := os.WriteFile(filepath.Join(dir, "talconfig.yaml"), []byte(talconfig), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, args := range []string{patch + " " + dir, dir + " " + patch} {
		if out, _, code := vipctl(t, "lint "+args); code != cli.ExitProblemFound {
			t.Errorf("vipctl lint %s = exit code %d; want %d\n%s", args, code, cli.ExitProblemFound, out)
		}
	}
}

func TestLintNamesASkippedFileThatSetsAVIP(t *testing.T) {
	for _, tt := range []struct{ name, content, want string }{
		{"terragrunt.hcl", "inputs = {\n  vip = \"10.5.0.50\"\n}", "terragrunt.hcl seems to set a VIP"},
		{"values.yaml", "controlPlaneVip: 10.5.0.50", "values.yaml seems to set a VIP"},
		{"old.tfvars", `# vip = "10.5.0.50"`, "a patch that adds a VIP"},
	} {
		dir := filepath.Dir(factorytest.WriteTempFile(t, "time.yaml", "machine: {time: {servers: [time.example]}}"))
		if err := os.WriteFile(filepath.Join(dir, tt.name), []byte(tt.content), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, stderr, code := vipctl(t, "lint "+dir); code != 0 || !strings.Contains(stderr, tt.want) {
			t.Errorf("%s: exit code %d, %q; want 0 and %q", tt.name, code, stderr, tt.want)
		}
	}
}
