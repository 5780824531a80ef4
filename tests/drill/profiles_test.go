//go:build linux && (integration || slow)

package drill

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/profile"
	"github.com/vipctl/vipctl/internal/testutil/proxytest"
	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/tests/e2etest"
)

const publicVIP = "10.5.0.50"

// accessCombinations groups the access profiles into few labs. Without the os:admin role, vipctl never uses the etcd port.
var accessCombinations = []struct {
	profiles []string
	// affectsProbes adds a failover and a roll, which choose their own probe settings.
	affectsProbes bool
}{
	{profiles: []string{"routed", "api-only-at-vip", "etcd-port-closed"}},
	{profiles: []string{"latency"}, affectsProbes: true},
	{profiles: []string{"proxy"}, affectsProbes: true},
	{profiles: []string{"private-vip", "no-kubeconfig", "least-role"}, affectsProbes: true},
}

func TestEveryAccessProfileRunsADrill(t *testing.T) {
	var tested []string
	for _, access := range accessCombinations {
		tested = append(tested, access.profiles...)
	}
	for _, p := range profile.In(profile.Access) {
		if !slices.Contains(tested, p.Name) {
			t.Errorf("add the profile %s to accessCombinations", p.Name)
		}
	}
}

func TestAccessProfiles(t *testing.T) {
	t.Parallel()
	for _, access := range accessCombinations {
		t.Run(strings.Join(access.profiles, ","), func(t *testing.T) {
			if slices.Contains(access.profiles, "latency") {
				testenv.OnlyNightly(t)
			}
			t.Parallel()
			w := newRestrictedWorkstation(t, access.profiles)
			for _, args := range [][]string{{"can-i", "reboot", "cp-1", "--wait", "2m"}, {"owner"}, {"etcd"}, {"doctor"}} {
				if r := w.vipctl(args...); r.Code != 0 {
					t.Error(r)
				}
			}
			if access.affectsProbes && testenv.IsNightly {
				w.checkRoll(t, w.checkFailover(t))
			}
			w.checkDrill(t)
		})
	}
}

// restrictedWorkstation runs vipctl in a lab under access profiles.
type restrictedWorkstation struct {
	lab      *e2etest.Lab
	profiles []string
	prefix   []string
}

func newRestrictedWorkstation(t *testing.T, profiles []string) *restrictedWorkstation {
	t.Helper()
	w := &restrictedWorkstation{profiles: profiles}
	flags := []string{"--lease-ttl", "5s", "--talos-version", e2etest.WithoutAnonymousAuth}
	if w.has("private-vip") {
		flags = append(flags, "--vlan", strconv.Itoa(e2etest.PrivateVLAN), "--vip", publicVIP+","+e2etest.PrivateVIP)
	}
	w.lab = e2etest.NewLab(t, flags...)
	w.lab.WaitForExitCode(0, "doctor")
	w.prefix = append(w.lab.RestrictAccess(profiles...), "env", "XDG_STATE_HOME="+t.TempDir(), "vipctl")
	return w
}

func (w *restrictedWorkstation) has(profile string) bool { return slices.Contains(w.profiles, profile) }

func (w *restrictedWorkstation) vipctl(args ...string) e2etest.Result {
	w.lab.T.Helper()
	r := w.lab.Run(slices.Concat(w.prefix, args)...)
	if strings.Contains(r.Stdout+r.Stderr, proxytest.Password) {
		w.lab.T.Errorf("the output contains the password of the proxy\n%s", r)
	}
	return r
}

// vipctlWhenSafe repeats a refused command. A failover without the os:admin role restarts a kubelet, which blocks the next
// disruption until the kubelet has reported its pods.
func (w *restrictedWorkstation) vipctlWhenSafe(args ...string) e2etest.Result {
	w.lab.T.Helper()
	return e2etest.Eventually(w.lab.T, "no refusal", func() (e2etest.Result, bool) {
		r := w.vipctl(args...)
		return r, r.Code != e2etest.ExitRefused
	})
}

// checkFailover moves each VIP, and returns the new owner of publicVIP.
func (w *restrictedWorkstation) checkFailover(t *testing.T) (owner string) {
	t.Helper()
	vips := []string{publicVIP}
	if w.has("private-vip") {
		vips = []string{e2etest.PrivateVIP, publicVIP}
	}
	for _, vip := range vips {
		r := w.vipctlWhenSafe("failover", "--vip", vip, "--yes", "-o", "json")
		if r.Code != 0 {
			t.Error(r)
			return "cp-1"
		}
		var doc report.FailoverReport
		r.Decode(t, &doc)
		move := doc.Moves[0]
		if isMeasured := move.UpperSeconds != nil; move.To == "" || isMeasured != (vip == publicVIP) {
			t.Errorf("want a new owner, and a downtime only for %s\n%s", publicVIP, r)
		}
		if (move.NotObservable != "") != (vip != publicVIP) {
			t.Errorf("want a reason if and only if the VIP was not probed\n%s", r)
		}
		owner = move.To
	}
	return owner
}

func (w *restrictedWorkstation) checkRoll(t *testing.T, node string) {
	t.Helper()
	r := w.vipctlWhenSafe("roll", node, "--yes", "-o", "json")
	if r.Code != 0 {
		t.Error(r)
		return
	}
	var doc report.DrillReport
	r.Decode(t, &doc)
	if measured := doc.Drills[0].Outage; measured == nil || measured.UpperSeconds == nil {
		t.Errorf("want a roll that measures the downtime\n%s", r)
	}
}

func (w *restrictedWorkstation) checkDrill(t *testing.T) {
	t.Helper()
	drill := slices.Concat(e2etest.QuickFlags, []string{"--mode", "graceful", "--vip", publicVIP})
	if w.has("latency") {
		assertUndisrupted(w.lab, func() {
			r := w.vipctl(drill...)
			advice := regexp.MustCompile(`--probe-timeout [\d.]+m?s`).FindString(r.Stdout)
			if r.Code != 4 || advice == "" {
				t.Fatalf("want a refusal that names a probe timeout\n%s", r)
			}
			drill = append(drill, strings.Fields(advice)...)
		})
	}
	r := w.vipctl(drill...)
	r.AssertOutput(t, 0, `"result": "pass"`)
	var doc report.DrillReport
	r.Decode(t, &doc)
	if w.has("proxy") { // the timeout depends on the load of this machine
		w.lab.Resolution = 50*time.Millisecond + e2etest.Seconds(doc.Probing.TimeoutSeconds).Round(time.Millisecond)
		w.lab.AssertAuthenticatedDrill(r)
	}
	for _, p := range doc.Drills[0].Probes {
		if p.Node != "" && p.Outage.State == "open" {
			t.Errorf("the drill could not observe %s at %s", p.Node, p.Target)
		}
	}
	for _, format := range []string{"table", "wide", "json", "yaml", "markdown", "html", "junit"} {
		r := w.vipctl("runs", "show", "last", "-o", format)
		if want := w.has("no-kubeconfig"); strings.Contains(r.Stdout, "Readiness is not measured") != want {
			t.Errorf("want a caveat about readiness: %t\n%s", want, r)
		}
	}
}

func TestDrillCoversTheOtherVIPs(t *testing.T) {
	t.Parallel()
	const tested, other = "10.5.0.50", "10.5.0.51"
	lab := e2etest.NewLab(t, "--lease-ttl", "5s", "--vip", tested+","+other)
	lab.WaitForExitCode(0, "doctor")
	var ownership e2etest.Ownership
	lab.RunVipctl("owner", "-o", "json").Decode(t, &ownership)
	target := ownership.VIPs[1].Owner
	for _, n := range ownership.Nodes {
		if n.Node != target {
			lab.Fault("inject", "port-security", n.Node, "--vip", other)
		}
	}
	r := lab.RunVipctl(append(e2etest.TolerantFlags, "--mode", "graceful", "--vip", tested, "--target", target, "--recovery-timeout", "30s")...)
	var doc report.DrillReport
	r.Decode(t, &doc)
	if doc.Result != chaos.ResultNotRecovered || !strings.Contains(doc.Drills[0].Error, other) {
		t.Errorf("want a failure that names %s\n%s", other, r)
	}
}
