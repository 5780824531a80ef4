package power

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// proxmoxPause is the time between two questions about the progress of a request.
const proxmoxPause = 300 * time.Millisecond

// proxmox is a virtual machine of Proxmox VE, with an API token.
type proxmox struct {
	web        *http.Client
	url, token string // of the API
	id         int
	host, path string // where the machine is now
	now        proxmoxStatus
}

// proxmoxStatus is what a host reports about a machine.
type proxmoxStatus struct {
	Status string
	Lock   string // why it cannot be switched, such as backup; "" if it can
	HA     struct {
		Managed int
		State   string // of the cluster's resource manager, the CRM
	}
}

// running reports whether the machine has power, and leaving whether the CRM is switching it off.
func (s proxmoxStatus) running() bool { return s.Status == "running" }
func (s proxmoxStatus) leaving() bool {
	return s.running() && s.HA.Managed == 1 && (s.HA.State == "request_stop" || s.HA.State == "stopped")
}

// openProxmox finds the host of the machine, which could have moved.
func openProxmox(ctx context.Context, s Settings, password string) (session, error) {
	web, err := webClient(s)
	if err != nil {
		return nil, err
	}
	p := &proxmox{web: web, url: strings.TrimRight(s.URL, "/") + "/api2/json", token: s.Username + "=" + password, id: s.VMID}
	var machines []struct {
		VMID int
		Node string
		Type string
	}
	if err := p.get(ctx, "/cluster/resources?type=vm", &machines); err != nil {
		return nil, err
	}
	for _, m := range machines {
		if m.VMID == p.id && m.Type == "qemu" {
			p.host, p.path = m.Node, fmt.Sprintf("/nodes/%s/qemu/%d", m.Node, p.id)
			return p, nil
		}
	}
	return nil, &refusal{fmt.Sprintf("VM %d does not exist or is not visible to the API token", p.id), "check vmID, and grant the API token the VM.Audit privilege on the VM"}
}

func (p *proxmox) close(context.Context) {}

func (p *proxmox) read(ctx context.Context) (State, error) {
	if err := p.get(ctx, p.path+"/status/current", &p.now); err != nil {
		return State{}, err
	}
	var config struct{ Name, SMBIOS1 string }
	if err := p.get(ctx, p.path+"/config", &config); err != nil {
		return State{}, err
	}
	at := fmt.Sprintf("/vms/%d", p.id)
	var may map[string]map[string]any
	if err := p.get(ctx, "/access/permissions?path="+url.QueryEscape(at), &may); err != nil {
		return State{}, err
	}
	_, permitted := may[at]["VM.PowerMgmt"]
	can := permitted && p.now.Lock == ""
	state := State{On: p.now.running(), CanOn: can, CanOff: can}
	if p.now.leaving() {
		state.neither = goingOff
	}
	state.Machine = smbios(config.SMBIOS1)
	state.Machine.Name = config.Name
	return state, nil
}

// smbios reads the identity that the machine's firmware gets, such as uuid=...,serial=...,base64=1.
func smbios(text string) (m cluster.Machine) {
	values := make(map[string]string)
	for pair := range strings.SplitSeq(text, ",") {
		key, value, _ := strings.Cut(pair, "=")
		values[key] = value
	}
	m.UUID, m.Serial = values["uuid"], values["serial"]
	if values["base64"] == "1" { // it does not apply to the UUID
		plain, _ := base64.StdEncoding.DecodeString(m.Serial)
		m.Serial = string(plain)
	}
	return m
}

func (p *proxmox) set(ctx context.Context, on bool) error {
	if p.now.Lock != "" { // the request would be accepted but fail later
		return &refusal{"the VM is locked (" + p.now.Lock + ")", ""}
	}
	action := "stop"
	if on {
		action = "start"
	}
	var task string
	if err := p.ask(ctx, http.MethodPost, p.path+"/status/"+action, &task); err != nil {
		return err
	}
	if err := p.finish(ctx, task); err != nil || on || p.now.HA.Managed == 0 {
		return err
	}
	return p.awaitHA(ctx)
}

// finish waits for the task that a request has started, and returns why it failed. If that is unknown, the request
// was still accepted.
func (p *proxmox) finish(ctx context.Context, task string) error {
	for ctx.Err() == nil {
		var now struct{ Status, ExitStatus string }
		known := p.get(ctx, "/nodes/"+p.host+"/tasks/"+task+"/status", &now) == nil
		if !known || now.ExitStatus == "OK" || strings.HasPrefix(now.ExitStatus, "WARNINGS") {
			break
		}
		if now.Status == "stopped" {
			return errors.New(now.ExitStatus)
		}
		_ = pause.For(ctx, proxmoxPause)
	}
	return nil
}

// awaitHA waits until the CRM has noticed a request to stop a machine under HA, for which it looks every 10 s. Until
// then, a request to start the machine would be lost, so an interrupt also has to wait.
func (p *proxmox) awaitHA(ctx context.Context) error {
	limit, _ := ctx.Deadline()
	ctx, cancel := context.WithDeadline(context.WithoutCancel(ctx), limit)
	defer cancel()
	for {
		var now proxmoxStatus
		if err := p.get(ctx, p.path+"/status/current", &now); err == nil && (now.leaving() || !now.running()) {
			return nil
		}
		if pause.For(ctx, proxmoxPause) != nil {
			return errors.New("the Proxmox HA manager has not processed the request yet")
		}
	}
}

func (p *proxmox) get(ctx context.Context, path string, into any) error {
	return p.ask(ctx, http.MethodGet, path, into)
}

// ask returns an error for every status from 400 on, including the 595 of a host that cannot reach another.
func (p *proxmox) ask(ctx context.Context, method, path string, into any) error {
	req, err := http.NewRequestWithContext(ctx, method, p.url+path, nil)
	if err != nil {
		return err
	}
	req.Header.Set("Accept", "application/json")
	req.Header.Set("Authorization", "PVEAPIToken="+p.token)
	resp, err := p.web.Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode < http.StatusBadRequest {
		return json.NewDecoder(resp.Body).Decode(&struct{ Data any }{into})
	}
	hint := ""
	switch resp.StatusCode {
	case http.StatusUnauthorized:
		hint = "use the API token ID, such as vipctl@pve!power, as the username and the token secret as the password"
	case http.StatusForbidden:
		hint = "grant the API token the VM.Audit and VM.PowerMgmt privileges on the VM"
	}
	_, said, _ := strings.Cut(resp.Status, " ")
	return httpError(resp.StatusCode, said, hint)
}
