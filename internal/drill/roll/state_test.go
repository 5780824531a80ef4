package roll

import (
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestNodeIsFoundByAnyIdentifier(t *testing.T) {
	for name, was := range map[string]cluster.Node{
		"ID":      {ID: "id-cp-2", Addr: snap.NodeAddr(3), Name: "cp-3"},
		"address": {Addr: snap.NodeAddr(2), Name: "cp-3"},
		"name":    {Addr: snap.NodeAddr(9), Name: "cp-2"},
	} {
		simulate(t, name, func(t *testing.T, c *simulation) {
			s := c.stateWith(snap.PoweredOff(1)) // cp-1 has no ID
			if got := s.find(&was); got != s.Snapshot.Node("cp-2") {
				t.Errorf("find = %+v; want cp-2", got)
			}
		})
	}
}

func TestNodeFailureRequiresEvidence(t *testing.T) {
	for name, tt := range map[string]struct {
		change snap.Change
		want   bool
	}{
		"slow etcd":    {change: snap.SetEtcdResponseTime(3, 2)},
		"stopped etcd": {change: snap.EtcdStopped(3), want: true},
		"no Talos API": {change: snap.TalosAPIDown(3), want: true},
		"not listed":   {change: unlisted(3), want: true},
	} {
		simulate(t, name, func(t *testing.T, c *simulation) {
			if got := c.stateWith(tt.change).hasFailed("cp-3"); got != tt.want {
				t.Errorf("hasFailed = %t; want %t", got, tt.want)
			}
		})
	}
}

func TestFailureIsExplainedByItsOwnRootCause(t *testing.T) {
	simulate(t, "another node has an unrelated failure", func(t *testing.T, c *simulation) {
		const logLine = "disk is broken"
		s := c.stateWith(snap.EtcdStopped(2), snap.EtcdError(2, logLine), snap.RequiresAuthentication(2), portClosed(3))
		failures := s.policy.Failures(nil)
		if len(failures) < 3 {
			t.Fatalf("failures = %+v; want two causes and a consequence", failures)
		}
		for _, b := range failures {
			if err := s.explain(b); strings.Contains(err.Error(), logLine) != (b.Nodes()[0] == "cp-2") {
				t.Errorf("%s on %s is explained as %q; want the etcd error only for cp-2", b.ID, b.Nodes(), err)
			}
		}
	})
}
