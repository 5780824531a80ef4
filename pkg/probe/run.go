// Package probe probes a service at a fixed rate and reports each result as a sample.
//
// Probing is open-loop: each probe is sent when it is due, regardless of earlier probes. A slow or
// unreachable service therefore cannot delay the probes and hide the length of its outage (coordinated
// omission). Except with Reused, each probe opens a new connection, without retries or DNS lookups.
// A late response counts as a failure.
//
// The package connects only to the addresses and proxies that it is given, and does not listen on any port.
package probe

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/internal/util/stall"
	"github.com/vipctl/vipctl/pkg/outage"
)

// Prober probes a service once per call.
type Prober interface {
	// Probe sends one probe and returns the result and the node that responded, or "" if the node is unknown.
	// If ctx is done, Probe must promptly return outage.Timeout. Probe is called concurrently.
	//
	// An empty Result means that this host could not send the probe. Such a sample is ignored.
	Probe(ctx context.Context) (result outage.Result, by string)
}

// Pacer is the schedule of a run. Sample k is due k * Interval after the start, regardless of earlier
// samples.
type Pacer struct {
	// Interval is the time between samples. It must be positive.
	Interval time.Duration
	// Timeout is the timeout of each probe. It must be positive.
	Timeout time.Duration
}

// Run probes until ctx is done, and then waits up to the timeout for the probes in flight. It passes each
// sample to sink on completion, so sink is called concurrently and out of order. Recorder.Add is a suitable
// sink.
//
// Run also detects when this host is overloaded. A probe that is overdue by more than one interval is not sent. Its
// sample is suspect and has no result, and lasts from when the probe was due until the stall ended. A stall does not
// count toward the timeout of a probe in flight.
func Run(ctx context.Context, clock Clock, pacer Pacer, prober Prober, sink func(outage.Sample)) {
	run(ctx, clock, pacer, prober, sink, pause.For)
}

// maxBacklog limits the suspect samples that represent a stall, because a host can be suspended for days.
const maxBacklog = time.Minute

// run implements Run with a replaceable pause function.
func run(ctx context.Context, clock Clock, pacer Pacer, prober Prober, sink func(outage.Sample), pause func(context.Context, time.Duration) error) {
	var inFlight sync.WaitGroup
	defer inFlight.Wait()

	for due := clock.Now(); pause(ctx, due-clock.Now()) == nil; due += pacer.Interval {
		if now := clock.Now(); now-due > pacer.Interval { // too late to be sent
			sink(outage.Sample{Sent: due, Done: now, Suspect: true})
			due = max(due, now-maxBacklog)
			continue
		}
		inFlight.Go(func() {
			sink(probeOnce(context.WithoutCancel(ctx), clock, pacer, prober))
		})
	}
}

// maxStall is the longest stall that a probe in flight survives. After a longer one, this host was probably suspended, and
// its network may not be up yet.
const maxStall = 5 * time.Second

// probeOnce sends one probe and returns its sample when the probe completes. A success is evidence however late this host
// sent or noticed it, because the service was up at some instant between Sent and Done.
func probeOnce(ctx context.Context, clock Clock, pacer Pacer, prober Prober) outage.Sample {
	s := outage.Sample{Sent: clock.Now()}
	ctx, cancel := stall.WithTimeout(ctx, pacer.Timeout)
	defer cancel()
	s.Result, s.By = prober.Probe(ctx)
	s.Done = clock.Now()
	if s.Result == outage.OK && ctx.Err() != nil {
		s.Result = outage.Late
	}
	s.Suspect = s.Result == "" || s.Done-s.Sent > pacer.Timeout+maxStall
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
	// Samples arrive nearly sorted, because only probes in flight can be reordered.
	i := len(r.samples)
	for i > 0 && r.samples[i-1].Sent > s.Sent {
		i--
	}
	r.samples = slices.Insert(r.samples, i, s)
}

// Samples returns a copy of the samples sent at or after since, sorted by Sent.
func (r *Recorder) Samples(since time.Duration) []outage.Sample {
	r.mu.Lock()
	defer r.mu.Unlock()
	i, _ := slices.BinarySearchFunc(r.samples, since, func(s outage.Sample, t time.Duration) int { return cmp.Compare(s.Sent, t) })
	return slices.Clone(r.samples[i:])
}

// Thin drops the samples sent before until that do not affect the result of outage.Measure with the same cfg.
func (r *Recorder) Thin(until time.Duration, cfg outage.Config) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.samples = outage.Thin(r.samples, until, cfg)
}
