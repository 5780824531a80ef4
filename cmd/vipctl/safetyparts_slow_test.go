//go:build linux && slow

package main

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
)

// The test binary is a BMC in front of the lab's, too, which ails as a file says:
//
//	ailing-bmc FILE PORT=URL...
func init() {
	parts["ailing-bmc"] = func() int {
		failed := make(chan error)
		for _, pair := range os.Args[2:] {
			port, to, _ := strings.Cut(pair, "=")
			go func() { failed <- http.ListenAndServe("127.0.0.1:"+port, ailing(os.Args[1], to)) }()
		}
		fmt.Fprintln(os.Stderr, "error:", <-failed)
		return 1
	}
}

// ailing passes requests on, unless the file has the word for something else.
func ailing(file, to string) http.Handler {
	target, err := url.Parse(to)
	if err != nil {
		panic(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.ModifyResponse = func(r *http.Response) error {
		if word, _ := os.ReadFile(file); string(word) != "lies" {
			return nil
		}
		body, err := io.ReadAll(r.Body)
		body = bytes.ReplaceAll(body, []byte(`"PowerState":"Off"`), []byte(`"PowerState":"On"`))
		r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
		r.Header.Set("Content-Length", fmt.Sprint(len(body)))
		return err
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch word, _ := os.ReadFile(file); {
		case string(word) == "hangs":
			<-r.Context().Done()
		case string(word) == "refuses":
			http.Error(w, "busy", http.StatusServiceUnavailable)
		case string(word) == "loses" && r.Method == http.MethodPost: // it says yes, and does nothing
			w.WriteHeader(http.StatusNoContent)
		case string(word) == "late" && r.Method == http.MethodPost: // it says yes, and cuts the power some time later
			later := r.Clone(context.WithoutCancel(r.Context()))
			body, _ := io.ReadAll(r.Body)
			later.Body = io.NopCloser(bytes.NewReader(body))
			if !bytes.Contains(body, []byte("ForceOff")) {
				proxy.ServeHTTP(w, later)
				return
			}
			time.AfterFunc(cutLate, func() { proxy.ServeHTTP(httptest.NewRecorder(), later) })
			w.WriteHeader(http.StatusNoContent)
		default:
			proxy.ServeHTTP(w, r)
		}
	})
}

// ails has the BMCs ail for 15 s.
func ails(word string) func(*testing.T, *accident) {
	return func(t *testing.T, a *accident) {
		if err := os.WriteFile(a.ails, []byte(word), 0o600); err != nil {
			t.Fatal(err)
		}
		time.Sleep(15 * time.Second)
		_ = os.Remove(a.ails)
	}
}

// cutLate is how long a BMC that is late takes to cut the power.
const cutLate = 25 * time.Second

// lateCuts are drills whose BMC is late.
var lateCuts = []mishap{
	{what: "the power is cut 25s late", late: true},
	{what: "the power is cut 25s late, after Ctrl-C", late: true, line: atATerminal, at: 3 * time.Second, do: func(t *testing.T, a *accident) { a.press(t, "\x03") }},
	{what: "the power is cut 25s late, after vipctl was killed", late: true, at: 3 * time.Second, do: func(_ *testing.T, a *accident) { a.signal("KILL", "$drill") }},
	{what: "the power is cut 25s late, and the process that stands by was killed", late: true, at: 3 * time.Second, do: func(_ *testing.T, a *accident) { a.signal("KILL", "$guardian") }},
}

// ailingBMC are mishaps of the node's power switch, from when the node is off.
var ailingBMC = []mishap{
	{what: "the BMC hangs for 15s", at: time.Second, do: ails("hangs")},
	{what: "the BMC refuses for 15s", at: time.Second, do: ails("refuses")},
	{what: "the BMC accepts requests for 15s, and does nothing", at: time.Second, do: ails("loses")},
	{what: "the BMC says for 15s that the node is on", at: time.Second, do: ails("lies")},
}

// ailingBMCs puts one in front of each BMC of the lab, and returns the configuration file that
// names them, and the file by which they ail.
func (l *testLab) ailingBMCs() (config, file string) {
	l.t.Helper()
	text := l.sh(`cat "$VIPCTL_CONFIG"`).stdout
	file = filepath.Join(l.t.TempDir(), "ails")
	args := []string{"lab", "exec", "--name", l.Name, "--", program(l.t, "ailing-bmc"), file}
	for i, line := range strings.Split(text, "url: ")[1:] {
		at := strings.Fields(line)[0]
		port := fmt.Sprint(9001 + i)
		args = append(args, port+"="+at)
		text = strings.Replace(text, "url: "+at, "url: http://127.0.0.1:"+port, 1)
	}
	start(l.t, "", args...) // it ends with the lab
	return write(l.t, "config.yaml", text), file
}
