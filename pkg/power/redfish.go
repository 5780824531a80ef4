package power

import (
	"cmp"
	"context"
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
	api    *gofish.APIClient
	system *redfishSystem
	// resetTypes lists the supported reset types after readState. It is empty if the system does not list them.
	resetTypes []schemas.ResetType
}

// sessionAuthURLs records the services that rejected HTTP basic authentication. Each rejected attempt counts
// as a failed login, and some BMCs lock an account after a few failures.
var sessionAuthURLs sync.Map

// openRedfish connects and reads the computer system. It prefers HTTP basic authentication, which leaves no
// state on the BMC, and falls back to session authentication if basic authentication is rejected.
func openRedfish(ctx context.Context, s Settings, password string) (session, error) {
	_, requiresSession := sessionAuthURLs.Load(s.URL)
	api, err := connectRedfish(ctx, s, password, !requiresSession)
	if err != nil {
		return nil, classifyRedfishError(err)
	}
	r, err := s.openSystem(ctx, api)
	if s.Username != "" && !requiresSession && httpStatusOf(err) == http.StatusUnauthorized {
		r, err = s.openSystemWithSession(ctx, password, err)
	}
	if err != nil {
		return nil, classifyRedfishError(err)
	}
	return r, nil
}

// openSystemWithSession reads the computer system after basic authentication has failed with basicErr.
func (s Settings) openSystemWithSession(ctx context.Context, password string, basicErr error) (*redfish, error) {
	api, err := connectRedfish(ctx, s, password, false)
	if err != nil {
		code := httpStatusOf(err)
		if code == http.StatusUnauthorized || (code == 0 && ctx.Err() == nil) { // the service may not support sessions
			return nil, basicErr
		}
		return nil, err
	}
	r, err := s.openSystem(ctx, api)
	if err == nil {
		sessionAuthURLs.Store(s.URL, true)
	}
	return r, err
}

// httpStatusOf returns the HTTP status of a Redfish error, or 0 if there was no response.
func httpStatusOf(err error) int {
	if reply, ok := errors.AsType[*schemas.Error](err); ok {
		return reply.HTTPReturnedStatusCode
	}
	return 0
}

// connectRedfish reads the service root. Unless basic is true, it also creates a session.
func connectRedfish(ctx context.Context, s Settings, password string, basic bool) (*gofish.APIClient, error) {
	client, err := newHTTPClient(s)
	if err != nil {
		return nil, err
	}
	client.Transport = retryTransport{client.Transport}
	return gofish.ConnectContext(ctx, gofish.ClientConfig{
		Endpoint: strings.TrimRight(s.URL, "/"),
		Username: s.Username, Password: password, BasicAuth: basic,
		HTTPClient: client, NoModifyTransport: true,
	})
}

// openSystem reads the computer system, and logs out if that fails.
func (s Settings) openSystem(ctx context.Context, api *gofish.APIClient) (*redfish, error) {
	system, err := s.findSystem(api)
	r := &redfish{api: api, system: system}
	if err != nil {
		r.close(ctx)
		return nil, err
	}
	return r, nil
}

// findSystem reads the configured computer system. It avoids reading the other systems, because a chassis may
// have many and respond slowly.
func (s Settings) findSystem(api *gofish.APIClient) (*redfishSystem, error) {
	all, err := schemas.GetCollection(api, systemsLink(api))
	if err != nil {
		return nil, err
	}
	var ids []string
	for _, link := range all.ItemLinks {
		id := path.Base(link) // usually the Id of the system
		if id == s.SystemID || (s.SystemID == "" && len(all.ItemLinks) == 1) {
			return getResource[redfishSystem](api, link)
		}
		ids = append(ids, id)
	}
	known := strings.Join(ids, ", ")
	switch {
	case len(ids) == 0:
		return nil, &rejectedError{"the Redfish service lists no systems", "check that the power controller's url points to a BMC"}
	case s.SystemID == "":
		return nil, &rejectedError{fmt.Sprintf("the Redfish service lists %d systems (%s)", len(ids), known), "set systemID to select a system"}
	}
	for _, link := range all.ItemLinks {
		if system, err := getResource[redfishSystem](api, link); err == nil && system.ID == s.SystemID {
			return system, nil
		}
	}
	return nil, &rejectedError{fmt.Sprintf("Redfish system %q not found", s.SystemID), "set systemID to one of: " + known}
}

// systemsLink returns the link to the collection of systems. gofish does not expose the link, and can
// only read all systems at once.
func systemsLink(api *gofish.APIClient) string {
	asked := &linkRecorder{Client: api}
	root := *api.Service
	root.SetClient(asked)
	_, _ = root.Systems()
	return asked.link
}

// linkRecorder is a Redfish client that records the link of a GET request instead of sending the request.
type linkRecorder struct {
	schemas.Client
	link string
}

func (u *linkRecorder) Get(link string) (*http.Response, error) {
	u.link = link
	return nil, errors.New("request not sent")
}

// close logs out of the session, if there is one, because a BMC supports only a few concurrent sessions. It does not use
// gofish's Logout, which ignores the context and waits for up to 30s.
func (r *redfish) close(ctx context.Context) {
	login, err := r.api.GetSession()
	if err != nil {
		return
	}
	if ctx.Err() != nil { // log out anyway, or the session would linger for half an hour
		var cancel func()
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
		defer cancel()
	}
	_ = schemas.DeleteSession(r.api.WithContext(ctx), login.ID)
}

func (r *redfish) readState(context.Context) (State, error) {
	r.resetTypes = r.system.readResetTypes(r.api)
	state := State{
		// A machine that is paused or powering on has power.
		On:      r.system.PowerState != schemas.OffPowerState,
		CanOn:   r.supportsReset(schemas.OnResetType),
		CanOff:  r.supportsReset(schemas.ForceOffResetType),
		Machine: cluster.Machine{UUID: r.system.UUID, Serial: r.system.SerialNumber, Name: r.system.HostName},
	}
	switch r.system.PowerState {
	case "":
		state.indeterminate = "the BMC does not report a power state"
	case schemas.PoweringOffPowerState:
		state.indeterminate = poweringOff
	}
	return state, nil
}

// supportsReset reports whether the system supports a reset type. It returns true if the system does not list
// its reset types.
func (r *redfish) supportsReset(action schemas.ResetType) bool {
	return len(r.resetTypes) == 0 || slices.Contains(r.resetTypes, action)
}

func (r *redfish) setPower(_ context.Context, on bool) error {
	action := schemas.ForceOffResetType
	if on {
		action = schemas.OnResetType
	}
	if !r.supportsReset(action) {
		return &rejectedError{
			fmt.Sprintf("Redfish system %s does not support reset type %s", r.system.ID, action),
			fmt.Sprintf("the supported reset types are %v", r.resetTypes),
		}
	}
	target := r.system.Actions.Reset.Target
	if !strings.HasPrefix(target, "/") {
		return &rejectedError{fmt.Sprintf("Redfish system %s has no reset action", r.system.ID), ""}
	}
	//nolint:bodyclose // DeferredCleanupHTTPResponse reads it to the end and closes it
	resp, err := r.api.Post(target, map[string]schemas.ResetType{"ResetType": action})
	schemas.DeferredCleanupHTTPResponse(resp)
	return classifyRedfishError(err)
}

// classifyRedfishError converts an error response as httpError does, and wraps the result in a *busyError if
// the request should be retried.
func classifyRedfishError(err error) error {
	if errors.Is(err, schemas.ErrNotModified) {
		return httpError(http.StatusNotModified, "", "")
	}
	var reply *schemas.Error
	if !errors.As(err, &reply) {
		return err
	}
	code, hint := reply.HTTPReturnedStatusCode, ""
	switch code {
	case http.StatusUnauthorized:
		hint = credentialsHint
	case http.StatusForbidden:
		hint = "grant the BMC user the ConfigureComponents privilege (on PiKVM, check the password instead)"
	}
	wait := code == http.StatusConflict // PiKVM returns this status while it holds the power button
	var texts []string
	for _, info := range reply.ExtendedInfos {
		texts = append(texts, cmp.Or(info.Message, strings.Join(append([]string{info.MessageID}, info.MessageArgs...), " ")))
		wait = wait || strings.HasSuffix(info.MessageID, ".InvalidOperationForSystemState") // iLO returns this message shortly after another power change
	}
	if len(texts) == 0 {
		texts = []string{reply.Message}
	}
	err = httpError(code, strings.Join(texts, " "), hint)
	if wait {
		return &busyError{err}
	}
	return err
}

// retryTransport retries GET requests that fail with a server error, as they do while a BMC is starting or
// overloaded.
type retryTransport struct{ http.RoundTripper }

func (p retryTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	for start := time.Now(); ; {
		resp, err := p.RoundTripper.RoundTrip(r)
		busy := err == nil && r.Method == http.MethodGet && resp.StatusCode >= http.StatusInternalServerError
		if !busy || time.Since(start) > busyTimeout || pause.For(r.Context(), busyRetryDelay) != nil {
			return resp, err
		}
		_ = resp.Body.Close()
	}
}
