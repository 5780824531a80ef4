//go:build linux && slow

// Package browsertest loads pages in headless Chromium for tests. The browser has no network access.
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

	"github.com/vipctl/vipctl/internal/testutil/testenv"
)

// SkipWithoutChromium skips the test if Chromium is not installed. With VIPCTL_LAB=required, the test fails instead.
func SkipWithoutChromium(t *testing.T) {
	t.Helper()
	if _, err := exec.LookPath("chromium"); err != nil {
		testenv.SkipUnavailable(t, err)
	}
}

// Open loads page in the browser. It returns the resulting DOM, the console messages, and the URLs that the
// page requested.
func Open(t *testing.T, page string) (dom string, console, urls []string) {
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
			console = append(console, line)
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
	for _, e := range requests.Events { // requests made by the browser itself have no origin
		if e.Params.URL != "" && e.Params.Initiator != "" && e.Params.Initiator != "not an origin" {
			urls = append(urls, e.Params.URL)
		}
	}
	return string(out), console, urls
}

// PlainText removes the HTML tags from page and decodes its entities.
func PlainText(page string) string {
	return html.UnescapeString(regexp.MustCompile("<[^>]*>").ReplaceAllString(page, ""))
}

// HorizontalOverflow returns the number of pixels by which page exceeds a viewport of the given width, or "0"
// if the page fits.
func HorizontalOverflow(t *testing.T, page string, width int) string {
	t.Helper()
	shown, _, _ := Open(t, fmt.Sprintf(`<iframe width="%d" height="800" srcdoc="%s"></iframe><script>
onload = () => { const root = document.querySelector("iframe").contentDocument.documentElement; document.title = root.scrollWidth - root.clientWidth }</script>`, width, html.EscapeString(page)))
	title := regexp.MustCompile("<title>(.*?)</title>").FindStringSubmatch(shown)
	if title == nil {
		t.Fatalf("the page has no title: %s", shown)
	}
	return title[1]
}
