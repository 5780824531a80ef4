package testenv

import (
	"errors"
	"net"
	"os"
	"sync"
	"syscall"
	"testing"
	"time"
)

// lockedVariable marks the process that holds the lock, and its children, which would otherwise wait for their parent.
const lockedVariable = "VIPCTL_TEST_LAB_LOCK"

// AwaitOtherLabs waits until no other test process on this machine uses labs. This process then holds the lock until it exits.
//
// A package runs one test per CPU, and a lab with its clients needs most of a CPU. With more labs, the nodes respond so
// slowly that requests time out, and vipctl correctly refuses to act.
func AwaitOtherLabs(t testing.TB) {
	t.Helper()
	if os.Getenv(lockedVariable) != "" {
		return
	}
	if _, err := acquireLabLock(); err != nil {
		t.Fatal(err)
	}
}

// acquireLabLock listens on an abstract Unix socket, so a killed test leaves nothing behind.
var acquireLabLock = sync.OnceValues(func() (net.Listener, error) {
	for {
		lock, err := net.Listen("unix", "@vipctl-lab-tests")
		if err == nil {
			return lock, os.Setenv(lockedVariable, "yes")
		}
		if !errors.Is(err, syscall.EADDRINUSE) {
			return nil, err
		}
		time.Sleep(100 * time.Millisecond)
	}
})
