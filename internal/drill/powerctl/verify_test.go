package powerctl

import (
	"testing"

	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/power"
)

func TestVerify(t *testing.T) {
	this, other := cluster.Machine{UUID: "4c4c4544-0042-3510-8053-b7c04f4e4732"}, cluster.Machine{UUID: "4c4c4544-0042-3510-8053-b7c04f4e4733"}
	up, good := cluster.Node{Reachable: cluster.Got(true), Machine: cluster.Got(this)}, power.State{On: true, CanOn: true, CanOff: true, Machine: this}
	for _, tt := range []struct {
		name     string
		change   func(*power.State, *cluster.Node)
		verified bool
		verdict  string
	}{
		{"all is well", func(*power.State, *cluster.Node) {}, false, "pass"},
		{"another machine", func(s *power.State, _ *cluster.Node) { s.Machine = other }, false, "fail"},
		{"another machine than was checked", func(s *power.State, _ *cluster.Node) { s.Machine = other }, true, "fail"},
		{"it does not tell", func(s *power.State, _ *cluster.Node) { s.Machine = cluster.Machine{} }, false, "unknown"},
		{"it does not tell, and was checked", func(s *power.State, _ *cluster.Node) { s.Machine = cluster.Machine{} }, true, "pass"},
		{"it cannot switch off", func(s *power.State, _ *cluster.Node) { s.CanOff = false }, true, "fail"},
		{"it cannot switch on", func(s *power.State, _ *cluster.Node) { s.CanOn = false }, true, "fail"},
		{"off, and the node is silent", func(s *power.State, n *cluster.Node) { s.On, *n = false, cluster.Node{} }, false, "unknown"},
		{"off, and the node answers", func(s *power.State, _ *cluster.Node) { s.On = false }, true, "fail"},
	} {
		state, node := good, up
		tt.change(&state, &node)
		if verdict, reason := Verify(state, tt.verified, node); verdict != tt.verdict {
			t.Errorf("%s: %s, %s; want %s", tt.name, verdict, reason, tt.verdict)
		}
	}
}
