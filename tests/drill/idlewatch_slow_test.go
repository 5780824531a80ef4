//go:build linux && slow

package drill

import (
	"math"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// watchDuringDrill is a shell script that runs a command while kubectl watches a ConfigMap through the VIP. A second
// client updates the ConfigMap through the address in $1. kubectl exits when its watch ends, so the script restarts
// kubectl. The arrival time of each event is written to the directory in $2.
const watchDuringDrill = `
server=$1 dir=$2; shift 2
kubectl() { command kubectl --cache-dir="$dir" "$@" 2>/dev/null; }
update() { kubectl --server="https://$server:6443" --request-timeout=1s annotate --overwrite configmap watched "at=$(date +%s%N)"; }
kubectl create configmap watched >&2 || exit 1
while [ ! -e "$dir/done" ]; do update; sleep 0.3; done >/dev/null &
while [ ! -e "$dir/done" ]; do kubectl get configmap watched --watch -o name; done |
	while [ ! -e "$dir/done" ] && read -r _; do date +%s.%N; done >"$dir/events" &
"$@"
code=$?
touch "$dir/done"
update >/dev/null
exit $code
`

// TestIdleWatchMatchesKubectl compares the stall that a drill reports for an idle watch with the longest gap between
// the events that "kubectl get --watch" prints. A second client updates a ConfigMap through another node every 0.3s,
// and the gap includes the restart of kubectl, which exits when its watch ends. The results are in docs/measurements.md.
//
// The test is not parallel, because another lab would slow down the restart of kubectl.
func TestIdleWatchMatchesKubectl(t *testing.T) {
	const toleranceSeconds = 2
	apiserver := os.Getenv("VIPCTL_KUBE_APISERVER")
	if apiserver == "" {
		t.Skip("set VIPCTL_KUBE_APISERVER to a kube-apiserver binary; hack/kube-apiserver builds one")
	}
	if _, err := exec.LookPath("kubectl"); err != nil {
		t.Skip("kubectl is not on PATH")
	}
	for _, tt := range []struct{ name, labFlag, mode, settle string }{
		{"default/graceful", "--agent", "graceful", "35s"},
		{"default/hard", "--agent", "hard", "50s"},
		{"reset/graceful", "--agent-reset-connections", "graceful", "5s"},
		{"reset/hard", "--agent-reset-connections", "hard", "5s"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			lab := e2etest.NewLab(t, "--kube-apiserver", apiserver, "--agent", tt.labFlag)
			drill, kubectlStall := drillWithKubectlWatch(lab, "--mode", tt.mode, "--settle", tt.settle)
			if drill.IdleWatch == nil || drill.IdleWatch.Seconds == nil {
				t.Fatalf("idle watch = %+v; want a measured stall", drill.IdleWatch)
			}
			stall := *drill.IdleWatch.Seconds
			t.Logf("new connections %s, idle watch %.1fs, kubectl %.1fs", drill.Outage, stall, kubectlStall)
			if math.Abs(stall-kubectlStall) > toleranceSeconds {
				t.Errorf("the drill reports %.1fs, but kubectl stalled for %.1fs", stall, kubectlStall)
			}
		})
	}
}

// drillWithKubectlWatch runs one drill, and returns it with the longest gap between kubectl's events, in seconds.
func drillWithKubectlWatch(l *e2etest.Lab, flags ...string) (drill report.Drill, longestGap float64) {
	l.T.Helper()
	l.WaitForNoProblems()
	_, _, bystander := l.Roles()
	_, owners := l.Owner()
	var server string
	for _, n := range owners.Nodes {
		if n.Node == bystander {
			server = n.Address
		}
	}
	dir := l.T.TempDir()
	args := append([]string{"sh", "-c", watchDuringDrill, "sh", server, dir, "vipctl"}, e2etest.TolerantFlags...)
	// An etcd election would also delay the updates, so the owner must not be the etcd leader.
	args = append(args, "--baseline", "5s", "--leader", "other")
	r := l.Run(append(args, flags...)...)
	var doc report.DrillReport
	r.Decode(l.T, &doc)
	if len(doc.Drills) != 1 || doc.Drills[0].FaultAt == nil {
		l.T.Fatalf("want one drill with a fault\n%s", r)
	}
	drill = doc.Drills[0]

	events, err := os.ReadFile(dir + "/events")
	if err != nil {
		l.T.Fatal(err)
	}
	fault := float64(drill.FaultAt.Wall.UnixMilli()) / 1000
	previous := math.Inf(1)
	for field := range strings.FieldsSeq(string(events)) {
		at, err := strconv.ParseFloat(field, 64)
		if err != nil {
			l.T.Fatal(err)
		}
		if at > fault {
			longestGap = max(longestGap, at-previous)
		}
		previous = at
	}
	if longestGap == 0 || previous < fault+drill.IdleWatch.LowerSeconds {
		l.T.Fatalf("kubectl printed no events after the stall (fault at %.1f):\n%s", fault, events)
	}
	return drill, longestGap
}
