//go:build linux && (integration || slow)

package roll

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// rollScenario is a roll in a new lab. Its strings can contain the variables of rollLab.
type rollScenario struct {
	name    string
	spec    lab.Spec
	faults  []string // arguments of "vipctl lab fault inject"
	prepare func(*rollLab)
	args    string // arguments of "vipctl roll"
	// acceptsSuggestion repeats a refused roll with the --accept flag that vipctl suggests.
	acceptsSuggestion bool

	wantCodes []int // any of these
	// These fields list nodes in order, separated by spaces.
	wantStarted string // according to the report
	wantBooted  string // according to the lab
	wantPatched string // according to the lab, which records only changes of static pods
	// anyOrder ignores the order of the nodes, which can change with the etcd leader.
	anyOrder bool

	wantError, wantCaveat string
	check                 func(*rollLab, rollResult)
}

// rollScenarios has more rows in the slow tier.
var rollScenarios = []rollScenario{
	{
		name:      "waits for the new kube-apiserver pod",
		spec:      lab.Spec{KubeletDelay: 11 * time.Second}, // longer than the 5s of health that complete a node
		args:      "$A $OWNER --node-timeout 2m --no-reboot -- " + e2etest.PatchCommand(e2etest.ApiServerFlagPatch),
		wantCodes: []int{0}, wantStarted: "$A $OWNER", wantPatched: "$A $OWNER",
		check: func(l *rollLab, r rollResult) {
			checkPodsReplaced(l, r)
			checkHandover(l, r)
		},
	},
}

func TestRollScenarios(t *testing.T) {
	t.Parallel()
	for _, s := range rollScenarios {
		t.Run(s.name, s.test)
	}
}

func (s rollScenario) test(t *testing.T) {
	t.Parallel()
	l := newRollLab(t, s.spec)
	r := s.run(l)
	defer func() {
		if t.Failed() {
			compact := strings.Join(strings.Fields(r.Stdout), " ")
			t.Logf("%s\n%v\n--- stderr\n%s--- stdout\n%s", r.Args[0], l.expand("A=$A B=$B OWNER=$OWNER"), r.Stderr, compact)
		}
	}()
	s.verify(l, r)
}

func (s rollScenario) run(l *rollLab) rollResult {
	for _, fault := range s.faults {
		l.Fault("inject", strings.Fields(l.expand(fault))...)
	}
	if s.prepare != nil {
		s.prepare(l)
	}
	if !s.acceptsSuggestion {
		return l.roll(s.args)
	}
	time.Sleep(6 * time.Second) // election leases expire and pod statuses catch up, so the refusal lists every blocker
	r := l.roll(s.args)
	if suggestion := e2etest.SuggestionPattern.FindStringSubmatch(r.Stderr); suggestion != nil && r.Code == e2etest.ExitRefused {
		return l.roll("--accept " + suggestion[1] + " " + s.args)
	}
	return r
}

func (s rollScenario) verify(l *rollLab, r rollResult) {
	t := l.T
	if !slices.Contains(s.wantCodes, r.Code) {
		t.Errorf("exit code = %d; want one of %v", r.Code, s.wantCodes)
	}
	var started, caveats []string
	messages := []string{r.Error}
	for _, d := range r.Drills {
		if d.FaultAt != nil {
			started = append(started, strings.TrimSuffix(d.Target, "-renamed"))
		}
		caveats, messages = append(caveats, d.Caveats...), append(messages, d.Error)
	}
	s.compareNodes(l, "started", strings.Join(started, " "), s.wantStarted)
	s.compareNodes(l, "booted", l.nodesWith(truth.PowerOn), s.wantBooted)
	s.compareNodes(l, "patched", l.nodesWith(truth.ConfigApplied), s.wantPatched)
	isComplete := len(r.Roll.Left) == 0 && len(r.Roll.Done) == len(started)
	if r.Code == 0 && !isComplete {
		t.Errorf("progress = %+v; want every node done", r.Roll)
	}
	if !strings.Contains(strings.Join(messages, "\n"), l.expand(s.wantError)) {
		t.Errorf("errors = %q; want %q", messages, l.expand(s.wantError))
	}
	if !strings.Contains(strings.Join(caveats, "\n"), s.wantCaveat) {
		t.Errorf("caveats = %q; want %q", caveats, s.wantCaveat)
	}
	if s.check != nil {
		s.check(l, r)
	}
}

func (s rollScenario) compareNodes(l *rollLab, label, gotList, wantList string) {
	l.T.Helper()
	got, want := strings.Fields(gotList), strings.Fields(l.expand(wantList))
	if s.anyOrder {
		slices.Sort(got)
		slices.Sort(want)
	}
	if !slices.Equal(got, want) {
		l.T.Errorf("%s nodes = %v; want %v", label, got, want)
	}
}

// checkPodsReplaced checks that each new kube-apiserver was ready before the roll moved on.
func checkPodsReplaced(l *rollLab, r rollResult) {
	deadline, ready := r.ended, l.eventsOf(truth.APIServerReady)
	for _, patch := range slices.Backward(l.eventsOf(truth.ConfigApplied)) {
		if !slices.ContainsFunc(ready, func(e truth.Event) bool { return e.Node == patch.Node && patch.At < e.At && e.At < deadline }) {
			l.T.Errorf("the roll moved on from %s before the new kube-apiserver was ready", patch.Node)
		}
		deadline = patch.At
	}
}

// checkHandover checks that the VIP moved once, before its owner was patched, and that the report has the new owner and no
// downtime from the restart. The owner must be the last node of the roll.
func checkHandover(l *rollLab, r rollResult) {
	t := l.T
	moves, patches := l.eventsOf(truth.AddressAdded), l.eventsOf(truth.ConfigApplied)
	if len(moves) != 1 || len(patches) == 0 || len(r.Drills) == 0 {
		t.Fatalf("VIP moves = %v, patches = %v; want one move, a patch and a report", moves, patches)
	}
	move, patch := moves[0], patches[len(patches)-1]
	if move.Node == patch.Node || move.At > patch.At {
		t.Errorf("%s owned the VIP when it was patched", patch.Node)
	}
	if got := r.Drills[len(r.Drills)-1].NewOwner; got != move.Node {
		t.Errorf("new owner = %q; want %s", got, move.Node)
	}
	for _, d := range r.Drills {
		if d.Downtime == nil || d.Downtime.UpperSeconds == nil {
			t.Fatalf("%s: downtime = %+v; want a measured downtime", d.Target, d.Downtime)
		}
		if d.Downtime.LowerSeconds >= 1 {
			testenv.TimingErrorf(t, "%s: downtime = %+v; want less than 1s", d.Target, d.Downtime)
		}
	}
}
