package lab

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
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

// crashPrefix is the prefix of a PowerOff event's detail if the machine crashed.
const crashPrefix = "crash: "

// reasonReset is the detail of the PowerOff event for a node that was reset.
const reasonReset = "reset"

// machine emulates a node's hardware: power, firmware, NICs and console. The disk is a directory that
// persists across power cycles.
//
//	off -> booting -> on -> off (power cut, power-off, crash)
//	          ^------- on (reboot)
type machine struct {
	layout   nodeLayout
	config   string // path of the node.Config
	disk     string // the directory that serves as the node's disk
	bootTime time.Duration
	console  console
	lab      machineEnv

	mu          sync.Mutex // guards the following fields
	power       PowerState
	cutPower    context.CancelFunc // cuts the power; nil when off
	off         chan struct{}      // closed when the power is off
	boot        *bootInstance      // current boot; nil unless the machine is on
	boots       int
	clockOffset time.Duration // clock offset for the next boot; a positive offset puts the clock ahead
}

// machineEnv holds the lab components that all machines share.
type machineEnv struct {
	truth    truth.Recorder
	events   *os.File     // write end of the event log
	segments []*l2.Switch // in the order of Spec.segments; ports are named after their machines
	reaper   *reaper
	onExit   func(node string, reset bool) // called after a machine's processes have exited
}

// bootInstance holds the state of a single boot of a machine, until all of its processes have exited.
type bootInstance struct {
	cmd        *exec.Cmd
	vethPrefix string     // name prefix of the supervisor's ends of the veth pairs
	ports      []*l2.Port // one per interface
	control    *controlConn
	frozen     bool // guarded by machine.mu
}

// newMachine writes the node's configuration to dir and returns a machine that is powered off.
func newMachine(p nodeLayout, cfg node.Config, dir string, bootTime time.Duration, c machineEnv) (*machine, error) {
	if err := os.MkdirAll(cfg.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("failed to create the disk for %s: %w", p.Name, err)
	}
	path := filepath.Join(dir, "config.json")
	if err := process.WriteConfig(process.Machine, path, cfg); err != nil {
		return nil, fmt.Errorf("%s: %w", p.Name, err)
	}
	for _, sw := range c.segments {
		sw.SetFirewall(p.Name, func(source netip.Addr, port uint16) bool {
			return node.EnforcedFirewall(cfg.Dir).AcceptsTCP(source, port)
		})
	}
	return &machine{layout: p, config: path, disk: cfg.Dir, bootTime: bootTime, lab: c, power: PowerOff}, nil
}

// powerOn powers on the machine, which boots after the given firmware delay. It does nothing if the machine
// is already on.
func (m *machine) powerOn(delay time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.power != PowerOff {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	m.power, m.cutPower, m.off = PowerBooting, cancel, make(chan struct{})
	m.record(truth.PowerOn, "")
	go m.run(ctx, delay)
}

// setClockOffset sets the clock offset for the next boot.
func (m *machine) setClockOffset(offset time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.clockOffset = offset
}

// powerOff cuts the power and waits until all of the machine's processes have exited. The switch ports are
// disconnected first, so that no process can send a final frame.
func (m *machine) powerOff() {
	m.mu.Lock()
	if m.power == PowerOff {
		m.mu.Unlock()
		return
	}
	if m.boot != nil {
		m.disconnectPorts("power cut")
	}
	m.cutPower()
	off := m.off
	m.mu.Unlock()
	<-off
}

// disconnectPorts disconnects all of the machine's switch ports and records an event. The caller must hold
// mu, and the machine must be on.
func (m *machine) disconnectPorts(why string) {
	for _, p := range m.boot.ports {
		p.Disconnect()
	}
	m.record(truth.LinkCut, why)
	m.resetResponseTracking()
}

// resetResponseTracking makes the switches record the machine's next responses from a VIP as new events.
func (m *machine) resetResponseTracking() {
	for _, sw := range m.lab.segments {
		sw.ResetResponseTracking(m.layout.Name)
	}
}

// run boots the machine and handles reboots until the machine is powered off.
func (m *machine) run(ctx context.Context, delay time.Duration) {
	defer func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.cutPower()
		m.power, m.cutPower = PowerOff, nil
		close(m.off)
	}()
	for sleep(ctx, delay) {
		at, err := m.bootAndWaitForExit(ctx)
		m.resetResponseTracking()
		why, again := classifyExit(ctx, err)
		m.lab.onExit(m.layout.Name, why == reasonReset)
		m.lab.truth.Record(truth.Event{At: at, Node: m.layout.Name, Kind: truth.PowerOff, Detail: why})
		if !again {
			return
		}
		m.mu.Lock()
		m.power = PowerBooting
		m.mu.Unlock()
		m.record(truth.PowerOn, why)
		delay = m.bootTime
	}
	m.record(truth.PowerOff, "power cut") // power was cut during the firmware delay
}

// classifyExit returns the reason why the machine's processes exited, and whether the machine should boot
// again.
func classifyExit(ctx context.Context, err error) (why string, again bool) {
	exit, ok := errors.AsType[*exec.ExitError](err)
	switch {
	case ctx.Err() != nil:
		return "power cut", false
	case ok && exit.ExitCode() == node.ExitReboot:
		return "reboot", true
	case ok && exit.ExitCode() == node.ExitReset:
		return reasonReset, true
	case ok && exit.ExitCode() == node.ExitPowerOff:
		return "power-off", false
	default:
		return crashPrefix + fmt.Sprint(err), false
	}
}

// bootAndWaitForExit starts the machine's init process, connects its interfaces, and waits until all of its processes
// have exited. It returns the time of the exit. The processes are killed when ctx is done.
func (m *machine) bootAndWaitForExit(ctx context.Context) (at time.Duration, err error) {
	b, err := m.start()
	if err != nil {
		return truth.Now(), err
	}
	defer func() { _ = b.control.socket.Close() }()
	defer context.AfterFunc(ctx, func() { _ = b.cmd.Process.Kill() })()
	connectErr := m.connectInterfaces(b)
	if connectErr != nil {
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
	for i := range m.layout.Links {
		_ = netns.DeleteVethPair(vethName(b.vethPrefix, i)) // usually already deleted with the machine's namespace
	}
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.Exited() {
		return at, err // the exit code is more informative than the connection error
	}
	return at, errors.Join(connectErr, err)
}

// start starts the machine's init process in new namespaces.
func (m *machine) start() (*bootInstance, error) {
	c, childEnd, err := newControlConn()
	if err != nil {
		return nil, err
	}
	defer func() { _ = childEnd.Close() }()
	cmd := process.NewCommand(process.Machine, m.config)
	cmd.Stdout, cmd.Stderr = &m.console, &m.console
	cmd.ExtraFiles = []*os.File{m.lab.events, childEnd} // process.TruthFD, process.ControlFD
	cmd.SysProcAttr = namespaceAttrs(false)
	if err := m.lab.reaper.start(cmd); err != nil {
		_ = c.socket.Close()
		return nil, fmt.Errorf("failed to start %s: %w", m.layout.Name, err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.boots++
	return &bootInstance{cmd: cmd, control: c, vethPrefix: fmt.Sprintf("%s.%d", m.layout.Name, m.boots)}, nil
}

// vethName returns the name of the supervisor's end of the veth pair for a host's interface.
func vethName(host string, link int) string {
	if link == 0 {
		return host
	}
	return fmt.Sprintf("%s.%d", host, link)
}

// connectInterfaces attaches the machine's interfaces to the switches and notifies the machine.
func (m *machine) connectInterfaces(b *bootInstance) error {
	for i, l := range m.layout.Links {
		name := vethName(b.vethPrefix, i)
		err := netns.CreateVethPair(netns.Cable{Name: name, PeerPID: b.cmd.Process.Pid, Peer: l.Name, PeerMAC: l.MAC})
		if err != nil {
			return err
		}
		port, err := m.lab.segments[l.Segment].Attach(m.layout.Name, name)
		if err != nil {
			return err
		}
		b.ports = append(b.ports, port)
	}
	m.mu.Lock()
	m.power, m.boot = PowerOn, b
	clock := m.clockOffset
	m.clockOffset = 0
	m.mu.Unlock()
	return b.control.sendOrder(node.Order{LinkReady: true, Clock: clock})
}

// freeze stops all of the machine's processes. It disconnects the switch ports first, because the kernel
// keeps responding to ARP and TCP SYN on behalf of stopped processes.
func (m *machine) freeze() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.boot == nil {
		return m.poweredOffError()
	}
	m.disconnectPorts("freeze")
	m.boot.frozen = true
	if err := signalMachine(m.boot.cmd.Process.Pid, unix.SIGSTOP, isStopped); err != nil {
		return errors.Join(err, m.thawLocked())
	}
	return nil
}

// thaw undoes freeze.
func (m *machine) thaw() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.boot == nil {
		return m.poweredOffError()
	}
	return m.thawLocked()
}

func (m *machine) thawLocked() error {
	if err := signalMachine(m.boot.cmd.Process.Pid, unix.SIGCONT, func(state byte) bool { return !isStopped(state) }); err != nil {
		return err
	}
	m.boot.frozen = false
	for _, p := range m.boot.ports {
		p.Reconnect()
	}
	m.record(truth.LinkRestored, "freeze")
	return nil
}

// powerStateAndPID returns the power state and the PID of the init process. The PID is 0 unless the machine is on.
func (m *machine) powerStateAndPID() (PowerState, int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.boot == nil {
		return m.power, 0
	}
	return m.power, m.boot.cmd.Process.Pid
}

// IsPoweredOn reports to the BMC whether the machine has power.
func (m *machine) IsPoweredOn() bool {
	state, _ := m.powerStateAndPID()
	return state != PowerOff
}

// Reset performs a power action that a BMC client requested.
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
		return m.sendOrder(ctx, node.Order{ACPI: true})
	default:
		return fmt.Errorf("the BMC does not support the reset type %s", kind)
	}
	return nil
}

func (m *machine) record(kind truth.Kind, detail string) {
	m.lab.truth.Record(truth.Event{Node: m.layout.Name, Kind: kind, Detail: detail})
}

// consoleSize is the minimum number of bytes that a console retains.
const consoleSize = 1 << 20

// console retains a node's most recent output across reboots.
type console struct {
	mu   sync.Mutex // guards text
	text []byte
}

// Write appends p to the console and discards the oldest output if needed. It never fails.
func (c *console) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.text = append(c.text, p...)
	if len(c.text) > 2*consoleSize {
		c.text = slices.Clone(c.text[len(c.text)-consoleSize:])
	}
	return len(p), nil
}

func (c *console) contents() []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.text)
}
