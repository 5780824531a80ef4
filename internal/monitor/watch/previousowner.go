package watch

import (
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// previousOwnerState returns the state of the previous owner that applies to the outage, from the last poll and the owner's
// address watch.
func (ex *explainer) previousOwnerState(x *explanation) monitor.Owner {
	o, now, watched := x.observed, ex.lastPoll.Snapshot.Node(x.OldOwner), ex.nodes[x.OldOwner]
	if f, found := ex.findRemainingForeignHost(x); found && o.Found == "" {
		o.Found, o.FoundReason = f.cause, f.reason
	}
	bootedSince := now != nil && now.BootTime.Value.After(*x.StartedAt)
	if now == nil || (x.before == nil && !bootedSince && !isUnreachable(*now)) {
		return monitor.Owner{Found: o.Found, FoundReason: o.FoundReason, FailedSuccessors: o.FailedSuccessors}
	}
	o.Reachable, o.Stage = now.Reachable.Known(), now.Stage.Value.Stage
	o.Booted = bootedSince
	if x.before != nil {
		o.Booted, o.Restarted = now.BootedSince(x.before), restartedService(x, now)
	}
	o.WasUnreachable = watched.wasUnreachableBetween(x.began, x.ended.Add(monitor.SameCauseWindow))
	release := ex.findLoggedRelease(x)
	o.SessionLost, o.Replaced = release.SessionLost, release.Replaced
	if runningAt := ex.ownerRunningAt(x, watched); !runningAt.IsZero() {
		o = ex.withoutLaterFailures(x, o, runningAt)
	}
	return o
}

// ownerRunningAt returns the time at which the previous owner was running with the outage behind it. A failure after that
// time is not the cause of the outage. The result is zero if no such time is known.
func (ex *explainer) ownerRunningAt(x *explanation, owner *watchedNode) time.Time {
	if !x.Moved() { // the owner served the VIP again
		return x.ended
	}
	if !x.observed.ReleasedVIP {
		reportedAt := owner.firstReportWithout(x.addr, x.began)
		if reportedAt.IsZero() || owner.wasUnreachableBetween(x.began, reportedAt) {
			return reportedAt
		}
	}
	// The owner released the VIP, even if its report came late. That can be the first step of a shutdown.
	shutdownDeadline := x.ended.Add(monitor.SameCauseWindow)
	if x.Cause != monitor.ShutDown && ex.wall.After(shutdownDeadline) && owner.wasWatchedAt(shutdownDeadline) {
		return shutdownDeadline
	}
	return time.Time{}
}

// withoutLaterFailures removes the observations that describe a time after runningAt. A poll shows the present, and can run
// any time after the outage.
func (ex *explainer) withoutLaterFailures(x *explanation, o monitor.Owner, runningAt time.Time) monitor.Owner {
	now, watched := ex.lastPoll.Snapshot.Node(x.OldOwner), ex.nodes[x.OldOwner]
	o.WasUnreachable = watched.wasUnreachableBetween(x.began, runningAt.Add(monitor.Settle)) // a heartbeat times out late
	if ex.lastPoll.began.After(runningAt) {
		o.Stage = ""
	}
	if !o.LostVIPWhileUnreachable(x.Moved()) {
		o.Reachable = true
	}
	// A slow response makes a boot appear later, possibly after the first report. A second boot also disconnects the watch.
	mayHaveFailedAgain := !x.Moved() || watched.wasUnreachableBetween(runningAt, ex.wall)
	if mayHaveFailedAgain && now.BootTime.Value.After(runningAt) {
		o.Booted, o.BootedLater, o.Restarted = false, true, ""
	}
	return o
}

// findRemainingForeignHost returns the finding of a foreign host that the first poll found soon after the outage.
func (ex *explainer) findRemainingForeignHost(x *explanation) (f finding, found bool) {
	v := ex.vips[x.addr]
	if v == nil || x.reported || ex.lastPoll.began.Sub(x.created) > monitor.SameCauseWindow {
		return f, false
	}
	return v.found, v.found.cause == monitor.ForeignHost
}

// findLoggedRelease returns the release in the previous owner's log that is closest to the outage, or the zero value.
func (ex *explainer) findLoggedRelease(x *explanation) (release vip.Turn) {
	if !x.observed.ReleasedVIP && x.downtime.To == "" { // the owner had the VIP throughout
		return release
	}
	closest := maxClockSkew
	for _, turn := range ex.lastPoll.logs[x.OldOwner].Turns {
		distance := max(0, x.began.Sub(turn.At), turn.At.Sub(x.ended))
		if turn.VIP == x.addr && !turn.Took && distance < closest {
			release, closest = turn, distance
		}
	}
	return release
}

// restartedService returns the service whose restart could have made the previous owner release the VIP, or
// "".
func restartedService(x *explanation, now *cluster.Node) string {
	for _, is := range now.Services.Value {
		wasOlder := func(was cluster.Service) bool { return was.ID == is.ID && was.Since.Before(is.Since) }
		isRecent := is.State == cluster.ServiceRunning && is.Since.Sub(x.ended).Abs() < maxClockSkew
		if (is.ID == "etcd" || is.ID == "kubelet") && isRecent && slices.ContainsFunc(x.before.Services.Value, wasOlder) {
			return is.ID
		}
	}
	return ""
}
