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

	"go.yaml.in/yaml/v4"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// recipe returns the switch of a node from a section of docs/power.md, after replacing some words.
func recipe(t *testing.T, section, node string, replaced ...string) Settings {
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
	if err := yaml.Unmarshal([]byte(strings.NewReplacer(replaced...).Replace(text)), &file); err != nil {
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
		t.Skip("there is no curl")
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
		t.Error("it takes a failure for off")
	}
	srv.Close()
	if got, err := sw.Read(t.Context()); err == nil {
		t.Errorf("Read() = %+v of an outlet that is gone", got)
	}
}

// Tasmota answers according to https://tasmota.github.io/docs/Commands/, and takes its web password as an argument.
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
	s := recipe(t, "Plugs", "cp-1", "http://tasmota.example", srv.URL)
	checkPowerCycle(t, open(t, s), cluster.Machine{})
	secret = password
	checkSetFails(t, open(t, s), false, false, "statusCommand", "")
	with := recipe(t, "Plugs", "cp-1", "http://tasmota.example", srv.URL,
		"[curl, -fsS", "[curl, -fsS, -G, -d, user=admin, --data-urlencode, password@-", "curl -fsS '", "curl -fsS -G -d user=admin --data-urlencode password@- '")
	checkPowerCycle(t, open(t, with), cluster.Machine{})
	checkUnreachableIsNotOff(t, open(t, s), srv)
}

// Shelly answers according to https://shelly-api-docs.shelly.cloud/gen2, with digest authentication (RFC 7616).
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
	answer := srv.Config.Handler
	srv.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		sum := func(parts ...string) string {
			return fmt.Sprintf("%x", sha256.Sum256([]byte(strings.Join(parts, ":"))))
		}
		said := make(map[string]string)
		for _, pair := range regexp.MustCompile(`(\w+)="?([^",]*)`).FindAllStringSubmatch(r.Header.Get("Authorization"), -1) {
			said[pair[1]] = pair[2]
		}
		if want := sum(sum("admin", "shellyplus1-a8032abe54dc", password), "60dc59c6", said["nc"], said["cnonce"], "auth", sum(r.Method, r.URL.RequestURI())); said["response"] != want {
			w.Header().Set("WWW-Authenticate", `Digest qop="auth", realm="shellyplus1-a8032abe54dc", nonce="60dc59c6", algorithm=SHA-256`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		answer.ServeHTTP(w, r)
	})
	home := t.TempDir()
	t.Setenv("HOME", home)
	s := recipe(t, "Plugs", "cp-2", "http://shelly.example", srv.URL)
	checkSetFails(t, open(t, s), false, false, `"off": curl: (22)`, "")
	if err := os.WriteFile(filepath.Join(home, ".netrc"), []byte("machine 127.0.0.1 login admin password "+password), 0o600); err != nil {
		t.Fatal(err)
	}
	checkPowerCycle(t, open(t, s), cluster.Machine{})
	checkUnreachableIsNotOff(t, open(t, s), srv)
}

// Turing Pi answers as bmcd does (src/api/legacy.rs).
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
	s := recipe(t, "Turing Pi", "cp-1", "https://turingpi.example", srv.URL, "/etc/turingpi.pem", certificateOf(t, srv))
	checkPowerCycle(t, open(t, s), cluster.Machine{})
	checkUnreachableIsNotOff(t, open(t, s), srv)
}

// PiKVM answers as kvmd does (kvmd/apps/kvmd/api/redfish, kvmd/htserver.py): it rejects paths with a slash at the
// end, and is busy while it holds the button.
func TestRecipeForPiKVM(t *testing.T) {
	if testing.Short() {
		t.Skip("takes several seconds")
	}
	t.Parallel()
	for port, ids := range map[string][]string{"": {"0"}, "SwitchPort0": {"SwitchPort0", "SwitchPort1"}} {
		b := newBMC(ids...)
		srv := b.start(t)
		kvmd := srv.Config.Handler
		held := 1 // the number of requests for which it is still busy
		srv.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch short := strings.TrimSuffix(r.URL.Path, "/"); {
			case short != r.URL.Path:
				http.Redirect(w, r, short, http.StatusPermanentRedirect)
			case r.Method == http.MethodPost && held > 0:
				held--
				w.WriteHeader(http.StatusConflict)
				reply(w, map[string]any{"ok": false, "result": map[string]any{"error": "AtxIsBusyError", "error_msg": "Performing another ATX operation, please try again later"}})
			default:
				if r.URL.Path == "/redfish/v1" {
					r.URL.Path = "/redfish/v1/" // as the stand-in has it
				}
				kvmd.ServeHTTP(w, r)
			}
		})
		s := recipe(t, "PiKVM", "cp-1", "https://pikvm.example", srv.URL, "username: admin", "username: "+user, "pikvm.pem", certificateOf(t, srv))
		s.SystemID = port
		checkPowerCycle(t, open(t, s), bmcMachine)
		if got, want := b.resets(), []string{ids[0] + " ForceOff", ids[0] + " On"}; !slices.Equal(got, want) {
			t.Errorf("port %q: PiKVM was sent %q; want %q", port, got, want)
		}
	}
}
