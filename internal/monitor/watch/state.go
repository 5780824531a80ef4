package watch

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/collect"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/pkg/talos"
)

// State is the current state of a watched cluster.
type State struct {
	Context string
	VIPs    []VIP // sorted by address
	// Assessment is the result of the last successful poll, which began at PolledAt. It is nil before the
	// first successful poll.
	Assessment *checks.Assessment
	PolledAt   time.Time
	// ChangedAt is the time of the last change that requires a poll. If it is after PolledAt, the findings
	// may be out of date.
	ChangedAt time.Time
	// Unreachable maps the name of each node whose address watch is disconnected to the time of the
	// disconnection.
	Unreachable map[string]time.Time
	// Results and Problems are the check results and the problems that doctor would report. MayReboot is the
	// result of "can-i reboot" for each node.
	Results   []checks.Result
	Problems  []checks.Problem
	MayReboot []checks.Permission
	// IsDrillRunning is true if a drill or roll was running during the last successful poll.
	IsDrillRunning bool
	// Row is the "vipctl status" row for the last successful poll. Status adds the changes since then.
	Row report.ClusterStatus
	// EtcdVoters and EtcdQuorum are kept from the last successful member listing, because no node can list
	// the members without quorum.
	EtcdVoters, EtcdQuorum int
	// Expires is when the talosconfig credentials expire, or zero if they do not.
	Expires time.Time
	// Error is the error of the last poll, or nil if the poll succeeded.
	Error error
	// FastFailover is true if fast failover is enabled. FailoverError is why fast failover is currently
	// unavailable, or nil.
	FastFailover  bool
	FailoverError error
	// FailoverSynced is true once fast failover has read the election of each VIP.
	FailoverSynced bool
}

// VIP is the current state of a virtual IP.
type VIP struct {
	Address string
	Owner   string // the node that reports owning the VIP, or ""
	// Since is when the owner acquired the VIP according to the last poll, or zero if that is unknown.
	Since        time.Time
	Reachability Reachability
	// DownSince is the start of a confirmed outage, or zero.
	DownSince time.Time
	// IsRecovering is true if the VIP is still recorded as down, but the latest probes succeeded.
	IsRecovering bool
	// Untestable is why this machine cannot test whether other hosts reach the VIP, or "" if it can.
	Untestable string
	// Lost counts the failed connections outside of outages since the monitor started.
	Lost int
}

// IsDown reports whether the VIP is down.
func (v VIP) IsDown() bool { return !v.DownSince.IsZero() || v.Reachability == Down }

// Reachability describes whether a VIP responds to probes. The zero value means unknown.
type Reachability string

// These are the possible values of [Reachability].
const (
	Up        Reachability = "yes"
	Down      Reachability = "no"
	Suspected Reachability = "doubtful" // a recent probe has failed
)

// State returns the current state. It is safe for concurrent use.
func (w *Watch) State() State {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.state
}

// States returns the current state of each watch.
func States(watches []*Watch) (states []State) {
	for _, w := range watches {
		states = append(states, w.State())
	}
	return states
}

func (w *Watch) updateState() {
	vips, unreachable := w.tracker.vipStatesAndUnreachableNodes()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.state.VIPs, w.state.Unreachable, w.state.ChangedAt = vips, unreachable, w.tracker.changedAt
	if w.fastFailover == nil {
		return
	}
	was, is := w.state.FailoverError, w.fastFailover.Err()
	if expired, ok := errors.AsType[*talos.CertificateError](w.state.Error); ok && is == nil { // no node can be queried about an unreachable owner
		is = expired
	}
	switch {
	case was == nil && is != nil:
		w.Warn("warning: fast failover is unavailable for cluster %s: %v", w.Context, is)
	case was != nil && is == nil:
		w.Warn("Fast failover is available again for cluster %s", w.Context)
	}
	w.state.FastFailover, w.state.FailoverError = true, is
	w.state.FailoverSynced = w.fastFailover.HasSynced()
}

// vipStatesAndUnreachableNodes returns the state of each VIP, sorted by address, and the time at which
// each unreachable node disconnected.
func (t *tracker) vipStatesAndUnreachableNodes() (vips []VIP, unreachable map[string]time.Time) {
	vips, unreachable = make([]VIP, 0, len(t.vips)), map[string]time.Time{}
	for name, n := range t.nodes {
		if state := n.latestState(); !state.isReachable && !state.since.IsZero() {
			unreachable[name] = state.since
		}
	}
	for addr, v := range t.vips {
		one := VIP{Address: addr.String(), Owner: v.owner, Untestable: v.untestable, Lost: v.lost}
		if t.isNodeUnreachable(v.owner) {
			one.Owner = ""
		}
		one.Since = t.ownerSince(v)
		switch {
		case v.suspect != nil && v.suspect.down:
			one.Reachability = Down
		case !v.isProbed, len(v.samples) == 0: // reachability is unknown
		case v.suspect != nil:
			one.Reachability = Suspected
		default:
			one.Reachability = Up
		}
		one.IsRecovering = v.suspect != nil && v.suspect.isResponding
		if v.suspect != nil && v.suspect.isConfirmed {
			one.DownSince = t.toWallTime(v.suspect.downSince)
		}
		vips = append(vips, one)
	}
	slices.SortFunc(vips, func(a, b VIP) int { return strings.Compare(a.Address, b.Address) })
	return vips, unreachable
}

// IsOutOfDate reports whether the cluster has changed since the last poll, so that the findings may be wrong.
func (s State) IsOutOfDate() bool { return s.ChangedAt.After(s.PolledAt) }

// RecheckMessage returns a message that describes the known changes since the last poll.
func (s State) RecheckMessage() string {
	if len(s.Unreachable) == 0 {
		return "cluster state changed, rechecking"
	}
	names := slices.Sorted(maps.Keys(s.Unreachable))
	return text.List(names) + text.SingularOrPlural(names, " is", " are") + " unreachable, rechecking"
}

// Status returns the cluster's row for "vipctl status".
func (s State) Status() report.ClusterStatus {
	row := report.UnseenCluster(s.Context, cmp.Or(s.Error, errors.New("not checked yet")))
	if s.Assessment != nil && s.Error == nil {
		row = s.Row
		if s.IsOutOfDate() {
			row.Verdict, row.Problems, row.ProblemIDs = checks.Warn, []string{s.RecheckMessage()}, nil
			row.Responding = min(row.Responding, row.Nodes-len(s.Unreachable))
		}
	}
	row.VIPs = []report.VIPStatus{}
	for _, v := range s.VIPs {
		row.VIPs = append(row.VIPs, report.VIPStatus{VIP: v.Address, Owner: v.Owner, IsDown: v.IsDown()})
		if v.IsDown() && row.Verdict != checks.Unknown {
			row.Verdict = checks.Fail
		}
	}
	return row
}

// Overview returns the status of all clusters in the order of "vipctl status", least healthy first.
func Overview(states []State) *report.StatusReport {
	var rows []report.ClusterStatus
	for _, s := range states {
		rows = append(rows, s.Status())
	}
	return report.NewStatus(rows)
}

func (w *Watch) storePoll(l pollResult) {
	w.mu.Lock()
	defer w.mu.Unlock()
	isFirstPoll := w.state.Error == nil && w.state.Assessment == nil
	w.state.Error = l.err
	if l.err != nil {
		noNode, isUnreachable := errors.AsType[*collect.NoNodeAvailableError](l.err)
		if isUnreachable && isFirstPoll && w.Warn != nil { // the endpoints may be wrong
			w.Warn("hint: cluster %s is unreachable: %s", w.Context, noNode.Hint())
		}
		return
	}
	if w.Warn != nil && w.state.Assessment == nil && len(l.VIPs) == 0 {
		w.Warn("warning: no VIP found yet in cluster %s (use --vip ADDRESS to specify one)", w.Context)
	}
	if etcd := l.Etcd(); etcd.Voters > 0 {
		w.state.EtcdVoters, w.state.EtcdQuorum = etcd.Voters, etcd.Quorum
	}
	w.state.Expires = l.Expires
	w.state.Assessment, w.state.PolledAt, w.state.Results, w.state.MayReboot = l.Assessment, l.began, l.Results, l.MayReboot
	w.state.IsDrillRunning = l.IsDrillRunning
	w.state.Problems = l.Problems(l.Results)
	w.state.Row = report.NewClusterStatus(w.Context, l.Assessment, w.state.Problems)
}
