//go:build integration || slow

package roll

import (
	"cmp"
	"errors"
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
	undecided   map[*PendingCall]bool
	isFirstNode bool // the restart of the kube-apiserver is certain only after the command
	mustStart   bool
	moves       []Resignation // the requests without a result
	lostQuorum  bool
	hasDropped  bool // a call never finished
	// hasSplitBrain is true once a query has found a split brain after the turn began to act.
	hasSplitBrain bool
	sent          map[string]int // by describeSent
}

var situations = []string{"checking", "acting", "paused", "converging", "verifying", "handover before the action", "handover after the action"}

// describeSent names the kind of an event and the situation in which the turn receives it.
func describeSent(t turn, e event) string {
	situation := situations[t.phase]
	if t.handover.isInProgress() {
		situation = situations[len(situations)-1]
		if t.phase == checking {
			situation = situations[len(situations)-2]
		}
	}
	kind := reflect.TypeOf(e).Name()
	if query, isQuery := e.(queried); isQuery && query.err != nil {
		kind = map[bool]string{true: "split brain", false: "failed query"}[errors.Is(query.err, chaos.ErrSplitBrain)]
	}
	return situation + ": " + kind
}

// requiredEvents returns each event that a step can send in each situation.
func requiredEvents() (required []string) {
	const anyTime = "queried,failed query,split brain,ticked,interrupted,abandoned"
	const afterStart = anyTime + ",queryDelayed,called,withdrawn,finished"
	kinds := []string{anyTime + ",started", afterStart + ",exited", afterStart + ",exited", afterStart, afterStart, anyTime + ",moved", afterStart + ",moved"}
	for i, situation := range situations {
		for kind := range strings.SplitSeq(kinds[i], ",") {
			required = append(required, situation+": "+kind)
		}
	}
	return required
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

// possibleEvents returns an event of each kind that can occur now, except a successful query.
func (w *walk) possibleEvents() []event {
	splitBrain := queried{state: w.stateWith(snap.AddAddress(3, "192.0.2.50/32", "eth0")), err: chaos.ErrSplitBrain}
	events := []event{ticked{}, queried{err: errInjected}, splitBrain, interrupted{}, abandoned{}}
	if w.turn.phase != checking { // a background process can call talosctl after the command has exited
		events = append(events, queryDelayed{}, called{})
	}
	if w.turn.isRunning() {
		events = append(events, exited{})
	}
	if calls := w.turn.unfinished.inProgress(); len(calls) > 0 {
		events = append(events, withdrawn{call: calls[0].call})
		if len(w.turn.held) == 0 {
			events = append(events, finished{call: calls[0].call})
		}
	}
	return events
}

// rareEvent usually returns nil. It prefers the events that no walk has sent in the current situation, so a seed depends on the
// earlier seeds.
func (w *walk) rareEvent() event {
	if !w.oneIn(4) {
		return nil
	}
	enough := func(e event) int { return map[bool]int{true: 10, false: 1}[e == called{}] } // other events require a call
	events := w.possibleEvents()
	unsent := slices.DeleteFunc(slices.Clone(events), func(e event) bool { return w.sent[describeSent(w.turn, e)] >= enough(e) })
	switch e := pick(w, events...); {
	case len(unsent) > 0:
		return pick(w, unsent...)
	case w.oneIn(12):
		return e
	}
	return nil
}

func (w *walk) nextEvent() event {
	if w.mustStart {
		return started{obstacle: pick(w, nil, nil, nil, nil, nil, nil, &condition{kind: leaseNotRenewed, err: errInjected})}
	}
	switch e := w.rareEvent(); {
	case e == called{}:
		return w.newCall()
	case e != nil:
		return e
	case len(w.moves) > 0 && w.oneIn(2):
		move := w.moves[0]
		w.moves = w.moves[1:]
		w.election.moves++
		return moved{vip: move.VIP, err: pick(w, nil, errInjected)}
	case w.oneIn(15):
		return pick[event](w, ticked{}, queryDelayed{}, queried{err: errInjected})
	case len(w.turn.held) > 0 && w.oneIn(5):
		return withdrawn{call: w.turn.held[0].source}
	case len(w.turn.held) == 0 && len(w.turn.unfinished.inProgress()) > 0 && w.oneIn(2):
		return finished{call: w.turn.unfinished.inProgress()[0].call}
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
	w.sent[describeSent(previous, e)]++
	switch e := e.(type) {
	case withdrawn:
		w.hasDropped = w.hasDropped || !slices.Contains(e.call.hosts, "worker-1")
	case exited:
		if w.isFirstNode {
			w.patchAPIServer(2, 20*time.Second)
		}
	case queried:
		w.hasSplitBrain = w.hasSplitBrain || (errors.Is(e.err, chaos.ErrSplitBrain) && (previous.phase != checking || previous.handover.isInProgress()))
	}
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
	results, sent := map[chaos.Result]int{}, map[string]int{}
	for seed := range uint64(testenv.Count(200, 3000)) {
		simulate(t, fmt.Sprint("seed ", seed), func(t *testing.T, c *simulation) {
			w := &walk{simulation: c, t: t, random: rand.New(rand.NewPCG(seed, 0)), undecided: map[*PendingCall]bool{}, sent: sent}
			r := c.newRoll("./script {}", pick(w, nil, nil, []string{"quorum"})...)
			r.NoReboot, r.NodeTimeout = w.oneIn(2), pick(w, 10*time.Second, time.Minute, 3*time.Minute)
			if r.NoReboot && w.oneIn(2) { // cp-2 owns the VIP, and the command restarts its kube-apiserver
				w.election = election{simulation: c, moves: 1, rejecting: pick(w, nil, []int{3}, []int{1, 3})}
				c.during(0, forever, w.election.apply)
				r.Restarts = []checks.Restart{{Node: "cp-3"}}
				if w.isFirstNode = w.oneIn(2); w.isFirstNode {
					r.Restarts = nil
				}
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
			if isSplit := w.turn.result == chaos.ResultSplitBrain; w.hasSplitBrain && !isSplit && w.turn.result != chaos.ResultNotRecovered {
				t.Errorf("result = %s after a split brain", w.turn.result)
			}
			results[cmp.Or(w.turn.result, "none")]++
		})
	}
	for _, required := range requiredEvents() {
		if sent[required] == 0 {
			t.Errorf("the walk never sent %s", required)
		}
	}
	for _, result := range []chaos.Result{chaos.ResultSplitBrain, chaos.ResultPass, chaos.ResultStopped, chaos.ResultNotRecovered, chaos.ResultRefused} {
		if results[result] < 5 {
			t.Errorf("results = %v; want the walk to reach %s more often", results, result)
		}
	}
}
