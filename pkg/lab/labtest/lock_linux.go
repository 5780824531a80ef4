package labtest

import (
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// acquireLabLock waits until no other package of this "go test" run uses labs. This process holds the lock until it exits.
//
// A package runs one test per CPU, and a lab with its clients needs most of a CPU. With more labs, the nodes respond so
// slowly that requests time out, and vipctl correctly refuses to act.
//
// The lock is an abstract Unix socket that is named after the parent process, so a killed test leaves nothing behind.
var acquireLabLock = sync.OnceValues(func() (net.Listener, error) {
	for {
		lock, err := net.Listen("unix", fmt.Sprintf("@vipctl-lab-tests-%d", os.Getppid()))
		if !errors.Is(err, syscall.EADDRINUSE) {
			return lock, err
		}
		time.Sleep(100 * time.Millisecond)
	}
})
