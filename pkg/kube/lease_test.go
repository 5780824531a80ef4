package kube

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	coordination "k8s.io/api/coordination/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
)

// leaseStore stores one Lease like a kube-apiserver: an update must carry the latest resource version.
type leaseStore struct {
	mu      sync.Mutex
	lease   *coordination.Lease
	version int
	ahead   time.Duration // the offset from the local clock
}

func (s *leaseStore) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	w.Header().Set("Date", time.Now().Add(s.ahead).UTC().Format(http.TimeFormat))
	writeStatus := func(code int, reason meta.StatusReason) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(code)
		_ = json.NewEncoder(w).Encode(newFailureStatus(code, reason))
	}
	var sent coordination.Lease
	if r.Method == http.MethodPost || r.Method == http.MethodPut {
		if err := json.NewDecoder(r.Body).Decode(&sent); err != nil {
			writeStatus(http.StatusBadRequest, meta.StatusReasonBadRequest)
			return
		}
	}
	switch {
	case r.Method == http.MethodPost && s.lease != nil:
		writeStatus(http.StatusConflict, meta.StatusReasonAlreadyExists)
		return
	case r.Method != http.MethodPost && s.lease == nil:
		writeStatus(http.StatusNotFound, meta.StatusReasonNotFound)
		return
	case r.Method == http.MethodPut && sent.ResourceVersion != s.lease.ResourceVersion:
		writeStatus(http.StatusConflict, meta.StatusReasonConflict)
		return
	case r.Method == http.MethodDelete:
		s.lease = nil
		writeStatus(http.StatusOK, "")
		return
	case r.Method != http.MethodGet:
		s.version++
		sent.ResourceVersion, sent.UID = string(rune('a'+s.version)), types.UID("u")
		s.lease = &sent
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(s.lease)
}

// newFailureStatus returns the body of an error response from the kube-apiserver.
func newFailureStatus(code int, reason meta.StatusReason) meta.Status {
	return meta.Status{
		Kind: "Status", APIVersion: "v1",
		Status: "Failure",
		Code:   int32(code),
		Reason: reason,
	}
}

// newTokenClient returns a client with a bearer token for a fake kube-apiserver at the port.
func newTokenClient(t *testing.T, port uint16) *Client {
	t.Helper()
	full := &rest.Config{
		BearerToken: "x",
		Insecure:    true,
		ContentType: "application/json",
	}
	c := newClient(t, &Config{full: full})
	c.port = port
	return c
}

// newLeaseClient returns a client with credentials for the leaseStore.
func newLeaseClient(t *testing.T, s *leaseStore) (*Client, []netip.Addr) {
	t.Helper()
	_, at := serve(t, s.ServeHTTP)
	c := newTokenClient(t, at.Port())
	return c, []netip.Addr{netip.MustParseAddr("127.0.0.2"), at.Addr()} // the first address has no listener
}

func TestLeaseBlocksOtherDrills(t *testing.T) {
	s := &leaseStore{}
	c, nodes := newLeaseClient(t, s)
	release, err := c.TakeLease(t.Context(), nodes, "ann@desk", false)
	if err != nil {
		t.Fatal(err)
	}
	var held *HeldError
	if _, err := c.TakeLease(t.Context(), nodes, "bob@desk", false); !errors.As(err, &held) || held.Holder != "ann@desk" {
		t.Errorf("second TakeLease = %v; want a HeldError for ann@desk", err)
	}
	if _, err := c.TakeLease(t.Context(), nodes, "bob@desk", true); !errors.As(err, &held) {
		t.Errorf("check of a held Lease = %v; want a HeldError", err)
	}
	release()
	if _, err := c.TakeLease(t.Context(), nodes, "bob@desk", true); err != nil || s.lease != nil {
		t.Errorf("check of a released Lease = %v, stored Lease %+v; want no error and no Lease", err, s.lease)
	}
	releaseSecond, err := c.TakeLease(t.Context(), nodes, "bob@desk", false)
	if err != nil {
		t.Fatalf("TakeLease after the release: %v", err)
	}
	releaseSecond()
	if s.lease != nil {
		t.Errorf("Lease %+v still exists after the release", s.lease)
	}
}

// The first kube-apiserver writes the Lease but does not respond.
func TestLeaseSurvivesLostResponse(t *testing.T) {
	s := &leaseStore{}
	_, at := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			s.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		}
		s.ServeHTTP(w, r)
	})
	c, nodes := newLeaseClient(t, s)
	nodes[0], c.port = nodes[1], at.Port()
	release, err := c.TakeLease(t.Context(), nodes, "ann@desk", false)
	if err != nil {
		t.Fatalf("TakeLease = %v; want the Lease", err)
	}
	release()
}

func TestLeaseOfCrashedHolderExpires(t *testing.T) {
	s := &leaseStore{lease: &coordination.Lease{Name: leaseName, ResourceVersion: "1", Spec: coordination.LeaseSpec{
		HolderIdentity: new("dead"), RenewTime: &meta.MicroTime{Time: time.Now().Add(-2 * leaseDuration)},
	}}}
	c, nodes := newLeaseClient(t, s)
	release, err := c.TakeLease(t.Context(), nodes, "ann@desk", false)
	if err != nil || *s.lease.Spec.HolderIdentity != "ann@desk" {
		t.Fatalf("TakeLease = %v; want the expired Lease to be acquired", err)
	}
	release()
}

// The command of a roll can keep running after the machine that started it has crashed.
func TestLeaseUsesConfiguredDuration(t *testing.T) {
	s := &leaseStore{}
	c, nodes := newLeaseClient(t, s)
	c.LeaseDuration = 30 * time.Minute
	release, err := c.TakeLease(t.Context(), nodes, "ann@desk", false)
	if err != nil {
		t.Fatal(err)
	}
	spec := s.lease.Spec
	release()
	for ago, isHeld := range map[time.Duration]bool{10 * time.Minute: true, 31 * time.Minute: false} {
		spec.RenewTime = &meta.MicroTime{Time: time.Now().Add(-ago)}
		s.lease = &coordination.Lease{Name: leaseName, ResourceVersion: "1", Spec: spec}
		_, err := c.TakeLease(t.Context(), nodes, "bob@desk", true)
		held, ok := errors.AsType[*HeldError](err)
		if ok != isHeld || ok && !strings.Contains(held.Hint(), " at "+time.Now().Add(30*time.Minute-ago).Format("15:")) {
			t.Errorf("holder crashed %s ago: %v; want held: %t, with the expiry time in the hint", ago, err, isHeld)
		}
	}
}

// The local clock was correct when the client was created, and is now an hour ahead or behind.
func TestLeaseUsesServerClock(t *testing.T) {
	for _, ahead := range []time.Duration{time.Hour, -time.Hour} {
		s := &leaseStore{ahead: ahead}
		c, nodes := newLeaseClient(t, s)
		release, err := c.TakeLease(t.Context(), nodes, "ann@desk", false)
		if err != nil {
			t.Fatal(err)
		}
		if off := time.Until(s.lease.Spec.RenewTime.Time) - ahead; off.Abs() > 5*time.Second {
			t.Errorf("the renew time differs from the server's clock by %s", off)
		}
		var held *HeldError
		if _, err := c.TakeLease(t.Context(), nodes, "bob@desk", true); !errors.As(err, &held) {
			t.Errorf("check by a second holder = %v; want a HeldError", err)
		}
		s.lease.Spec.RenewTime.Time = s.lease.Spec.RenewTime.Add(-2 * leaseDuration)
		if _, err := c.TakeLease(t.Context(), nodes, "bob@desk", true); err != nil {
			t.Errorf("check of an expired Lease = %v; want no error", err)
		}
		release()
	}
}

// A machine sleeps until its Lease has expired. In the meantime, another drill starts and finishes.
func TestLeaseRenewalAfterSleep(t *testing.T) {
	s := &leaseStore{}
	c, nodes := newLeaseClient(t, s)
	ann, err := c.HoldLease(t.Context(), nodes, "ann@desk")
	if err != nil {
		t.Fatal(err)
	}
	defer ann.Release()
	s.lease.Spec.RenewTime.Time = s.lease.Spec.RenewTime.Add(-2 * leaseDuration)
	bob, err := c.HoldLease(t.Context(), nodes, "bob@desk")
	if err != nil {
		t.Fatal(err)
	}
	if held, ok := errors.AsType[*HeldError](ann.Renew(t.Context())); !ok || held.Holder != "bob@desk" {
		t.Errorf("Renew = %v; want a HeldError for bob@desk", held)
	}
	bob.Release()
	if err := ann.Renew(t.Context()); err != nil || *s.lease.Spec.HolderIdentity != "ann@desk" {
		t.Errorf("Renew = %v; want the Lease to be reacquired", err)
	}
}

func TestLeaseWithoutCredentials(t *testing.T) {
	var held *HeldError
	if _, err := newClient(t, &Config{}).TakeLease(t.Context(), nil, "ann", false); err == nil || errors.As(err, &held) {
		t.Errorf("TakeLease = %v; want an error other than HeldError", err)
	}
}

// The drill plan shows the reason why the Lease is unavailable.
func TestLeaseWithUnreachableServers(t *testing.T) {
	c, nodes := newLeaseClient(t, &leaseStore{})
	if _, err := c.TakeLease(t.Context(), nodes[:1], "ann", true); err == nil || strings.Contains(err.Error(), "https://") {
		t.Errorf("TakeLease = %v; want the reason without a URL", err)
	}
}

// Lease requests take the path of the probes. Otherwise a drill could find the nodes healthy but fail to acquire the
// Lease.
func TestClientGoSelectsNoProxy(t *testing.T) {
	c, nodes := newLeaseClient(t, &leaseStore{})
	servers, err := c.nodeConfigs(nodes)
	if err != nil {
		t.Fatal(err)
	}
	for _, server := range servers {
		if server.Proxy == nil { // client-go would then use the proxy from the environment
			t.Errorf("requests to %s use HTTPS_PROXY", server.Host)
		} else if proxy, err := server.Proxy(nil); proxy != nil || err != nil {
			t.Errorf("requests to %s use the proxy %v, %v", server.Host, proxy, err)
		}
	}
}

// Two containers on one machine can have the same user, hostname and PID.
func TestLeaseDistinguishesHoldersWithSameName(t *testing.T) {
	c, nodes := newLeaseClient(t, &leaseStore{})
	release, err := c.TakeLease(t.Context(), nodes, "root@runner (PID 1)", false)
	if err != nil {
		t.Fatal(err)
	}
	defer release()
	for _, checkOnly := range []bool{true, false} {
		if _, err := c.TakeLease(t.Context(), nodes, "root@runner (PID 1)", checkOnly); err == nil {
			t.Errorf("checkOnly %t: TakeLease succeeded for a second holder with the same name; want an error", checkOnly)
		}
	}
}
