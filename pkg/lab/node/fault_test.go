//go:build integration || slow

package node

import (
	"testing"
)

func TestFaultArgs(t *testing.T) {
	for value, want := range map[string]bool{"": true, "true": true, "false": false} {
		if got := (FaultArgs{"hold": value}).Flag("hold"); got != want {
			t.Errorf("flag(%q) = %v; want %v", value, got, want)
		}
	}
	if (FaultArgs{}).Flag("hold") {
		t.Error("flag() of a missing argument = true; want false")
	}
}
