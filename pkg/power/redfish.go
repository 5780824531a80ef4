package power

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/stmcginnis/gofish"
	"github.com/stmcginnis/gofish/schemas"

	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// redfish is a computer system of a Redfish service (DMTF DSP0266).
type redfish struct {
	*schemas.ComputerSystem
	api *gofish.APIClient
}

// sessionsOnly has the URLs of services that rejected HTTP basic authentication. Each attempt counts as a failed
// login, and some BMCs lock a user out after a few.
var sessionsOnly sync.Map

// openRedfish connects and reads the computer system. It logs in by HTTP basic authentication, which leaves nothing
// behind, or by a session if that is disabled.
func openRedfish(ctx context.Context, s Settings, password string) (session, error) {
	_, known := sessionsOnly.Load(s.URL)
	r, err := findSystem(ctx, s, password, !known)
	if s.Username != "" && !known && status(err) == http.StatusUnauthorized {
		again, failed := findSystem(ctx, s, password, false)
		if failed == nil {
			sessionsOnly.Store(s.URL, true)
		}
		code := status(failed)
		hasSessions := failed == nil || code != 0 && code != http.StatusUnauthorized
		if hasSessions { // otherwise the first error says more
			r, err = again, failed
		}
	}
	if err != nil {
		return nil, redfishError(err)
	}
	return r, nil
}

// status returns the HTTP status of an error, or 0 if there was no answer.
func status(err error) int {
	if reply, ok := errors.AsType[*schemas.Error](err); ok {
		return reply.HTTPReturnedStatusCode
	}
	return 0
}

// findSystem logs in, and reads the computer system.
func findSystem(ctx context.Context, s Settings, password string, basic bool) (*redfish, error) {
	client, err := webClient(s)
	if err != nil {
		return nil, err
	}
	client.Transport = patient{client.Transport}
	api, err := gofish.ConnectContext(ctx, gofish.ClientConfig{
		Endpoint: strings.TrimRight(s.URL, "/"),
		Username: s.Username, Password: password, BasicAuth: basic,
		HTTPClient: client, NoModifyTransport: true,
	})
	if err != nil {
		return nil, err
	}
	r := &redfish{api: api}
	if r.ComputerSystem, err = s.system(api); err != nil {
		r.close(ctx)
		return nil, err
	}
	return r, nil
}

// system reads only the configured computer system, because a chassis can have many and be slow.
func (s Settings) system(api *gofish.APIClient) (*schemas.ComputerSystem, error) {
	all, err := schemas.GetCollection(api, systemsOf(api))
	if err != nil {
		return nil, err
	}
	var ids []string
	for _, link := range all.ItemLinks {
		id := path.Base(link) // usually the Id of the system
		if id == s.SystemID || s.SystemID == "" && len(all.ItemLinks) == 1 {
			return schemas.GetComputerSystem(api, link)
		}
		ids = append(ids, id)
	}
	known := strings.Join(ids, ", ")
	switch {
	case len(ids) == 0:
		return nil, &refusal{"the Redfish service lists no systems", "check that the power controller's url points to a BMC"}
	case s.SystemID == "":
		return nil, &refusal{fmt.Sprintf("the Redfish service lists %d systems (%s)", len(ids), known), "set systemID to select a system"}
	}
	for _, link := range all.ItemLinks {
		if system, err := schemas.GetComputerSystem(api, link); err == nil && system.ID == s.SystemID {
			return system, nil
		}
	}
	return nil, &refusal{fmt.Sprintf("Redfish system %q not found", s.SystemID), "set systemID to one of: " + known}
}

// systemsOf returns the link to the list of systems. gofish v0.21.0 has it, but only offers to read all systems.
func systemsOf(api *gofish.APIClient) string {
	asked := &unanswered{Client: api}
	root := *api.Service
	root.SetClient(asked)
	_, _ = root.Systems()
	return asked.link
}

// unanswered is a client that keeps the link of a request instead of sending it.
type unanswered struct {
	schemas.Client
	link string
}

func (u *unanswered) Get(link string) (*http.Response, error) {
	u.link = link
	return nil, errors.New("request not sent")
}

// close ends the session, if there is one, because a BMC only has a few.
func (r *redfish) close(ctx context.Context) {
	if _, err := r.api.GetSession(); err != nil {
		return
	}
	if ctx.Err() != nil { // otherwise it would stay for half an hour
		var cancel func()
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
		defer cancel()
	}
	r.api.WithContext(ctx).Logout()
}

func (r *redfish) read(context.Context) (State, error) {
	state := State{
		// A paused machine has power, and so does one that is powering on.
		On:      r.PowerState != schemas.OffPowerState,
		CanOn:   r.offers(schemas.OnResetType),
		CanOff:  r.offers(schemas.ForceOffResetType),
		Machine: cluster.Machine{UUID: r.UUID, Serial: r.SerialNumber, Name: r.HostName},
	}
	switch r.PowerState {
	case "":
		state.neither = "the BMC does not report a power state"
	case schemas.PoweringOffPowerState:
		state.neither = goingOff
	}
	return state, nil
}

// offers reports whether the system supports a type of reset. It is true if the system does not list them.
func (r *redfish) offers(action schemas.ResetType) bool {
	offered, err := r.GetSupportedResetTypes()
	return err != nil || len(offered) == 0 || slices.Contains(offered, action)
}

// set posts the action. It does not use ComputerSystem.Reset of gofish v0.21.0, which posts to
// the target of RemoveResourceBlock.
func (r *redfish) set(_ context.Context, on bool) error {
	action := schemas.ForceOffResetType
	if on {
		action = schemas.OnResetType
	}
	if !r.offers(action) {
		offered, _ := r.GetSupportedResetTypes()
		return &refusal{fmt.Sprintf("Redfish system %s does not support reset type %s", r.ID, action), fmt.Sprintf("the supported reset types are %v", offered)}
	}
	var body struct {
		Actions struct {
			Reset struct {
				Target string `json:"target"`
			} `json:"#ComputerSystem.Reset"`
		} `json:"Actions"`
	}
	if err := json.Unmarshal(r.RawData, &body); err != nil {
		return &refusal{err.Error(), ""}
	}
	target := body.Actions.Reset.Target
	if !strings.HasPrefix(target, "/") {
		return &refusal{fmt.Sprintf("Redfish system %s has no reset action", r.ID), ""}
	}
	//nolint:bodyclose // DeferredCleanupHTTPResponse reads it to the end and closes it
	resp, err := r.GetClient().Post(target, map[string]schemas.ResetType{"ResetType": action})
	schemas.DeferredCleanupHTTPResponse(resp)
	return redfishError(err)
}

// redfishError turns an error that the service returned into a refusal, unless it is above 499: then something may
// have been done.
func redfishError(err error) error {
	var reply *schemas.Error
	if !errors.As(err, &reply) {
		return err
	}
	code, hint := reply.HTTPReturnedStatusCode, ""
	switch code {
	case http.StatusUnauthorized:
		hint = checkCredentials
	case http.StatusForbidden:
		hint = "grant the BMC user the ConfigureComponents privilege (on PiKVM, check the password instead)"
	}
	wait := code == http.StatusConflict // PiKVM, while it holds the button
	var texts []string
	for _, info := range reply.ExtendedInfos {
		texts = append(texts, cmp.Or(info.Message, strings.Join(append([]string{info.MessageID}, info.MessageArgs...), " ")))
		wait = wait || strings.HasSuffix(info.MessageID, ".InvalidOperationForSystemState") // iLO, after another change
	}
	if len(texts) == 0 {
		texts = []string{reply.Message}
	}
	err = httpError(code, strings.Join(texts, " "), hint)
	if wait {
		return &busy{err}
	}
	return err
}

// patient repeats a GET that a service cannot answer, because a BMC is starting or has much to do.
type patient struct{ http.RoundTripper }

func (p patient) RoundTrip(r *http.Request) (*http.Response, error) {
	for start := time.Now(); ; {
		resp, err := p.RoundTripper.RoundTrip(r)
		busy := err == nil && r.Method == http.MethodGet && resp.StatusCode >= http.StatusInternalServerError
		if !busy || time.Since(start) > busyLimit || pause.For(r.Context(), busyPause) != nil {
			return resp, err
		}
		_ = resp.Body.Close()
	}
}
