package testenv

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestRunHidesTheMachine(t *testing.T) {
	host := t.TempDir()
	if err := os.WriteFile(filepath.Join(host, "talosctl"), nil, 0o700); err != nil {
		t.Fatal(err)
	}
	for name := range strings.FieldsSeq("PATH HOME TALOSCONFIG KUBECONFIG VIPCTL_CONFIG VIPCTL_LAB XDG_CONFIG_HOME https_proxy TZ NO_COLOR") {
		t.Setenv(name, host)
	}
	t.Setenv(isolatedVariable, "")
	var home string
	code := Run(func() int {
		home = os.Getenv("HOME")
		for _, entry := range os.Environ() {
			if strings.HasSuffix(entry, "="+host) {
				t.Errorf("the environment has %s", entry)
			}
		}
		if _, err := exec.LookPath("talosctl"); (err == nil) != IsNightly {
			t.Errorf("looking up talosctl: %v; want to find it only in the nightly tier", err)
		}
		return 7
	})
	if _, err := os.Stat(home); code != 7 || err == nil {
		t.Errorf("exit code = %d, home directory: %v; want 7, and no directory", code, err)
	}
}

func TestMain(m *testing.M) { os.Exit(Run(m.Run)) }
