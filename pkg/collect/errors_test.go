package collect

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

func TestHintNamesAnEndpointThatMayBeTheVIP(t *testing.T) {
	for name, tt := range map[string]struct {
		endpoints []string
		knownVIPs []netip.Addr
		want      bool
	}{
		"the only endpoint":           {endpoints: []string{"10.5.0.50"}, want: true},
		"the VIP from --vip":          {endpoints: []string{"10.5.0.50"}, knownVIPs: []netip.Addr{talostest.VIP}, want: true},
		"two spellings of an address": {endpoints: []string{"10.5.0.50", "10.5.0.50:50000"}, want: true},
		"another address failed too":  {endpoints: []string{"10.5.0.50", "10.5.0.9"}},
		"a host refuses":              {endpoints: []string{"10.5.0.9"}},
		"a local tunnel":              {endpoints: []string{"127.0.0.1"}},
	} {
		t.Run(name, func(t *testing.T) {
			runWithCluster(t, func(t *testing.T, l *fixture) {
				l.SetDialer("10.5.0.50:50000", talostest.DialBlackhole)
				l.SetDialer("127.0.0.1:50000", talostest.DialBlackhole)
				l.opts.VIPs = tt.knownVIPs
				_, err := l.collect(t.Context(), tt.endpoints...)
				if hint := usererr.HintOf(err); strings.Contains(hint, "is the VIP") != tt.want || !strings.Contains(hint, "--endpoints") {
					t.Errorf("hint = %q; want --endpoints, and a mention of the VIP: %t", hint, tt.want)
				}
			})
		})
	}
}
