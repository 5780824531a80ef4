package roll

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestRollRefusesAnImageWhoseEtcdCannotStart(t *testing.T) {
	const downgrade, rollback = "upgrade -n cp-2 -i registry.example/installer:v1.13.9", "rollback -n cp-2"
	const opaque, refusal = "./script {}", "etcd would not start"
	for name, tt := range map[string]struct {
		command          string // the default is the only call
		calls            []string
		previous, accept string
		wantRan, wantErr string
	}{
		"upgrade":                       {calls: []string{downgrade}, wantErr: refusal},
		"upgrade in a script":           {command: opaque, calls: []string{downgrade}, wantErr: refusal},
		"rollback":                      {calls: []string{rollback}, previous: "v1.13.9", wantErr: refusal},
		"rollback in a script":          {command: opaque, calls: []string{rollback}, previous: "v1.13.9", wantErr: refusal},
		"rollback of a patch release":   {calls: []string{rollback}, previous: "v1.14.1", wantRan: "rollback"},
		"rollback to an unknown image":  {calls: []string{rollback}, wantRan: "rollback"},
		"default of an older talosctl":  {calls: []string{"upgrade -n cp-2"}, wantErr: refusal},
		"that default in a script":      {command: opaque, calls: []string{"upgrade -n cp-2"}, wantErr: refusal},
		"refused call in a script":      {command: "sh -c talosctl upgrade -n cp-2", calls: []string{"upgrade -n cp-2"}, wantErr: refusal},
		"accepted":                      {calls: []string{downgrade}, accept: "return", wantRan: "upgrade"},
		"accepted in a script":          {command: opaque, calls: []string{rollback}, previous: "v1.13.9", accept: "return", wantRan: "rollback"},
		"installation, and then reboot": {command: opaque, calls: []string{downgrade + " --no-reboot", "reboot -n cp-2"}, wantRan: "upgrade", wantErr: refusal},
		"unrelated staged patch":        {command: opaque, calls: []string{"patch mc -n cp-2 -m staged", downgrade}, wantRan: "patch", wantErr: refusal},
		"script that pins the image": {
			command: "sh -c talosctl patch mc -p pin; talosctl " + downgrade, calls: []string{"patch mc -n cp-2 -p pin", downgrade}, wantRan: "patch upgrade",
		},
		"script that enables the downgrade": {
			command: "sh -c talosctl etcd downgrade enable 3.6; talosctl " + downgrade,
			calls:   []string{"etcd downgrade enable 3.6", downgrade}, wantRan: "etcd downgrade upgrade",
		},
	} {
		simulate(t, name, func(t *testing.T, c *simulation) {
			storage, layout := "3.7.0", cluster.ConfigLayout{}
			c.during(0, forever, snap.ForEachNode(func(i int) snap.Change {
				return func(s *cluster.Snapshot) {
					snap.RunsEtcd(i, "v1.14.2", "3.7.1", storage)(s)
					s.Nodes[i-1].ConfigLayout = cluster.Fact[cluster.ConfigLayout]{}
				}
			}))
			if tt.command == "" {
				tt.command = "talosctl " + tt.calls[0]
			}
			r := c.newRoll(tt.command, strings.Fields(tt.accept)...)
			r.NoReboot = false
			r.Env.ReadPreviousRelease = func(context.Context, cluster.Node) string { return tt.previous }
			r.Env.ReadTalosctlRelease = func(context.Context) string { return "v1.13.9" }
			r.Env.ReadLayout = func(context.Context, cluster.Node) (cluster.ConfigLayout, error) {
				c.mu.Lock()
				defer c.mu.Unlock()
				return layout, nil
			}
			ran, result, err := c.runScript(t, r, func(s *script) {
				for _, call := range tt.calls {
					s.talosctl(call, func() {
						switch {
						case strings.HasSuffix(call, "pin"):
							layout.EtcdImage = "registry.k8s.io/etcd:v3.7.1"
						case strings.HasPrefix(call, "etcd downgrade"):
							storage = "3.6.0"
						case call == downgrade || call == rollback:
							s.reboot(2, release("v1.13.9")(2))
						}
					})
				}
			})
			if ran != tt.wantRan || (result == chaos.ResultPass) != (tt.wantErr == "") || !strings.Contains(fmt.Sprint(err), tt.wantErr) {
				t.Errorf("ran %q with the result %s, %v; want %q, and the error %q", ran, result, err, tt.wantRan, tt.wantErr)
			}
			if ran == "" && slices.Contains(c.caveats, reinstallWarning) {
				t.Errorf("caveats = %q; want none about an installation", c.caveats)
			}
		})
	}
}

func TestPlanWarnsOfAnInstalledImageWhoseEtcdCannotStart(t *testing.T) {
	for release, want := range map[string]bool{"v1.13.9": true, "v1.14.1": false} {
		simulate(t, release, func(t *testing.T, c *simulation) {
			c.noReboot = true
			c.during(0, forever, snap.ForEachNode(func(i int) snap.Change { return snap.RunsEtcd(i, "v1.14.2", "3.7.1", "3.7.0") }))
			r := c.newRoll("talosctl -n {} upgrade --no-reboot -i registry.example/installer:" + release)
			now, _, err := r.Plan(t.Context())
			if warnings := strings.Join(r.Warnings(now), "\n"); err != nil || strings.Contains(warnings, "etcd would not start") != want {
				t.Errorf("Plan = %v with the warnings %q; want a warning about etcd: %t", err, warnings, want)
			}
		})
	}
}
