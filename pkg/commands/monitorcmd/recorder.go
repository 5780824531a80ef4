package monitorcmd

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/internal/monitor/journal"
	"github.com/vipctl/vipctl/internal/monitor/notify"
	"github.com/vipctl/vipctl/internal/monitor/watch"
	"github.com/vipctl/vipctl/internal/monitor/web"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/report"
)

// watchClusters watches the clusters until ctx is canceled or stdout is closed by its reader. If listener is not
// nil, watchClusters also serves the status page and metrics.
func watchClusters(ctx context.Context, clusters []watch.Cluster, rec *recorder, listener net.Listener, opts *monitorOptions) error {
	if len(clusters) < 10 && os.Getenv("GOGC") == "" { // with so little garbage, more frequent collection is cheap and saves 10% of memory
		debug.SetGCPercent(20)
	}
	reading, stop := factory.CancelOnClosedOutput(ctx, rec.streams)
	defer stop()
	watching, end := context.WithCancelCause(reading)
	defer end(nil)
	var (
		running sync.WaitGroup
		watches []*watch.Watch
	)
	site := web.New(func() []watch.State { return watch.States(watches) }, rec.summarize)
	for _, c := range clusters {
		c.Unfinished, c.Revoked, c.Warn = rec.ongoing[c.Context], rec.recentRevocations(c.Context), rec.streams.Errorf
		c.Store, c.Publish = rec.store, func(e monitor.Event) {
			site.RecordEvent(e)
			rec.publish(e)
		}
		watches = append(watches, watch.New(c))
	}
	if rec.notifier != nil {
		rec.notifier.IsRecovering = func(e monitor.Event) bool {
			isRecovering := func(v watch.VIP) bool { return v.Address == e.VIP && v.IsRecovering }
			return slices.ContainsFunc(watch.States(watches), func(s watch.State) bool {
				return s.Context == e.Context && slices.ContainsFunc(s.VIPs, isRecovering)
			})
		}
	}
	for _, w := range watches {
		running.Go(func() { w.Run(watching) })
		if opts.FastFailover {
			running.Go(func() { reportFailoverReady(watching, w.State, rec.streams.Errorf) })
		}
	}
	if listener != nil {
		scheme := "http"
		if opts.WebConfig != "" {
			scheme = "https"
		}
		rec.streams.Errorf("Serving on %s://%s", scheme, listener.Addr())
		running.Go(func() {
			if err := site.Serve(watching, listener, opts.WebConfig); err != nil {
				end(err)
			}
		})
	}
	if h := opts.Notify.heartbeat; h != nil {
		running.Go(func() {
			isUnavailable := func(s watch.State) bool { return s.Assessment == nil || s.Error != nil }
			h.Run(watching, func() bool { return !slices.ContainsFunc(watch.States(watches), isUnavailable) }, rec.streams.Errorf)
		})
	}
	rec.runMaintenance(watching)
	running.Wait()
	switch err := context.Cause(watching); {
	case ctx.Err() != nil:
		return cli.Exit(cli.ExitInterrupted) // the normal way to stop the monitor
	case errors.Is(err, context.Canceled): // the reader closed stdout
		return nil
	default:
		return err
	}
}

// reportFailoverReady prints a line once fast failover can move the VIP of a cluster, unless ctx is canceled first.
func reportFailoverReady(ctx context.Context, state func() watch.State, printf func(format string, args ...any)) {
	for pause.For(ctx, readinessInterval) == nil {
		if s := state(); s.FailoverSynced && s.FailoverError == nil {
			printf("Fast failover is ready for cluster %s. The VIP will be moved if its owner fails.", s.Context)
			return
		}
	}
}

// recorder stores events in the journal and publishes them to stdout, the --exec command and the notification
// services.
type recorder struct {
	streams     *cli.Streams
	showContext bool // whether each printed event includes the cluster name
	dir         string
	// retention is how long events are kept.
	retention time.Duration
	// subscribers receive each published event. They are stdout and the --exec command.
	subscribers []*subscriber
	notifier    *notify.Notifier // nil if there are no services
	// ongoing holds the outages that were in progress when the previous monitor stopped, by context.
	ongoing map[string][]monitor.Event

	mu      sync.Mutex // guards the fields below
	journal *journal.Journal[monitor.Event]
	failed  bool // the last write failed
	digest  monitor.Digest
	ranAt   time.Time // when the monitor was last known to be running
}

// openRecorder opens the journal and closes the events that the previous monitor left open.
func openRecorder(f *factory.Factory, opts *monitorOptions, format string, keep time.Duration) (*recorder, error) {
	dir := opts.stateDir()
	contents, err := readJournal(f, dir, time.Time{})
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	opened, err := journal.Open[monitor.Event](dir, journalHeader)
	if errors.Is(err, journal.ErrInUse) {
		return nil, usererr.WithHint(&usererr.UsageError{Err: err},
			"another monitor is using this state directory. Use --state to choose a different directory")
	}
	if err != nil {
		return nil, err
	}
	r := &recorder{
		streams: f.Streams, showContext: f.Flags.HasMultipleContexts() || opts.ClusterName != "", retention: keep,
		ongoing: map[string][]monitor.Event{}, journal: opened, dir: dir, digest: contents.Digest, ranAt: time.Now(),
	}
	r.subscribers = append(r.subscribers, newSubscriber("stdout", f.Streams, func(e report.MonitorEvent) {
		_ = f.WriteStreamDocument(format, e) // a full disk is not a reason to stop watching
	}))
	if opts.Exec != "" {
		r.subscribers = append(r.subscribers, newHook(opts.Exec, f.Streams))
	}
	if len(opts.Notify.services) > 0 {
		r.notifier = notify.New(notify.Options{
			Services: opts.Notify.services,
			File:     filepath.Join(dir, "messages.json"),
			After:    opts.Notify.After,
			Contexts: f.Flags.HasMultipleContexts(),
			Warn:     f.Streams.Errorf,
		})
		f.Streams.Errorf("%s", opts.Notify.describe())
	}
	ongoing, closing := monitor.EventsLeftOpen(contents.Events, contents.Mark, time.Now().Round(time.Millisecond))
	isWatched := func(e monitor.Event) bool { return opts.clusters == nil || slices.Contains(opts.clusters, e.Context) }
	for _, e := range ongoing {
		if isWatched(e) {
			r.ongoing[e.Context] = append(r.ongoing[e.Context], e)
		} else { // the cluster is no longer monitored, so the provisional event is final
			e.At = time.Now().Round(time.Millisecond)
			closing = append(closing, e)
		}
	}
	for _, e := range closing {
		r.store(e)
		if e.VIP != "" && isWatched(e) {
			r.publish(e)
		}
	}
	r.prune(time.Now().Round(0))
	r.recordLiveness()
	return r, nil
}

// store writes an event to the journal. A failed write is retried later. An unexplained outage is also passed
// to the notifier, which cancels the delayed "down" message but sends nothing yet.
func (r *recorder) store(e monitor.Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.recordGapIfSuspended()
	r.storeLocked(e)
	if r.notifier != nil && e.IsUnexplained() { // the event is published once its cause is known
		r.notifier.Notify(e)
	}
}

// storeLocked appends an event to the journal. The caller must hold mu.
func (r *recorder) storeLocked(e monitor.Event) {
	r.digest.Add(e, time.Now())
	err := r.journal.Add(e)
	if err != nil {
		_ = r.writeMark() // err is reported
	}
	r.reportWriteResult(err)
}

// recentRevocations returns the outages of the last 10 minutes that fast failover ended because the owner was
// unreachable. Such an owner may reconnect at any time.
func (r *recorder) recentRevocations(context string) (recent []monitor.Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	last := map[string]monitor.Event{} // by ID: only a later event has the cause
	for _, e := range r.digest.Events {
		if e.Context == context && e.RevokedAfterSeconds != nil && time.Since(*e.StartedAt).Abs() < 10*time.Minute {
			last[e.ID] = e
		}
	}
	for _, e := range last {
		if e.Cause != monitor.NotServing && e.Cause != monitor.Revoked {
			recent = append(recent, e)
		}
	}
	return recent
}

func (r *recorder) summarize(now time.Time) ([]monitor.Summary, time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.digest.Summarize(now)
}

// reportWriteResult prints a warning when journal writes start to fail, and a notice when they succeed again.
func (r *recorder) reportWriteResult(err error) {
	switch {
	case err != nil && !r.failed:
		r.streams.Errorf("warning: failed to save monitor records (will retry): %v", err)
	case err == nil && r.failed:
		r.streams.Errorf("Monitor records are being saved again")
	}
	r.failed = err != nil
}

func (r *recorder) publish(e monitor.Event) {
	doc := report.NewMonitorEvent(e, r.showContext)
	for _, l := range r.subscribers {
		l.send(doc)
	}
	if r.notifier != nil {
		r.notifier.Notify(e)
	}
}

func (r *recorder) recordLiveness() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.recordGapIfSuspended()
	r.reportWriteResult(cmp.Or(r.journal.Flush(), r.writeMark()))
}

// writeMark records until when the journal is complete: now, or else the start of the first event that could not be
// written. Later time must not count as up. The caller must hold mu.
func (r *recorder) writeMark() error {
	complete := time.Now()
	for _, e := range r.journal.Queued() {
		if start := *cmp.Or(e.StartedAt, &e.At); start.Before(complete) {
			complete = start
		}
	}
	return r.journal.Mark(complete)
}

// prune deletes the events that are older than the retention period. Only monitored time counts, so a clock
// that jumps ahead does not cause deletions. Watching events are always kept.
func (r *recorder) prune(now time.Time) {
	var err error
	r.mu.Lock()
	queued := r.journal.Queued() // on a full volume, the latest gap may not be in the file
	r.mu.Unlock()
	expired := monitor.CountExpired(func(yield func(monitor.Event) bool) {
		if err == nil {
			_, err = journal.Read(r.dir, journalHeader, yield)
		}
	}, queued, now, r.retention)
	if err == nil && expired > 0 {
		r.mu.Lock()
		defer r.mu.Unlock()
		err = r.journal.Prune(expired, func(e monitor.Event) bool { return e.Type == monitor.Watching })
	}
	if err != nil {
		r.streams.Errorf("warning: failed to delete old monitor records (will retry in a day): %v", err)
	}
}

// runMaintenance periodically writes the liveness mark and prunes the journal once a day, until ctx is
// canceled.
func (r *recorder) runMaintenance(ctx context.Context) {
	for pruned := time.Now(); pause.For(ctx, markInterval) == nil; {
		r.recordLiveness()
		if now := time.Now(); now.Sub(pruned) > pruneInterval {
			r.prune(now.Round(0))
			pruned = now
		}
	}
	r.recordLiveness()
}

// recordGapIfSuspended records a gap if the monitor has been suspended since the last call. The gap must precede all
// events that the monitor records after the machine wakes up. The caller must hold mu.
func (r *recorder) recordGapIfSuspended() {
	last, now := r.ranAt, time.Now()
	r.ranAt = now
	r.recordClockJump(last.Round(0), now.Round(0), now.Sub(last))
}

// recordClockJump records a gap if the wall clock jumped between last and now. elapsed is the monotonic time
// between them, which excludes sleep. The caller must hold mu.
//
// A jump forward, or a late call, means that the monitor missed the period. A jump back is recorded as a
// zero-length gap that marks where the new time begins.
func (r *recorder) recordClockJump(last, now time.Time, elapsed time.Duration) {
	e := monitor.Event{
		Type:      monitor.Gap,
		At:        now,
		StartedAt: &last,
		Seconds:   new(now.Sub(last).Seconds()),
		Reason:    "this host was suspended or stalled, or its clock changed",
	}
	switch {
	case now.Sub(last) > 2*markInterval:
		r.storeLocked(e)
		r.publish(e)
	case now.Sub(last) < elapsed-2*markInterval:
		e.StartedAt, e.Seconds, e.Reason = &now, new(0.0), "this host's clock was set back"
		r.storeLocked(e)
	}
}

func (r *recorder) close() error {
	if r.notifier != nil {
		r.notifier.Close()
	}
	for _, l := range r.subscribers {
		l.close()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.journal.Close()
}
