package rules_test

import (
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/internal/health/safety"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

var printedRoll = regexp.MustCompile(`vipctl roll (.*) --no-reboot(?: --accept (\S+))?`)

func TestRollAcceptsThePrintedVIPSetup(t *testing.T) {
	withoutVIP := func(i int) snap.Change {
		return func(s *cluster.Snapshot) {
			snap.SetConfiguredVIPs(i)(s)
			snap.SetCampaigningLinks(i)(s)
		}
	}
	stages := map[string][]snap.Change{
		"no VIP":      {snap.ForEachNode(withoutVIP), snap.ReleaseVIP(), snap.NoVIPs},
		"not on cp-2": {withoutVIP(2)},
		"unused VIP":  nil,
	}
	for stage, changes := range stages {
		for _, tt := range []struct {
			size  int
			fault []snap.Change
		}{
			{size: 1},
			{size: 2},
			{size: 3},
			{size: 4},
			{3, []snap.Change{snap.EtcdStopped(3)}},
			{3, []snap.Change{snap.RaiseAlarm("a3", "NOSPACE")}},
			{3, []snap.Change{snap.AddStaleMember("192.0.2.9")}},
		} {
			if tt.size == 1 && changes != nil { // a single node needs no VIP
				continue
			}
			url := "https://192.0.2.1:6443"
			start := []snap.Change{onRelease("v1.13.9"), snap.SetClusterEndpoint(url), withIssuer(url, []int{1, 2, 3, 4}[:tt.size]...)}
			s := snap.Healthy(tt.size, slices.Concat(start, changes, tt.fault)...)
			output, _ := doctorOutput(s)
			roll := printedRoll.FindStringSubmatch(output)
			if roll == nil {
				if tt.fault == nil {
					t.Errorf("%s, %d nodes: want a roll\n%s", stage, tt.size, output)
				}
				continue
			}
			var vips []netip.Addr
			for _, v := range s.VIPs {
				vips = append(vips, v.Addr)
			}
			request := safety.Request{Action: safety.Reconfigure, Procedure: safety.Roll, Node: snap.NodeName(min(2, tt.size)), VIPs: vips}
			for _, b := range safety.NewPolicy(rules.Diagnose(s)).Blockers(request) {
				if !b.Overridable || !slices.Contains(strings.Split(roll[2], ","), b.ID) {
					t.Errorf("%s, %d nodes: doctor prints %q despite %s: %s", stage, tt.size, roll[0], b.ID, b.Reason)
				}
			}
		}
	}
}
