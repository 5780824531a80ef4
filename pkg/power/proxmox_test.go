package power

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// pve is the API of Proxmox VE 8 according to its documentation (https://pve.proxmox.com/pve-docs/api-viewer/), with
// the machine 104 on pve2.
type pve struct {
	lock   string
	rights string // on the machine
	status int    // the HTTP status for start and stop; 0 means success
	exit   string // of the tasks
	ha     bool   // the machine is a resource of the HA manager
	posted func() // is called at each start and stop; may be nil

	mu     sync.Mutex // guards what follows
	on     bool
	ran    int    // how often the last task was reported as running
	wanted string // the HA resource's state, as configured
	queue  int    // the number of requests until the CRM takes the queued stop
	state  string // the HA resource's, as the CRM has it
}

// crm does one round of the HA manager (pve-ha-manager, Manager.pm). The machine is off, or on, one round after its
// state.
func (p *pve) crm() {
	switch {
	case p.queue > 1:
		p.queue--
	case p.queue == 1:
		p.queue, p.wanted, p.state = 0, "stopped", "request_stop"
	case p.state == "request_stop":
		p.on, p.state = false, "stopped"
	case p.state == "stopped" && p.wanted == "started":
		p.state = "started"
	case p.state == "started":
		p.on = true
	}
}

func (p *pve) start(t *testing.T) Settings {
	t.Helper()
	mux := http.NewServeMux()
	answer := func(pattern string, data func() string) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Authorization") != "PVEAPIToken=vipctl@pve!power="+password {
				w.WriteHeader(http.StatusUnauthorized)
				return
			}
			p.mu.Lock()
			defer p.mu.Unlock()
			w.Header().Set("Content-Type", "application/json")
			if r.Method == http.MethodPost && p.posted != nil {
				p.posted()
			}
			if r.Method == http.MethodPost && p.status != 0 {
				w.WriteHeader(p.status)
				_, _ = w.Write([]byte(`{"data":null}`))
				return
			}
			_, _ = fmt.Fprintf(w, `{"data":%s}`, data())
		})
	}
	const machine = "/api2/json/nodes/pve2/qemu/104"
	answer("GET /api2/json/cluster/resources", func() string {
		return `[{"id":"lxc/103","type":"lxc","vmid":103,"node":"pve1","status":"running"},{"id":"qemu/104","type":"qemu","vmid":104,"node":"pve2","name":"cp-1","status":"unknown"}]`
	})
	answer("GET "+machine+"/status/current", func() string {
		ha := `{"managed":0}`
		if p.ha {
			p.crm()
			ha = fmt.Sprintf(`{"managed":1,"state":%q}`, p.state)
		}
		status := "stopped"
		if p.on {
			status = "running"
		}
		return fmt.Sprintf(`{"status":%q,"qmpstatus":%[1]q,"vmid":104,"lock":%q,"ha":%s}`, status, p.lock, ha)
	})
	answer("GET "+machine+"/config", func() string {
		return `{"name":"cp-1","smbios1":"uuid=4c4c4544-0042-3510-8053-b7c04f4e4732,serial=QjVTNEc3Mg==,base64=1","digest":"0"}`
	})
	answer("GET /api2/json/access/permissions", func() string { return fmt.Sprintf(`{"/vms/104":{%s}}`, p.rights) })
	for action, on := range map[string]bool{"start": true, "stop": false} {
		task := "UPID:pve2:0000C1B2:0012AB34:67000000:qm" + action + ":104:vipctl@pve!power:"
		answer("POST "+machine+"/status/"+action, func() string {
			switch p.ran = 0; {
			case p.exit != "":
			case p.ha && on:
				p.wanted = "started"
			case p.ha:
				p.queue = 3
			default:
				p.on = on
			}
			return fmt.Sprintf("%q", task)
		})
		answer("GET /api2/json/nodes/pve2/tasks/"+task+"/status", func() string {
			if p.ran++; p.ran == 1 {
				return `{"status":"running"}`
			}
			return fmt.Sprintf(`{"status":"stopped","exitstatus":%q}`, cmp.Or(p.exit, "OK"))
		})
	}
	srv := httptest.NewTLSServer(mux)
	t.Cleanup(srv.Close)
	return Settings{Driver: "proxmox", URL: srv.URL, Username: "vipctl@pve!power", VMID: 104, CAFile: certificateOf(t, srv)}
}

// allowed has the rights that a token needs; 0 means that they are not inherited.
const allowed = `"VM.Audit":1,"VM.PowerMgmt":0`

func TestProxmoxSwitches(t *testing.T) {
	s := (&pve{on: true, rights: allowed}).start(t)
	checkPowerCycle(t, open(t, s), cluster.Machine{UUID: "4c4c4544-0042-3510-8053-b7c04f4e4732", Serial: "B5S4G72", Name: "cp-1"})
}

// The HA manager processes a stop request only after a delay, and an earlier start request is lost.
func TestProxmoxUnderHA(t *testing.T) {
	if testing.Short() {
		t.Skip("takes several seconds")
	}
	t.Parallel()
	for _, interrupted := range []bool{false, true} {
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		p := &pve{on: true, rights: allowed, ha: true, wanted: "started", state: "started"}
		if interrupted {
			p.posted = func() { time.AfterFunc(100*time.Millisecond, interrupt) }
		}
		sw := open(t, p.start(t))
		if err := sw.Set(ctx, false); err != nil {
			t.Fatal(err)
		}
		if err := sw.Set(t.Context(), true); err != nil {
			t.Fatal(err)
		}
		for range 10 { // rounds of the HA manager
			_, _ = sw.Read(t.Context())
		}
		if got, err := sw.Read(t.Context()); err != nil || !got.On {
			t.Errorf("interrupted %t: after off and on, Read() = %+v, %v; want it on", interrupted, got, err)
		}
	}
}

func TestProxmoxErrors(t *testing.T) {
	locked := open(t, (&pve{on: true, rights: allowed, lock: "backup"}).start(t))
	checkSetFails(t, locked, false, false, "(backup)", "")
	if got, err := locked.Read(t.Context()); err != nil || got.CanOff {
		t.Errorf("locked, Read() = %+v, %v; want no CanOff", got, err)
	}
	forbidden := open(t, (&pve{on: true, rights: `"VM.Audit":1`, status: http.StatusForbidden}).start(t))
	checkSetFails(t, forbidden, false, false, "HTTP 403", "VM.PowerMgmt")
	if got, err := forbidden.Read(t.Context()); err != nil || got.CanOff {
		t.Errorf("without the right, Read() = %+v, %v; want no CanOff", got, err)
	}
	const busy = "can't lock file '/var/lock/qemu-server/lock-104.conf' - got timeout"
	checkSetFails(t, open(t, (&pve{on: true, rights: allowed, exit: busy}).start(t)), false, true, busy, "")
	// One host cannot reach the other.
	checkSetFails(t, open(t, (&pve{on: true, rights: allowed, status: 595}).start(t)), false, true, "HTTP 595", "")

	s := (&pve{on: true, rights: allowed}).start(t)
	s.VMID = 103 // a container
	checkSetFails(t, open(t, s), false, false, "VM 103", "VM.Audit")
	s.Username = "other"
	checkSetFails(t, open(t, s), false, false, "HTTP 401", "vipctl@pve!power")
}
