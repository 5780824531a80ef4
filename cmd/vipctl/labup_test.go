//go:build linux && (integration || slow)

package main

import (
	"testing"
)

// TestLabStaysUp starts a lab that outlives its command. The lab is nested in another lab, which guarantees
// cleanup.
func TestLabStaysUp(t *testing.T) {
	t.Parallel()
	lab := newLab(t, "--control-planes", "1")
	name := lab.Name + "-stays"
	lab.runVipctl("lab", "up", "--name", name, "--control-planes", "1", "-o", "json").assertOutput(t, 0, `"ready": true`)
	lab.runVipctl("lab", "exec", "--name", name, "--", "vipctl", "owner").assertOutput(t, 0, "10.5.0.50  cp-1   eth0       Healthy")
	lab.runVipctl("lab", "down", name).assertOutput(t, 0, "")
	lab.runVipctl("lab", "exec", "--name", name, "--", "true").assertOutput(t, 1, "")
}
