package power

import (
	"cmp"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
)

const (
	user     = "drill"
	password = "s3cret-w0rd"
)

// bmcMachine identifies every system of a bmc.
var bmcMachine = cluster.Machine{UUID: "4C4C4544-0042-3510-8053-B7C04F4E4732", Serial: "B5S4G72", Name: "cp-1"}

// bmc is a Redfish service with one or more systems. Set its fields before the first request.
type bmc struct {
	ids             []string
	resetTypes      []string // allowed values of ResetType; nil to omit them
	hang            chan struct{}
	resetStatus     int            // the HTTP status of every reset instead of 204; the reset still takes effect
	ignoresResets   bool           // accept resets but do nothing
	offDelay        time.Duration  // from accepting a reset until the power is off
	actionInfo      string         // the body of the ActionInfo resource, which lists the allowed resets
	requiresSession bool           // accept sessions but not basic authentication
	properties      map[string]any // further properties of every system

	mu                sync.Mutex // guards the following fields
	state             map[string]string
	busy              int            // the number of upcoming resets to reject, as iLO does soon after a reset
	unavailable       int            // the number of upcoming GETs for a system that return HTTP 503
	received          []string       // the resets received, as "ID action"
	gets              map[string]int // the number of GETs for each system
	sessions          int            // the number of open sessions
	basicAuthAttempts int            // the number of rejected basic authentication attempts
}

func newBMC(ids ...string) *bmc {
	b := &bmc{
		ids:        ids,
		resetTypes: []string{"On", "ForceOff", "GracefulShutdown", "ForceRestart", "PowerCycle"},
		state:      map[string]string{},
		gets:       map[string]int{},
	}
	for _, id := range ids {
		b.state[id] = "On"
	}
	return b
}

// start serves b with TLS until the test ends.
func (b *bmc) start(t *testing.T) *httptest.Server {
	t.Helper()
	mux := http.NewServeMux()
	mux.HandleFunc("GET /redfish/v1/{$}", func(w http.ResponseWriter, r *http.Request) {
		if b.hang != nil {
			select {
			case <-b.hang:
			case <-r.Context().Done():
			}
		}
		reply(w, map[string]any{"@odata.id": "/redfish/v1/", "Id": "RootService", "Systems": link("/redfish/v1/Systems"),
			"Links": map[string]any{"Sessions": link("/redfish/v1/SessionService/Sessions")}})
	})
	mux.HandleFunc("POST /redfish/v1/SessionService/Sessions", b.login)
	mux.Handle("DELETE /redfish/v1/SessionService/Sessions/1", b.requireAuth(func(w http.ResponseWriter, _ *http.Request) {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.sessions--
		w.WriteHeader(http.StatusNoContent)
	}))
	mux.Handle("GET /redfish/v1/ResetActionInfo", b.requireAuth(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte(b.actionInfo)) }))
	mux.Handle("GET /redfish/v1/Systems", b.requireAuth(b.list))
	mux.Handle("GET /redfish/v1/Systems/{id}", b.requireAuth(b.show))
	mux.Handle("POST /redfish/v1/Systems/{id}/Actions/ComputerSystem.Reset", b.requireAuth(b.reset))
	srv := httptest.NewTLSServer(mux)
	t.Cleanup(srv.Close)
	return srv
}

func (b *bmc) requireAuth(h http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		u, p, ok := r.BasicAuth()
		authorized := ok && u == user && p == password
		if b.requiresSession {
			b.mu.Lock()
			if ok {
				b.basicAuthAttempts++
			}
			authorized = b.sessions > 0 && r.Header.Get("X-Auth-Token") == "token"
			b.mu.Unlock()
		}
		if !authorized {
			w.WriteHeader(http.StatusUnauthorized)
			reply(w, map[string]any{"error": map[string]any{"code": "Base.1.0.NoValidSession", "message": "no valid session"}})
			return
		}
		h(w, r)
	})
}

// login creates a session (DSP0266, session login).
func (b *bmc) login(w http.ResponseWriter, r *http.Request) {
	var body struct{ UserName, Password string }
	if err := json.NewDecoder(r.Body).Decode(&body); err != nil || !b.requiresSession || body.UserName != user || body.Password != password {
		w.WriteHeader(http.StatusUnauthorized)
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.sessions++
	w.Header().Set("X-Auth-Token", "token")
	w.Header().Set("Location", "/redfish/v1/SessionService/Sessions/1")
	w.WriteHeader(http.StatusCreated)
}

func (b *bmc) list(w http.ResponseWriter, _ *http.Request) {
	var members []any
	for _, id := range b.ids {
		members = append(members, link("/redfish/v1/Systems/"+id))
	}
	reply(w, map[string]any{"@odata.id": "/redfish/v1/Systems", "Members@odata.count": len(members), "Members": members})
}

func (b *bmc) show(w http.ResponseWriter, r *http.Request) {
	id := r.PathValue("id")
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.gets[id]++; b.unavailable > 0 {
		b.unavailable--
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	reset := map[string]any{"target": "/redfish/v1/Systems/" + id + "/Actions/ComputerSystem.Reset"}
	if b.resetTypes != nil {
		reset["ResetType@Redfish.AllowableValues"] = b.resetTypes
	}
	if b.actionInfo != "" {
		reset = map[string]any{"target": reset["target"], "@Redfish.ActionInfo": "/redfish/v1/ResetActionInfo"}
	}
	system := map[string]any{
		"@odata.id": "/redfish/v1/Systems/" + id, "Id": id,
		"UUID": bmcMachine.UUID, "SerialNumber": bmcMachine.Serial, "HostName": bmcMachine.Name,
		"Actions": map[string]any{"#ComputerSystem.Reset": reset},
	}
	if b.state[id] != "" {
		system["PowerState"] = b.state[id]
	}
	maps.Copy(system, b.properties)
	reply(w, system)
}

func (b *bmc) reset(w http.ResponseWriter, r *http.Request) {
	var body struct{ ResetType string }
	if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	id := r.PathValue("id")
	b.mu.Lock()
	defer b.mu.Unlock()
	b.received = append(b.received, id+" "+body.ResetType)
	if b.busy > 0 {
		b.busy--
		w.WriteHeader(http.StatusBadRequest)
		reply(w, map[string]any{"error": map[string]any{"code": "iLO.0.10.ExtendedInfo", "message": "See @Message.ExtendedInfo for more information.",
			"@Message.ExtendedInfo": []any{map[string]any{"MessageId": "iLO.2.14.InvalidOperationForSystemState"}}}})
		return
	}
	switch {
	case b.ignoresResets:
	case body.ResetType == "ForceOff" && b.offDelay > 0:
		time.AfterFunc(b.offDelay, func() {
			b.mu.Lock()
			defer b.mu.Unlock()
			b.state[id] = "Off"
		})
	default:
		b.state[id] = map[string]string{"On": "On", "ForceOff": "Off"}[body.ResetType]
	}
	w.WriteHeader(cmp.Or(b.resetStatus, http.StatusNoContent))
}

func (b *bmc) resets() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return append([]string{}, b.received...)
}

func link(path string) map[string]any { return map[string]any{"@odata.id": path} }

func reply(w http.ResponseWriter, body any) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(body)
}
