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
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/pkg/talos"
)

// State is the current state of a watched cluster.
type State struct {
	Context string
	VIPs    []VIP // in the order of their addresses
	// Assessment is that of the last successful poll, which began at LookedAt; nil if there was none.
	Assessment *checks.Assessment
	LookedAt   time.Time
	// ChangedAt is when something last changed that requires a poll. If that is after LookedAt, the findings can be out of
	// date.
	ChangedAt time.Time
	// Silent has the nodes that do not report their addresses now, by name, and since when.
	Silent map[string]time.Time
	// Results are the checks of doctor, Problems what it prints of them, and MayReboot the result of can-i for each node.
	Results   []checks.Result
	Problems  []checks.Problem
	MayReboot []checks.Permission
	// Row is what vipctl status prints of that poll. Status adds what has changed since.
	Row report.ClusterStatus
	// EtcdVoters and EtcdQuorum are from when the members were last listed: without a majority, no node can list them.
	EtcdVoters, EtcdQuorum int
	// Expires is when the credentials of the talosconfig do, zero if never.
	Expires time.Time
	// Error is why the last poll failed, nil if it did not.
	Error error
	// FastFailover is true if VIPs are moved away from nodes that do not serve them. Stuck is why that is impossible now,
	// nil if it is possible.
	FastFailover bool
	Stuck        error
}

// VIP is one virtual IP at this moment.
type VIP struct {
	Address string
	Owner   string // the node that has it, "" if none reports that
	// Since is when the owner got it, according to the last poll; zero if that is unknown.
	Since   time.Time
	Answers Answer
	// GoneSince is the start of a confirmed outage, or zero.
	GoneSince time.Time
	// AnswersAgain is true if the VIP is still recorded as down, but the latest probes succeeded.
	AnswersAgain bool
	// Unknowable is why this machine cannot know whether others reach it, "" if it can.
	Unknowable string
	// Lost counts the connections lost outside of outages since the monitor began.
	Lost int
}

// IsDown reports whether the VIP is down.
func (v VIP) IsDown() bool { return !v.GoneSince.IsZero() || v.Answers == No }

// Answer is whether a VIP responds to probes. The zero value means unknown.
type Answer string

// The values of Answer.
const (
	Yes      Answer = "yes"
	No       Answer = "no"
	Doubtful Answer = "doubtful" // a probe has failed a moment ago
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
	vips, silent := w.tracker.states()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.state.VIPs, w.state.Silent, w.state.ChangedAt = vips, silent, w.tracker.schedule.changedAt
	if w.fastFailover == nil {
		return
	}
	was, is := w.state.Stuck, w.fastFailover.Err()
	if expired, ok := errors.AsType[*talos.CertificateError](w.state.Error); ok && is == nil { // no node can be queried about an unreachable owner
		is = expired
	}
	switch {
	case was == nil && is != nil:
		w.Warn("warning: fast failover is unavailable for cluster %s: %v", w.Context, is)
	case was != nil && is == nil:
		w.Warn("Fast failover is available again for cluster %s", w.Context)
	}
	w.state.FastFailover, w.state.Stuck = true, is
}

// states returns the state of each VIP, sorted by address, and the time at which each unreachable node disconnected.
func (t *tracker) states() (vips []VIP, silent map[string]time.Time) {
	vips, silent = make([]VIP, 0, len(t.view.vips)), map[string]time.Time{}
	for name, n := range t.view.nodes {
		if n.last.Gap != nil && !n.lostAt.IsZero() {
			silent[name] = n.lostAt
		}
	}
	for addr, v := range t.view.vips {
		one := VIP{Address: addr.String(), Owner: v.owner, Unknowable: v.untestable, Lost: v.lost}
		if n := t.view.nodes[v.owner]; n != nil && n.last.Gap != nil { // the owner is unreachable
			one.Owner = ""
		}
		one.Since = t.view.ownerSince(v)
		switch isDown := v.suspect != nil && v.suspect.down; {
		case isDown:
			one.Answers = No
		case !v.isProbed, len(v.samples) == 0: // it is not known
		case v.suspect != nil:
			one.Answers = Doubtful
		default:
			one.Answers = Yes
		}
		one.AnswersAgain = v.suspect != nil && v.suspect.isResponding
		if v.suspect != nil && v.suspect.isConfirmed {
			one.GoneSince = t.clock.timeOf(v.suspect.downSince)
		}
		vips = append(vips, one)
	}
	slices.SortFunc(vips, func(a, b VIP) int { return strings.Compare(a.Address, b.Address) })
	return vips, silent
}

// IsOutOfDate reports whether something has changed since the last poll, so that its findings can be wrong.
func (s State) IsOutOfDate() bool { return s.ChangedAt.After(s.LookedAt) }

// LookingAgain describes what has changed since the last poll, as far as it is known.
func (s State) LookingAgain() string {
	if len(s.Silent) == 0 {
		return "cluster state changed, rechecking"
	}
	names := slices.Sorted(maps.Keys(s.Silent))
	return text.List(names) + text.Verb(names, " is", " are") + " unreachable, rechecking"
}

// Status is the cluster in one row.
func (s State) Status() report.ClusterStatus {
	row := report.UnseenCluster(s.Context, cmp.Or(s.Error, errors.New("not checked yet")))
	if s.Assessment != nil && s.Error == nil {
		row = s.Row
		if s.IsOutOfDate() {
			row.Verdict, row.Problems, row.ProblemIDs = checks.Warn, []string{s.LookingAgain()}, nil
			row.Responding = min(row.Responding, row.Nodes-len(s.Silent))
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

func (w *Watch) storePoll(l pollResult) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.state.Error = l.err
	if l.err != nil {
		return
	}
	if w.Warn != nil && w.state.Assessment == nil && len(l.VIPs) == 0 {
		w.Warn("warning: no VIP found yet in cluster %s (use --vip ADDRESS to specify one)", w.Context)
	}
	if etcd := l.Etcd(); etcd.Voters > 0 {
		w.state.EtcdVoters, w.state.EtcdQuorum = etcd.Voters, etcd.Quorum
	}
	w.state.Expires = l.Expires
	w.state.Assessment, w.state.LookedAt, w.state.Results, w.state.MayReboot = l.Assessment, l.began, l.Results, l.MayReboot
	w.state.Problems = l.Problems(l.Results)
	w.state.Row = report.NewClusterStatus(w.Context, l.Assessment, w.state.Problems)
}
