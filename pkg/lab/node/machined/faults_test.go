//go:build linux && (integration || slow)

package machined

import (
	"context"
	"log"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/node/kubelet"
	"github.com/vipctl/vipctl/pkg/lab/node/member"
	"github.com/vipctl/vipctl/pkg/lab/node/services"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// job is a process that exits at SIGKILL, and also at SIGTERM unless it is stopped.
type job struct {
	mu      sync.Mutex // guards what follows
	stopped bool
	asked   bool
	ended   bool
	stops   int
	done    chan struct{}
}

func (j *job) Done() <-chan struct{} { return j.done }

func (j *job) Signal(sig os.Signal) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	switch sig {
	case syscall.SIGSTOP:
		j.stopped = true
		j.stops++
	case syscall.SIGCONT:
		j.stopped = false
	case syscall.SIGTERM:
		j.asked = true
	}
	if (sig == syscall.SIGKILL || j.asked && !j.stopped) && !j.ended {
		j.ended = true
		close(j.done)
	}
	return nil
}

func (j *job) state() (stopped bool, stops int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.stopped, j.stops
}

// startJob runs a unit. The channel gets each process that the unit starts.
func startJob(t *testing.T, delay time.Duration) (*services.Unit, <-chan *job) {
	t.Helper()
	jobs := make(chan *job, 10)
	u := (&services.Runtime{Truth: &truth.Log{}, Log: log.New(t.Output(), "", 0)}).NewUnit("job", delay, func(int) (services.Proc, error) {
		j := &job{done: make(chan struct{})}
		jobs <- j
		return j, nil
	})
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { u.Run(ctx) })
	t.Cleanup(func() { cancel(); running.Wait() })
	u.RequestStart()
	return u, jobs
}

func TestStalledProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u, jobs := startJob(t, time.Millisecond)
		j := <-jobs
		if err := u.AwaitRunning(t.Context()); err != nil {
			t.Fatal(err)
		}
		slow, hang := (&member.Member{Process: u}).Faults()["slow-disk"], (&kubelet.Kubelet{APIServer: u}).Faults()["apiserver-hang"]
		if err := slow.Inject(t.Context(), node.FaultArgs{"pause": "2ms", "every": "4ms"}); err != nil {
			t.Fatal(err)
		}
		for _, stops := j.state(); stops < 3; _, stops = j.state() {
			time.Sleep(time.Millisecond)
		}
		if err := slow.Undo(t.Context(), nil); err != nil {
			t.Fatal(err)
		}
		if stopped, _ := j.state(); stopped {
			t.Error("the process is still stopped after the fault was undone")
		}
		if err := hang.Inject(t.Context(), nil); err != nil {
			t.Fatal(err)
		}
		if stopped, _ := j.state(); !stopped {
			t.Error("the process runs; want it stopped")
		}
		began := time.Now()
		u.Stop()
		if took := time.Since(began); took > services.KillAfter/2 {
			t.Errorf("stop() of a stopped process took %v; want it to exit at SIGTERM", took)
		}
		if err := hang.Undo(t.Context(), nil); err != nil {
			t.Error(err)
		}
	})
}

func TestFaultsByKindOfNode(t *testing.T) {
	m, _, _ := newFake(t, nil)
	f := &faultInjector{m: m}
	for name, fault := range f.faultsByName() {
		if fault.Inject == nil || fault.Undo == nil {
			t.Errorf("%s cannot be injected and undone", name)
		}
	}
	m, _, _ = newFake(t, func(c *node.Config) { c.Worker = true })
	f = &faultInjector{m: m}
	if err := f.handleOrder(node.Order{Fault: "etcd-kill", On: true}); err == nil {
		t.Error("etcd-kill on a worker = nil; want an error")
	}
	if err := f.handleOrder(node.Order{Fault: "no-time-server", On: true}); err != nil {
		t.Errorf("no-time-server on a worker = %v; want nil", err)
	}
}

func TestFaultsThatNeedAnotherNode(t *testing.T) {
	m, _, _ := newFake(t, func(c *node.Config) { c.Peers = []node.Peer{{Name: c.Name, Addr: c.Addr.Addr()}} })
	for _, name := range []string{"member-removed", "duplicate-hostname"} {
		if err := (&faultInjector{m: m}).handleOrder(node.Order{Fault: name, On: true}); err == nil || !strings.Contains(err.Error(), "no other") {
			t.Errorf("%s on the only node = %v; want an error because there is no other node", name, err)
		}
	}
}
