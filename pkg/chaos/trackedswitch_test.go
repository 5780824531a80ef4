package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// machine simulates a node whose power controller is slow, drops requests and fails. It runs on a fake clock.
type machine struct {
	mu       sync.Mutex
	random   *rand.Rand
	cutDelay time.Duration // from accepting a power-off request until the power is off
	on       atomic.Bool
	since    atomic.Int64 // the time of the last power state change
	cuts     int
}

var errSlow = errors.New("the BMC is busy")

// draw returns a random number in [0, n).
func (m *machine) draw(n int) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.random.IntN(n)
}

func (m *machine) set(on bool) {
	if m.on.Swap(on) != on {
		m.since.Store(time.Now().UnixNano())
	}
}

// Switch does nothing if the machine is already in the requested state, like package power.
func (m *machine) Switch(ctx context.Context, on bool) error {
	if err := pause.For(ctx, 50*time.Millisecond); err != nil {
		return err
	}
	outcome := m.draw(10)
	if m.on.Load() == on {
		return nil
	}
	delay := 300 * time.Millisecond
	if !on {
		m.cuts++
		delay = m.cutDelay
	}
	if outcome > 0 { // else the request is lost
		time.AfterFunc(delay, func() { m.set(on) })
	}
	if outcome == 1 {
		return errSlow
	}
	return nil
}

func (m *machine) Powered(ctx context.Context) (bool, error) {
	if err := pause.For(ctx, 50*time.Millisecond); err != nil {
		return false, err
	}
	if m.draw(20) == 0 {
		return false, errSlow
	}
	return m.on.Load(), nil
}

// process simulates a process that can be killed, after which its requests have no effect.
type process struct {
	PowerSwitch
	dead atomic.Bool
}

var errDead = errors.New("killed")

func (p *process) Switch(ctx context.Context, on bool) error {
	if p.dead.Load() {
		return errDead
	}
	return p.PowerSwitch.Switch(ctx, on)
}

func (p *process) Powered(ctx context.Context) (bool, error) {
	if p.dead.Load() {
		return false, errDead
	}
	return p.PowerSwitch.Powered(ctx)
}

// scenario combines a machine, the process that cuts its power, and the power restorer.
type scenario struct {
	machine machine
	vipctl  *process

	mu          sync.Mutex // guards the following fields
	restorer    *process   // nil until the power restorer is started
	requestedAt time.Time
}

func newScenario(seed uint64) *scenario {
	draw := rand.New(rand.NewPCG(seed, 0)) // seeded, so that a run is reproducible
	p := &scenario{machine: machine{random: draw, cutDelay: time.Duration(draw.IntN(121)) * time.Second}}
	if draw.IntN(2) == 0 {
		p.machine.cutDelay = time.Duration(draw.IntN(3)) * time.Second
	}
	p.machine.on.Store(true)
	p.vipctl = &process{PowerSwitch: &p.machine}
	return p
}

// startRestorer starts a power restorer and returns the channel on which vipctl sends messages to it.
func (p *scenario) startRestorer() chan string {
	messages, restorer := make(chan string, 1000), &process{PowerSwitch: &p.machine}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.restorer == nil {
		p.requestedAt = time.Now()
	}
	p.restorer = restorer
	tracked := NewTrackedSwitch(restorer, p.requestedAt)
	go func() {
		_, _ = PowerRestorer{Mode: "hard", Target: "cp-1", Power: tracked, Note: func(Kind, string) {}}.Run(messages)
	}()
	return messages
}

// superviseRestorer starts a power restorer and replaces it if it is killed. finish sends the final
// message.
func (p *scenario) superviseRestorer(tracked *TrackedSwitch) (finish func(last string)) {
	messages, last := p.startRestorer(), make(chan string, 1)
	go func() {
		for tick := time.Tick(SignOfLife); ; {
			line := ""
			select {
			case line = <-last:
			case <-tick:
				if tracked.HasCut() {
					line = MessageCutComplete
				}
			}
			if p.vipctl.dead.Load() {
				close(messages)
				return
			}
			p.mu.Lock()
			died := p.restorer.dead.Load()
			p.mu.Unlock()
			if died {
				close(messages)
				messages = p.startRestorer()
			}
			if messages <- line; line == MessageDone || line == MessageCutPending {
				return
			}
		}
	}()
	return func(line string) {
		last <- line
		time.Sleep(time.Millisecond)
		p.vipctl.dead.Store(true) // vipctl exits normally
	}
}

// killAtRandom kills vipctl, the power restorer or both at a random time. If both are killed, it simulates a
// manual recovery.
func (p *scenario) killAtRandom() (description string) {
	at := time.Duration(p.machine.draw(60000)) * time.Millisecond
	vipctl, restorer := p.machine.draw(2) == 0, p.machine.draw(2) == 0
	time.AfterFunc(at, func() {
		p.mu.Lock()
		requestedAt, current := p.requestedAt, p.restorer
		p.mu.Unlock()
		if current == nil { // the fault has not been injected yet
			return
		}
		if vipctl {
			p.vipctl.dead.Store(true)
		}
		current.dead.Store(restorer)
		if restorer && p.vipctl.dead.Load() { // both processes are dead
			_ = NewTrackedSwitch(&p.machine, requestedAt).Settle(context.Background(), func() {}) // vipctl recover
		}
	})
	return fmt.Sprintf("the cut takes %s; after %s, killed: vipctl %t, restorer %t", p.machine.cutDelay, at, vipctl, restorer)
}

// checkFinalState waits for all processes to finish and returns an error if the final state is wrong.
func (p *scenario) checkFinalState() error {
	time.Sleep(2 * time.Hour)
	switch {
	case !p.machine.on.Load():
		return errors.New("the node was left powered off")
	case p.machine.cuts > 1:
		return fmt.Errorf("the node's power was cut %d times", p.machine.cuts)
	default:
		return nil
	}
}

// The node must end up powered on, regardless of delayed cuts, dropped requests and killed processes.
func TestPowerIsRestoredAfterDrill(t *testing.T) {
	for seed := range uint64(200) {
		synctest.Test(t, func(t *testing.T) {
			p, w := newScenario(seed), &fakeEnv{takeover: time.Second}
			d := w.drill()
			d.Mode.New = func(target Target) (Fault, error) {
				fault := CutPower(target.Power)
				return Fault{Inject: func(ctx context.Context) error {
					w.injectErr = fault.Inject(ctx)
					return w.inject(ctx)
				}, Recover: fault.Recover}, nil
			}
			var tracked *TrackedSwitch
			d.World.Power = func(context.Context, cluster.Node) (PowerSwitch, error) {
				tracked = NewTrackedSwitch(p.vipctl, time.Time{})
				return tracked, nil
			}
			d.World.ArmRecovery = func(context.Context, Drill, State, cluster.Node) (func(), error) {
				finish := p.superviseRestorer(tracked)
				return func() {
					if tracked.MayCutUntil().IsZero() {
						finish(MessageDone)
					} else {
						finish(MessageCutPending)
					}
				}, nil
			}
			d.World.CheckRecovered = func(context.Context, State, string, bool) (State, error) {
				if booted := time.Since(time.Unix(0, p.machine.since.Load())) > 5*time.Second; !p.machine.on.Load() || !booted {
					return State{}, errNodeDown
				}
				return stateWithOwner("cp-2"), nil
			}
			description := p.killAtRandom()
			ctrlC := betweenPolls(time.Duration(p.machine.draw(60)) * time.Second)
			out := runWithInterrupts(d, ctrlC, 0)
			if out.Phase == NotRecovered { // vipctl reports the failure and exits
				p.vipctl.dead.Store(true)
			}
			if err := p.checkFinalState(); err != nil {
				t.Errorf("seed %d: %v; %s, Ctrl-C after %s, %s", seed, err, description, ctrlC, out.Phase)
			}
		})
	}
}

func TestPowerIsRestoredAfterPowerCycle(t *testing.T) {
	for seed := range uint64(100) {
		synctest.Test(t, func(t *testing.T) {
			p := newScenario(seed)
			description := p.killAtRandom()
			tracked := NewTrackedSwitch(p.vipctl, time.Time{})
			finish := p.superviseRestorer(tracked)
			ctx, cancel := context.WithTimeout(t.Context(), time.Duration(1+p.machine.draw(200))*time.Second) // Ctrl-C
			defer cancel()
			restoreCtx, end := context.WithTimeout(t.Context(), 5*time.Minute)
			defer end()
			cutErr, restoreErr := PowerCycle(ctx, restoreCtx, tracked)
			switch {
			case restoreErr != nil: // vipctl reports the failure and exits
				p.vipctl.dead.Store(true)
			case tracked.MayCutUntil().IsZero():
				finish(MessageDone)
			default:
				finish(MessageCutPending)
			}
			if err := p.checkFinalState(); err != nil {
				t.Errorf("seed %d: %v; %s, %v", seed, err, description, cutErr)
			}
		})
	}
}
