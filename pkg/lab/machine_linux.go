package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vipctl/vipctl/pkg/lab/bmc"
	"github.com/vipctl/vipctl/pkg/lab/l2"
	"github.com/vipctl/vipctl/pkg/lab/netns"
	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/process"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// crashed begins the detail of a PowerOff event if the machine crashed.
const crashed = "crash: "

// reset is the detail of the PowerOff event of a node that was reset.
const reset = "reset"

// machine is a node's hardware: power, firmware, cables and console. Its disk is
// a directory, which outlives every power cut.
//
//	off -> booting -> on -> off (power cut, power-off, crash)
//	          ^------- on (reboot)
type machine struct {
	place    place
	config   string // path of the node.Config
	bootTime time.Duration
	console  console
	lab      labParts

	mu    sync.Mutex // guards following
	power PowerState
	cut   context.CancelFunc // cuts the power; nil when off
	off   chan struct{}      // closed when the power is off
	boot  *boot              // nil unless on
	boots int
	clock time.Duration // how far its clock will be ahead in the next boot, or behind if it is negative
}

// labParts are the parts of a lab that all its machines share.
type labParts struct {
	truth    truth.Recorder
	events   *os.File     // write end of the event log
	segments []*l2.Switch // of Spec.segments; a machine's port has its name on each
	reaper   *reaper
	ended    func(node string, reset bool) // called when a machine's processes have ended
}

// boot is a machine from its first process to its last.
type boot struct {
	cmd     *exec.Cmd
	cables  string     // prefix of the names of our ends
	ports   []*l2.Port // of each link
	control *control
	frozen  bool // guarded by machine.mu
}

// newMachine writes the node's configuration below dir and returns its machine, off.
func newMachine(p place, cfg node.Config, dir string, bootTime time.Duration, c labParts) (*machine, error) {
	if err := os.MkdirAll(cfg.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("failed to create the disk for %s: %w", p.Name, err)
	}
	path := filepath.Join(dir, "config.json")
	if err := process.WriteConfig(process.Machine, path, cfg); err != nil {
		return nil, fmt.Errorf("%s: %w", p.Name, err)
	}
	return &machine{place: p, config: path, bootTime: bootTime, lab: c, power: PowerOff}, nil
}

// powerOn switches the machine on; its firmware takes delay. If the machine is already on, nothing happens.
func (m *machine) powerOn(delay time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.power != PowerOff {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	m.power, m.cut, m.off = PowerBooting, cancel, make(chan struct{})
	m.record(truth.PowerOn, "")
	go m.run(ctx, delay)
}

// setClock sets the clock of the next boot.
func (m *machine) setClock(offset time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.clock = offset
}

// powerOff cuts the power. It cuts the ports before it kills the processes, so that none of them can send a
// last frame. When it returns, all of them have ended.
func (m *machine) powerOff() {
	m.mu.Lock()
	if m.power == PowerOff {
		m.mu.Unlock()
		return
	}
	if m.boot != nil {
		m.silence("power cut")
	}
	m.cut()
	off := m.off
	m.mu.Unlock()
	<-off
}

// silence cuts every port and records it. The caller holds mu, and the machine is on.
func (m *machine) silence(why string) {
	for _, p := range m.boot.ports {
		p.Cut()
	}
	m.record(truth.LinkCut, why)
	m.forget()
}

// forget makes the switches record the machine's next answers for a VIP.
func (m *machine) forget() {
	for _, sw := range m.lab.segments {
		sw.Forget(m.place.Name)
	}
}

// run boots the machine, and again after each reboot, until the power is off.
func (m *machine) run(ctx context.Context, delay time.Duration) {
	defer func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.cut()
		m.power, m.cut = PowerOff, nil
		close(m.off)
	}()
	for sleep(ctx, delay) {
		at, err := m.runOnce(ctx)
		m.forget()
		why, again := reasonOf(ctx, err)
		m.lab.ended(m.place.Name, why == reset)
		m.lab.truth.Record(truth.Event{At: at, Node: m.place.Name, Kind: truth.PowerOff, Detail: why})
		if !again {
			return
		}
		m.mu.Lock()
		m.power = PowerBooting
		m.mu.Unlock()
		m.record(truth.PowerOn, why)
		delay = m.bootTime
	}
	m.record(truth.PowerOff, "power cut") // cut while the firmware was at work
}

// reasonOf returns why the machine's processes ended, and whether it boots again.
func reasonOf(ctx context.Context, err error) (why string, again bool) {
	exit, ok := errors.AsType[*exec.ExitError](err)
	switch {
	case ctx.Err() != nil:
		return "power cut", false
	case ok && exit.ExitCode() == node.ExitReboot:
		return "reboot", true
	case ok && exit.ExitCode() == node.ExitReset:
		return reset, true
	case ok && exit.ExitCode() == node.ExitPowerOff:
		return "power-off", false
	default:
		return crashed + fmt.Sprint(err), false
	}
}

// runOnce starts the machine's first process, connects its links, and waits until all its processes have ended.
// It returns the time at which they had. When ctx ends, it kills them.
func (m *machine) runOnce(ctx context.Context) (at time.Duration, err error) {
	b, err := m.start()
	if err != nil {
		return truth.Now(), err
	}
	defer func() { _ = b.control.socket.Close() }()
	defer context.AfterFunc(ctx, func() { _ = b.cmd.Process.Kill() })()
	connected := m.connect(b)
	if connected != nil {
		_ = b.cmd.Process.Kill()
	}
	err = m.lab.reaper.wait(b.cmd)
	at = truth.Now()
	m.mu.Lock()
	m.boot = nil
	m.mu.Unlock()
	for _, p := range b.ports {
		_ = p.Close()
	}
	for i := range m.place.Links {
		_ = netns.Unplug(cable(b.cables, i)) // usually gone with the machine's namespace
	}
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.Exited() {
		return at, err // its exit code explains more than a failed connection
	}
	return at, errors.Join(connected, err)
}

// start starts the machine's first process in namespaces of its own.
func (m *machine) start() (*boot, error) {
	c, theirs, err := newControl()
	if err != nil {
		return nil, err
	}
	defer func() { _ = theirs.Close() }()
	cmd := process.Self(process.Machine, m.config)
	cmd.Stdout, cmd.Stderr = &m.console, &m.console
	cmd.ExtraFiles = []*os.File{m.lab.events, theirs} // process.TruthFD, process.ControlFD
	cmd.SysProcAttr = namespaces(false)
	if err := m.lab.reaper.start(cmd); err != nil {
		_ = c.socket.Close()
		return nil, fmt.Errorf("failed to start %s: %w", m.place.Name, err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.boots++
	return &boot{cmd: cmd, control: c, cables: fmt.Sprintf("%s.%d", m.place.Name, m.boots)}, nil
}

// cable returns the name of our end of the cable to a host's link.
func cable(host string, link int) string {
	if link == 0 {
		return host
	}
	return fmt.Sprintf("%s.%d", host, link)
}

// connect connects the machine's links to the switches and informs the machine.
func (m *machine) connect(b *boot) error {
	for i, l := range m.place.Links {
		name := cable(b.cables, i)
		err := netns.Plug(netns.Cable{Name: name, PeerPID: b.cmd.Process.Pid, Peer: l.Name, PeerMAC: l.MAC})
		if err != nil {
			return err
		}
		port, err := m.lab.segments[l.Segment].Attach(m.place.Name, name)
		if err != nil {
			return err
		}
		b.ports = append(b.ports, port)
	}
	m.mu.Lock()
	m.power, m.boot = PowerOn, b
	clock := m.clock
	m.clock = 0
	m.mu.Unlock()
	return b.control.order(node.Order{LinkReady: true, Clock: clock})
}

// freeze silences the machine's ports, because the kernel answers ARP and SYN for stopped processes as well.
// Then it stops them all.
func (m *machine) freeze() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.boot == nil {
		return m.errOff()
	}
	m.silence("freeze")
	m.boot.frozen = true
	if err := signalMachine(m.boot.cmd.Process.Pid, unix.SIGSTOP, stopped); err != nil {
		return errors.Join(err, m.thawLocked())
	}
	return nil
}

// thaw undoes freeze.
func (m *machine) thaw() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.boot == nil {
		return m.errOff()
	}
	return m.thawLocked()
}

func (m *machine) thawLocked() error {
	if err := signalMachine(m.boot.cmd.Process.Pid, unix.SIGCONT, func(state byte) bool { return !stopped(state) }); err != nil {
		return err
	}
	m.boot.frozen = false
	for _, p := range m.boot.ports {
		p.Restore()
	}
	m.record(truth.LinkRestored, "freeze")
	return nil
}

// state returns the power state and the PID of the first process, which is 0 unless the machine is on.
func (m *machine) state() (PowerState, int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.boot == nil {
		return m.power, 0
	}
	return m.power, m.boot.cmd.Process.Pid
}

// Power reports to the BMC whether the machine has power.
func (m *machine) Power() bool {
	state, _ := m.state()
	return state != PowerOff
}

// Reset does what a client of the BMC asks for.
func (m *machine) Reset(ctx context.Context, kind bmc.ResetType) error {
	switch kind {
	case bmc.On:
		m.powerOn(m.bootTime)
	case bmc.ForceOff:
		m.powerOff()
	case bmc.ForceRestart, bmc.PowerCycle:
		m.powerOff()
		m.powerOn(m.bootTime)
	case bmc.GracefulShutdown:
		return m.order(ctx, node.Order{ACPI: true})
	default:
		return fmt.Errorf("the BMC does not support the reset type %s", kind)
	}
	return nil
}

func (m *machine) record(kind truth.Kind, detail string) {
	m.lab.truth.Record(truth.Event{Node: m.place.Name, Kind: kind, Detail: detail})
}

// consoleSize is the least that a console keeps, in bytes.
const consoleSize = 1 << 20

// console keeps the end of a node's output, across its boots.
type console struct {
	mu   sync.Mutex // guards text
	text []byte
}

// Write never fails.
func (c *console) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.text = append(c.text, p...)
	if len(c.text) > 2*consoleSize {
		c.text = slices.Clone(c.text[len(c.text)-consoleSize:])
	}
	return len(p), nil
}

func (c *console) copy() []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.text)
}
