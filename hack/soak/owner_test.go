//go:build linux

package main

import (
	"testing"

	"github.com/vipctl/vipctl/pkg/lab/truth"
)

func TestIsCorrectResult(t *testing.T) {
	var periods []ownership
	for _, e := range []truth.Event{
		{At: 10, Node: "cp-1", Kind: truth.Elected}, {At: 12, Node: "cp-1", Kind: truth.AddressAdded},
		{At: 50, Node: "cp-1", Kind: truth.AddressRemoved}, {At: 60, Node: "cp-2", Kind: truth.Elected},
	} {
		periods = updateOwnerships(periods, e)
	}
	for _, tt := range []struct {
		name string
		a    ownerResult
		want bool
	}{
		{"the owner, during its ownership", ownerResult{20, 30, 0, "owned", []string{"cp-1"}, ""}, true},
		{"the old owner, while it releases the VIP", ownerResult{45, 70, 0, "owned", []string{"cp-1"}, ""}, true},
		{"the next owner, while it takes over", ownerResult{45, 70, 0, "owned", []string{"cp-2"}, ""}, true},
		{"the old owner, after the move", ownerResult{61, 70, 0, "owned", []string{"cp-1"}, ""}, false},
		{"a node that never had the VIP", ownerResult{20, 30, 0, "owned", []string{"cp-3"}, ""}, false},
		{"the owner, with a bad exit code", ownerResult{20, 30, 3, "owned", []string{"cp-1"}, ""}, false},
		{"no owner, although one node had the VIP all the time", ownerResult{20, 30, 3, "unowned", nil, ""}, false},
		{"no owner, between two owners", ownerResult{51, 59, 3, "unowned", nil, ""}, true},
		{"two owners", ownerResult{45, 70, 6, "splitBrain", []string{"cp-1", "cp-2"}, ""}, false},
		{"a dispute", ownerResult{20, 30, 3, "disputed", []string{"cp-1"}, ""}, false},
		{"an unknown owner", ownerResult{20, 30, 7, "unknown", nil, ""}, true},
		{"no answer at all", ownerResult{20, 30, 1, "none", nil, ""}, false},
	} {
		if got := isCorrectResult(tt.a, periods); got != tt.want {
			t.Errorf("%s: right(%+v) = %v; want %v", tt.name, tt.a, got, tt.want)
		}
	}
}
