//go:build linux && slow

package monitor

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// impairNetwork adds latency and packet loss to every node, in both directions.
func impairNetwork(l *e2etest.Lab) {
	l.T.Helper()
	for _, node := range []string{"cp-1", "cp-2", "cp-3"} {
		l.Fault("inject", "delay", node, "--delay", "20ms")
		l.Fault("inject", "loss", node, "--percent", "2")
	}
}

// On a lossy network, vipctl owner may be unable to determine the owner, but must never report a wrong one. The
// test is shorter than the default lease, so the VIP does not move.
func TestOwnerOnLossyNetwork(t *testing.T) {
	t.Parallel()
	lab := e2etest.NewLab(t)
	owner, _, _ := lab.Roles()
	impairNetwork(lab)
	began := truth.Now()
	verdicts := map[string]int{}
	for truth.Now() < began+25*time.Second {
		r, doc := lab.Owner()
		vip := doc.VIPs[0]
		verdicts[vip.Verdict]++
		isCorrect := vip.Verdict == "owned" && slices.Equal(vip.Owners, []string{owner}) && r.Code == 0
		if !isCorrect && vip.Verdict != "unknown" {
			t.Fatalf("want the owner %s or an unknown owner; the VIP has moved to %v\n%s", owner, lab.Acquirers(began), r)
		}
	}
	t.Logf("verdicts: %v", verdicts)
	if verdicts["owned"] == 0 {
		t.Error("no run determined the owner")
	}
}

// A monitor on a lossy network must record no outage when it is briefly paused or disconnected.
func TestMonitorOnLossyNetwork(t *testing.T) {
	t.Parallel()
	const (
		disconnect = "ip link set eth0 down; sleep %d; ip link set eth0 up"
		pause      = "kill -STOP $monitor; sleep %d; kill -CONT $monitor"
	)
	lab := e2etest.NewLab(t)
	monitorRun := startRecordingMonitor(lab)
	impairNetwork(lab)
	for _, disruption := range []string{
		fmt.Sprintf(disconnect, 1), fmt.Sprintf(pause, 2), fmt.Sprintf(disconnect, 5), fmt.Sprintf(pause, 5),
	} {
		if r := lab.Run("sh", "-ec", `monitor=$(cat "$0/pid"); sleep 4; `+disruption, monitorRun.StateDir); r.Code != 0 {
			t.Fatal(r)
		}
	}
	time.Sleep(10 * time.Second) // gives the monitor time to confirm an outage
	if record := e2etest.MonitorRecord(t, monitorRun.StateDir); len(record.Outages) > 0 {
		t.Errorf("the monitor recorded outages: %+v\n%s", record.Outages, monitorRun.StderrText())
	}
}
