//go:build integration || slow

package logline

import (
	"strings"
	"testing"

	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestDigestIsBounded(t *testing.T) {
	log := etcdLine(0, "error", "the oldest message", "")
	for i := range 2 * maxParsedGroups {
		log += etcdLine(100*i, "warn", "message "+strings.Repeat("o", i+1), "") + etcdLine(100*i, "error", "repeated", "")
	}
	snap := &cluster.Snapshot{
		Nodes: []cluster.Node{{Reachable: cluster.Got(true), Digests: []cluster.LogDigest{Digest(Source{Name: "etcd"}, log)}}},
	}
	DropNoise(snap)
	d := snap.Nodes[0].Digests[0]
	if len(d.Groups) != maxGroups || d.Omitted != 2*maxParsedGroups+2-maxGroups || d.Groups[0].Line != "the oldest message" {
		t.Errorf("got %d groups starting with %q, and %d omitted", len(d.Groups), d.Groups[0].Line, d.Omitted)
	}
	if g := d.Groups[1]; len(g.Bursts) != maxBursts || g.Count != 2*maxParsedGroups || !g.First.Equal(d.From) || !g.Last.Equal(d.To) {
		t.Errorf("repeated message = %+v; want %d bursts from %s to %s", g, maxBursts, d.From, d.To)
	}
}
