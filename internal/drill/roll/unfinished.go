package roll

import (
	"errors"
	"fmt"
	"slices"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
)

// unfinishedCalls has an entry for each talosctl call and each of its control plane nodes, from the call's arrival until
// that call or a repetition has finished. A configuration change finishes when talosctl exits, with or without an error, unless
// a signal was the cause. Any other call finishes when it starts, because the turn verifies its effect. The parts of a split
// call are repetitions for one node each.
//
// The entries are in the order of arrival. No method modifies its receiver.
type unfinishedCalls []unfinishedCall

type unfinishedCall struct {
	call        *PendingCall
	node        string
	isSplit     bool
	isWithdrawn bool // the caller has exited
}

func (u unfinishedCalls) add(call *PendingCall, nodes []string, isSplit bool) unfinishedCalls {
	u = slices.Clip(u)
	for _, node := range nodes {
		u = append(u, unfinishedCall{call: call, node: node, isSplit: isSplit})
	}
	return u
}

// finish removes a call, and the earlier calls that it repeats. A split call stops at the first error, so only its parts
// count as repetitions.
func (u unfinishedCalls) finish(call *PendingCall) (remaining unfinishedCalls) {
	for i, entry := range u {
		isRepetition := func(later unfinishedCall) bool {
			return later.call == call && later.node == entry.node && !later.isSplit
		}
		isRepeated := entry.call.isSameOperation(call) && slices.ContainsFunc(u[i:], isRepetition)
		if entry.call != call && !isRepeated {
			remaining = append(remaining, entry)
		}
	}
	return remaining
}

func (u unfinishedCalls) withdraw(call *PendingCall) unfinishedCalls {
	u = slices.Clone(u)
	for i := range u {
		u[i].isWithdrawn = u[i].isWithdrawn || u[i].call == call
	}
	return u
}

// inProgress returns the entries whose calls are held or running.
func (u unfinishedCalls) inProgress() unfinishedCalls {
	return slices.DeleteFunc(slices.Clone(u), func(entry unfinishedCall) bool { return entry.isWithdrawn })
}

func (u unfinishedCalls) nodes() (names []string) {
	for _, entry := range u {
		names = text.AppendUnique(names, entry.node)
	}
	return names
}

// requireNoneInProgress waits for the calls that the command has left in the background.
func (u unfinishedCalls) requireNoneInProgress() *condition {
	if len(u.inProgress()) == 0 {
		return nil
	}
	return &condition{kind: callRunning, message: "Waiting for a talosctl call to finish", err: withTimeoutHint(errors.New("a talosctl call did not finish"))}
}

// failure returns an error if a call was withdrawn, and no call is in progress that could be its repetition.
func (u unfinishedCalls) failure() error {
	if len(u) == 0 || len(u.inProgress()) > 0 {
		return nil
	}
	err := fmt.Errorf("talosctl %s did not finish for %s, because the call timed out or was killed", u[0].call.Verb, text.List(u.nodes()))
	return usererr.WithHint(err, "increase the command's timeout, and pass only the node in progress to talosctl")
}
