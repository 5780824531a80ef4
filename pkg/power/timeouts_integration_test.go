//go:build integration || slow || race

package power

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestErrorIsUnsureAfterEarlierRequest(t *testing.T) {
	t.Parallel()
	f := &disconnectingSession{}
	checkSetFails(t, &device{timeout: Timeout, open: func(context.Context, Settings, string) (session, error) {
		if f.requested {
			return nil, errors.New("connection refused")
		}
		return f, nil
	}}, false, true, "connection refused", "")
}

// The fake Tasmota follows https://tasmota.github.io/docs/Commands/, and takes its web password as an argument.
func TestRecipeForTasmota(t *testing.T) {
	power, secret := "ON", ""
	srv := serve(t, httptest.NewServer, "/cm", func(r *http.Request) string {
		if r.FormValue("password") != secret {
			return `{"WARNING":"Need user=<username>&password=<password>"}`
		}
		if _, value, ok := strings.Cut(r.FormValue("cmnd"), " "); ok {
			power = strings.ToUpper(value)
		}
		return fmt.Sprintf(`{"POWER":%q}`, power)
	})
	s := loadRecipe(t, "Plugs", "cp-1", "http://tasmota.example", srv.URL)
	checkPowerCycle(t, open(t, s), cluster.Machine{})
	secret = password
	checkSetFails(t, open(t, s), false, false, "statusCommand", "")
	withPassword := loadRecipe(t, "Plugs", "cp-1", "http://tasmota.example", srv.URL,
		"[curl, -fsS", "[curl, -fsS, -G, -d, user=admin, --data-urlencode, password@-",
		"curl -fsS '", "curl -fsS -G -d user=admin --data-urlencode password@- '")
	checkPowerCycle(t, open(t, withPassword), cluster.Machine{})
	checkUnreachableIsNotOff(t, open(t, s), srv)
}

// The fake Shelly follows https://shelly-api-docs.shelly.cloud/gen2, with digest authentication (RFC 7616).
func TestRecipeForShelly(t *testing.T) {
	on := true
	srv := serve(t, httptest.NewServer, "/rpc/{method}", func(r *http.Request) string {
		if r.PathValue("method") == "Switch.Set" {
			was := on
			on = r.FormValue("on") == "true"
			return fmt.Sprintf(`{"was_on":%t}`, was)
		}
		return fmt.Sprintf(`{"id":0, "source":"HTTP_in", "output":%t, "apower":8.9, "temperature":{"tC":53.3, "tF":127.9}}`, on)
	})
	next := srv.Config.Handler
	srv.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		sum := func(parts ...string) string {
			return fmt.Sprintf("%x", sha256.Sum256([]byte(strings.Join(parts, ":"))))
		}
		params := make(map[string]string)
		for _, pair := range regexp.MustCompile(`(\w+)="?([^",]*)`).FindAllStringSubmatch(r.Header.Get("Authorization"), -1) {
			params[pair[1]] = pair[2]
		}
		secret := sum("admin", "shellyplus1-a8032abe54dc", password)
		want := sum(secret, "60dc59c6", params["nc"], params["cnonce"], "auth", sum(r.Method, r.URL.RequestURI()))
		if params["response"] != want {
			w.Header().Set("WWW-Authenticate", `Digest qop="auth", realm="shellyplus1-a8032abe54dc", nonce="60dc59c6", algorithm=SHA-256`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		next.ServeHTTP(w, r)
	})
	home := t.TempDir()
	t.Setenv("HOME", home)
	s := loadRecipe(t, "Plugs", "cp-2", "http://shelly.example", srv.URL)
	checkSetFails(t, open(t, s), false, false, `"off": curl: (22)`, "")
	if err := os.WriteFile(filepath.Join(home, ".netrc"), []byte("machine 127.0.0.1 login admin password "+password), 0o600); err != nil {
		t.Fatal(err)
	}
	checkPowerCycle(t, open(t, s), cluster.Machine{})
	checkUnreachableIsNotOff(t, open(t, s), srv)
}

// The fake Turing Pi behaves like bmcd (src/api/legacy.rs).
func TestRecipeForTuringPi(t *testing.T) {
	power := map[string]string{"node1": "1", "node2": "0", "node3": "1", "node4": "0"}
	srv := serve(t, httptest.NewTLSServer, "/api/bmc", func(r *http.Request) string {
		if r.FormValue("opt") == "set" {
			power["node1"] = r.FormValue("node1")
			return `{"response":[{"result":"ok"}]}`
		}
		text, _ := json.Marshal(power)
		return fmt.Sprintf(`{"response":[{"result":[%s]}]}`, text)
	})
	s := loadRecipe(t, "Turing Pi", "cp-1", "https://turingpi.example", srv.URL, "/etc/turingpi.pem", writeCAFile(t, srv))
	checkPowerCycle(t, open(t, s), cluster.Machine{})
	checkUnreachableIsNotOff(t, open(t, s), srv)
}
