//go:build linux && (integration || slow)

package drill

import (
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// Each of these Talos releases denies a reader something that v1.14.1 allowed.
func TestLeastRolesOnCurrentReleases(t *testing.T) {
	t.Parallel()
	for release, apiPort := range map[string]string{"v1.13.12": "6443", "v1.14.5": "6443", "v1.15.0": "7443"} {
		t.Run(release, func(t *testing.T) {
			if release != "v1.15.0" {
				testenv.OnlyNightly(t)
			}
			t.Parallel()
			lab := e2etest.NewLab(t, "--talos-version", release, "--apiserver-port", apiPort, "--lease-ttl", "5s")
			waitForReader(lab, "owner")
			waitForReader(lab, "etcd")
			waitForReader(lab, "can-i", "reboot")
			doctor := waitForReader(lab, "doctor", "-o", "json")
			for _, id := range []string{"time-server-answers", "apiserver-ready", "vip-answers"} {
				assertCheck(t, doctor, id, checks.Pass)
			}
			lab.WaitForExitCode(0, "owner", "--election") // requires the etcd CAs, and therefore os:admin

			lab.Fault("inject", "no-time-server", "cp-2")
			assertCheck(t, runAs(lab, "reader", "doctor", "-o", "json"), "time-server-answers", checks.Warn)
			var permission checks.Permission
			r := runAs(lab, "reader", "can-i", "reboot", "cp-2", "-o", "json")
			if r.Decode(t, &permission); permission.Answer != "no" || !strings.Contains(permission.Reason, "time server") {
				t.Errorf("want a refusal because of the time server\n%s", r)
			}
			lab.Fault("undo", "--all")

			drills := runAs(lab, "operator", slices.Concat(e2etest.QuickFlags, []string{"--mode", "graceful,hard"})...)
			if doc := lab.CheckReport(0, drills); len(doc.Drills) != 2 {
				t.Errorf("want two drills\n%s", drills)
			}
		})
	}
}

func TestReaderFindsMissingBootstrapWithoutEtcdService(t *testing.T) {
	t.Parallel()
	lab := e2etest.NewLab(t, "--talos-version", "v1.15.0", "--no-bootstrap")
	e2etest.Eventually(t, "the missing bootstrap as the only problem", func() (e2etest.Result, bool) {
		var doc report.DoctorReport
		r := runAs(lab, "reader", "doctor", "-o", "json")
		r.Decode(t, &doc)
		return r, len(doc.Problems) == 1 && strings.Contains(r.Stdout, "bootstrap --recover-from")
	})
}

// runAs runs vipctl with the lab's talosconfig for the role os:ROLE.
func runAs(lab *e2etest.Lab, role string, args ...string) e2etest.Result {
	lab.T.Helper()
	return lab.Run(append([]string{"sh", "-c", `TALOSCONFIG=$TALOSCONFIG-` + role + ` exec vipctl "$@"`, "sh"}, args...)...)
}

// waitForReader repeats a command as os:reader until it succeeds, because the lab may still be starting.
func waitForReader(lab *e2etest.Lab, args ...string) e2etest.Result {
	lab.T.Helper()
	return e2etest.Eventually(lab.T, "exit code 0", func() (e2etest.Result, bool) {
		r := runAs(lab, "reader", args...)
		return r, r.Code == 0
	})
}

func assertCheck(t *testing.T, doctor e2etest.Result, id string, want checks.Status) {
	t.Helper()
	var doc report.DoctorReport
	doctor.Decode(t, &doc)
	if !slices.ContainsFunc(doc.Checks, func(r checks.Result) bool { return r.ID == id && r.Status == want }) {
		t.Errorf("want the status %s for %s\n%s", want, id, doctor)
	}
}
