// Package probe probes a service on schedule, and passes on the samples.
//
// It works in an open loop: each sample is sent when it is due, whatever happened to those before it. So a
// slow or dead service cannot delay the probes and thereby hide the length of its outage (coordinated
// omission). Each sample is a new connection, without retries, proxies or DNS lookups, and a late answer
// counts as a failure.
//
// It sends only to the addresses that it is given, and listens on none.
package probe

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/pkg/outage"
)

// Prober probes a service once per call.
type Prober interface {
	// Probe sends a probe, and returns its result and the node that answered ("" if unknown). It returns
	// soon after ctx is done, with outage.Timeout. Many calls run at the same time.
	//
	// The empty Result means that this machine could not send the probe at all. Such a sample does not
	// count.
	Probe(ctx context.Context) (result outage.Result, by string)
}

// Pacer is the schedule of a run. Sample k is due k * Interval after the start, whatever happens.
type Pacer struct {
	// Interval is the time between samples, more than 0.
	Interval time.Duration
	// Timeout is how long an answer may take, more than 0.
	Timeout time.Duration
}

// Run probes until ctx is done, waits for the samples in flight (no longer than the timeout), and returns.
// It passes each sample to sink when it ends, so not in the order of Sent, and from many goroutines at
// once; Recorder.Add is a suitable sink.
//
// It also watches itself: samples that were due more than an interval ago, because this machine was too
// busy, are recorded as suspect instead of being sent, and so are those that end more than an interval
// after their timeout.
func Run(ctx context.Context, clock Clock, pacer Pacer, prober Prober, sink func(outage.Sample)) {
	run(ctx, clock, pacer, prober, sink, pause.For)
}

// run is Run with its own function for pausing.
func run(ctx context.Context, clock Clock, pacer Pacer, prober Prober, sink func(outage.Sample), pause func(context.Context, time.Duration) error) {
	var inFlight sync.WaitGroup
	defer inFlight.Wait()

	for due := clock.Now(); pause(ctx, due-clock.Now()) == nil; due += pacer.Interval {
		if now := clock.Now(); now-due > pacer.Interval { // too late to be sent
			sink(outage.Sample{Sent: now, Done: now, Suspect: true})
			continue
		}
		inFlight.Go(func() {
			sink(sample(context.WithoutCancel(ctx), clock, pacer, prober, due))
		})
	}
}

// sample sends one sample, and returns it when it has ended.
func sample(ctx context.Context, clock Clock, pacer Pacer, prober Prober, due time.Duration) outage.Sample {
	s := outage.Sample{Sent: clock.Now()}
	ctx, cancel := context.WithTimeout(ctx, pacer.Timeout)
	defer cancel()
	s.Result, s.By = prober.Probe(ctx)
	s.Done = clock.Now()
	if s.Result == outage.OK && s.Done-s.Sent > pacer.Timeout {
		s.Result = outage.Late
	}
	noticedLate := s.Done-s.Sent > pacer.Timeout+pacer.Interval // so it is unknown whether the answer came in time
	s.Suspect = s.Result == "" || s.Sent-due > pacer.Interval || noticedLate
	return s
}

// Recorder collects the samples of one prober. The zero value is ready. It is
// safe for concurrent use.
type Recorder struct {
	mu      sync.Mutex
	samples []outage.Sample // sorted by Sent; protected by mu
}

// Add records a sample. Samples can come in any order, but should be nearly sorted by Sent.
func (r *Recorder) Add(s outage.Sample) {
	r.mu.Lock()
	defer r.mu.Unlock()
	// Samples come nearly sorted: only those in flight can be overtaken.
	i := len(r.samples)
	for i > 0 && r.samples[i-1].Sent > s.Sent {
		i--
	}
	r.samples = slices.Insert(r.samples, i, s)
}

// Samples returns a copy of the samples sent since then, sorted by Sent.
func (r *Recorder) Samples(since time.Duration) []outage.Sample {
	r.mu.Lock()
	defer r.mu.Unlock()
	i, _ := slices.BinarySearchFunc(r.samples, since, func(s outage.Sample, t time.Duration) int { return cmp.Compare(s.Sent, t) })
	return slices.Clone(r.samples[i:])
}

// Thin drops samples sent before then that do not affect the result of outage.Measure with the same cfg.
func (r *Recorder) Thin(until time.Duration, cfg outage.Config) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.samples = outage.Thin(r.samples, until, cfg)
}
