package commands

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vipctl/vipctl/internal/cli/factory/factorytest"
	"github.com/vipctl/vipctl/internal/testutil/golden"
	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

// completionFiles maps each shell to the completion script that packages install.
var completionFiles = map[string]string{
	"bash":       "vipctl.bash",
	"zsh":        "_vipctl",
	"fish":       "vipctl.fish",
	"powershell": "vipctl.ps1",
}

func TestCompletionsAreUpToDate(t *testing.T) {
	for _, shell := range shellNames {
		out, _, code := vipctl(t, "completion "+shell)
		path := filepath.Join("..", "..", "completions", completionFiles[shell])
		if code != 0 {
			t.Fatalf("vipctl completion %s = exit code %d; want 0", shell, code)
		}
		golden.Compare(t, path, out)
	}
}

// Minimal systems and macOS have bash without the bash-completion package.
func TestBashCompletionNeedsNoPackage(t *testing.T) {
	if _, err := exec.LookPath("bash"); err != nil {
		t.Skip(err)
	}
	for typed, want := range map[string]string{"vipctl can-i reb": "can-i|reb|", "vipctl can-i ": "can-i||", "vipctl owner --vip=10.5": "owner|--vip=10.5|"} {
		out, err := exec.Command("bash", "--norc", "-c", `
			vipctl() { shift; printf '%s|' "$@" >&3; }
			source ../../completions/vipctl.bash
			COMP_LINE=$0 COMP_POINT=${#0} COMP_TYPE=9
			__start_vipctl 3>&1`, typed).CombinedOutput()
		if err != nil || string(out) != want {
			t.Errorf("for %q, the script requests completion of %q, %v; want %q", typed, out, err, want)
		}
	}
}

// TestBashCompletesAfterComma runs the bash script on candidates with and without descriptions.
func TestBashCompletesAfterComma(t *testing.T) {
	if _, err := exec.LookPath("bash"); err != nil {
		t.Skip(err)
	}
	const tab, menuComplete = "9", "37" // values of COMP_TYPE
	for _, candidates := range []string{"graceful,soft\ngraceful,hard", "graceful,soft\trestart\ngraceful,hard\tcut power"} {
		for _, completionType := range []string{tab, menuComplete} {
			out, err := exec.Command("bash", "--norc", "-c", `
				vipctl() { printf '%s\n:4\n' "$0"; }
				source ../../completions/vipctl.bash
				COMP_LINE='vipctl failover-test --mode graceful,h'
				COMP_POINT=${#COMP_LINE} COMP_TYPE=$1
				__start_vipctl
				printf %s "${COMPREPLY[*]}"`, candidates, completionType).Output()
			if err != nil || string(out) != "graceful,hard" {
				t.Errorf("COMP_TYPE %s with candidates %q completes to %q, %v; want graceful,hard", completionType, candidates, out, err)
			}
		}
	}
}

func TestFishCompletesAfterEqualsSign(t *testing.T) {
	if _, err := exec.LookPath("fish"); err != nil {
		t.Skip(err)
	}
	cmd := exec.Command("fish", "--no-config", "-c", `
		function vipctl; printf 'graceful,hard\n:6\n'; end
		source ../../completions/vipctl.fish
		complete --do-complete 'vipctl failover-test --mode=graceful,h'`)
	cmd.Env = []string{"HOME=" + t.TempDir(), "PATH=" + os.Getenv("PATH")} // fish creates its XDG directories
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.HasPrefix(string(out), "--mode=graceful,hard\n") {
		t.Errorf("fish completes to %q, %v; want --mode=graceful,hard", out, err)
	}
}

// TestCompletion requests completions as a shell does. In a list, the word after the last comma is completed,
// and words already in the list are omitted.
func TestCompletion(t *testing.T) {
	contexts := factorytest.WriteTempFile(t, "talosconfig", "context: b\ncontexts:\n  a: {endpoints: [127.0.0.1]}\n  b: {endpoints: [127.0.0.1]}\n")
	for _, tt := range []struct {
		line     string // the last word is completed
		want     string // a subset of the completions, with their descriptions
		unwanted string
	}{
		{line: "ow", want: "owner\t", unwanted: "etcd"},
		{line: "owner -o ", want: "table wide json yaml", unwanted: "junit"},
		{line: "doctor -o ", want: "table wide json yaml junit", unwanted: "sarif"},
		{line: "lint -o ", want: "table wide json yaml junit sarif", unwanted: "xml"},
		{line: "lint --skip syntax,", want: "syntax,invalid\t", unwanted: "syntax,syntax"},
		{line: "help exi", want: "exit-codes\t", unwanted: "owner"},
		{line: "help lab fau", want: "fault\t", unwanted: "exit-codes"},
		{line: "help lab exi", want: "", unwanted: "exit-codes"},
		{line: "owner --talosconfig " + contexts + " --context ", want: "a b", unwanted: ","},
		{line: "owner --talosconfig " + contexts + " --context b,", want: "b,a", unwanted: "b,b"},
		{line: "owner --nodes ", want: "10.5.0.2\tcp-1 10.5.0.3\tcp-2 10.5.0.4\tcp-3", unwanted: "10.5.0.50"},
		{line: "owner --nodes 10.5.0.3,", want: "10.5.0.3,10.5.0.2\tcp-1 10.5.0.3,10.5.0.4\tcp-3", unwanted: "cp-2"},
		{line: "owner --endpoints ", want: "10.5.0.2\tcp-1", unwanted: "10.5.0.50"},
		{line: "owner --vip ", want: "10.5.0.50", unwanted: "10.5.0.2"},
		{line: "etcd --without cp-1,", want: "cp-1,cp-2\t10.5.0.3 cp-1,cp-3\t10.5.0.4", unwanted: "10.5.0.2"},
		{
			line:     "doctor --only vip-one-owner,",
			want:     "vip-one-owner,etcd-quorum\t",
			unwanted: "vip-one-owner,vip-one-owner",
		},
		{line: "doctor --category ", want: "talos vip kubernetes etcd", unwanted: "vip-one-owner"},
		{line: "failover-test --mode soft,", want: "soft,graceful\treboot soft,hard\tcut soft,soft", unwanted: ",,"},
		{line: "failover-test --mode graceful,g", want: "graceful,graceful\treboot", unwanted: ",,"},
		{line: "failover-test --accept quorum,", want: "quorum,etcd-alarms", unwanted: "quorum,quorum"},
		{line: "doctor --since ", want: "1h 24h 7d", unwanted: "warn"},
		{line: "doctor --fail-on ", want: "warn fail", unwanted: "pass"},
		{line: "owner --timeout ", want: "", unwanted: "a"},
		{line: "owner ", want: "", unwanted: "a"},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := newHarness(t)
			h.SetUpCluster()
			h.Run(append([]string{"__complete"}, strings.Split(tt.line, " ")...)...)
			offered, _, _ := strings.Cut(h.Out.String(), ":") // the directive to the shell
			for want := range strings.SplitSeq(tt.want, " ") {
				if !strings.Contains("\n"+offered, "\n"+want) {
					t.Errorf("vipctl %s[TAB] offers %q; want %q", tt.line, offered, want)
				}
			}
			if strings.Contains(offered, tt.unwanted) {
				t.Errorf("vipctl %s[TAB] offers %q; want no %q", tt.line, offered, tt.unwanted)
			}
		})
	}
}

// Completion gives up on an unreachable cluster within a second.
func TestCompletionOfUnreachableCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHarness(t)
		for _, n := range h.SetUpCluster() {
			n.SetResponseHook(talostest.Hang)
		}
		start := time.Now() // on the simulated clock
		if h.Run("__complete", "owner", "--nodes", ""); strings.Contains(h.Out.String(), "10.5.0") {
			t.Errorf("completions = %q; want none", h.Out)
		}
		if took := time.Since(start); took > time.Second {
			t.Errorf("completion took %v; want at most 1s", took)
		}
	})
}
