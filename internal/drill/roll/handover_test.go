package roll

import (
	"context"
	"net/netip"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestRollMovesTheVIPBeforeItsAPIServerRestarts(t *testing.T) {
	for name, tt := range map[string]struct {
		nodes    []string
		restarts bool
		want     string
	}{
		"an earlier node has restarted": {restarts: true, want: "cp-2 cp-3 move cp-1"},
		"the owner is the only node":    {nodes: []string{"cp-1"}, restarts: true, want: "cp-1 move"},
		"nothing restarts":              {want: "cp-2 cp-3 cp-1"},
	} {
		simulate(t, name, func(t *testing.T, c *simulation) {
			c.command = func(c *simulation, i int) error {
				if tt.restarts {
					c.patchAPIServer(i, 10*time.Second)
				}
				return nil
			}
			r := c.newRoll("talosctl -n {} patch mc")
			r.All, r.Left = tt.nodes == nil, tt.nodes
			r.Env.MoveVIP = func(context.Context, netip.Addr, string) (string, error) {
				c.acted = append(c.acted, "move")
				c.during(0, forever, snap.MoveVIP(2))
				return "cp-2", nil
			}
			if result, err := c.run(t.Context(), r); result != chaos.ResultPass || strings.Join(c.acted, " ") != tt.want {
				t.Errorf("result = %s, %v after %q; want a pass after %s", result, err, c.acted, tt.want)
			}
		})
	}
}

func TestRollWarnsAboutHarmToClientsAndContinues(t *testing.T) {
	issuer := func(url string) func(int) snap.Change {
		return func(i int) snap.Change {
			return snap.EditNode(i, func(n *cluster.Node) { n.Tokens = cluster.Got(cluster.TokenSettings{Issuers: []string{url}}) })
		}
	}
	simulate(t, "new endpoint", func(t *testing.T, c *simulation) {
		const endpoint = "https://192.0.2.99:6443"
		c.during(0, forever, snap.ForEachNode(issuer("https://old")))
		c.command = func(c *simulation, i int) error {
			c.patchAPIServer(i, 10*time.Second)
			c.during(0, forever, issuer(endpoint)(i))
			c.during(0, forever, snap.EditNode(i, func(n *cluster.Node) { n.Endpoint = cluster.Got(endpoint) }))
			return nil
		}
		if result, err := c.run(t.Context(), c.newRoll("talosctl -n {} patch mc")); result != chaos.ResultPass {
			t.Errorf("result = %s, %v; want a pass", result, err)
		}
		want := regexp.MustCompile(`(?s)cp-2 now rejects.*192.0.2.99.*command for cp-3.*will be down.*command for cp-1`)
		if progress := strings.Join(c.progress, "\n"); !want.MatchString(progress) || strings.Count(progress, "cp-2 now rejects") != 1 {
			t.Errorf("want each warning once, before the next command:\n%s", progress)
		}
	})
}
