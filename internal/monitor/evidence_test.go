package monitor

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/vipctl/vipctl/pkg/outage"
)

const ms = time.Millisecond

// parseSamples returns one sample per character, at equal intervals. For TCP probes, + is a success, - is
// lost, r is refused, ? is suspect, and a space is no probe. For requests, A is a success, X is a response
// from a foreign host, and s is an accepted connection without a response.
func parseSamples(from, every time.Duration, pattern string) (samples []outage.Sample) {
	for i, symbol := range pattern {
		s := outage.Sample{Sent: from + time.Duration(i)*every}
		switch symbol {
		case ' ':
			continue
		case '+':
			s.Result, s.Done = outage.OK, s.Sent+ms
		case 'A', 'X':
			s.Result, s.Done, s.By = outage.OK, s.Sent+ms, string(symbol)
		case 's':
			s.Result, s.Done = outage.Silent, s.Sent+RequestTimeout
		case 'r':
			s.Result, s.Done = outage.Refused, s.Sent+ms
		case 'o': // overdue until the end of the run of such symbols
			stalled := len(pattern[i:]) - len(strings.TrimLeft(pattern[i:], "o"))
			s.Done, s.Suspect = s.Sent+time.Duration(stalled)*every, true
		case '-', '?':
			s.Result, s.Done, s.Suspect = outage.Timeout, s.Sent+Timeout, symbol == '?'
		}
		samples = append(samples, s)
	}
	return samples
}

func repeat(s string, n int) string { return strings.Repeat(s, n) }

// Probes that failed while no node was reachable must not become an outage after the connectivity data is
// discarded.
func TestFailuresWhileDisconnectedStayExcluded(t *testing.T) {
	disconnected := Evidence{Samples: parseSamples(0, Interval, "++++------"), Disconnected: []Span{{4 * time.Second, 9 * time.Second}}}
	reconnected := parseSamples(10*time.Second, FastInterval, repeat("+", 200))
	if got := (Evidence{Samples: append(disconnected.LastSamples(10), reconnected...)}).Outages(); len(got) > 0 {
		t.Errorf("Outages() = %+v; want none", got)
	}
	failed := Evidence{Samples: parseSamples(0, Interval, "++++--------")}.LastSamples(10)
	if since, down := (Evidence{Samples: failed}).OngoingOutage(); !down || since.Start > 4*time.Second {
		t.Errorf("OngoingOutage() = %v, %t; want an outage since the first failed probe", since, down)
	}
}

// newRequestEvidence returns evidence with one request per second. The ten TCP probes between two requests
// all succeed.
func newRequestEvidence(pattern string) Evidence {
	return Evidence{Samples: append(parseSamples(0, Interval, pattern), parseSamples(50*ms, 100*ms, repeat("+", 10*len(pattern)))...)}
}

func TestCountLostProbes(t *testing.T) {
	for _, tt := range []struct {
		name                string
		evidence            Evidence
		wantLost, wantTotal int
	}{
		{
			name:      "probes are counted from 3s",
			evidence:  Evidence{Samples: parseSamples(0, Interval, "++-+--+?+-+")},
			wantLost:  3,
			wantTotal: 7,
		},
		{
			name: "probes lost in an outage are excluded",
			evidence: Evidence{
				Samples: parseSamples(0, FastInterval, repeat("+", 200)+repeat("-", 100)+repeat("+", 200)),
			},
			wantLost:  0,
			wantTotal: 350,
		},
		{
			name: "probes lost while disconnected are excluded",
			evidence: Evidence{
				Samples:      parseSamples(0, Interval, "++-+--+++"),
				Disconnected: []Span{{2 * time.Second, 3 * time.Second}},
			},
			wantLost:  0,
			wantTotal: 4,
		},
	} {
		lost, total := tt.evidence.CountLostProbes(3 * time.Second)
		if lost != tt.wantLost || total != tt.wantTotal {
			t.Errorf("%s: CountLostProbes() = %d of %d; want %d of %d", tt.name, lost, total, tt.wantLost, tt.wantTotal)
		}
	}
}

// An outage of an hour needs no more memory than a short one, and compaction does not change its duration.
func TestCompactPreservesOutageBounds(t *testing.T) {
	for name, e := range map[string]Evidence{
		"requests time out": newRequestEvidence("AAA" + repeat("s", 3600) + "AAAA"),
		"probes are lost":   {Samples: parseSamples(0, Interval, "+++"+repeat("-", 3600)+"++++")},
	} {
		compacted := Evidence{Samples: e.Compact()}
		if len(compacted.Samples) > 200 {
			t.Errorf("%s: %d compacted samples; want at most 200", name, len(compacted.Samples))
		}
		want, got := e.Outages(), compacted.Outages()
		if len(got) != 1 || got[0].Value != want[0].Value || got[0].Upper != want[0].Upper {
			t.Errorf("%s: compacted samples yield %+v; want %+v", name, got, want)
		}
	}
}

func TestOutages(t *testing.T) {
	idle := parseSamples(0, Interval, "+++++") // until 4s
	after := func(fast string) []outage.Sample {
		return append(idle[:5:5], parseSamples(5*time.Second, FastInterval, fast+repeat("+", 200))...)
	}
	released := func(node string, at time.Duration) OwnershipChange { return OwnershipChange{Node: node, At: at} }
	acquired := func(node string, at time.Duration) OwnershipChange {
		return OwnershipChange{Node: node, Acquired: true, At: at}
	}
	// measured holds the fields of a Downtime that the test compares.
	type measured struct {
		Value, Lower, Upper     time.Duration
		From, To                string
		Refused, RequestsFailed bool
	}
	tests := []struct {
		name     string
		evidence Evidence
		want     []measured
	}{
		{name: "no failures", evidence: Evidence{Samples: after("")}},
		{name: "one probe is lost", evidence: Evidence{Samples: after("-")}},
		{name: "four consecutive probes are lost", evidence: Evidence{Samples: after("----")}},
		{
			name:     "network path is down for 0.2s between two node probes",
			evidence: Evidence{Samples: after(repeat("-", 10))},
		},
		{
			name:     "four probes sent a second apart are lost",
			evidence: Evidence{Samples: parseSamples(0, Interval, "++++----++++++")},
		},
		{name: "every other probe is lost", evidence: Evidence{Samples: after(repeat("-+", 20))}},
		{
			name:     "half of the probes are lost, including eight in a row at 200ms intervals",
			evidence: Evidence{Samples: parseSamples(0, 200*ms, repeat("+-", 20)+repeat("-", 8)+repeat("+-", 20))},
		},
		{
			name:     "probes time out for a second",
			evidence: Evidence{Samples: after(repeat("-", 50))},
			want:     []measured{{Value: 1001 * ms, Lower: 480 * ms, Upper: 2001 * ms}},
		},
		{
			name:     "connections are briefly refused",
			evidence: Evidence{Samples: after("rr")},
			want:     []measured{{Value: 41 * ms, Lower: 19 * ms, Upper: 1041 * ms, Refused: true}},
		},
		{
			name: "VIP and all nodes are unreachable",
			evidence: Evidence{
				Samples:      after(repeat("-", 50)),
				Disconnected: []Span{{5 * time.Second, 6 * time.Second}},
			},
		},
		{
			name: "VIP recovers a second after the monitor reconnects",
			evidence: Evidence{
				Samples:      after(repeat("-", 100)),
				Disconnected: []Span{{5 * time.Second, 6 * time.Second}},
			},
		},
		{
			name:     "VIP stays down long after the monitor reconnects",
			evidence: Evidence{Samples: after(repeat("-", 500)), Disconnected: []Span{{0, 6 * time.Second}}},
			want:     []measured{{Value: 6981 * ms, Lower: 6460 * ms, Upper: 11001 * ms}},
		},
		{name: "monitor host stalled", evidence: Evidence{Samples: after(repeat("?", 50))}},
		{
			name: "reboot detected by a probe",
			evidence: Evidence{
				Samples: after("--"),
				Changes: []OwnershipChange{released("cp-1", 5005*ms), acquired("cp-2", 5030*ms)},
			},
			want: []measured{{Value: 41 * ms, Lower: 0, Upper: 286 * ms, From: "cp-1", To: "cp-2"}},
		},
		{
			name: "reboot between two probes",
			evidence: Evidence{
				Samples: after(""),
				Changes: []OwnershipChange{released("cp-1", 5005*ms), acquired("cp-2", 5015*ms)},
			},
			want: []measured{{Value: 10 * ms, Lower: 0, Upper: 266 * ms, From: "cp-1", To: "cp-2"}},
		},
		{
			name: "VIP is acquired before it is released",
			evidence: Evidence{
				Samples: after(""),
				Changes: []OwnershipChange{acquired("cp-2", 5005*ms), released("cp-1", 5015*ms)},
			},
			want: []measured{{Value: 0, Lower: 0, Upper: 266 * ms, From: "cp-1", To: "cp-2"}},
		},
		{
			name: "some probes are lost, and later the VIP moves",
			evidence: Evidence{
				Samples: append(
					parseSamples(0, Interval, "+-+-+-+-+-+-+"),
					parseSamples(13*time.Second, FastInterval, "--"+repeat("+", 200))...,
				),
				Changes: []OwnershipChange{released("cp-1", 13005*ms), acquired("cp-2", 13030*ms)},
			},
			want: []measured{{Value: 41 * ms, Lower: 0, Upper: 286 * ms, From: "cp-1", To: "cp-2"}},
		},
		{
			name: "two moves that no probe detects",
			evidence: Evidence{
				Samples: after(""),
				Changes: []OwnershipChange{
					released("cp-1", 5005*ms),
					acquired("cp-2", 5015*ms),
					released("cp-2", 6505*ms),
					acquired("cp-3", 6525*ms),
				},
			},
			want: []measured{
				{Value: 10 * ms, Lower: 0, Upper: 266 * ms, From: "cp-1", To: "cp-2"},
				{Value: 20 * ms, Lower: 0, Upper: 286 * ms, From: "cp-2", To: "cp-3"},
			},
		},
		{
			name: "three consecutive moves, one detected by a probe",
			evidence: Evidence{
				Samples: after(repeat("+", 120) + "--"),
				Changes: []OwnershipChange{
					released("cp-1", 5005*ms),
					acquired("cp-2", 5015*ms),
					released("cp-2", 7405*ms),
					acquired("cp-3", 7430*ms),
					released("cp-3", 9905*ms),
					acquired("cp-1", 9915*ms),
				},
			},
			want: []measured{
				{Value: 10 * ms, Lower: 0, Upper: 266 * ms, From: "cp-1", To: "cp-2"},
				{Value: 41 * ms, Lower: 0, Upper: 61 * ms, From: "cp-2", To: "cp-3"},
				{Value: 10 * ms, Lower: 0, Upper: 266 * ms, From: "cp-3", To: "cp-1"},
			},
		},
		{
			name: "a crash",
			evidence: Evidence{
				Samples: after(repeat("-", 500)),
				Changes: []OwnershipChange{acquired("cp-2", 14990*ms)},
			},
			want: []measured{{Value: 10001 * ms, Lower: 9480 * ms, Upper: 11001 * ms, To: "cp-2"}},
		},
		{
			name: "two crashes, the first detected by a probe",
			evidence: Evidence{
				Samples: after(repeat("-", 50) + repeat("+", 200)),
				Changes: []OwnershipChange{acquired("cp-2", 5990*ms), acquired("cp-3", 9500*ms)},
			},
			want: []measured{
				{Value: 1001 * ms, Lower: 480 * ms, Upper: 2001 * ms, To: "cp-2"},
				{Value: 0, Lower: 0, Upper: outage.Unbounded, To: "cp-3"},
			},
		},
		{
			name:     "10s partition followed by a crash with 0.5s of downtime",
			evidence: Evidence{Samples: after(repeat("-", 500) + repeat("+", 150) + repeat("-", 25))},
			want: []measured{
				{Value: 10001 * ms, Lower: 9480 * ms, Upper: 11001 * ms},
				{Value: 501 * ms, Lower: 0, Upper: 521 * ms},
			},
		},
		{
			name:     "owner releases the VIP but no probe fails",
			evidence: Evidence{Samples: after(""), Changes: []OwnershipChange{released("cp-1", 5005*ms)}},
		},
		{name: "no samples", evidence: Evidence{}},
		{
			name:     "port is open but requests time out",
			evidence: newRequestEvidence("AAssssssssssAAAAAA"),
			want:     []measured{{Value: 10001 * ms, Lower: 7 * time.Second, Upper: 11001 * ms, RequestsFailed: true}},
		},
		{
			name:     "requests time out and then connections are refused",
			evidence: Evidence{Samples: parseSamples(0, Interval, "AAssssrrrrrrAAAAAA")},
			want:     []measured{{Value: 10001 * ms, Lower: 7 * time.Second, Upper: 11001 * ms, Refused: true}},
		},
		{
			name: "last request of the outage succeeds when the outage ends",
			evidence: Evidence{
				Samples: append(
					newRequestEvidence("AAssssssss  AAAAAA").Samples,
					outage.Sample{Sent: 10 * time.Second, Done: 12 * time.Second, Result: outage.OK, By: "A"},
				),
			},
			want: []measured{
				{Value: 10 * time.Second, Lower: 5 * time.Second, Upper: 11 * time.Second, RequestsFailed: true},
			},
		},
		{
			name: "requests sent during the outage succeed a second later",
			evidence: Evidence{
				Samples: append(
					after(repeat("-", 25)),
					outage.Sample{Sent: 5101 * ms, Done: 6101 * ms, Result: outage.OK, By: "A"},
					outage.Sample{Sent: 5301 * ms, Done: 6301 * ms, Result: outage.OK, By: "A"},
				),
			},
			want: []measured{{Value: 501 * ms, Lower: 0, Upper: 1501 * ms}},
		},
		{
			name: "a crash, and the new owner's API fails at first",
			evidence: Evidence{
				Samples: append(
					parseSamples(0, Interval, "A++++"),
					parseSamples(
						5*time.Second,
						FastInterval,
						repeat("-", 50)+"+s"+repeat("+", 100)+repeat("A", 200),
					)...,
				),
			},
			want: []measured{{Value: 3041 * ms, Lower: 520 * ms, Upper: 4041 * ms}},
		},
		{name: "occasional requests time out", evidence: newRequestEvidence("AAsAAssAAsAAAAAAA")},
		{
			name: "foreign host responds",
			evidence: Evidence{
				Samples:      newRequestEvidence("AAXXXXXXXXXXAAAAAA").Samples,
				ForeignCerts: map[string]bool{"X": true},
			},
			want: []measured{{Value: 10001 * ms, Lower: 8999 * ms, Upper: 11001 * ms, RequestsFailed: true}},
		},
		{name: "node with a new certificate responds", evidence: newRequestEvidence("AAXXXXXXXXXXAAAAAA")},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var got []measured
			for _, d := range tt.evidence.Outages() {
				got = append(got, measured{
					Value: d.Value, Lower: d.Lower, Upper: d.Upper,
					From: d.From, To: d.To,
					Refused: d.Refused, RequestsFailed: d.RequestsFailed,
				})
			}
			if diff := cmp.Diff(tt.want, got); diff != "" {
				t.Errorf("Outages() (-want +got):\n%s", diff)
			}
		})
	}
}
