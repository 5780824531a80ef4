package monitor

import (
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/outage"
)

func TestConnectivityTracksDisconnections(t *testing.T) {
	tests := []struct {
		name  string
		nodes string // what became of the probes of a node, one each 100 ms from 10 s on
		now   time.Duration
		want  []Span
	}{
		{"a node answers", "++++++++++", 11 * time.Second, nil},
		{"it refuses", "rrrrrrrrrr", 11 * time.Second, nil},
		{"some answers are lost", "+-++-+-+-+", 11 * time.Second, nil},
		{"none answers for 0.7s", "+------+++", 11 * time.Second, []Span{{10 * time.Second, 10700 * ms}}},
		{"none answers at first: nor did one before, perhaps", "--++++++++", 11 * time.Second, []Span{{0, 10200 * ms}}},
		{"none answers any more", "++--------", 12 * time.Second, []Span{{10100 * ms, 12 * time.Second}}},
		{"none has ever answered", "----------", 12 * time.Second, []Span{{0, 12 * time.Second}}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s := NewConnectivity(10 * time.Second)
			for _, p := range parseSamples(10*time.Second, NodesInterval, tt.nodes) {
				s.Add(p)
			}
			got := s.Disconnections(tt.now)
			if len(got) != len(tt.want) || (len(got) > 0 && got[0] != tt.want[0]) {
				t.Errorf("Blind() = %v; want %v", got, tt.want)
			}
		})
	}
	s := NewConnectivity(0)
	s.Add(outage.Sample{Sent: time.Second, Result: outage.OK, Suspect: true})
	if !s.IsLost(2 * time.Second) {
		t.Error("a suspect sample counts as an answer")
	}
}
