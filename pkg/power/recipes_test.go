package power

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"go.yaml.in/yaml/v4"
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
