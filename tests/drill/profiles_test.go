//go:build linux && (integration || slow)

package drill

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/profile"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// accessCombinations groups the access profiles into few labs. Without the os:admin role, vipctl never uses the etcd port.
var accessCombinations = [][]string{
	{"routed", "api-only-at-vip", "etcd-port-closed"},
	{"no-kubeconfig", "least-role", "latency"},
}

func TestEveryAccessProfileRunsADrill(t *testing.T) {
	for _, p := range profile.In(profile.Access) {
		if !slices.Contains(slices.Concat(accessCombinations...), p.Name) {
			t.Errorf("add the profile %s to accessCombinations", p.Name)
		}
	}
}

func TestAccessProfiles(t *testing.T) {
	t.Parallel()
	for _, names := range accessCombinations {
		t.Run(strings.Join(names, ","), func(t *testing.T) {
			t.Parallel()
			e2etest.ReserveDrillSlot(t)
			lab := e2etest.NewLab(t, "--lease-ttl", "5s", "--talos-version", e2etest.WithoutAnonymousAuth)
			lab.WaitForExitCode(0, "doctor")
			prefix := append(lab.RestrictAccess(names...), "env", "XDG_STATE_HOME="+t.TempDir(), "vipctl")
			vipctl := func(args ...string) e2etest.Result { return lab.Run(slices.Concat(prefix, args)...) }
			for _, args := range [][]string{{"can-i", "reboot", "cp-1", "--wait", "2m"}, {"owner"}, {"etcd"}, {"doctor"}} {
				if r := vipctl(args...); r.Code != 0 {
					t.Error(r)
				}
			}

			drill := slices.Concat(e2etest.QuickFlags, []string{"--mode", "graceful"})
			if slices.Contains(names, "latency") {
				assertUndisrupted(lab, func() {
					r := vipctl(drill...)
					advice := regexp.MustCompile(`--probe-timeout [\d.]+m?s`).FindString(r.Stdout)
					if r.Code != 4 || advice == "" {
						t.Fatalf("want a refusal that names a probe timeout\n%s", r)
					}
					drill = append(drill, strings.Fields(advice)...)
				})
			}
			r := vipctl(drill...)
			r.AssertOutput(t, 0, `"result": "pass"`)
			var doc report.DrillReport
			r.Decode(t, &doc)
			for _, p := range doc.Drills[0].Probes {
				if p.Node != "" && p.Outage.State == "open" {
					t.Errorf("the drill could not observe %s at %s", p.Node, p.Target)
				}
			}
			for _, format := range []string{"table", "wide", "json", "yaml", "markdown", "html", "junit"} {
				r := vipctl("runs", "show", "last", "-o", format)
				if want := slices.Contains(names, "no-kubeconfig"); strings.Contains(r.Stdout, "Readiness is not measured") != want {
					t.Errorf("want a caveat about readiness: %t\n%s", want, r)
				}
			}
		})
	}
}

func TestDrillCoversTheOtherVIPs(t *testing.T) {
	t.Parallel()
	e2etest.ReserveDrillSlot(t)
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
