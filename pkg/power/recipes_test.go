package power

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"go.yaml.in/yaml/v4"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// loadRecipe returns a node's power settings from a section of docs/power.md, after applying the pairs of old
// and new strings in replacements.
func loadRecipe(t *testing.T, section, node string, replacements ...string) Settings {
	t.Helper()
	page, err := os.ReadFile("../../docs/power.md")
	if err != nil {
		t.Fatal(err)
	}
	_, text, _ := strings.Cut(string(page), "\n### "+section+"\n")
	_, text, _ = strings.Cut(text, "```yaml\n")
	text, _, _ = strings.Cut(text, "```")
	var file struct {
		Nodes map[string]struct {
			Power Settings
		}
	}
	if err := yaml.Unmarshal([]byte(strings.NewReplacer(replacements...).Replace(text)), &file); err != nil {
		t.Fatal(err)
	}
	s := file.Nodes[node].Power
	if s.Driver == "" {
		t.Fatalf("docs/power.md has no %s in %s", node, section)
	}
	return s
}

// serve serves the outlet until the test ends.
func serve(t *testing.T, start func(http.Handler) *httptest.Server, pattern string, outlet func(*http.Request) string) *httptest.Server {
	t.Helper()
	if _, err := exec.LookPath("curl"); err != nil {
		t.Skip("curl not found")
	}
	mux := http.NewServeMux()
	mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = fmt.Fprint(w, outlet(r))
	})
	srv := start(mux)
	t.Cleanup(srv.Close)
	return srv
}

// checkUnreachableIsNotOff checks that the controller does not report "off" while the outlet is unreachable.
func checkUnreachableIsNotOff(t *testing.T, sw Switch, srv *httptest.Server) {
	t.Helper()
	if TakesFailureForOff(t.Context(), sw) {
		t.Error("statusCommand reports off when it fails")
	}
	srv.Close()
	if got, err := sw.Read(t.Context()); err == nil {
		t.Errorf("Read() = %+v for an unreachable outlet; want an error", got)
	}
}

// The fake Tasmota follows https://tasmota.github.io/docs/Commands/, and takes its web password as an argument.
func TestRecipeForTasmota(t *testing.T) {
	testenv.OnlyIntegration(t)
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
	testenv.OnlyIntegration(t)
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
	testenv.OnlyIntegration(t)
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

// The fake PiKVM behaves like kvmd (kvmd/apps/kvmd/api/redfish, kvmd/htserver.py). It redirects paths with a
// trailing slash, and is busy while it holds the power button.
func TestRecipeForPiKVM(t *testing.T) {
	for port, ids := range map[string][]string{"": {"0"}, "SwitchPort0": {"SwitchPort0", "SwitchPort1"}} {
		b := newBMC(ids...)
		srv := b.start(t)
		kvmd := srv.Config.Handler
		busyRequests := 1 // the number of requests that are still rejected as busy
		srv.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch short := strings.TrimSuffix(r.URL.Path, "/"); {
			case short != r.URL.Path:
				http.Redirect(w, r, short, http.StatusPermanentRedirect)
			case r.Method == http.MethodPost && busyRequests > 0:
				busyRequests--
				w.WriteHeader(http.StatusConflict)
				reply(w, map[string]any{
					"ok": false,
					"result": map[string]any{
						"error":     "AtxIsBusyError",
						"error_msg": "Performing another ATX operation, please try again later",
					},
				})
			default:
				if r.URL.Path == "/redfish/v1" {
					r.URL.Path = "/redfish/v1/" // the path that the fake BMC serves
				}
				kvmd.ServeHTTP(w, r)
			}
		})
		s := loadRecipe(t, "PiKVM", "cp-1", "https://pikvm.example", srv.URL, "username: admin", "username: "+user, "pikvm.pem", writeCAFile(t, srv))
		s.SystemID = port
		synctest.Test(t, func(t *testing.T) { checkPowerCycle(t, open(t, s), bmcMachine) })
		if got, want := b.resets(), []string{ids[0] + " ForceOff", ids[0] + " On"}; !slices.Equal(got, want) {
			t.Errorf("port %q: PiKVM was sent %q; want %q", port, got, want)
		}
	}
}
