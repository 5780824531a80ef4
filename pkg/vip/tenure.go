package vip

import (
	"net/netip"
	"slices"
	"time"
)

// tenure is a period in which a node owned the VIP.
type tenure struct {
	node           string
	began, ended   time.Time
	beganBeforeLog bool       // the node already owned the VIP when its log began; began is then the start of the log
	isCurrent      bool       // the node still owns the VIP; ended is then the end of the history
	endUnknown     bool       // only an agent's log shows the tenure; ended then equals began
	isOnOtherLink  bool       // the node's previous tenure ended on a different link
	endedInReboot  bool       // the node booted soon after the release
	release        Turn       // the event that ended the tenure
	agentMove      *AgentMove // the move that began the tenure, if an agent caused it
}

// maxClockSkew is how far an agent's timestamp may be from the new owner's timestamp of the same move.
const maxClockSkew = time.Minute

// allTenures returns the tenures that the logs of the nodes and their agents show, sorted by their start.
func allTenures(addr netip.Addr, logs []Log, now time.Time) []tenure {
	var all []tenure
	for _, l := range logs {
		all = append(all, l.tenures(addr, now)...)
	}
	all = slices.DeleteFunc(all, tenure.isTransient)
	for _, l := range logs {
		for _, move := range l.AgentMoves {
			if move.VIP == addr {
				all = addAgentMove(all, move, logs)
			}
		}
	}
	slices.SortStableFunc(all, func(a, b tenure) int { return a.began.Compare(b.began) })
	return all
}

// tenures returns the periods in which the node owned the VIP on at least one link.
func (l *Log) tenures(addr netip.Addr, now time.Time) (all []tenure) {
	turns := slices.DeleteFunc(slices.Clone(l.Turns), func(t Turn) bool { return t.VIP != addr })
	for i := len(turns) - 2; i >= 0; i-- { // if the clock was set back, the timestamps before the correction were wrong
		if turns[i].At.After(turns[i+1].At) {
			turns[i].At = turns[i+1].At
		}
	}
	links := map[string]bool{} // the links that have the VIP
	for _, t := range turns {
		last := len(all) - 1
		isOwner := last >= 0 && all[last].isCurrent
		if t.Crashed {
			clear(links)
		} else if links[t.Link] = t.Took; !t.Took {
			delete(links, t.Link)
		}
		switch {
		case t.Took && !isOwner:
			all = append(all, l.newTenure(t, all, now))
		case t.Took:
		case isOwner && len(links) == 0:
			all[last].ended, all[last].isCurrent, all[last].release = t.At, false, t
		case last < 0:
			all = append(all, tenure{node: l.Node, began: l.Since, ended: t.At, beganBeforeLog: true, release: t})
		}
	}
	l.markReboots(all)
	return all
}

// maxRebootDuration is the longest time from a release to the next boot for which the reboot explains the release.
const maxRebootDuration = 3 * time.Minute

// markReboots marks the last tenure before each boot, if the tenure ended shortly before the boot.
func (l *Log) markReboots(tenures []tenure) {
	for _, gap := range l.Gaps {
		for i, t := range slices.Backward(tenures) {
			if !t.ended.After(gap.From) {
				tenures[i].endedInReboot = t.endedInReboot || gap.To.Sub(t.ended) < maxRebootDuration
				break
			}
		}
	}
}

// newTenure returns the tenure that begins with an acquisition and follows the node's earlier tenures.
func (l *Log) newTenure(acquired Turn, earlier []tenure, now time.Time) tenure {
	t := tenure{node: l.Node, began: acquired.At, ended: now, isCurrent: true}
	if acquired.At.After(now) { // the node's clock is ahead
		t.ended = acquired.At
	}
	if len(earlier) > 0 {
		t.isOnOtherLink = earlier[len(earlier)-1].release.Link != acquired.Link
	}
	return t
}

// isTransient reports whether a former owner only added the VIP to its second link for a moment. Each link is a
// candidate in the election, so the second link wins between the removal of the node's two keys. A node that was
// disconnected replays those removals long after the VIP has moved.
func (t tenure) isTransient() bool {
	if t.isCurrent || t.release.Crashed {
		return false
	}
	return t.isOnOtherLink && t.ended.Sub(t.began) < Handover
}

// addAgentMove records an agent's move on the tenure that the move began. If the new owner's log does not
// cover the move, addAgentMove creates that tenure.
func addAgentMove(all []tenure, move AgentMove, logs []Log) []tenure {
	ownerHasLog := logCoversTime(move.To, move.At, logs)
	tolerance := maxClockSkew
	if !ownerHasLog { // a tenure further away belongs to another boot
		tolerance = Handover
	}
	nearest := -1
	for i, t := range all {
		distance := t.began.Sub(move.At).Abs()
		if t.node == move.To && !t.beganBeforeLog && distance <= tolerance {
			nearest, tolerance = i, distance
		}
	}
	if nearest >= 0 {
		all[nearest].agentMove = &move
		return all
	}
	if ownerHasLog { // the node won the election but never added the address
		return all
	}
	return append(all, tenure{node: move.To, began: move.At, ended: move.At, endUnknown: true, agentMove: &move})
}

// findPreviousTenure returns the tenure from which the VIP moved to next. The result is the latest earlier
// tenure, unless that tenure ended while another node still owned the VIP.
func findPreviousTenure(earlier []tenure, next tenure) tenure {
	latest := earlier[len(earlier)-1]
	if latest.endUnknown || latest.release.Crashed || next.began.Sub(latest.ended) <= Handover {
		return latest
	}
	return slices.MaxFunc(earlier, func(a, b tenure) int { return a.ended.Compare(b.ended) })
}

// overlapDuration returns how long the previous owner kept the address during the tenure.
func (t tenure) overlapDuration(previous tenure) time.Duration {
	return min(previous.ended.Sub(t.began), t.ended.Sub(t.began))
}
