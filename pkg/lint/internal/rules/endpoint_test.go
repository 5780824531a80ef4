package rules

import (
	"net/netip"
	"testing"

	"github.com/vipctl/vipctl/pkg/lint/internal/model"
)

func TestReplaceHostWithVIP(t *testing.T) {
	c := &model.Cluster{VIPs: []netip.Addr{netip.MustParseAddr("10.5.0.50"), netip.MustParseAddr("2001:db8::50")}}
	for endpoint, want := range map[string]string{
		"https://10.5.0.2:6443":          "https://10.5.0.50:6443",
		"https://10.5.0.2:6443/":         "https://10.5.0.50:6443",
		"https://[2001:DB8:0::2]:6443":   "https://[2001:db8::50]:6443",
		"https://[::ffff:10.5.0.2]:6443": "https://10.5.0.50:6443",
		"https://cp-1.example:6443":      "https://10.5.0.50:6443",
		"https://10.5.0.2":               "https://10.5.0.50:443",
	} {
		if got := replaceHostWithVIP(c, endpoint); got != want {
			t.Errorf("replaceHostWithVIP(%s) = %s; want %s", endpoint, got, want)
		}
	}
}
