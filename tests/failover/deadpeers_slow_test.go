//go:build linux && slow

package failover

import (
	"os/exec"
	"runtime"
	"testing"
)

// This test is not parallel, because its load would disrupt the other labs.
func TestAgentClosesOnlyConnectionsToADeadPeerOnBusyCPUs(t *testing.T) {
	for range runtime.NumCPU() {
		busy := exec.CommandContext(t.Context(), "sh", "-c", "while :; do :; done")
		if err := busy.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = busy.Wait() })
	}
	testDeadPeer(t)
}
