//go:build linux && slow

package monitor

import (
	"strings"
	"testing"

	"github.com/vipctl/vipctl/tests/e2etest"
)

// monitorHelpers defines the shell functions for TestMonitorIdentifiesCauses. $monitor is the PID of the
// monitor.
const monitorHelpers = `
	set -eu
	fault() { vipctl lab fault "$@" >/dev/null; }
	owner() { vipctl owner -o json | jq -r '.vips[0].owner'; }
	recorded() { cat "$state/events.jsonl" 2>/dev/null | grep -c "\"type\":\"$1" || :; }
	until_recorded() { until [ "$(recorded "$1")" -ge "$2" ]; do sleep 0.1; done; }
	pause_monitor() { kill -STOP $monitor; sleep "$1"; kill -CONT $monitor; }
	run() { "$@" vipctl monitor --look-every 10s --state "$state" >&2 & monitor=$!; until_recorded watching 1; }
	state=$0
	known='outage.*"cause":'
	first=$(owner)
	inside="nsenter --net=$(grep -lz "nodes/$first/config.jso[n]" /proc/[0-9]*/cmdline | head -n 1 | sed s/cmdline/ns\\/net/)"
`

// TestMonitorIdentifiesCauses reproduces incidents that operators have reported, and checks the causes that a
// monitor records.
func TestMonitorIdentifiesCauses(t *testing.T) {
	t.Parallel()
	lab := e2etest.NewLab(t, "--lease-ttl", "5s")
	for _, tt := range []struct {
		name, script string
		causes       string // the expected causes of the outages
		wantOutput   string // additional expected output
		availability [2]float64
	}{
		{"kube-apiserver is killed repeatedly", `run
			for i in 1 2 3; do fault inject apiserver-kill owner --once; until_recorded "$known" $i; fault undo apiserver-kill; done`,
			"notServing notServing notServing", "", [2]float64{0.5, 0.999}},
		{"half of the connections are lost", `run
			{	echo "rule add pref 40000 lookup main" # so that all else is as fast as before
				echo "rule add pref 10 ipproto tcp sport 6443 goto 40"
				echo "rule add pref 20 lookup main"
				for port in $(seq 32768 16 60999); do echo "rule add pref 40 ipproto tcp sport 6443 dport $port-$((port + 7)) blackhole"; done
			} >"$state/rules"
			$inside ip -batch "$state/rules"
			until_recorded losses 1; sleep 10
			sed -i s/add/del/ "$state/rules"; $inside ip -batch "$state/rules"`,
			"", "connections to 10.5.0.50 failed", [2]float64{0.1, 0.95}},
		{"kube-apiserver hangs", `run
			fault inject apiserver-hang owner; until_recorded down 1; sleep 10; fault undo apiserver-hang; until_recorded "$known" 1`,
			"notServing", "kube-apiserver on OWNER accepted connections", [2]float64{0.1, 0.7}},
		{"monitor host is suspended", `run
			ip link set eth0 down; sleep 1; pause_monitor 25; sleep 2; ip link set eth0 up; until_recorded gap 1; sleep 10`,
			"", "suspended", [2]float64{1, 1}},
		{"monitor stalls", `run
			for s in 2 5 7 3; do pause_monitor $s; sleep 2; done; sleep 5`, "", "", [2]float64{1, 1}},
		{"monitor runs on the VIP owner", `run $inside
			fault inject port-security owner; sleep 5; fault undo port-security`, "", "this machine owns the VIP", [2]float64{}},
		{"foreign host uses the VIP", `run
			fault inject foreign-host --announce=true; until_recorded down 1; fault undo foreign-host; until_recorded "$known" 1; sleep 5`,
			"foreignHost*", "", [2]float64{0.1, 0.99}},
		{"planned reboot", `run
			vipctl failover-test --mode graceful --yes --baseline 1s --settle 2s >/dev/null; until_recorded "$known" 1; sleep 12`,
			"rebooted", "", [2]float64{0.95, 1}},
		{"split brain", `run
			other=$(vipctl owner -o json | jq -r '[.nodes[].node] - [.vips[0].owner] | first'); fault inject leftover-vip "$other"
			until [ "$(vipctl owner -o json | jq -r '.vips[0].verdict')" = splitBrain ]; do sleep 0.1; done
			sleep 5; fault undo leftover-vip; sleep 5`, "", "", [2]float64{1, 1}},
		{"next owner crashes 2s after acquiring the VIP", `run
			fault inject power-off "$first"; fault undo power-off "$first"
			until next=$(owner) && [ -n "$next" ] && [ "$next" != "$first" ]; do sleep 0.1; done
			sleep 1; fault inject power-off "$next"; fault undo power-off "$next"
			until_recorded "$known" 2; sleep 15`, "crashed crashed", "", [2]float64{0.1, 1}},
		{"monitor restarts while all nodes are powered off", `run
			for node in cp-1 cp-2 cp-3; do fault inject power-off $node; done; until_recorded down 1
			kill -INT $monitor; wait $monitor || :
			run; sleep 5
			for node in cp-1 cp-2 cp-3; do fault undo power-off $node; done
			until_recorded "$known" 1; sleep 10`,
			"crashed", "all control plane nodes went down, as in a power failure", [2]float64{0.1, 0.99}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			lab := lab.ForSubtest(t)
			owner, _, _ := lab.Roles()
			lab.WaitForRecovery(owner)
			state := t.TempDir()
			script := monitorHelpers + tt.script + "\nkill -INT $monitor; wait $monitor || [ $? = 130 ]"
			r := e2etest.Vipctl(t, "lab", "exec", "--name", lab.Name, "--", "timeout", "100", "bash", "-c", script, state)
			if wantOutput := strings.ReplaceAll(tt.wantOutput, "OWNER", owner); r.Code != 0 || !strings.Contains(r.Stderr, wantOutput) {
				t.Errorf("want exit code 0, and %q\n%s", wantOutput, r)
			}
			record, causes := e2etest.MonitorRecord(t, state), ""
			for _, o := range record.Outages {
				causes = strings.TrimSpace(causes + " " + string(o.Cause))
			}
			all, many := strings.CutSuffix(tt.causes, "*")
			if many && strings.ReplaceAll(causes+" ", all+" ", "") == "" && causes != "" {
				causes = tt.causes
			}
			availability := 0.0
			if record.Availability != nil {
				availability = *record.Availability
			}
			if causes != tt.causes || availability < tt.availability[0] || availability > tt.availability[1] {
				t.Errorf("causes = %q, availability = %v; want %q and %v\n%s", causes, availability, tt.causes, tt.availability, r)
			}
		})
	}
}

// A cluster that was never bootstrapped has no outage.
func TestMonitorBeforeBootstrap(t *testing.T) {
	t.Parallel()
	lab := e2etest.NewLab(t, "--no-bootstrap")
	monitorRun := e2etest.Start(t, "", "lab", "exec", "--name", lab.Name, "--", "sh", "-c", "exec vipctl monitor --look-every 2s >&2")
	if r := lab.Shell("sleep 12; PATH=" + e2etest.TalosctlDir(t) + ":$PATH talosctl -n 10.5.0.2 bootstrap"); r.Code != 0 {
		t.Fatal(r)
	}
	monitorRun.WaitForStderr("Watching VIP 10.5.0.50")
	if output := monitorRun.StderrText(); strings.Contains(output, " down ") {
		t.Errorf("the monitor reported an outage before the bootstrap\n%s", output)
	}
}
