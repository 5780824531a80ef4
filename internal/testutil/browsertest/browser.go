//go:build linux && slow

// Package browsertest shows pages in Chromium, for tests. The browser has no network.
package browsertest

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"html"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"
)

// Required skips the test where there is no Chromium, or fails it if VIPCTL_LAB=required.
func Required(t *testing.T) {
	t.Helper()
	if _, err := exec.LookPath("chromium"); err != nil {
		if os.Getenv("VIPCTL_LAB") == "required" {
			t.Fatal(err)
		}
		t.Skip(err)
	}
}

// Open returns the page as the browser has it once it is loaded, what the console says, and the
// requests that the page makes.
func Open(t *testing.T, page string) (shown string, said, asked []string) {
	t.Helper()
	dir := t.TempDir()
	path, log := filepath.Join(dir, "page.html"), filepath.Join(dir, "requests.json")
	if err := os.WriteFile(path, []byte(page), 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "chromium", "--headless", "--no-sandbox", "--user-data-dir="+filepath.Join(dir, "profile"),
		"--log-net-log="+log, "--enable-logging=stderr", "--dump-dom", "file://"+path)
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	if os.Geteuid() != 0 {
		cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{ContainerID: os.Geteuid(), HostID: os.Geteuid(), Size: 1}}
	}
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v\n%s", err, stderr.Bytes())
	}
	for line := range strings.Lines(stderr.String()) {
		if strings.Contains(line, ":CONSOLE:") {
			said = append(said, line)
		}
	}
	var requests struct {
		Events []struct {
			Params struct {
				URL, Initiator string
			}
		}
	}
	data, err := os.ReadFile(log)
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(data, &requests); err != nil {
		t.Fatal(err)
	}
	for _, e := range requests.Events { // the browser's own have no origin
		if e.Params.URL != "" && e.Params.Initiator != "" && e.Params.Initiator != "not an origin" {
			asked = append(asked, e.Params.URL)
		}
	}
	return string(out), said, asked
}

// PlainText is what a person reads.
func PlainText(page string) string {
	return html.UnescapeString(regexp.MustCompile("<[^>]*>").ReplaceAllString(page, ""))
}

// TooWide is by how many pixels the page is wider than a screen of that width, "0" where it is not.
func TooWide(t *testing.T, page string, width int) string {
	t.Helper()
	shown, _, _ := Open(t, fmt.Sprintf(`<iframe width="%d" height="800" srcdoc="%s"></iframe><script>
onload = () => { const root = document.querySelector("iframe").contentDocument.documentElement; document.title = root.scrollWidth - root.clientWidth }</script>`, width, html.EscapeString(page)))
	title := regexp.MustCompile("<title>(.*?)</title>").FindStringSubmatch(shown)
	if title == nil {
		t.Fatalf("the page has no title: %s", shown)
	}
	return title[1]
}
