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
	type spell struct{ from, to time.Duration }
	gap := spell{moved, moved + 100*time.Millisecond} // the failover
	later := spell{16 * time.Second, 17 * time.Second}
	ask := func(offset time.Duration, as outage.Result, down ...spell) (samples []outage.Sample) {
		for at := offset; at < 40*time.Second; at += interval {
			s := outage.Sample{Sent: at, Done: at + time.Millisecond, Result: outage.OK}
			if slices.ContainsFunc(down, func(s spell) bool { return at >= s.from && at < s.to }) {
				s.Result, s.Suspect = as, as == outage.OK
			}
			samples = append(samples, s)
		}
		return samples
	}
	for _, tt := range []struct {
		name        string
		vip         []spell
		as          outage.Result // of the VIP's samples in its spells; OK is one that was sent late, and counts for nothing
		cp2, cp3    []spell
		want        outage.State
		most        time.Duration
		laterOutage bool
	}{
		{"the new owner's kube-apiserver dies", []spell{gap, later}, outage.Refused, []spell{later}, nil, outage.Closed, 200 * time.Millisecond, true},
		{"it dies, and the move cost no probe", []spell{later}, outage.Refused, []spell{later}, nil, outage.None, 100 * time.Millisecond, true},
		{"this host loses its network", []spell{gap, later}, outage.Refused, []spell{later}, []spell{later}, outage.Closed, 200 * time.Millisecond, false},
		{"it loses its network, and the move cost no probe", []spell{later}, outage.Refused, []spell{later}, []spell{later}, outage.None, 100 * time.Millisecond, false},
		{"this host stands still, and the move cost no probe", []spell{later}, outage.OK, nil, nil, outage.None, 100 * time.Millisecond, false},
	} {
		probes := []Probe{
			{Name: "tcp", Samples: ask(0, tt.as, tt.vip...)},
			{Name: "tcp cp-1", Node: "cp-1", Samples: ask(7*time.Millisecond, outage.Refused, spell{moved, 30 * time.Second})},
			{Name: "tcp cp-2", Node: "cp-2", Samples: ask(9*time.Millisecond, outage.Refused, tt.cp2...)},
			{Name: "tcp cp-3", Node: "cp-3", Samples: ask(11*time.Millisecond, outage.Refused, tt.cp3...)},
		}
		Measure(probes, "cp-1", outage.Config{Fault: fault, Settle: 5 * time.Second, Interval: interval, Timeout: timeout, Moved: moved + 50*time.Millisecond})
		m := probes[0].Measurement
		if m.State != tt.want || m.Outage.Upper > tt.most || len(m.Later) > 0 != tt.laterOutage {
			t.Errorf("%s: %s, %+v, later %+v; want %s, at most %v, and a later outage: %t", tt.name, m.State, m.Outage, m.Later, tt.want, tt.most, tt.laterOutage)
		}
	}
}
