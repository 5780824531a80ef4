//go:build linux && (integration || slow)

package roll

import (
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/tests/e2etest"
)

func TestCanIWarnsOfAStagedConfiguration(t *testing.T) {
	t.Parallel()
	l := newRollLab(t, lab.Spec{})
	l.writeFile("patch.yaml", "machine: {nodeLabels: {rack: a}}")
	r := l.shell("talosctl -n $(address $A) patch machineconfig --patch @patch.yaml --mode staged && vipctl can-i reboot --wait 1m -o json")
	if r.Code != 0 || !strings.Contains(r.Stdout, l.expand("$A has not booted")) || strings.Contains(r.Stdout, l.expand("$B has not booted")) {
		t.Errorf("want a yes, with a warning only for the patched node\n%s", r)
	}
}

func TestWaitsForEveryChangedAPIServer(t *testing.T) {
	t.Parallel()
	for name, command := range map[string]string{
		"can-i": "vipctl can-i reboot --wait 2m",
		"drill": "vipctl failover-test --mode graceful --dry-run --baseline 1s --interval 100ms --probe-timeout 500ms",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newRollLab(t, lab.Spec{KubeletDelay: 8 * time.Second})
			l.since = truth.Now()
			patch := strings.Replace(e2etest.PatchCommand(e2etest.ApiServerFlagPatch), "{}", "$(address $node)", 1)
			r := l.shell("set -e; for node in $A $B $OWNER; do " + patch + "; done; " + command)
			returnedAt := truth.Now()
			if r.Code != 0 {
				t.Fatal(r)
			}
			readyAt := map[string]time.Duration{}
			for _, e := range l.eventsOf(truth.APIServerReady) {
				if e.At < returnedAt {
					readyAt[e.Node] = e.At
					t.Logf("%s was ready %s before the command returned", e.Node, returnedAt-e.At)
				}
			}
			if len(readyAt) != 3 {
				t.Errorf("the command returned after %d of 3 kube-apiservers had restarted\n%s", len(readyAt), r)
			}
		})
	}
}

func TestCanIWarnsIfItCannotReadTheDrillLease(t *testing.T) {
	t.Parallel()
	l := newRollLab(t, lab.Spec{})
	const warning = "could not check that no drill or roll is running"
	if r := l.shell("vipctl can-i reboot $A -o json"); r.Code != 0 || strings.Contains(r.Stdout, warning) {
		t.Errorf("valid credentials: want a yes without the warning\n%s", r)
	}
	r := l.shell(`sed -e '/client-key-data/d' -e 's/client-certificate-data:.*/token: expired/' "$KUBECONFIG" >expired &&
		vipctl can-i reboot $A --kubeconfig expired --wait 1m -o json`)
	if r.Code != 0 || !strings.Contains(r.Stdout, warning) {
		t.Errorf("rejected token: want a yes with the warning\n%s", r)
	}
}
