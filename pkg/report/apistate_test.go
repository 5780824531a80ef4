package report

import (
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/health/rules/vips"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

const (
	savedSnapshots = "../checks/testdata/"
	talosSnapshots = "../../internal/health/rules/testdata/talos/"
)

// commandViews holds what owner, status and doctor report about one cluster.
type commandViews struct {
	owner    *checks.Assessment
	status   ClusterStatus
	results  []checks.Result
	problems []checks.Problem
	vipLine  checks.Line
}

// viewsOf gives each command the facts that the command collects.
func viewsOf(collect func() *cluster.Snapshot) commandViews {
	doctor := checks.Assess(collect())
	views := commandViews{owner: checks.Assess(snap.ReduceToOwnerCommandFacts(collect())), results: doctor.Run(checks.All())}
	views.problems = doctor.Problems(views.results)
	views.status = NewClusterStatus("test", doctor, views.problems)
	for _, line := range doctor.Summary(views.results) {
		if line.Category == checks.VIPs {
			views.vipLine = line
		}
	}
	return views
}

func (v commandViews) responseCheck() checks.Status {
	return v.results[slices.IndexFunc(v.results, func(r checks.Result) bool { return r.ID == vips.ResponseID })].Status
}

// verifyAgreement compares the output of the commands, and returns the state of each VIP.
func (v commandViews) verifyAgreement(t *testing.T) (states []checks.APIState) {
	t.Helper()
	for i, owned := range v.owner.VIPs {
		states = append(states, owned.API)
		isFailing := owned.API == checks.APIFailing
		if row := v.status.VIPs[i]; row.API != owned.API || row.IsDown != isFailing {
			t.Errorf("status reports %+v, but owner reports %s", row, owned.API)
		}
		cell := describeVIPStatus(owned)
		isShownDown, isShownHealthy := strings.HasPrefix(cell, "Down"), cell == "Healthy"
		if isFailing && !isShownDown && cell != statusSplitBrain {
			t.Errorf("owner shows %q for a failing API", cell)
		}
		if (isShownHealthy && owned.API != checks.APIServing) || (isShownDown && owned.API == checks.APINotObservable) {
			t.Errorf("owner shows %q for the state %s", cell, owned.API)
		}
		if (owned.APIReason == "") != (owned.API == checks.APIServing) {
			t.Errorf("the state %s has the reason %q", owned.API, owned.APIReason)
		}
	}
	allowed := []checks.Status{checks.Pass}
	switch {
	case slices.Contains(states, checks.APIFailing):
		allowed = []checks.Status{checks.Fail, checks.Warn, checks.Unknown} // less than a failure during startup, or if no node responds
		if v.vipLine.Status == checks.Pass {
			t.Errorf("doctor summarizes a failing API as %+v", v.vipLine)
		}
	case slices.Contains(states, checks.APINotObservable), len(states) == 0:
		allowed = []checks.Status{checks.Skip, checks.Unknown}
	}
	if got := v.responseCheck(); !slices.Contains(allowed, got) {
		t.Errorf("%s is %s for the states %s; want one of %s", vips.ResponseID, got, states, allowed)
	}
	return states
}

func TestAPIIsFailingAlthoughTalosAPIRespondsOnVIP(t *testing.T) {
	for _, name := range []string{"kube-apiservers-exit-at-once", "half-of-connections-lost"} {
		views := viewsOf(func() *cluster.Snapshot { return snap.Load(t, savedSnapshots+"snapshots/"+name+".json") })
		v := views.owner.VIPs[0]
		if !v.IsDown() || !*v.Reachable || views.responseCheck() != checks.Fail {
			t.Errorf("%s: down %t, reachable %t, check %s; want down, reachable and fail", name, v.IsDown(), *v.Reachable, views.responseCheck())
		}
		if len(views.owner.Concerning(checks.VIPs)) == 0 {
			t.Errorf("%s: owner reports no cause", name)
		}
	}
}

func TestDeniedReadinessIsInconclusiveWhileOwnerEtcdHangs(t *testing.T) {
	for _, status := range []int{http.StatusUnauthorized, http.StatusForbidden} {
		views := viewsOf(func() *cluster.Snapshot {
			s := snap.Load(t, talosSnapshots+"owner-etcd-hangs.json")
			s.VIPs[0].APIServer.Value.Status = status
			for _, n := range s.Each() {
				n.APIServer.Value.Status = status
			}
			return s
		})
		if states := views.verifyAgreement(t); states[0] != checks.APINotObservable || views.responseCheck() != checks.Unknown {
			t.Errorf("HTTP %d: state %s, check %s; want notObservable and unknown", status, states[0], views.responseCheck())
		}
		if len(views.owner.Concerning(checks.VIPs)) == 0 {
			t.Errorf("HTTP %d: owner reports no cause", status)
		}
	}
}

func TestPrivateSecondVIPIsNotObservable(t *testing.T) {
	privateURL := "https://" + snap.PrivateVIP.String() + ":6443"
	for name, change := range map[string]snap.Change{
		"unused": func(*cluster.Snapshot) {},
		"cluster endpoint": func(s *cluster.Snapshot) {
			s.ClusterEndpoint = &cluster.Endpoint{Name: privateURL, Addresses: []netip.Addr{snap.PrivateVIP}}
			for _, n := range s.Each() {
				n.Endpoint = cluster.Got(privateURL)
			}
		},
	} {
		views := viewsOf(func() *cluster.Snapshot { return snap.Healthy(3, snap.PrivateSecondVIP, change) })
		want := []checks.APIState{checks.APIServing, checks.APINotObservable}
		if got := views.verifyAgreement(t); !slices.Equal(got, want) {
			t.Errorf("%s: states = %s; want %s", name, got, want)
		}
		if views.status.Verdict != checks.Pass || views.owner.VIPs[1].Owner != "cp-1" {
			t.Errorf("%s: problems %q, owner %q; want none and cp-1", name, views.status.Problems, views.owner.VIPs[1].Owner)
		}
	}
}

func TestUnreachableSecondVIPIsFailingIfThisMachineShouldReachIt(t *testing.T) {
	for name, change := range map[string]snap.Change{
		"the kubeconfig uses the VIP": func(s *cluster.Snapshot) {
			s.Kubeconfig = &cluster.Endpoint{Name: "https://198.18.0.50:6443", Addresses: []netip.Addr{snap.PrivateVIP}}
		},
		"this machine is on the VLAN": func(s *cluster.Snapshot) { s.VIPs[1].ARP = cluster.Got([]cluster.ARPReply{}) },
		"the port refuses":            func(s *cluster.Snapshot) { s.VIPs[1].APIServer.Value.Reason = cluster.Refused },
		"there is no other VIP":       func(s *cluster.Snapshot) { s.VIPs = s.VIPs[1:] },
	} {
		states := viewsOf(func() *cluster.Snapshot { return snap.Healthy(3, snap.PrivateSecondVIP, change) }).verifyAgreement(t)
		if got := states[len(states)-1]; got != checks.APIFailing {
			t.Errorf("%s: state = %s; want failing", name, got)
		}
	}
}

// The proxy-url of a talosconfig applies only to the Talos API, so failed probes do not show that the VIP is down.
func TestVIPIsNotObservableThroughTheTalosProxy(t *testing.T) {
	timedOut := cluster.APIServer{Reason: cluster.NoConnection, Error: "connection timed out"}
	views := viewsOf(func() *cluster.Snapshot {
		s := snap.Healthy(3, snap.SetVIPResponse(timedOut), snap.ForEachNode(func(i int) snap.Change { return snap.SetNodeResponse(i, timedOut) }))
		s.TalosProxy = true
		return s
	})
	if got := views.verifyAgreement(t); !slices.Equal(got, []checks.APIState{checks.APINotObservable}) {
		t.Errorf("states = %v; want %s", got, checks.APINotObservable)
	}
	if verdict := checks.Verdict(views.results, views.problems); verdict == checks.Fail {
		t.Errorf("doctor fails with %+v", views.problems)
	}
}

func TestVIPThatRespondsIsNotDownForAllClients(t *testing.T) {
	views := viewsOf(func() *cluster.Snapshot {
		denied := snap.APIServerResponse(1, http.StatusUnauthorized)
		return snap.Healthy(3, snap.SetVIPResponse(denied), snap.SetNodeResponse(1, denied), snap.EditNode(1, func(n *cluster.Node) {
			killed := cluster.ContainerEnd{Reason: cluster.ContainerError, ExitCode: 137, At: snap.TestTime.Add(-3 * time.Minute)}
			n.StaticPod.Value = cluster.APIServerPod{Phase: "Running", Restarts: 10, StartedAt: killed.At, Ended: killed}
		}))
	})
	if got := views.verifyAgreement(t); !slices.Equal(got, []checks.APIState{checks.APIFailing}) {
		t.Fatalf("states = %v; want %s", got, checks.APIFailing)
	}
	if impact := views.problems[0].So; strings.Contains(impact, "down for all clients") {
		t.Errorf("impact = %q, although the VIP responds", impact)
	}
}

func TestOutageDoesNotHideADispute(t *testing.T) {
	views := viewsOf(func() *cluster.Snapshot {
		return snap.Load(t, savedSnapshots+"snapshots/load-balancer-announces-the-vip.json")
	})
	if status := describeVIPStatus(views.owner.VIPs[0]); !strings.Contains(status, "conflicting evidence") {
		t.Errorf("owner reports %q; want the dispute", status)
	}
	if !strings.Contains(views.vipLine.Text, "another host") {
		t.Errorf("doctor reports %q; want the other host", views.vipLine.Text)
	}
}
