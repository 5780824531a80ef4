//go:build integration || slow

package node

import (
	"slices"
	"testing"
)

func TestReleases(t *testing.T) {
	tests := map[string]struct {
		change        Change
		with, without []string
	}{
		"the reboot mode FORCE": {
			change:  Force,
			with:    []string{"v1.12.0-beta.0", "v1.12.0", "v1.13.9", "v2.0.0"},
			without: []string{"v1.8.0", "v1.11.99", "v1.12.0-alpha.2"},
		},
		"/readyz without authentication": {
			change:  OpenHealth,
			with:    []string{"v1.14.0-alpha.1", "v1.14.1", "v1.15.0"},
			without: []string{"v1.8.0", "v1.13.9"},
		},
		"the boot ID is a resource": {
			change:  BootIDs,
			with:    []string{"v1.14.0-alpha.1", "v1.14.1"},
			without: []string{"v1.8.0", "v1.13.9"},
		},
		"TimeCheck denies readers": {
			change:  RestrictsTimeCheck,
			with:    []string{"v1.13.11", "v1.13.12", "v1.14.3", "v1.14.5", "v1.15.0-beta.0"},
			without: []string{"v1.12.11", "v1.13.10", "v1.14.0", "v1.14.2"},
		},
		"VIPs have documents": {
			change:  Documents,
			with:    []string{"v1.12.0-alpha.2", "v1.12.0", "v1.14.0"},
			without: []string{"v1.8.0", "v1.11.6", "v1.12.0-alpha.1"},
		},
		"alternative names of a VIP's link": {
			change:  altNames,
			with:    []string{"v1.10.0", "v1.13.9"},
			without: []string{"v1.8.0", "v1.9.5"},
		},
		"no user disks are unmounted": {
			change:  NoUserDisks,
			with:    []string{"v1.10.0", "v1.10.0-alpha.0", "v1.13.9"},
			without: []string{"v1.8.0", "v1.9.5"},
		},
		"the VIP is not its own broadcast address": {
			change:  NoBroadcast,
			with:    []string{"v1.11.3", "v1.12.0", "v1.13.9"},
			without: []string{"v1.8.0", "v1.11.2", "v1.11.3-rc.0"},
		},
		"a stopped candidate revokes its lease": {
			change: RevokesLease,
			with:   []string{"v1.12.11", "v1.13.8", "v1.13.9", "v1.14.0-beta.1", "v1.14.0", "v1.15.0-alpha.0"},
			without: []string{
				"v1.8.0",
				"v1.11.6",
				"v1.12.10",
				"v1.13.0",
				"v1.13.7",
				"v1.14.0-alpha.1",
				"v1.14.0-beta.0",
			},
		},
	}
	for name, row := range tests {
		t.Run(name, func(t *testing.T) {
			for _, v := range slices.Concat(row.with, row.without) {
				r, err := ParseRelease(v)
				if want := slices.Contains(row.with, v); err != nil || r.HasChange(row.change) != want {
					t.Errorf("%s has the change: %v, %v; want %v", v, r.HasChange(row.change), err, want)
				}
			}
			if !(Release{}).HasChange(row.change) {
				t.Error("the zero Release lacks the change; want it to be the newest")
			}
		})
	}
	for _, v := range []string{"", "1.13.9", "v1.13", "v1.7.6", "v0.14.0", "vx"} {
		if r, err := ParseRelease(v); err == nil {
			t.Errorf("ParseRelease(%q) = %v; want an error", v, r)
		}
	}
}
