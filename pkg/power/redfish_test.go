package power

import (
	"context"
	"encoding/pem"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// settings returns the settings for a Redfish service, with its certificate.
func settings(t *testing.T, srv *httptest.Server) Settings {
	t.Helper()
	return Settings{Driver: "redfish", URL: srv.URL, Username: user, CAFile: writeCAFile(t, srv)}
}

func writeCAFile(t *testing.T, srv *httptest.Server) string {
	t.Helper()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	block := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: srv.Certificate().Raw})
	if err := os.WriteFile(ca, block, 0o600); err != nil {
		t.Fatal(err)
	}
	return ca
}

func TestRedfishPowerCycle(t *testing.T) {
	b := newBMC("1")
	checkPowerCycle(t, open(t, settings(t, b.start(t))), bmcMachine)
	if got, want := b.resets(), []string{"1 ForceOff", "1 On"}; !slices.Equal(got, want) {
		t.Errorf("the BMC was sent %q; want %q", got, want)
	}
}

func TestRedfishResetsOnlyConfiguredSystem(t *testing.T) {
	b := newBMC("blade-1", "blade-2")
	s := settings(t, b.start(t))
	s.SystemID = "blade-2"
	if err := open(t, s).Set(t.Context(), false); err != nil {
		t.Fatal(err)
	}
	if got, want := b.resets(), []string{"blade-2 ForceOff"}; !slices.Equal(got, want) {
		t.Errorf("the BMC was sent %q; want %q", got, want)
	}
	if b.gets["blade-1"] > 0 {
		t.Error("the other system was queried, which can be slow")
	}
}

func TestRedfishFallsBackToSessionLogin(t *testing.T) {
	b := newBMC("1")
	b.requiresSession = true
	s := settings(t, b.start(t))
	wrong, err := New(s, "x")
	if err != nil {
		t.Fatal(err)
	}
	checkSetFails(t, wrong, false, false, "HTTP 401", credentialsHint)
	b.basicAuthAttempts = 0
	checkPowerCycle(t, open(t, s), bmcMachine)
	if b.sessions != 0 {
		t.Errorf("%d sessions were left open", b.sessions)
	}
	if b.basicAuthAttempts != 1 {
		t.Errorf("basic authentication was tried %d times; want 1, because each attempt is a failed login", b.basicAuthAttempts)
	}
}

func TestRedfishRetriesWhenBusy(t *testing.T) {
	b := newBMC("1")
	b.unavailable, b.busy = 1, 1
	sw := open(t, settings(t, b.start(t)))
	synctest.Test(t, func(t *testing.T) {
		if err := sw.Set(t.Context(), false); err != nil {
			t.Errorf("Set(false) on an initially busy BMC = %v; want nil", err)
		}
	})
	if got, want := b.resets(), []string{"1 ForceOff", "1 ForceOff"}; !slices.Equal(got, want) {
		t.Errorf("the BMC was sent %q; want %q", got, want)
	}
}

func TestRedfishReportsThatItStaysBusy(t *testing.T) {
	b := newBMC("1")
	b.busy = 1000
	sw := open(t, settings(t, b.start(t)))
	synctest.Test(t, func(t *testing.T) {
		checkSetFails(t, sw, false, false, "HTTP 400 Bad Request: iLO.2.14.InvalidOperationForSystemState", "")
	})
}

// A machine that is neither on nor off makes Read fail, but Set still works.
func TestRedfishStates(t *testing.T) {
	for _, tt := range []struct {
		state string
		on    bool
		err   string
		sent  []string // the resets sent by Set(true) and then Set(false)
	}{
		{state: "On", on: true, sent: []string{"1 ForceOff"}},
		{state: "Off", sent: []string{"1 On"}},
		{state: "PoweringOn", on: true, sent: []string{"1 ForceOff"}},
		{state: "Paused", on: true, sent: []string{"1 ForceOff"}},
		{state: "PoweringOff", on: true, err: poweringOff, sent: []string{"1 On", "1 ForceOff"}},
		{state: "", on: true, err: "not report", sent: []string{"1 On", "1 ForceOff"}},
	} {
		b := newBMC("1")
		b.state["1"], b.ignoresResets = tt.state, true
		sw := open(t, settings(t, b.start(t)))
		got, err := sw.Read(t.Context())
		if got.On != tt.on || !got.CanOff || (err == nil) != (tt.err == "") || (err != nil && !strings.Contains(err.Error(), tt.err)) {
			t.Errorf("%q: Read() = %+v, %v; want on %t and the error %q", tt.state, got, err, tt.on, tt.err)
		}
		for _, on := range []bool{true, false} {
			if err := sw.Set(t.Context(), on); err != nil {
				t.Errorf("%q: Set(%t) = %v", tt.state, on, err)
			}
		}
		if got := b.resets(); !slices.Equal(got, tt.sent) {
			t.Errorf("%q: the BMC was sent %q; want %q", tt.state, got, tt.sent)
		}
	}
}

func TestRedfishTrustsPowerStateOverResponse(t *testing.T) {
	b := newBMC("1")
	b.resetStatus = http.StatusBadRequest
	sw := open(t, settings(t, b.start(t)))
	if err := sw.Set(t.Context(), false); err != nil {
		t.Errorf("Set(false) with a rejected request that took effect = %v; want nil", err)
	}
	b.ignoresResets = true
	checkSetFails(t, sw, true, false, "HTTP 400", "")
	b.resetStatus = http.StatusNotModified
	checkSetFails(t, sw, true, false, "HTTP 304", "")
	b.resetStatus = http.StatusInternalServerError // the reset may still take effect
	checkSetFails(t, sw, true, true, "HTTP 500", "")
}

func TestRedfishReportsSupportedResetTypes(t *testing.T) {
	for _, tt := range []struct {
		offers        []string
		canOn, canOff bool
	}{
		{nil, true, true}, // not reported
		{[]string{}, true, true},
		{[]string{"On", "GracefulShutdown"}, true, false},
		{[]string{"ForceOff"}, false, true},
	} {
		b := newBMC("1")
		b.resetTypes = tt.offers
		if got, err := open(t, settings(t, b.start(t))).Read(t.Context()); err != nil || got.CanOn != tt.canOn || got.CanOff != tt.canOff {
			t.Errorf("with %q Read() = %+v, %v; want CanOn %t, CanOff %t", tt.offers, got, err, tt.canOn, tt.canOff)
		}
	}
}

// The reset types can be listed in a separate ActionInfo resource, which may also omit them.
func TestRedfishReadsSupportedResetTypes(t *testing.T) {
	for info, canOff := range map[string]bool{
		`{"Parameters": [{"Name": "ResetType", "DataType": "String", "AllowableValues": ["On", "GracefulShutdown"]}]}`: false,
		`{"Parameters": [{"Name": "ResetType", "DataType": "String"}]}`:                                                true,
		`{}`: true,
		// A property that vipctl does not use can have any type.
		`{"Parameters": [{"Name": "ResetType", "AllowableValues": ["On"], "ConditionalRequirement": false}]}`:           false,
		`{"Parameters": [{"Name": "Other", "AllowableValues": [1]}, {"Name": "ResetType", "AllowableValues": ["On"]}]}`: false,
	} {
		b := newBMC("1")
		b.actionInfo = info
		if got, err := open(t, settings(t, b.start(t))).Read(t.Context()); err != nil || got.CanOff != canOff {
			t.Errorf("with %s Read() = %+v, %v; want CanOff %t", info, got, err, canOff)
		}
	}
}

// Vendors deviate from the schema, and each version of gofish decodes more of it.
func TestRedfishIgnoresUnusedProperties(t *testing.T) {
	b := newBMC("1")
	b.properties = map[string]any{
		"Virtualization":   "Enabled",
		"GraphicalConsole": map[string]any{"KVMIP": true},
		"ProductionDate":   2020,
		"MemorySummary":    map[string]any{"TotalSystemMemoryGiB": "64"},
	}
	checkPowerCycle(t, open(t, settings(t, b.start(t))), bmcMachine)
}

func TestRedfishErrors(t *testing.T) {
	tests := []struct {
		name     string
		systems  []string
		bmc      func(*bmc)
		settings func(*Settings)
		want     string // in the error
		hint     string // in the hint
	}{
		{
			name:     "wrong user",
			settings: func(s *Settings) { s.Username = "nobody" },
			want:     "HTTP 401 Unauthorized: no valid session",
			hint:     credentialsHint,
		},
		{name: "unknown system", settings: func(s *Settings) { s.SystemID = "7" }, want: `"7"`, hint: ": 1"},
		{name: "two systems and no systemID", systems: []string{"1", "2"}, want: "(1, 2)", hint: "systemID"},
		{
			name:    "two systems after a session login",
			systems: []string{"1", "2"},
			bmc:     func(b *bmc) { b.requiresSession = true },
			want:    "(1, 2)",
			hint:    "systemID",
		},
		{
			name: "ForceOff not offered",
			bmc:  func(b *bmc) { b.resetTypes = []string{"On", "GracefulShutdown"} },
			want: "ForceOff",
			hint: "[On GracefulShutdown]",
		},
		{
			name:     "unknown authority",
			settings: func(s *Settings) { s.CAFile = "" },
			want:     "certificate",
			hint:     "insecureSkipVerify",
		},
		{
			name:     "missing CA file",
			settings: func(s *Settings) { s.CAFile = "/nowhere/ca.pem" },
			want:     "/nowhere/ca.pem",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			b := newBMC("1")
			if tt.systems != nil {
				b = newBMC(tt.systems...)
			}
			if tt.bmc != nil {
				tt.bmc(b)
			}
			s := settings(t, b.start(t))
			if tt.settings != nil {
				tt.settings(&s)
			}
			checkSetFails(t, open(t, s), false, false, tt.want, tt.hint)
			checkSetFails(t, open(t, s), false, false, s.URL, "")
			if got := b.resets(); len(got) > 0 {
				t.Errorf("the BMC was sent %q; want nothing", got)
			}
		})
	}
}

func TestRedfishWithoutVerification(t *testing.T) {
	s := settings(t, newBMC("1").start(t))
	s.CAFile, s.InsecureSkipVerify = "", true
	if got, err := open(t, s).Read(t.Context()); err != nil || !got.On {
		t.Errorf("Read() = %+v, %v; want the machine on", got, err)
	}
}

func TestRedfishTimesOutOnHungBMC(t *testing.T) {
	b := newBMC("1")
	b.hang = make(chan struct{})
	sw := open(t, settings(t, b.start(t)))
	defer close(b.hang) // before the server's own cleanup waits for it
	sw.(*device).timeout = 50 * time.Millisecond
	if _, err := sw.Read(t.Context()); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("Read with the device's timeout = %v; want DeadlineExceeded", err)
	}
	sw.(*device).timeout = Timeout
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if err := sw.Set(ctx, true); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("Set with the caller's timeout = %v; want DeadlineExceeded", err)
	}
}

// stalledTransport is a server that never responds.
type stalledTransport struct{}

func (stalledTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	<-r.Context().Done()
	return nil, r.Context().Err()
}

// The logout after a power cut must not delay the request that restores power.
func TestRedfishAbandonsStalledLogout(t *testing.T) {
	for _, tt := range []struct {
		name            string
		remaining, want time.Duration
	}{
		{name: "the call expires during the logout", remaining: time.Second, want: time.Second},
		{name: "the call has expired", remaining: 0, want: 2 * time.Second},
	} {
		t.Run(tt.name, func(t *testing.T) {
			b := newBMC("1")
			b.requiresSession = true
			s, err := openRedfish(t.Context(), settings(t, b.start(t)), password)
			if err != nil {
				t.Fatal(err)
			}
			s.(*redfish).api.HTTPClient.Transport = stalledTransport{}
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), tt.remaining)
				defer cancel()
				start := time.Now()
				s.close(ctx)
				if got := time.Since(start); got != tt.want {
					t.Errorf("the logout took %s; want %s", got, tt.want)
				}
			})
		})
	}
}

func TestRedfishDoesNotFollowRedirects(t *testing.T) {
	followed := false
	trap := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { followed = true }))
	defer trap.Close()
	srv := httptest.NewTLSServer(http.RedirectHandler(trap.URL, http.StatusMovedPermanently))
	defer srv.Close()
	_, err := open(t, settings(t, srv)).Read(t.Context())
	if err == nil || !strings.Contains(err.Error(), "redirects to "+trap.URL) {
		t.Errorf("Read = %v; want an error that names the redirect target", err)
	}
	if followed {
		t.Error("the redirect was followed")
	}
}

// Go never uses the environment's proxies for loopback addresses, so a test with a request could not fail.
func TestNoProxyIsUsed(t *testing.T) {
	c, err := newHTTPClient(Settings{})
	if err != nil {
		t.Fatal(err)
	}
	if c.Transport.(limitTransport).RoundTripper.(*http.Transport).Proxy != nil {
		t.Error("the client is configured to use a proxy")
	}
}
