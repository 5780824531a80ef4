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
	cutTakes time.Duration // from an accepted request to cut the power until it is cut
	on       atomic.Bool
	since    atomic.Int64 // when that changed last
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
	fate := m.draw(10)
	if m.on.Load() == on {
		return nil
	}
	takes := 300 * time.Millisecond
	if !on {
		m.cuts++
		takes = m.cutTakes
	}
	if fate > 0 { // else the request is lost
		time.AfterFunc(takes, func() { m.set(on) })
	}
	if fate == 1 {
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

	mu      sync.Mutex // guards what follows
	standby *process   // nil until it is started
	asked   time.Time
}

func newScenario(seed uint64) *scenario {
	draw := rand.New(rand.NewPCG(seed, 0)) //nolint:gosec // a seed repeats its run
	p := &scenario{machine: machine{random: draw, cutTakes: time.Duration(draw.IntN(121)) * time.Second}}
	if draw.IntN(2) == 0 {
		p.machine.cutTakes = time.Duration(draw.IntN(3)) * time.Second
	}
	p.machine.on.Store(true)
	p.vipctl = &process{PowerSwitch: &p.machine}
	return p
}

// launch starts a power restorer and returns the channel on which vipctl sends messages to it.
func (p *scenario) launch() chan string {
	said, standby := make(chan string, 1000), &process{PowerSwitch: &p.machine}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.standby == nil {
		p.asked = time.Now()
	}
	p.standby = standby
	outlet := NewTrackedSwitch(standby, p.asked)
	go func() {
		_, _ = PowerRestorer{Mode: "hard", Target: "cp-1", Power: outlet, Note: func(Kind, string) {}}.StandBy(said)
	}()
	return said
}

// standBy starts a power restorer and replaces it if it is killed. tell sends the final message.
func (p *scenario) standBy(outlet *TrackedSwitch) (tell func(last string)) {
	said, last := p.launch(), make(chan string, 1)
	go func() {
		for tick := time.Tick(SignOfLife); ; {
			line := ""
			select {
			case line = <-last:
			case <-tick:
				if outlet.HasCut() {
					line = SaysCut
				}
			}
			if p.vipctl.dead.Load() {
				close(said)
				return
			}
			p.mu.Lock()
			died := p.standby.dead.Load()
			p.mu.Unlock()
			if died {
				close(said)
				said = p.launch()
			}
			if said <- line; line == SaysDone || line == SaysLate {
				return
			}
		}
	}()
	return func(line string) {
		last <- line
		time.Sleep(time.Millisecond)
		p.vipctl.dead.Store(true) // it has ended, as it should
	}
}

// killAtRandom kills vipctl, the power restorer or both at a random time. If both are killed, it simulates a
// manual recovery.
func (p *scenario) killAtRandom() (what string) {
	at := time.Duration(p.machine.draw(60000)) * time.Millisecond
	vipctl, standby := p.machine.draw(2) == 0, p.machine.draw(2) == 0
	time.AfterFunc(at, func() {
		p.mu.Lock()
		asked, guardian := p.asked, p.standby
		p.mu.Unlock()
		if guardian == nil { // nothing was done yet
			return
		}
		if vipctl {
			p.vipctl.dead.Store(true)
		}
		guardian.dead.Store(standby)
		if standby && p.vipctl.dead.Load() { // nobody is left
			_ = NewTrackedSwitch(&p.machine, asked).Settle(context.Background(), func() {}) // vipctl recover
		}
	})
	return fmt.Sprintf("the cut takes %s; after %s, killed: vipctl %t, guardian %t", p.machine.cutTakes, at, vipctl, standby)
}

// checkFinalState waits for all processes to finish and returns an error if the final state is wrong.
func (p *scenario) checkFinalState() error {
	time.Sleep(2 * time.Hour)
	switch {
	case !p.machine.on.Load():
		return errors.New("the node is off for good")
	case p.machine.cuts > 1:
		return fmt.Errorf("its power was cut %d times", p.machine.cuts)
	default:
		return nil
	}
}

// The node must end up powered on, regardless of delayed cuts, dropped requests and killed processes.
func TestPowerComesBackAfterADrill(t *testing.T) {
	for seed := range uint64(200) {
		synctest.Test(t, func(t *testing.T) {
			p, w := newScenario(seed), &world{takeover: time.Second}
			d := w.drill()
			d.Mode.New = func(target Target) (Fault, error) {
				fault := CutPower(target.Power)
				return Fault{Inject: func(ctx context.Context) error {
					w.injectErr = fault.Inject(ctx)
					return w.inject(ctx)
				}, Recover: fault.Recover}, nil
			}
			var outlet *TrackedSwitch
			d.World.Power = func(context.Context, cluster.Node) (PowerSwitch, error) {
				outlet = NewTrackedSwitch(p.vipctl, time.Time{})
				return outlet, nil
			}
			d.World.StandBy = func(context.Context, Drill, State, cluster.Node) (func(), error) {
				tell := p.standBy(outlet)
				return func() {
					if outlet.MayCutUntil().IsZero() {
						tell(SaysDone)
					} else {
						tell(SaysLate)
					}
				}, nil
			}
			d.World.Whole = func(context.Context, State, string, bool) (State, error) {
				if booted := time.Since(time.Unix(0, p.machine.since.Load())) > 5*time.Second; !p.machine.on.Load() || !booted {
					return State{}, errMissing
				}
				return stateWithOwner("cp-2"), nil
			}
			what := p.killAtRandom()
			ctrlC := betweenPolls(time.Duration(p.machine.draw(60)) * time.Second)
			out := runWith(d, ctrlC, 0)
			if out.Phase == NotRecovered { // vipctl ends, and says so
				p.vipctl.dead.Store(true)
			}
			if err := p.checkFinalState(); err != nil {
				t.Errorf("seed %d: %v; %s, Ctrl-C after %s, %s", seed, err, what, ctrlC, out.Phase)
			}
		})
	}
}

func TestPowerComesBackAfterACycle(t *testing.T) {
	for seed := range uint64(100) {
		synctest.Test(t, func(t *testing.T) {
			p := newScenario(seed)
			what := p.killAtRandom()
			outlet := NewTrackedSwitch(p.vipctl, time.Time{})
			tell := p.standBy(outlet)
			ctx, cancel := context.WithTimeout(t.Context(), time.Duration(1+p.machine.draw(200))*time.Second) // Ctrl-C
			defer cancel()
			back, end := context.WithTimeout(t.Context(), 5*time.Minute)
			defer end()
			uncut, off := PowerCycle(ctx, back, outlet)
			switch {
			case off != nil: // vipctl ends, and says so
				p.vipctl.dead.Store(true)
			case outlet.MayCutUntil().IsZero():
				tell(SaysDone)
			default:
				tell(SaysLate)
			}
			if err := p.checkFinalState(); err != nil {
				t.Errorf("seed %d: %v; %s, %v", seed, err, what, uncut)
			}
		})
	}
}
