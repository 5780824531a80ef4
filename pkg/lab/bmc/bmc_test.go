//go:build integration || slow

package bmc

import (
	"context"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"

	"github.com/stmcginnis/gofish"
	"github.com/stmcginnis/gofish/schemas"
)

// machine has a power state, and records its resets.
type machine struct {
	mu     sync.Mutex // guards following
	on     bool
	resets []ResetType
}

func (m *machine) IsPoweredOn() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.on
}

func (m *machine) Reset(_ context.Context, kind ResetType) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.resets = append(m.resets, kind)
	m.on = kind != ForceOff && kind != GracefulShutdown
	return nil
}

func TestRedfishClient(t *testing.T) {
	m := &machine{on: true}
	server := httptest.NewServer(New(System{Name: "cp-1", UUID: "u", Serial: "s"}, m, "admin", "secret"))
	t.Cleanup(server.Close)
	client, err := gofish.ConnectContext(t.Context(), gofish.ClientConfig{
		Endpoint: server.URL, Username: "admin", Password: "secret", BasicAuth: true,
	})
	if err != nil {
		t.Fatalf("Connect() = %v", err)
	}
	for _, kind := range []ResetType{ForceOff, On, PowerCycle} {
		system := onlySystem(t, client)
		allowed, err := system.GetSupportedResetTypes()
		if err != nil || !slices.Contains(allowed, schemas.ResetType(kind)) {
			t.Fatalf("GetSupportedResetTypes() = %v, %v; want %s among them", allowed, err, kind)
		}
		resp, err := client.Post(resetPath, map[string]any{"ResetType": kind})
		if err != nil {
			t.Fatalf("reset %s: %v", kind, err)
		}
		_ = resp.Body.Close()
		want := schemas.OnPowerState
		if kind == ForceOff {
			want = schemas.OffPowerState
		}
		if got := onlySystem(t, client).PowerState; got != want {
			t.Errorf("PowerState after %s = %s; want %s", kind, got, want)
		}
	}
	if want := []ResetType{ForceOff, On, PowerCycle}; !slices.Equal(m.resets, want) {
		t.Errorf("resets = %v; want %v", m.resets, want)
	}
}

func onlySystem(t *testing.T, client *gofish.APIClient) *schemas.ComputerSystem {
	t.Helper()
	systems, err := client.GetService().Systems()
	if err != nil || len(systems) != 1 {
		t.Fatalf("Systems() = %d systems, %v; want one", len(systems), err)
	}
	return systems[0]
}

func TestBMCRejectsInvalidRequests(t *testing.T) {
	m := &machine{on: true}
	server := httptest.NewServer(New(System{Name: "cp-1", UUID: "u", Serial: "s"}, m, "admin", "secret"))
	t.Cleanup(server.Close)
	connect := func(user, password string) (*gofish.APIClient, error) {
		return gofish.ConnectContext(t.Context(), gofish.ClientConfig{
			Endpoint: server.URL, Username: user, Password: password, BasicAuth: true,
		})
	}
	for _, who := range []struct{ user, password string }{{"admin", "wrong"}, {"", ""}, {"root", "secret"}} {
		client, err := connect(who.user, who.password)
		if err != nil {
			t.Fatalf("Connect as %q = %v; want nil, because the root needs no credentials", who.user, err)
		}
		if _, err := client.Post(resetPath, map[string]any{"ResetType": ForceOff}); err == nil {
			t.Errorf("reset as %q with password %q was allowed", who.user, who.password)
		}
	}
	client, err := connect("admin", "secret")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := client.Post(resetPath, map[string]any{"ResetType": "Nmi"}); err == nil {
		t.Error("reset Nmi was accepted; want an error, because it is not an allowable value")
	}
	if len(m.resets) != 0 {
		t.Errorf("resets = %v; want none", m.resets)
	}
}
