package chaos

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/outage"
)

// awaitBaseline waits for the baseline period and for the probes in flight. It refuses the drill if the samples already
// show that the drill cannot be measured.
func (r *run) awaitBaseline(ctx context.Context) error {
	from := r.elapsed()
	if err := pause.For(ctx, r.limits.Baseline+r.limits.Timeout+r.limits.Interval); err != nil {
		return err
	}
	if err := r.awaitFirstResponse(ctx); err != nil {
		return err
	}
	if err := r.requireReliableVIP(from); err != nil {
		return err
	}
	r.awaitObservedEnd(ctx)
	return cmp.Or(ctx.Err(), r.requireConclusiveBaseline(), r.requireMeasurableLimit())
}

// awaitFirstResponse waits for a request to succeed or time out, which can take longer than a short baseline.
func (r *run) awaitFirstResponse(ctx context.Context) error {
	deadline := r.elapsed() + ProbeTimeout(HTTPS, r.limits.Timeout)
	for {
		_, readyz := vipProbes(r.observation.probesSince(0))
		if readyz.Name != HTTPS || slices.ContainsFunc(readyz.Samples, isGood) || r.elapsed() > deadline {
			return nil
		}
		if err := pause.For(ctx, samplePollInterval); err != nil {
			return err
		}
	}
}

// requireReliableVIP refuses the drill if the VIP had an outage, or too few probes succeeded.
func (r *run) requireReliableVIP(from time.Duration) error {
	var good, failed int
	for _, s := range r.vipSamples(r.vipProber, from) {
		switch {
		case s.Suspect || s.Sent >= from+r.limits.Baseline:
		case s.Result == outage.OK:
			good++
		default:
			failed++
		}
	}
	due := int(r.limits.Baseline / r.limits.Interval)
	if failed == 0 && good >= max(1, due/2) {
		return nil
	}

	tcp, readyz := vipProbes(r.observation.probesSince(0))
	requestTime := fastestResponse(readyz.Samples) // three round trips, so a TCP probe needs far less
	hasHighLatency := fastestResponse(tcp.Samples) > r.limits.Timeout/2 && requestTime > r.limits.Timeout
	switch {
	case hasHighLatency && requestTime != outage.Unbounded:
		const step = 100 * time.Millisecond
		return &RefusedError{
			Guard:  GuardBaseline,
			Reason: "the latency to the VIP is too high for the probe timeout of " + text.ExactDuration(r.limits.Timeout),
			Remedy: "add --probe-timeout " + text.ExactDuration(requestTime.Truncate(step)+step),
		}
	case failed > 0:
		return &RefusedError{
			Guard:  GuardBaseline,
			Reason: fmt.Sprintf("the VIP is not reliably reachable: %d of %d baseline probes failed", failed, good+failed),
			Remedy: "check the network path to the VIP and the CPU load on this host",
		}
	default:
		return &RefusedError{
			Guard:  GuardBaseline,
			Reason: fmt.Sprintf("this host cannot probe every %s: only %d of %d probes succeeded on time", text.ExactDuration(r.limits.Interval), good, due),
			Remedy: "increase --interval, or check the CPU load and the network of this host",
		}
	}
}

// requireConclusiveBaseline evaluates the baseline like a drill whose fault had no effect. Whatever makes that drill
// inconclusive would also spoil the real drill.
func (r *run) requireConclusiveBaseline() error {
	probes := r.observation.probesSince(0)
	if _, readyz := vipProbes(probes); readyz.Name == HTTPS && !slices.ContainsFunc(readyz.Samples, isGood) {
		return &RefusedError{
			Guard:  GuardBaseline,
			Reason: "cannot measure the downtime, because no request for https://" + readyz.Target + "/readyz succeeded",
			Remedy: "this host must reach a ready kube-apiserver at the VIP, without a TLS proxy. To check the VIP, run: " +
				r.out.renderer.Command("vipctl doctor"),
		}
	}
	if found := r.measureWithoutFault(probes, 0).findDoubt(); found.reason != "" {
		return &RefusedError{Guard: GuardBaseline, Reason: "the baseline is already inconclusive: " + found.reason, Remedy: found.hint}
	}
	return nil
}

// measureWithoutFault returns the outcome of a drill whose fault was at the given time, or as soon after as every prober had
// succeeded. A drill evaluates only the probers that succeeded before the fault.
func (r *run) measureWithoutFault(probes []Probe, from time.Duration) Outcome {
	out := Outcome{Target: r.target.Name, Resolution: r.out.Resolution, FaultAt: from, renderer: r.out.renderer}
	out.Probes = slices.DeleteFunc(probes, func(p Probe) bool { return !slices.ContainsFunc(p.Samples, isGood) })
	for _, p := range out.Probes {
		firstSuccess := p.Samples[slices.IndexFunc(p.Samples, isGood)]
		out.FaultAt = max(out.FaultAt, firstSuccess.Done+time.Nanosecond)
	}
	Measure(out.Probes, out.Target, outage.Config{Fault: out.FaultAt, Interval: r.limits.Interval, Timeout: r.limits.Timeout})
	return out
}

// requireMeasurableLimit refuses a limit that the probes cannot confirm, unless the drill is expected to exceed the limit.
func (r *run) requireMeasurableLimit() error {
	resolution := r.limits.Interval + min(fastestResponse(r.vipProber.Samples(0)), r.limits.Timeout)
	if limit := r.out.limit(); limit >= resolution || limit < r.out.Predicted.Lower {
		return nil
	}
	return &RefusedError{
		Guard: GuardBaseline,
		Reason: fmt.Sprintf("cannot verify the limit of %s, because an outage of %s fits between two probes",
			text.Seconds(r.out.limit()), text.Seconds(resolution)),
		Remedy: "decrease --interval, or increase --max-outage",
	}
}

// fastestResponse returns the shortest duration of a successful probe, or outage.Unbounded if no probe succeeded.
func fastestResponse(samples []outage.Sample) time.Duration {
	fastest := outage.Unbounded
	for _, s := range samples {
		if isGood(s) {
			fastest = min(fastest, s.Done-s.Sent)
		}
	}
	return fastest
}

func isGood(s outage.Sample) bool { return s.Result == outage.OK && !s.Suspect }
