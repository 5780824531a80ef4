//go:build linux && slow

package drill

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/tests/e2etest"
)

// The test binary can also act as a faulty proxy in front of a lab BMC. A file selects the failure mode.
func init() {
	e2etest.Programs["faulty-bmc"] = func() int {
		failed := make(chan error)
		for _, pair := range os.Args[2:] {
			port, to, _ := strings.Cut(pair, "=")
			go func() { failed <- http.ListenAndServe("127.0.0.1:"+port, faultyBMCHandler(os.Args[1], to)) }()
		}
		fmt.Fprintln(os.Stderr, "error:", <-failed)
		return 1
	}
}

// faultyBMCHandler forwards requests to a BMC unless the file selects a failure mode.
func faultyBMCHandler(file, to string) http.Handler {
	target, err := url.Parse(to)
	if err != nil {
		panic(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.ModifyResponse = func(r *http.Response) error {
		if mode, _ := os.ReadFile(file); string(mode) != "reports-on" {
			return nil
		}
		body, err := io.ReadAll(r.Body)
		body = bytes.ReplaceAll(body, []byte(`"PowerState":"Off"`), []byte(`"PowerState":"On"`))
		r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
		r.Header.Set("Content-Length", fmt.Sprint(len(body)))
		return err
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch mode, _ := os.ReadFile(file); {
		case string(mode) == "hangs":
			<-r.Context().Done()
		case string(mode) == "refuses":
			http.Error(w, "busy", http.StatusServiceUnavailable)
		case string(mode) == "drops" && r.Method == http.MethodPost: // accept the request and do nothing
			w.WriteHeader(http.StatusNoContent)
		case string(mode) == "late" && r.Method == http.MethodPost: // accept the request and power off later
			later := r.Clone(context.WithoutCancel(r.Context()))
			body, _ := io.ReadAll(r.Body)
			later.Body = io.NopCloser(bytes.NewReader(body))
			if !bytes.Contains(body, []byte("ForceOff")) {
				proxy.ServeHTTP(w, later)
				return
			}
			time.AfterFunc(powerOffDelay, func() { proxy.ServeHTTP(httptest.NewRecorder(), later) })
			w.WriteHeader(http.StatusNoContent)
		default:
			proxy.ServeHTTP(w, r)
		}
	})
}

// failBMCs returns a disruption action that makes the BMCs fail in the given mode for 15s.
func failBMCs(mode string) func(*testing.T, *drillProcess) {
	return func(t *testing.T, a *drillProcess) {
		if err := os.WriteFile(a.bmcModeFile, []byte(mode), 0o600); err != nil {
			t.Fatal(err)
		}
		time.Sleep(15 * time.Second)
		_ = os.Remove(a.bmcModeFile)
	}
}

// powerOffDelay is the time that a slow BMC takes to power off a node.
const powerOffDelay = 25 * time.Second

// delayedPowerOffs lists the drills whose BMC delays the power-off.
var delayedPowerOffs = []disruption{
	{name: "the power is cut 25s late", delaysPowerOff: true},
	{
		name:           "the power is cut 25s late, after Ctrl-C",
		delaysPowerOff: true,
		line:           inTerminal,
		at:             3 * time.Second,
		inject:         func(t *testing.T, a *drillProcess) { a.press(t, "\x03") },
	},
	{
		name:           "the power is cut 25s late, after vipctl was killed",
		delaysPowerOff: true,
		at:             3 * time.Second,
		inject:         func(_ *testing.T, a *drillProcess) { a.signal("KILL", "$drill") },
	},
	{
		name:           "the power is cut 25s late, and the power restorer was killed",
		delaysPowerOff: true,
		at:             3 * time.Second,
		inject:         func(_ *testing.T, a *drillProcess) { a.signal("KILL", "$restorer") },
	},
}

// bmcDisruptions lists power controller failures that start once the node is off.
var bmcDisruptions = []disruption{
	{name: "the BMC hangs for 15s", at: time.Second, inject: failBMCs("hangs")},
	{name: "the BMC returns 503 for 15s", at: time.Second, inject: failBMCs("refuses")},
	{name: "the BMC drops accepted requests for 15s", at: time.Second, inject: failBMCs("drops")},
	{name: "the BMC falsely reports power on for 15s", at: time.Second, inject: failBMCs("reports-on")},
}

// startFaultyBMCs starts a proxy in front of each lab BMC. It returns a configuration file that uses the
// proxies, and the file that selects their failure mode.
func startFaultyBMCs(l *e2etest.Lab) (config, file string) {
	l.T.Helper()
	text := l.Shell(`cat "$VIPCTL_CONFIG"`).Stdout
	file = filepath.Join(l.T.TempDir(), "bmc-mode")
	args := []string{"lab", "exec", "--name", l.Name, "--", e2etest.ProgramPath(l.T, "faulty-bmc"), file}
	for i, line := range strings.Split(text, "url: ")[1:] {
		at := strings.Fields(line)[0]
		port := fmt.Sprint(9001 + i)
		args = append(args, port+"="+at)
		text = strings.Replace(text, "url: "+at, "url: http://127.0.0.1:"+port, 1)
	}
	e2etest.Start(l.T, "", args...) // exits with the lab
	return e2etest.WriteTempFile(l.T, "config.yaml", text), file
}
