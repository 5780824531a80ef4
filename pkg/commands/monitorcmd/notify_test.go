package monitorcmd

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/factory/factorytest"
	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/internal/monitor/notify"
	"github.com/vipctl/vipctl/internal/testutil/deadline"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/pkg/talos"
)

// startWebhook starts a server that accepts all paths except /refused-hunter2 and /moved. It returns the URL and a
// channel of the received messages.
func startWebhook(t *testing.T) (url string, messages chan string) {
	t.Helper()
	messages = make(chan string, 10)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/refused-hunter2" {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		if r.URL.Path == "/moved" {
			http.Redirect(w, r, "/here", http.StatusMovedPermanently)
			return
		}
		body, _ := io.ReadAll(r.Body)
		messages <- string(body)
	}))
	t.Cleanup(s.Close)
	s.Config.SetKeepAlivesEnabled(false) // an open connection would stop the synctest clock
	return "generic+" + s.URL, messages
}

// A notification has the same text as the terminal output.
func TestRecorderNotifies(t *testing.T) {
	url, messages := startWebhook(t)
	services, err := notify.ParseServices(url)
	if err != nil {
		t.Fatal(err)
	}
	h := newHarness(t)
	opts := &monitorOptions{State: t.TempDir(), ClusterName: "berlin", Notify: notifyOptions{After: 5 * time.Second, services: services}}
	rec, err := openRecorder(h.F, opts, "table", time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	rec.publish(monitor.Event{
		ID:           "1",
		Context:      "berlin",
		Type:         monitor.Outage,
		VIP:          factorytest.TheVIP,
		StartedAt:    new(time.Now()),
		Seconds:      new(52.3),
		LowerSeconds: new(52.1),
		UpperSeconds: new(52.9),
		Cause:        monitor.Rebooted,
		Reason:       "cp-1 rebooted",
		OldOwner:     "cp-1",
		NewOwner:     "cp-2",
	})
	if err := rec.close(); err != nil {
		t.Fatal(err)
	}
	got := <-messages
	if !strings.HasPrefix(got, "berlin  ") || !strings.Contains(got, "cp-2") {
		t.Errorf("message = %q; want the cluster and the new owner", got)
	}
	if !strings.HasSuffix(got, "cp-1 rebooted") {
		t.Errorf("message = %q; want the reason at the end", got)
	}
	if !strings.Contains(h.Out.String(), "cp-1 rebooted") {
		t.Errorf("stdout = %q; want the reason", h.Out)
	}
}

// A VIP that recovers in time is not reported as down, however long it takes to determine the cause.
func TestNoAlertWhileCauseIsPending(t *testing.T) {
	url, messages := startWebhook(t)
	services, err := notify.ParseServices(url)
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		h := newHarness(t)
		opts := &monitorOptions{State: t.TempDir(), Notify: notifyOptions{After: time.Second, services: services}}
		rec, err := openRecorder(h.F, opts, "table", time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		e := monitor.Event{ID: "1", Type: monitor.Down, VIP: factorytest.TheVIP, StartedAt: new(time.Now())}
		rec.publish(e)
		e.Type, e.Seconds, e.LowerSeconds = monitor.Outage, new(0.5), new(0.5)
		rec.store(e)
		time.Sleep(time.Minute)
		if err := rec.close(); err != nil {
			t.Fatal(err)
		}
		if len(messages) > 0 {
			t.Errorf("the message is %q; want none about an outage of half a second", <-messages)
		}
	})
}

func TestNotifyTest(t *testing.T) {
	url, messages := startWebhook(t)
	file := factorytest.WriteTempFile(t, "urls", "\ufeff# for the team\r\n\r\n"+url+"/a\r\n  "+url+"/b")
	for _, tt := range []struct {
		args, env    string
		wantCode     cli.ExitCode
		wantMessages int
		wantOutput   string
	}{
		{args: "--notify " + url, wantCode: 0, wantMessages: 1, wantOutput: ": delivered"},
		{args: "--notify-file " + file, env: url, wantCode: 0, wantMessages: 2, wantOutput: ": delivered"},
		{args: "", env: url + "/a " + url + "/b\n", wantCode: 0, wantMessages: 2, wantOutput: ": delivered"},
		{
			args:         "--notify " + url + " --notify " + url + "/refused-hunter2",
			wantCode:     1,
			wantMessages: 1,
			wantOutput:   ": failed: ",
		},
		{args: "--notify " + url + "/moved", wantCode: 1, wantOutput: "301 Moved Permanently"},
		{args: "", wantCode: 2, wantOutput: "--notify URL"},
		{args: "-o json --notify " + url, wantCode: 2, wantOutput: "--output"},
		{args: "", env: url + "\nhunter2", wantCode: 2, wantOutput: "VIPCTL_NOTIFY, line 2: "},
		{args: "--notify ntfy://hunter2", wantCode: 2, wantOutput: "ntfy://HOST/TOPIC"},
		{args: "--notify=", wantCode: 2, wantOutput: "--notify has no value"},
		{
			args:       "--notify-file " + factorytest.WriteTempFile(t, "bad", "\n\nhunter2"),
			wantCode:   2,
			wantOutput: "bad, line 3: ",
		},
		{args: "--notify-file /no/such/file", wantCode: 2, wantOutput: "/no/such/file"},
		{args: "--notify-after -1s", wantCode: 2, wantOutput: "--notify-after"},
		{args: "--heartbeat hunter2", wantCode: 2, wantOutput: "--heartbeat: "},
		{args: "--notify " + url + " ntfy://hunter2", wantCode: 2, wantOutput: "takes no argument"},
	} {
		t.Setenv("VIPCTL_NOTIFY", tt.env)
		out, stderr, code := newHarness(t).RunLine(strings.TrimSpace("monitor --notify-test " + tt.args))
		name := fmt.Sprintf("VIPCTL_NOTIFY=%q vipctl monitor --notify-test %s", tt.env, tt.args)
		output := out + stderr
		if code != tt.wantCode || !strings.Contains(output, tt.wantOutput) {
			t.Errorf("%s = %d\n%s\nwant %d and %q", name, code, output, tt.wantCode, tt.wantOutput)
		}
		if strings.Contains(output, "hunter2") {
			t.Errorf("%s printed a secret:\n%s", name, output)
		}
		if code == cli.ExitUsage && !strings.Contains(stderr, "hint: ") {
			t.Errorf("%s printed no hint:\n%s", name, stderr)
		}
		for range tt.wantMessages {
			if got := <-messages; !strings.Contains(got, "test") {
				t.Errorf("the message is %q", got)
			}
		}
	}
}

// A user who sets up many monitors must see which monitor sent the message.
func TestNotifyTestNamesTheCluster(t *testing.T) {
	url, messages := startWebhook(t)
	for context, want := range map[string]string{"prod": "prod  This is", "default": "This is"} {
		for _, args := range []string{"", " --cluster-name berlin"} {
			h := newHarness(t)
			h.F.Talosconfig = func() (*talos.Config, error) { return &talos.Config{Context: context}, nil }
			if args != "" {
				want = "berlin  This is"
			}
			if _, stderr, code := h.RunLine("monitor --notify-test --notify " + url + args); code != 0 {
				t.Fatalf("monitor --notify-test%s = %d, %s", args, code, stderr)
			}
			if got := <-messages; !strings.HasPrefix(got, want) {
				t.Errorf("in the context %s, --notify-test%s sends %q; want %q", context, args, got, want)
			}
		}
	}
}

func TestExecNeedsAShell(t *testing.T) {
	t.Setenv("PATH", filepath.Join(t.TempDir(), "empty"))
	if _, stderr, code := newHarness(t).RunLine("monitor --exec ./tell-me.sh"); code != 2 || !strings.Contains(stderr, "shell") {
		t.Errorf("monitor --exec without a shell = exit code %d, %s; want 2 and an error about the missing shell", code, stderr)
	}
}

var hookEvent = report.NewMonitorEvent(monitor.Event{Type: monitor.Outage}, false)

// noTimeout is a timeout that a test never reaches.
const noTimeout = time.Hour

func TestHook(t *testing.T) {
	for command, want := range map[string]string{
		"grep -q outage":              "",
		"sleep 3 &":                   "", // a background process may outlive the hook
		"echo no >&2; exit 3":         "exit status 3: no",
		"exit 3":                      "exit status 3",
		"echo first; echo last; exit": "",
		"echo first; echo no; exit 3": "exit status 3: no",
		"printf %0100000d 1; exit 3":  "exit status 3: 000",
	} {
		t.Run(command, func(t *testing.T) {
			t.Parallel()
			got := ""
			if err := runHook(t.Context(), command, noTimeout, hookEvent); err != nil {
				got = err.Error()
			}
			if !strings.HasPrefix(got, want) || (want == "") != (got == "") || len(got) > 300 {
				t.Errorf("%d bytes, %.100q; want %q", len(got), got, want)
			}
		})
	}
}

func TestEndlessHookIsStopped(t *testing.T) {
	if err := runHook(t.Context(), "yes", 50*time.Millisecond, hookEvent); err == nil {
		t.Error("runHook succeeded; want a timeout")
	}
}

func TestHookTimeoutIncludesOutput(t *testing.T) {
	printed := filepath.Join(t.TempDir(), "printed")
	ctx := deadline.WhenFileExists(t, printed)
	err := runHook(ctx, fmt.Sprintf("echo trying; touch %q; sleep 600; true", printed), noTimeout, hookEvent)
	if want := "timed out after 1h: trying"; fmt.Sprint(err) != want {
		t.Errorf("runHook = %v; want %q", err, want)
	}
}

func TestStartupStatesWhatIsNotified(t *testing.T) {
	for after, want := range map[time.Duration]string{5 * time.Second: "down for 5s or longer", 0: "every move"} {
		if got := (&notifyOptions{After: after}).describe(); !strings.Contains(got, want) {
			t.Errorf("--notify-after %s: %q; want %q", after, got, want)
		}
	}
}
