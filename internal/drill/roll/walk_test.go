package roll

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/drill/talosctl"
	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
)

// transitions repeats the doc comment of turn.next. Every phase can also stay, or end.
var transitions = map[phase][]phase{
	checking:   {acting},
	acting:     {paused, converging},
	paused:     {acting, converging},
	converging: {verifying},
	verifying:  {converging},
}

// walk sends random events to the turn of cp-2, and applies the calls that the turn allows to a simulated cluster.
type walk struct {
	*simulation
	t        *testing.T
	random   *rand.Rand
	turn     turn
	election election
	// undecided has the calls without a verdict, and whether each would take down another control plane node.
	undecided  map[*PendingCall]bool
	mustStart  bool
	moves      []Move // the requests without a result
	lostQuorum bool
	hasDropped bool // a call never finished
}

func pick[T any](w *walk, choices ...T) T { return choices[w.random.IntN(len(choices))] }

func (w *walk) oneIn(n int) bool { return w.random.IntN(n) == 0 }

// injectFault changes the cluster for a random time.
func (w *walk) injectFault() {
	i := pick(w, 1, 2, 3)
	noQuorum := together(snap.EtcdStopped(2), snap.EtcdStopped(3), snap.Leaderless(1))
	fault := pick(w, snap.PoweredOff(i), snap.EtcdStopped(i), portClosed(i), shuttingDown(i), misspelledEtcdFlag(i), noQuorum, noQuorum)
	w.during(0, pick(w, time.Second, 3*time.Second, 20*time.Second, forever), fault)
}

func (w *walk) newCall() event {
	verb := pick(w, "reboot", "shutdown", "rollback", "upgrade --later", "reset --reboot", "patch mc -m reboot", "service etcd restart", "etcd leave")
	isDisruptive := !w.oneIn(3)
	if !isDisruptive {
		verb = pick(w, "patch mc", "patch mc -m staged", "reboot --help", "etcd defrag")
	}
	nodes := pick(w, "cp-2", "cp-2", "cp-2", "192.0.2.2", "cp-2", "worker-1", "cp-3", "cp-2,cp-1", "192.0.2.3")
	call := talosctl.Parse(strings.Fields(verb + " -n " + nodes))
	pending := newPendingCall(w.t.Context(), call, call.Nodes)
	pending.args = []string{fmt.Sprint(w.random.Int())}
	if w.oneIn(4) {
		pending.deadline = time.Now().Add(pick(w, 10*time.Second, time.Minute))
	}
	w.undecided[pending] = isDisruptive && slices.Contains([]string{"cp-3", "cp-2,cp-1", "192.0.2.3"}, nodes)
	return called{call: pending}
}

func (w *walk) nextEvent() event {
	switch {
	case w.mustStart:
		return started{obstacle: pick(w, nil, nil, nil, nil, nil, nil, &condition{stage: "Lease", err: errInjected})}
	case len(w.moves) > 0 && w.oneIn(2):
		move := w.moves[0]
		w.moves = w.moves[1:]
		w.election.moves++
		return moved{vip: move.VIP, err: pick(w, nil, errInjected)}
	case w.oneIn(300):
		return pick[event](w, interrupted{}, interrupted{}, abandoned{})
	case w.oneIn(15):
		return pick[event](w, ticked{}, queryDelayed{}, queried{err: errInjected})
	case len(w.turn.held) > 0 && w.oneIn(5):
		return withdrawn{call: w.turn.held[0].source}
	case len(w.turn.held) == 0 && len(w.turn.unfinished.inProgress()) > 0 && w.oneIn(2):
		call := w.turn.unfinished.inProgress()[0].call
		if w.oneIn(8) {
			w.hasDropped = true
			return withdrawn{call: call}
		}
		return finished{call: call}
	case w.turn.isRunning() && w.oneIn(4):
		return w.newCall()
	case w.turn.isRunning() && w.oneIn(6):
		return exited{err: pick(w, nil, nil, nil, nil, errInjected)}
	}
	now := w.stateWith()
	isLeaderless := now.etcd.Quorum.CurrentStatus() == quorum.Lost
	w.lostQuorum = w.lostQuorum || (w.turn.phase != checking && isLeaderless && len(now.nodes.NamesMatching(now.etcd.HasHealthyMember)) < 2)
	return queried{state: now}
}

// step sends one event, and checks the transition and its effects.
func (w *walk) step() {
	if w.oneIn(25) {
		w.injectFault()
	}
	time.Sleep(pick(w, 0, time.Second, time.Second, 3*time.Second, 8*time.Second))
	previous, e := w.turn, w.nextEvent()
	var fx effects
	w.turn, fx = previous.next(time.Now(), e)
	w.mustStart, w.moves = fx.start, append(w.moves, fx.moves...)
	if len(fx.moves) > 0 && (w.turn.phase == ended || len(w.moves) > 1) {
		w.t.Errorf("%T moved the VIP after the end of the turn, or during another move", e)
	}
	if fx.start && w.turn.handover.isInProgress() {
		w.t.Errorf("%T started the action during a handover", e)
	}

	if again, _ := previous.next(time.Now(), e); !reflect.DeepEqual(again.waited, w.turn.waited) || again.phase != w.turn.phase {
		w.t.Errorf("%T has another result the second time", e)
	}
	if from, to := previous.phase, w.turn.phase; to != from && to != ended && !slices.Contains(transitions[from], to) {
		w.t.Errorf("%T changed the phase from %d to %d", e, from, to)
	}
	if w.turn.phase != ended && !time.Now().Before(w.turn.deadline) {
		w.t.Errorf("the turn is in phase %d after its deadline", w.turn.phase)
	}
	if w.turn.result == chaos.ResultPass && previous.phase != verifying {
		w.t.Errorf("the node passed in phase %d", previous.phase)
	}
	for _, v := range fx.verdicts {
		w.apply(v)
	}
}

func (w *walk) apply(v verdict) {
	takesDownOther, isUndecided := w.undecided[v.call]
	delete(w.undecided, v.call)
	w.hasDropped = w.hasDropped || v.refusal != nil
	switch {
	case !isUndecided:
		w.t.Errorf("second verdict on %+v", v.call.Call)
	case v.refusal != nil || slices.Contains(v.call.hosts, "worker-1"):
	case takesDownOther:
		w.t.Errorf("allowed %+v", v.call.Call)
	case v.call.Reboots():
		w.reboot(2)
	}
}

func TestRandomWalkKeepsTheInvariants(t *testing.T) {
	testenv.RaceOnlyNightly(t)
	results := map[chaos.Result]int{}
	for seed := range uint64(testenv.Count(100, 3000)) {
		simulate(t, fmt.Sprint("seed ", seed), func(t *testing.T, c *simulation) {
			w := &walk{simulation: c, t: t, random: rand.New(rand.NewPCG(seed, 0)), undecided: map[*PendingCall]bool{}}
			r := c.newRoll("./script {}", pick(w, nil, nil, []string{"quorum"})...)
			r.NoReboot, r.NodeTimeout = w.oneIn(2), pick(w, 10*time.Second, time.Minute, 3*time.Minute)
			if r.NoReboot && w.oneIn(2) { // cp-2 owns the VIP, and the roll has restarted the kube-apiserver of cp-3
				w.election = election{simulation: c, moves: 1, rejecting: pick(w, nil, []int{3}, []int{1, 3})}
				c.during(0, forever, w.election.apply)
				r.Restarts = []checks.Restart{{Node: "cp-3"}}
			}
			for w.turn = newTurn(r.task(), "cp-2", nil, time.Now()); w.turn.phase != ended && !t.Failed(); {
				w.step()
			}
			if len(w.undecided) > 0 {
				t.Errorf("%d calls have no verdict", len(w.undecided))
			}
			if isPass := w.turn.result == chaos.ResultPass; isPass != (w.turn.failure == nil) {
				t.Errorf("result = %s with the failure %v", w.turn.result, w.turn.failure)
			}
			if w.turn.result == chaos.ResultPass && w.lostQuorum && len(r.Accept) == 0 {
				t.Error("the node passed although etcd lost quorum")
			}
			if w.turn.result == chaos.ResultPass && w.hasDropped {
				t.Error("the node passed although a call never finished")
			}
			results[cmp.Or(w.turn.result, "none")]++
		})
	}
	for _, result := range []chaos.Result{chaos.ResultPass, chaos.ResultStopped, chaos.ResultNotRecovered, chaos.ResultRefused} {
		if results[result] < 5 {
			t.Errorf("results = %v; want the walk to reach %s more often", results, result)
		}
	}
}
