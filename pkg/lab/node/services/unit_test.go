//go:build linux && (integration || slow)

package services

import (
	"context"
	"log"
	"os"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// killable is a process that exits at SIGKILL.
type killable chan struct{}

func (k killable) Done() <-chan struct{} { return k }

func (k killable) Signal(sig os.Signal) error {
	if sig == syscall.SIGKILL {
		close(k)
	}
	return nil
}

func TestKilledProcess(t *testing.T) {
	jobs := make(chan killable, 10) // each process that the unit starts
	u := (&Runtime{Truth: &truth.Log{}, Log: log.New(t.Output(), "", 0)}).NewUnit("job", 20*time.Millisecond, func(int) (Proc, error) {
		k := make(killable)
		jobs <- k
		return k, nil
	})
	run, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { u.Run(run) })
	t.Cleanup(func() { stop(); running.Wait() })
	u.RequestStart()
	<-jobs
	if err := u.AwaitRunning(t.Context()); err != nil {
		t.Fatalf("awaitRunning() of a running process = %v", err)
	}
	u.Kill(false)
	<-jobs // started again
	if err := u.AwaitRunning(t.Context()); err != nil {
		t.Fatal(err)
	}
	u.Kill(true)
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond) // five times the delay
	defer cancel()
	for u.AwaitRunning(ctx) == nil { // until it has been reaped
	}
	select {
	case <-ctx.Done():
	case <-jobs:
		t.Error("a process that is held down was started again")
	}
	u.SetHeldDown(false)
	if err := u.AwaitRunning(t.Context()); err != nil {
		t.Errorf("awaitRunning() after the hold ended = %v", err)
	}
}
