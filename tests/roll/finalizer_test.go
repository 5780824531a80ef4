//go:build linux && (integration || slow)

package roll

import (
	"strings"
	"testing"

	"github.com/vipctl/vipctl/tests/e2etest"
)

// Removing a second VIP deletes the finalizer of the first, which a VIP on a missing interface lacks too.
func TestMissingFinalizerBlocksNoRoll(t *testing.T) {
	t.Parallel()
	lab, talosctl := e2etest.NewLab(t, "--lease-ttl", "5s"), e2etest.TalosctlDir(t)
	lab.WaitForNoProblems()
	owner, _, _ := lab.Roles()
	patchOthers := func(fields string) {
		for _, node := range []string{"cp-1", "cp-2", "cp-3"} {
			if node != owner {
				patch := `{"apiVersion":"v1alpha1","kind":"Layer2VIPConfig",` + fields + "}"
				lab.Talosctl(talosctl, "-n "+lab.Address(node)+" patch machineconfig --mode no-reboot --patch '"+patch+"'")
			}
		}
	}
	awaitDoctor := func(code int, text string) {
		e2etest.Eventually(t, "doctor prints "+text, func() (e2etest.Result, bool) {
			r := lab.RunVipctl("doctor")
			return r, r.Code == code && strings.Contains(r.Stdout, text)
		})
	}
	patchOthers(`"name":"10.5.0.70","link":"eth9"`)
	awaitDoctor(3, "the VIP is configured on eth9")
	patchOthers(`"name":"10.5.0.70","link":"eth0"`)
	awaitDoctor(3, "10.5.0.70 on")
	patchOthers(`"name":"10.5.0.70","$patch":"delete"`)
	awaitDoctor(0, "will not wait until 10.5.0.50 is released")
	lab.WaitForExitCode(0, "roll", owner, "--dry-run")

	patchOthers(`"name":"10.5.0.50","link":"eth9"`)
	awaitDoctor(3, "are not in the election for 10.5.0.50")
	if r := lab.RunVipctl("roll", owner, "--dry-run"); r.Code != 4 || !strings.Contains(r.Stderr, "no other node can take over") {
		t.Errorf("want a refusal, because no node can take over\n%s", r)
	}
}
