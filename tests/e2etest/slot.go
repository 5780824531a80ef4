//go:build linux

package e2etest

import (
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"syscall"
	"testing"
	"time"
)

// ReserveDrillSlot blocks until the test may run drills. The slot is released when the test ends.
//
// There is one slot per CPU. A lab with a drill takes about half a CPU, and a drill only finishes once all its
// probes succeed for several seconds. On a saturated machine, the drills keep each other from finishing.
//
// A slot is an abstract Unix socket that is named after the parent process. All packages of a "go test" run
// therefore share the slots, and a killed test leaves nothing behind.
func ReserveDrillSlot(t *testing.T) {
	t.Helper()
	for {
		for i := range runtime.GOMAXPROCS(0) {
			slot, err := net.Listen("unix", fmt.Sprintf("@vipctl-drill-slot-%d-%d", os.Getppid(), i))
			if err == nil {
				t.Cleanup(func() { _ = slot.Close() })
				return
			}
			if !errors.Is(err, syscall.EADDRINUSE) {
				t.Fatal(err)
			}
		}
		time.Sleep(100 * time.Millisecond)
	}
}
