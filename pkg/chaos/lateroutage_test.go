package chaos

import (
	"slices"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/outage"
)

// Events after the failover must not make its measurement inconclusive.
func TestLaterOutageDoesNotChangeResult(t *testing.T) {
	const fault, moved, interval, timeout = 5 * time.Second, 8 * time.Second, 20 * time.Millisecond, 200 * time.Millisecond
	type period struct{ from, to time.Duration }
	gap := period{moved, moved + 100*time.Millisecond} // the failover
	later := period{16 * time.Second, 17 * time.Second}
	simulateProbes := func(offset time.Duration, result outage.Result, down ...period) (samples []outage.Sample) {
		for at := offset; at < 40*time.Second; at += interval {
			s := outage.Sample{Sent: at, Done: at + time.Millisecond, Result: outage.OK}
			if slices.ContainsFunc(down, func(s period) bool { return at >= s.from && at < s.to }) {
				s.Result, s.Suspect = result, result == outage.OK
			}
			samples = append(samples, s)
		}
		return samples
	}
	for _, tt := range []struct {
		name            string
		vip             []period
		result          outage.Result // of the VIP's samples in those periods; OK stands for a suspect sample, which was sent late
		cp2, cp3        []period
		wantState       outage.State
		wantMaxUpper    time.Duration
		wantLaterOutage bool
	}{
		{
			name:            "the new owner's kube-apiserver crashes",
			vip:             []period{gap, later},
			result:          outage.Refused,
			cp2:             []period{later},
			wantState:       outage.Closed,
			wantMaxUpper:    200 * time.Millisecond,
			wantLaterOutage: true,
		},
		{
			name:            "the new owner's kube-apiserver crashes after a lossless failover",
			vip:             []period{later},
			result:          outage.Refused,
			cp2:             []period{later},
			wantState:       outage.None,
			wantMaxUpper:    100 * time.Millisecond,
			wantLaterOutage: true,
		},
		{
			name:         "this host loses its network",
			vip:          []period{gap, later},
			result:       outage.Unreachable,
			cp2:          []period{later},
			cp3:          []period{later},
			wantState:    outage.Closed,
			wantMaxUpper: 200 * time.Millisecond,
		},
		{
			name:         "this host loses its network after a lossless failover",
			vip:          []period{later},
			result:       outage.Unreachable,
			cp2:          []period{later},
			cp3:          []period{later},
			wantState:    outage.None,
			wantMaxUpper: 100 * time.Millisecond,
		},
		{
			name:         "this host stalls after a lossless failover",
			vip:          []period{later},
			result:       outage.OK,
			wantState:    outage.None,
			wantMaxUpper: 100 * time.Millisecond,
		},
	} {
		probes := []Probe{
			{Name: "tcp", Samples: simulateProbes(0, tt.result, tt.vip...)},
			{Name: "tcp cp-1", Node: "cp-1", Samples: simulateProbes(7*time.Millisecond, outage.Refused, period{moved, 30 * time.Second})},
			{Name: "tcp cp-2", Node: "cp-2", Samples: simulateProbes(9*time.Millisecond, tt.result, tt.cp2...)},
			{Name: "tcp cp-3", Node: "cp-3", Samples: simulateProbes(11*time.Millisecond, tt.result, tt.cp3...)},
		}
		Measure(probes, "cp-1", outage.Config{Fault: fault, Settle: 5 * time.Second, Interval: interval, Timeout: timeout, Moved: moved + 50*time.Millisecond})
		m := probes[0].Measurement
		if m.State != tt.wantState {
			t.Errorf("%s: state = %s; want %s", tt.name, m.State, tt.wantState)
		}
		if m.Outage.Upper > tt.wantMaxUpper {
			t.Errorf("%s: outage = %+v; want at most %v", tt.name, m.Outage, tt.wantMaxUpper)
		}
		if hasLater := len(m.Later) > 0; hasLater != tt.wantLaterOutage {
			t.Errorf("%s: later outages = %+v; want any: %t", tt.name, m.Later, tt.wantLaterOutage)
		}
	}
}
