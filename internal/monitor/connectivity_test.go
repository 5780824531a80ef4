package monitor

import (
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/outage"
)

func TestConnectivityTracksDisconnections(t *testing.T) {
	tests := []struct {
		name  string
		nodes string // probe results for one node, every 100ms starting at 10s
		now   time.Duration
		want  []Span
	}{
		{"node is reachable", "++++++++++", 11 * time.Second, nil},
		{"node refuses connections", "rrrrrrrrrr", 11 * time.Second, nil},
		{"some probes are lost", "+-++-+-+-+", 11 * time.Second, nil},
		{"no node is reachable for 0.7s", "+------+++", 11 * time.Second, []Span{{10 * time.Second, 10700 * ms}}},
		{"this machine stalls for 0.7s", "+oooooo+++", 11 * time.Second, nil},
		{"this machine has stalled since the last response", "++++++++++", 13 * time.Second, nil},
		{"this machine stalls while no node is reachable", "+---ooo--+", 11 * time.Second, []Span{{10 * time.Second, 10900 * ms}}},
		{"initial failures count from the start of the monitor", "--++++++++", 11 * time.Second, []Span{{0, 10200 * ms}}},
		{"all nodes become unreachable", "++--------", 12 * time.Second, []Span{{10100 * ms, 12 * time.Second}}},
		{"no node was ever reachable", "----------", 12 * time.Second, []Span{{0, 12 * time.Second}}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s := NewConnectivity(10 * time.Second)
			for _, p := range parseSamples(10*time.Second, NodesInterval, tt.nodes) {
				s.Add(p)
			}
			got := s.Disconnections(tt.now)
			if len(got) != len(tt.want) || (len(got) > 0 && got[0] != tt.want[0]) {
				t.Errorf("Disconnections() = %v; want %v", got, tt.want)
			}
		})
	}
	s := NewConnectivity(0)
	s.Add(outage.Sample{Sent: time.Second, Result: outage.OK, Suspect: true})
	if !s.IsLost(2 * time.Second) {
		t.Error("a suspect sample was counted as a success")
	}
}
