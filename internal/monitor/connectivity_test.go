package monitor

import (
	"cmp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/outage"
)

// addNodeProbes adds the results in the order in which they complete. The patterns of the nodes are separated by "|".
// Each node is probed every 100ms starting at 10s, 1ms after the previous node.
func addNodeProbes(s *Connectivity, nodes string) {
	var samples []outage.Sample
	for i, pattern := range strings.Split(nodes, "|") {
		samples = append(samples, parseSamples(10*time.Second+time.Duration(i)*ms, NodesInterval, pattern)...)
	}
	slices.SortStableFunc(samples, func(a, b outage.Sample) int { return cmp.Compare(a.Done, b.Done) })
	for _, p := range samples {
		s.Add(p)
	}
}

func TestConnectivityTracksDisconnections(t *testing.T) {
	tests := []struct {
		name  string
		nodes string
		now   time.Duration
		want  []Span
	}{
		{"node is reachable", "++++++++++", 11 * time.Second, nil},
		{"node refuses connections", "rrrrrrrrrr", 11 * time.Second, nil},
		{"some probes are lost", "+-++-+-+-+", 11 * time.Second, nil},
		{"no node is reachable for 0.3s", "+--+++++++", 11 * time.Second, []Span{{10 * time.Second, 10300 * ms}}},
		{"no node is reachable for 0.7s", "+------+++", 11 * time.Second, []Span{{10 * time.Second, 10700 * ms}}},
		{"this machine stalls for 0.7s", "+oooooo+++", 11 * time.Second, nil},
		{"this machine has stalled since the last response", "++++++++++", 13 * time.Second, nil},
		{"this machine stalls while no node is reachable", "+---ooo--+", 11 * time.Second, []Span{{10 * time.Second, 10900 * ms}}},
		{"this machine sends the first probe late", "  ++++++++", 11 * time.Second, nil},
		{"this machine has not sent a probe yet", "", 11 * time.Second, nil},
		{"this machine sends a probe late", "++  ++++++", 11 * time.Second, nil},
		{"this machine sends the first probe late, and one node is down", "  --------|  ++++++++", 11 * time.Second, nil},
		{"this machine sends a probe late, and two nodes are down", "--    ----|++    ++++|--    ----", 11 * time.Second, nil},
		{"only the first probe fails", "-+++++++++", 11 * time.Second, []Span{{0, 10100 * ms}}},
		{"initial failures count from the start of the monitor", "--++++++++", 11 * time.Second, []Span{{0, 10200 * ms}}},
		{"all nodes become unreachable", "++--------", 12 * time.Second, []Span{{10100 * ms, 12 * time.Second}}},
		{"no node was ever reachable", "----------", 12 * time.Second, []Span{{0, 12 * time.Second}}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s := NewConnectivity(10 * time.Second)
			addNodeProbes(s, tt.nodes)
			if got := s.Disconnections(tt.now); !slices.Equal(got, tt.want) {
				t.Errorf("Disconnections() = %v; want %v", got, tt.want)
			}
		})
	}
}

func TestConnectivityFromLastResponse(t *testing.T) {
	for nodes, want := range map[string][]Span{
		"++++++++++": nil, // this machine may have stalled since the last response
		"-+++++++++": {{9 * time.Second, 10100 * ms}},
	} {
		s := NewConnectivityFromLastResponse(9 * time.Second)
		addNodeProbes(s, nodes)
		if got := s.Disconnections(11 * time.Second); !slices.Equal(got, want) {
			t.Errorf("Disconnections() after %s = %v; want %v", nodes, got, want)
		}
	}
}

// After a stall, the response to a probe that was in flight can be reported after the response to the next probe.
func TestConnectivityWithLateResponse(t *testing.T) {
	s := NewConnectivity(10 * time.Second)
	addNodeProbes(s, "+       ++|--      --")
	s.Add(outage.Sample{Sent: 10100 * ms, Done: 10900 * ms, Result: outage.OK})
	if got := s.Disconnections(11 * time.Second); len(got) > 0 {
		t.Errorf("Disconnections() = %v; want none", got)
	}
}

func TestConnectivityIgnoresSuspectResponse(t *testing.T) {
	s := NewConnectivity(10 * time.Second)
	addNodeProbes(s, "----------")
	s.Add(outage.Sample{Sent: 11 * time.Second, Result: outage.OK, Suspect: true})
	if !s.IsLost(11100 * ms) {
		t.Error("a suspect sample was counted as a success")
	}
}
