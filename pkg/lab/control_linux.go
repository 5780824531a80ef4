package lab

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vipctl/vipctl/pkg/lab/node"
)

// control is the supervisor's end of the socket to a machine.
type control struct {
	socket net.Conn

	mu  sync.Mutex // one order at a time; guards following
	in  *bufio.Reader
	num int // of the last order
}

// newControl returns the supervisor's end and, as a file, the machine's.
func newControl() (*control, *os.File, error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, fmt.Errorf("failed to create the node's control socket: %w", err)
	}
	theirs, ours := os.NewFile(uintptr(fds[0]), "control"), os.NewFile(uintptr(fds[1]), "control")
	defer func() { _ = ours.Close() }()
	socket, err := net.FileConn(ours)
	if err != nil {
		_ = theirs.Close()
		return nil, nil, fmt.Errorf("failed to create the node's control socket: %w", err)
	}
	return &control{socket: socket, in: bufio.NewReader(socket)}, theirs, nil
}

var errMachineGone = errors.New("the node process has exited")

// orderTime limits how long a machine can take to answer an order.
const orderTime = 10 * time.Second

// order gives the machine an order and waits for its reply.
func (c *control) order(o node.Order) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.num++
	o.ID = c.num
	_ = c.socket.SetDeadline(time.Now().Add(orderTime))
	err := json.NewEncoder(c.socket).Encode(o)
	for err == nil {
		var line []byte
		var r node.Reply
		if line, err = c.in.ReadBytes('\n'); err == nil {
			err = json.Unmarshal(line, &r)
		}
		switch {
		case err != nil || r.ID != o.ID: // the late reply to another order is ignored
		case r.Error != "":
			return errors.New(r.Error)
		default:
			return nil
		}
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return fmt.Errorf("no response from the node process: %w", err)
	}
	return errMachineGone
}

// order gives an order to the machine, which must be on or booting. If the machine goes down before it has
// answered, it gets the order again after its next boot.
func (m *machine) order(ctx context.Context, o node.Order) error {
	ctx, cancel := context.WithTimeout(ctx, m.bootTime+orderTime)
	defer cancel()
	var ended *boot
	for {
		m.mu.Lock()
		now, power := m.boot, m.power
		frozen := now != nil && now.frozen
		m.mu.Unlock()
		switch {
		case frozen:
			return withHint(fmt.Errorf("%s is frozen", m.place.Name), "run \"vipctl lab fault undo freeze %s\" to unfreeze the node", m.place.Name)
		case now != nil && now != ended:
			if err := now.control.order(o); !errors.Is(err, errMachineGone) {
				return err
			}
			ended = now
		case power == PowerOff:
			return m.errOff()
		case !sleep(ctx, 10*time.Millisecond):
			return fmt.Errorf("%s did not boot: %w", m.place.Name, ctx.Err())
		}
	}
}

// errOff is the error for operations that require the machine to be on.
func (m *machine) errOff() error {
	return withHint(fmt.Errorf("%s is powered off", m.place.Name), "run \"vipctl lab fault undo power-off %s\" to power on the node", m.place.Name)
}
