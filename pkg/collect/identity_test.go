package collect

import (
	"net/netip"
	"slices"
	"testing"
)

func TestFilterIdentifyingAddresses(t *testing.T) {
	own, vip := netip.MustParseAddr("10.5.0.2"), netip.MustParseAddr("10.5.0.50")
	c := &collector{vips: []netip.Addr{vip}}
	all := []netip.Addr{
		vip,
		netip.MustParseAddr("169.254.116.108"),
		netip.MustParseAddr("fd54:616c:6f73::204f:5320:444e:531"),
		own,
		netip.MustParseAddr("127.0.0.1"),
	}
	if got := c.filterIdentifyingAddresses(all); !slices.Equal(got, []netip.Addr{own}) {
		t.Errorf("filterIdentifyingAddresses(%v) = %v; want %s", all, got, own)
	}
}
