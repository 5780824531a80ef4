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

// proxmoxPollInterval is how often the progress of a request is polled.
const proxmoxPollInterval = 300 * time.Millisecond

// proxmox is a session for one Proxmox VE virtual machine, authenticated with an API token.
type proxmox struct {
	client     *http.Client
	url, token string // the base URL of the API, and the API token
	id         int
	host, path string // the VM's current host, and the VM's API path on that host
	status     proxmoxStatus
}

// proxmoxStatus is the status of a VM as reported by its host.
type proxmoxStatus struct {
	Status string
	Lock   string // the operation that blocks power requests, such as "backup"; "" if unlocked
	HA     struct {
		Managed int
		State   string // the state in the cluster resource manager (CRM)
	}
}

// isRunning reports whether the VM is powered on.
func (s proxmoxStatus) isRunning() bool { return s.Status == "running" }

// isStopping reports whether the CRM is about to stop the running VM.
func (s proxmoxStatus) isStopping() bool {
	return s.isRunning() && s.HA.Managed == 1 && (s.HA.State == "request_stop" || s.HA.State == "stopped")
}

// openProxmox looks up the current host of the VM, which may have been migrated.
func openProxmox(ctx context.Context, s Settings, password string) (session, error) {
	web, err := newHTTPClient(s)
	if err != nil {
		return nil, err
	}
	p := &proxmox{client: web, url: strings.TrimRight(s.URL, "/") + "/api2/json", token: s.Username + "=" + password, id: s.VMID}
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
	return nil, &rejectedError{
		fmt.Sprintf("VM %d does not exist or is not visible to the API token", p.id),
		"check vmID, and grant the API token the VM.Audit privilege on the VM",
	}
}

func (p *proxmox) close(context.Context) {}

func (p *proxmox) readState(ctx context.Context) (State, error) {
	if err := p.get(ctx, p.path+"/status/current", &p.status); err != nil {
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
	can := permitted && p.status.Lock == ""
	state := State{On: p.status.isRunning(), CanOn: can, CanOff: can}
	if p.status.isStopping() {
		state.indeterminate = poweringOff
	}
	state.Machine = parseSMBIOS(config.SMBIOS1)
	state.Machine.Name = config.Name
	return state, nil
}

// parseSMBIOS extracts the machine identity from a VM's smbios1 setting, such as
// uuid=...,serial=...,base64=1.
func parseSMBIOS(text string) (m cluster.Machine) {
	values := make(map[string]string)
	for pair := range strings.SplitSeq(text, ",") {
		key, value, _ := strings.Cut(pair, "=")
		values[key] = value
	}
	m.UUID, m.Serial = values["uuid"], values["serial"]
	if values["base64"] == "1" { // the UUID is never encoded
		plain, _ := base64.StdEncoding.DecodeString(m.Serial)
		m.Serial = string(plain)
	}
	return m
}

func (p *proxmox) setPower(ctx context.Context, on bool) error {
	if p.status.Lock != "" { // the request would be accepted but fail later
		return &rejectedError{"the VM is locked (" + p.status.Lock + ")", ""}
	}
	action := "stop"
	if on {
		action = "start"
	}
	var task string
	if err := p.request(ctx, http.MethodPost, p.path+"/status/"+action, &task); err != nil {
		return err
	}
	if err := p.awaitTask(ctx, task); err != nil || on || p.status.HA.Managed == 0 {
		return err
	}
	return p.awaitHAStopping(ctx)
}

// awaitTask waits for a Proxmox task and returns an error if the task failed. If the status of the task
// cannot be determined, awaitTask returns nil, because the request was still accepted.
func (p *proxmox) awaitTask(ctx context.Context, task string) error {
	for ctx.Err() == nil {
		var now struct{ Status, ExitStatus string }
		known := p.get(ctx, "/nodes/"+p.host+"/tasks/"+task+"/status", &now) == nil
		if !known || now.ExitStatus == "OK" || strings.HasPrefix(now.ExitStatus, "WARNINGS") {
			break
		}
		if now.Status == "stopped" {
			return errors.New(now.ExitStatus)
		}
		_ = pause.For(ctx, proxmoxPollInterval)
	}
	return nil
}

// awaitHAStopping waits until the CRM, which polls every 10s, has noticed the request to stop an HA-managed VM. A
// start request sent earlier would be lost, so awaitHAStopping ignores the cancellation of ctx and honors only its
// deadline.
func (p *proxmox) awaitHAStopping(ctx context.Context) error {
	limit, _ := ctx.Deadline()
	ctx, cancel := context.WithDeadline(context.WithoutCancel(ctx), limit)
	defer cancel()
	for {
		var now proxmoxStatus
		if err := p.get(ctx, p.path+"/status/current", &now); err == nil && (now.isStopping() || !now.isRunning()) {
			return nil
		}
		if pause.For(ctx, proxmoxPollInterval) != nil {
			return errors.New("the Proxmox HA manager has not processed the request yet")
		}
	}
}

func (p *proxmox) get(ctx context.Context, path string, into any) error {
	return p.request(ctx, http.MethodGet, path, into)
}

// request calls the API and decodes the response data. Every status of 400 or above is an error, including
// 595, which a host returns when it cannot reach another host.
func (p *proxmox) request(ctx context.Context, method, path string, into any) error {
	req, err := http.NewRequestWithContext(ctx, method, p.url+path, nil)
	if err != nil {
		return err
	}
	req.Header.Set("Accept", "application/json")
	req.Header.Set("Authorization", "PVEAPIToken="+p.token)
	resp, err := p.client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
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
	_, detail, _ := strings.Cut(resp.Status, " ")
	return httpError(resp.StatusCode, detail, hint)
}
