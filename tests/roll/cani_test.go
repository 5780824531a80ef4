//go:build linux && (integration || slow)

package roll

import (
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/tests/e2etest"
)

func TestCanIWarns(t *testing.T) {
	t.Parallel()
	shared := e2etest.NewLab(t, "--lease-ttl", "5s")
	t.Run("unreadable drill Lease", func(t *testing.T) { testUnreadableLease(t, shareLab(t, shared)) })
	t.Run("staged configuration", func(t *testing.T) { testStagedConfiguration(t, shareLab(t, shared)) })
}

func testStagedConfiguration(t *testing.T, l *rollLab) {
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

// Arguments of sed that edit a machine configuration of Talos 1.15.
const (
	addEtcdFlag      = `-e 's/^kind: EtcdMemberConfig/&\nextraArgs: {log-level: warn}/'`
	addAPIServerFlag = `-e 's/^    apiServer:/&\n        extraArgs: {shutdown-watch-termination-grace-period: 1s}/'`
)

// Talos recreates the manifests when etcd restarts, so their versions do not show the change.
func TestWaitsForAnAPIServerThatChangedWithEtcd(t *testing.T) {
	testenv.OnlyNightly(t)
	t.Parallel()
	l := newRollLab(t, lab.Spec{TalosVersion: "v1.15.0", KubeletDelay: 22 * time.Second})
	l.since = truth.Now()
	r := l.shell(`set -e; talosctl -n $(address $A) get machineconfig | sed ` + addEtcdFlag + ` ` + addAPIServerFlag + ` >config.yaml
		talosctl -n $(address $A) apply-config -f config.yaml
		vipctl can-i reboot $B --wait 2m`)
	returnedAt := truth.Now()
	replaced := l.eventsOf(truth.PodReplaced)
	if r.Code != 0 || len(replaced) == 0 || replaced[0].At > returnedAt {
		t.Errorf("want a yes after the kube-apiserver was replaced\n%s", r)
	}
}

func testUnreadableLease(t *testing.T, l *rollLab) {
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
