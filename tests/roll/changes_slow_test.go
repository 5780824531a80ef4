//go:build linux && slow

package roll

import (
	"strings"
	"time"

	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// vipRolls change or move the VIP, or change the endpoint.
var vipRolls = []rollScenario{
	{
		name: "removes the selected VIP",
		spec: lab.Spec{Endpoint: "10.5.0.2"},
		args: "--all --vip 10.5.0.50 --accept vip-configured-alike --no-reboot -- " +
			e2etest.PatchCommand(`{"apiVersion":"v1alpha1","kind":"Layer2VIPConfig","name":"10.5.0.50","$patch":"delete"}`),
		wantCodes: []int{0}, wantStarted: "$A $B $OWNER", anyOrder: true, wantCaveat: "was removed",
	},
	{
		name:      "prints a working repair for a mistyped endpoint",
		spec:      lab.Spec{KubeletDelay: 2 * time.Second},
		args:      "$A --node-timeout 2m --no-reboot -- " + e2etest.PatchCommand(`{"cluster":{"controlPlane":{"endpoint":"https://10.5.0.99:6443"}}}`),
		wantCodes: []int{0}, wantStarted: "$A", wantPatched: "$A",
		check: followEndpointRepair,
	},
	{
		name:      "measures a slow handover",
		spec:      lab.Spec{KubeletDelay: 2 * time.Second, HCloudCall: 2 * time.Second},
		args:      "$A $OWNER --node-timeout 2m --no-reboot -- " + e2etest.PatchCommand(e2etest.ApiServerFlagPatch),
		wantCodes: []int{0}, wantStarted: "$A $OWNER", wantPatched: "$A $OWNER",
		check: checkHandoverIsMeasured,
	},
}

func followEndpointRepair(l *rollLab, r rollResult) {
	t, problems := l.T, r.Roll.NewProblems
	if !strings.Contains(r.Stderr, "Context: ") {
		t.Error("the plan does not name the context")
	}
	if len(problems) != 2 {
		t.Fatalf("new problems = %+v; want the tokens and the endpoint", problems)
	}
	fix := problems[1].Fix
	command := fix[len(fix)-1].Text // the lab has no KubeClusterConfig
	if repair := l.shell(strings.Replace(command, "vipctl roll", "vipctl roll --yes", 1)); repair.Code != 0 {
		t.Fatal(repair)
	}
	l.WaitForExitCode(0, "doctor", "--only", "vip-used", "--fail-on", "warn")
}

// checkHandoverIsMeasured compares the reported downtime with the time in which no node had the VIP.
func checkHandoverIsMeasured(l *rollLab, r rollResult) {
	t, released, acquired := l.T, l.eventsOf(truth.AddressRemoved), l.eventsOf(truth.AddressAdded)
	if !strings.Contains(r.Stderr, "first moves 10.5.0.50") {
		t.Error("the plan does not announce the handover")
	}
	if len(released) != 1 || len(acquired) != 1 {
		t.Fatalf("released = %v, acquired = %v; want one move", released, acquired)
	}
	actual, reported := (acquired[0].At - released[0].At).Seconds(), r.Drills[len(r.Drills)-1].Downtime
	if reported == nil || reported.UpperSeconds == nil || *reported.UpperSeconds < actual-0.1 || reported.LowerSeconds < 1 {
		t.Errorf("downtime = %+v; want it to include the %.1fs of the handover", reported, actual)
	}
}
