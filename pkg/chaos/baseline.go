package chaos

import (
	"context"
	"fmt"

	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/outage"
)

// awaitBaseline waits for the baseline period and for the probes in flight. It refuses the drill if the VIP
// had an outage or too few probes succeeded.
func (r *run) awaitBaseline(ctx context.Context) error {
	from := r.elapsed()
	if err := pause.For(ctx, r.limits.Baseline+r.limits.Timeout+r.limits.Interval); err != nil {
		return err
	}
	var good, failed int
	for _, s := range r.vipSamples(from) {
		switch {
		case s.Suspect || s.Sent >= from+r.limits.Baseline:
		case s.Result == outage.OK:
			good++
		default:
			failed++
		}
	}
	switch due := int(r.limits.Baseline / r.limits.Interval); {
	case failed > 0:
		return &RefusedError{
			Guard:  GuardBaseline,
			Reason: fmt.Sprintf("the VIP is not reliably reachable: %d of %d baseline probes failed", failed, good+failed),
			Remedy: "check the network path to the VIP and the CPU load on this host",
		}
	case good == 0 || good < due/2:
		return &RefusedError{
			Guard:  GuardBaseline,
			Reason: fmt.Sprintf("this host cannot probe every %s: only %d of %d probes succeeded on time", text.ExactDuration(r.limits.Interval), good, due),
			Remedy: "increase --interval, or check the CPU load and the network of this host",
		}
	}
	return nil
}
