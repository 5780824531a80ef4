package power

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// pve fakes the Proxmox VE 8 API as documented at https://pve.proxmox.com/pve-docs/api-viewer/. It has VM 104
// on the host pve2.
type pve struct {
	lock       string
	privileges string // the token's privileges on the VM
	status     int    // the HTTP status for start and stop; 0 means success
	exitStatus string // the exit status of start and stop tasks; "" means OK
	ha         bool   // the machine is a resource of the HA manager

	mu             sync.Mutex // guards the following fields
	on             bool
	taskPolls      int    // how often the last task was reported as running
	requestedState string // the HA resource's state, as configured
	queue          int    // the number of requests until the CRM processes the queued stop
	state          string // the HA resource's current state in the CRM
}

// runCRMRound simulates one round of the HA manager (pve-ha-manager, Manager.pm). The VM's power state follows
// the HA state one round later.
func (p *pve) runCRMRound() {
	switch {
	case p.queue > 1:
		p.queue--
	case p.queue == 1:
		p.queue, p.requestedState, p.state = 0, "stopped", "request_stop"
	case p.state == "request_stop":
		p.on, p.state = false, "stopped"
	case p.state == "stopped" && p.requestedState == "started":
		p.state = "started"
	case p.state == "started":
		p.on = true
	}
}

func (p *pve) start(t *testing.T) Settings {
	t.Helper()
	mux := http.NewServeMux()
	handle := func(pattern string, data func() string) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Authorization") != "PVEAPIToken=vipctl@pve!power="+password {
				w.WriteHeader(http.StatusUnauthorized)
				return
			}
			p.mu.Lock()
			defer p.mu.Unlock()
			w.Header().Set("Content-Type", "application/json")
			if r.Method == http.MethodPost && p.status != 0 {
				w.WriteHeader(p.status)
				_, _ = w.Write([]byte(`{"data":null}`))
				return
			}
			_, _ = fmt.Fprintf(w, `{"data":%s}`, data())
		})
	}
	const machine = "/api2/json/nodes/pve2/qemu/104"
	handle("GET /api2/json/cluster/resources", func() string {
		return `[{"id":"lxc/103","type":"lxc","vmid":103,"node":"pve1","status":"running"},` +
			`{"id":"qemu/104","type":"qemu","vmid":104,"node":"pve2","name":"cp-1","status":"unknown"}]`
	})
	handle("GET "+machine+"/status/current", func() string {
		ha := `{"managed":0}`
		if p.ha {
			p.runCRMRound()
			ha = fmt.Sprintf(`{"managed":1,"state":%q}`, p.state)
		}
		status := "stopped"
		if p.on {
			status = "running"
		}
		return fmt.Sprintf(`{"status":%q,"qmpstatus":%[1]q,"vmid":104,"lock":%q,"ha":%s}`, status, p.lock, ha)
	})
	handle("GET "+machine+"/config", func() string {
		return `{"name":"cp-1","smbios1":"uuid=4c4c4544-0042-3510-8053-b7c04f4e4732,serial=QjVTNEc3Mg==,base64=1","digest":"0"}`
	})
	handle("GET /api2/json/access/permissions", func() string { return fmt.Sprintf(`{"/vms/104":{%s}}`, p.privileges) })
	for action, on := range map[string]bool{"start": true, "stop": false} {
		task := "UPID:pve2:0000C1B2:0012AB34:67000000:qm" + action + ":104:vipctl@pve!power:"
		handle("POST "+machine+"/status/"+action, func() string {
			switch p.taskPolls = 0; {
			case p.exitStatus != "":
			case p.ha && on:
				p.requestedState = "started"
			case p.ha:
				p.queue = 3
			default:
				p.on = on
			}
			return fmt.Sprintf("%q", task)
		})
		handle("GET /api2/json/nodes/pve2/tasks/"+task+"/status", func() string {
			if p.taskPolls++; p.taskPolls == 1 {
				return `{"status":"running"}`
			}
			return fmt.Sprintf(`{"status":"stopped","exitstatus":%q}`, cmp.Or(p.exitStatus, "OK"))
		})
	}
	srv := httptest.NewTLSServer(mux)
	t.Cleanup(srv.Close)
	return Settings{Driver: "proxmox", URL: srv.URL, Username: "vipctl@pve!power", VMID: 104, CAFile: writeCAFile(t, srv)}
}

// requiredPrivileges lists the privileges that a token needs. 0 means that a privilege is not propagated.
const requiredPrivileges = `"VM.Audit":1,"VM.PowerMgmt":0`

func TestProxmoxPowerCycle(t *testing.T) {
	s := (&pve{on: true, privileges: requiredPrivileges}).start(t)
	synctest.Test(t, func(t *testing.T) {
		checkPowerCycle(t, open(t, s), cluster.Machine{UUID: "4c4c4544-0042-3510-8053-b7c04f4e4732", Serial: "B5S4G72", Name: "cp-1"})
	})
}

// The HA manager processes a stop request only after a delay, and an earlier start request is lost.
func TestProxmoxUnderHA(t *testing.T) {
	for _, interrupted := range []bool{false, true} {
		p := &pve{on: true, privileges: requiredPrivileges, ha: true, requestedState: "started", state: "started"}
		sw := open(t, p.start(t))
		synctest.Test(t, func(t *testing.T) {
			ctx, interrupt := context.WithCancel(t.Context())
			defer interrupt()
			if interrupted {
				time.AfterFunc(proxmoxPollInterval/2, interrupt) // while Set waits for the stop task
			}
			if err := sw.Set(ctx, false); err != nil {
				t.Fatal(err)
			}
			if err := sw.Set(t.Context(), true); err != nil {
				t.Fatal(err)
			}
		})
		for range 10 { // rounds of the HA manager
			_, _ = sw.Read(t.Context())
		}
		if got, err := sw.Read(t.Context()); err != nil || !got.On {
			t.Errorf("interrupted %t: after off and on, Read() = %+v, %v; want the VM on", interrupted, got, err)
		}
	}
}

func TestProxmoxErrors(t *testing.T) {
	locked := open(t, (&pve{on: true, privileges: requiredPrivileges, lock: "backup"}).start(t))
	checkSetFails(t, locked, false, false, "(backup)", "")
	if got, err := locked.Read(t.Context()); err != nil || got.CanOff {
		t.Errorf("locked, Read() = %+v, %v; want no CanOff", got, err)
	}
	forbidden := open(t, (&pve{on: true, privileges: `"VM.Audit":1`, status: http.StatusForbidden}).start(t))
	checkSetFails(t, forbidden, false, false, "HTTP 403", "VM.PowerMgmt")
	if got, err := forbidden.Read(t.Context()); err != nil || got.CanOff {
		t.Errorf("without VM.PowerMgmt, Read() = %+v, %v; want no CanOff", got, err)
	}
	const busy = "can't lock file '/var/lock/qemu-server/lock-104.conf' - got timeout"
	checkSetFails(t, open(t, (&pve{on: true, privileges: requiredPrivileges, exitStatus: busy}).start(t)), false, true, busy, "")
	// One host cannot reach the other.
	checkSetFails(t, open(t, (&pve{on: true, privileges: requiredPrivileges, status: 595}).start(t)), false, true, "HTTP 595", "")

	s := (&pve{on: true, privileges: requiredPrivileges}).start(t)
	s.VMID = 103 // a container
	checkSetFails(t, open(t, s), false, false, "VM 103", "VM.Audit")
	s.Username = "other"
	checkSetFails(t, open(t, s), false, false, "HTTP 401", "vipctl@pve!power")
}
