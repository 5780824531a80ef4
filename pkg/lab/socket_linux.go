package lab

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// A lab is reached through an abstract Unix socket (unix(7)), which has no file and
// is gone with its lab. A client sends one byte, which may carry file descriptors,
// and a request. Lines of JSON follow in both directions until the last answer.

// op is what a client asks for.
type op string

const (
	opStatus op = "status"
	opEvents op = "events"
	opLogs   op = "logs"
	opInject op = "inject"
	opUndo   op = "undo"
	opFaults op = "faults"
	opPower  op = "power"
	opExec   op = "exec"
	opDown   op = "down"
)

type request struct {
	Op     op            `json:"op"`
	Node   string        `json:"node,omitempty"`
	Power  string        `json:"power,omitempty"` // one of powerActions
	Follow bool          `json:"follow,omitempty"`
	Fault  *FaultRequest `json:"fault,omitempty"`
	Exec   *Command      `json:"exec,omitempty"`
	// Signal is a signal for the command that exec is running.
	Signal int `json:"signal,omitempty"`
}

type answer struct {
	Error  string        `json:"error,omitempty"`
	Hint   string        `json:"hint,omitempty"`
	Usage  bool          `json:"usage,omitempty"` // the error is a UsageError
	Last   bool          `json:"last,omitempty"`
	Status *Status       `json:"status,omitempty"`
	Event  *truth.Event  `json:"event,omitempty"`
	Text   []byte        `json:"text,omitempty"`
	Faults []ActiveFault `json:"faults,omitempty"`
	Exit   int           `json:"exit,omitempty"`
}

// err returns the error that the answer carries.
func (a answer) err() error {
	if a.Error == "" {
		return nil
	}
	err := errors.New(a.Error)
	if a.Usage {
		err = &UsageError{a.Error}
	}
	if a.Hint == "" {
		return err
	}
	return withHint(err, "%s", a.Hint)
}

// lastAnswer is the last answer, with the error of the request.
func lastAnswer(err error) answer {
	a := answer{Last: true}
	if err != nil {
		a.Error = err.Error()
		_, a.Usage = errors.AsType[*UsageError](err)
		if h, ok := errors.AsType[hintedError](err); ok {
			a.Hint = h.Hint()
		}
	}
	return a
}

// socketPrefix begins the names of the sockets of this user's labs.
func socketPrefix() string { return fmt.Sprintf("@vipctl-lab-%d-", os.Geteuid()) }

func listenSocket(name string) (*net.UnixListener, error) {
	addr := &net.UnixAddr{Name: socketPrefix() + name, Net: "unix"}
	l, err := net.ListenUnix("unix", addr)
	if errors.Is(err, unix.EADDRINUSE) {
		return nil, withHint(fmt.Errorf("lab %s is already running", name),
			`stop it with "vipctl lab down --name %s", or choose a different --name`, name)
	}
	if err != nil {
		return nil, fmt.Errorf("failed to open the lab's control socket: %w", err)
	}
	return l, nil
}

// conn is a connection between a client and a lab.
type conn struct {
	*net.UnixConn
	in  *json.Decoder
	out *json.Encoder
	pid int // of the supervisor, for a client
}

var errNoLab = errors.New("lab not found")

func dial(name string) (*conn, error) {
	if err := checkName(name); err != nil {
		return nil, err
	}
	c, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: socketPrefix() + name, Net: "unix"})
	if errors.Is(err, unix.ECONNREFUSED) {
		return nil, withHint(fmt.Errorf("%w: %s", errNoLab, name),
			`start it with "vipctl lab up --name %s", or run "vipctl lab list" to see the running labs`, name)
	}
	if err != nil {
		return nil, fmt.Errorf("failed to connect to lab %s: %w", name, err)
	}
	pid, err := checkPeer(c)
	if err != nil {
		_ = c.Close()
		return nil, err
	}
	conn := newConn(c)
	conn.pid = pid
	return conn, nil
}

func newConn(c *net.UnixConn) *conn {
	return &conn{UnixConn: c, in: json.NewDecoder(c), out: json.NewEncoder(c)}
}

// checkPeer refuses processes of other users, because any user can bind or connect to an abstract name. It
// returns the PID at the other end.
func checkPeer(c *net.UnixConn) (pid int, err error) {
	raw, err := c.SyscallConn()
	if err != nil {
		return 0, err
	}
	var cred *unix.Ucred
	if control := raw.Control(func(fd uintptr) {
		cred, err = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
	}); control != nil || err != nil {
		return 0, fmt.Errorf("failed to read the peer credentials of the lab's control socket: %w", errors.Join(control, err))
	}
	if int(cred.Uid) != os.Geteuid() {
		return 0, fmt.Errorf("the process at the other end of the lab's control socket runs as UID %d, expected UID %d", cred.Uid, os.Geteuid())
	}
	return int(cred.Pid), nil
}

func (c *conn) send(r request, files ...*os.File) error {
	var rights []byte
	if len(files) > 0 {
		fds := make([]int, len(files))
		for i, f := range files {
			fds[i] = int(f.Fd())
		}
		rights = unix.UnixRights(fds...)
	}
	if _, _, err := c.WriteMsgUnix([]byte{0}, rights, nil); err != nil {
		return fmt.Errorf("failed to send the request to the lab: %w", err)
	}
	if err := c.out.Encode(r); err != nil {
		return fmt.Errorf("failed to send the request to the lab: %w", err)
	}
	return nil
}

// receive reads a request and the files that came with it.
func (c *conn) receive() (r request, files []*os.File, err error) {
	var (
		first [1]byte
		oob   = make([]byte, unix.CmsgSpace(4*3))
	)
	_, n, _, _, err := c.ReadMsgUnix(first[:], oob)
	if err != nil {
		return r, nil, err
	}
	if files, err = filesOf(oob[:n]); err != nil {
		return r, nil, err
	}
	if err = c.in.Decode(&r); err != nil {
		closeAll(files)
		return r, nil, err
	}
	return r, files, nil
}

func filesOf(oob []byte) (files []*os.File, err error) {
	messages, err := unix.ParseSocketControlMessage(oob)
	if err != nil {
		return nil, err
	}
	for _, m := range messages {
		fds, err := unix.ParseUnixRights(&m)
		if err != nil {
			continue // some other kind of message
		}
		for _, fd := range fds {
			files = append(files, os.NewFile(uintptr(fd), fmt.Sprintf("received-%d", len(files))))
		}
	}
	return files, nil
}

func closeAll(files []*os.File) {
	for _, f := range files {
		_ = f.Close()
	}
}

// each calls f with every answer until the last one, or until an error.
func (c *conn) each(f func(answer) error) error {
	for {
		var a answer
		if err := c.in.Decode(&a); err != nil {
			if errors.Is(err, io.EOF) || errors.Is(err, unix.ECONNRESET) {
				err = errGone
			}
			return err
		}
		if err := a.err(); err != nil {
			return err
		}
		if err := f(a); err != nil || a.Last {
			return err
		}
	}
}

// errGone means that the lab ended before its last answer.
var errGone = errors.New("the lab has stopped")

// List returns the names of this user's running labs, in no particular order.
func List() ([]string, error) {
	table, err := os.ReadFile("/proc/net/unix")
	if err != nil {
		return nil, fmt.Errorf("failed to list labs: %w", err)
	}
	var names []string
	for line := range strings.Lines(string(table)) {
		fields := strings.Fields(line)
		// Num RefCount Protocol Flags Type St Inode Path; flag 0x10000 is a
		// listening socket (__SO_ACCEPTCON), the others are its connections.
		if len(fields) == 8 && fields[3] == "00010000" {
			if name, ok := strings.CutPrefix(fields[7], socketPrefix()); ok {
				names = append(names, name)
			}
		}
	}
	return names, nil
}
