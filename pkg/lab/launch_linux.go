package lab

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/vipctl/vipctl/pkg/lab/process"
)

// launched is a supervisor that this process started.
type launched struct {
	cmd    *exec.Cmd
	stderr *os.File      // a file without a name
	gone   chan struct{} // closed when the supervisor and with it the entire lab has ended
	// lifeline is the write end of a pipe. The supervisor ends when the pipe is closed, unless release has
	// written to it.
	lifeline *os.File
}

// launch starts the supervisor in namespaces of its own. The listener is made here,
// in the network namespace of its clients.
func launch(spec Spec) (*launched, error) {
	listener, err := listenSocket(spec.Name)
	if err != nil {
		return nil, err
	}
	defer func() { _ = listener.Close() }()
	socket, err := listener.File()
	if err != nil {
		return nil, fmt.Errorf("cannot pass the lab's socket to the supervisor: %w", err)
	}
	defer func() { _ = socket.Close() }()
	stderr, err := memfile("vipctl-lab-supervisor")
	if err != nil {
		return nil, err
	}
	theirs, ours, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("cannot create a pipe: %w", err)
	}
	defer func() { _ = theirs.Close() }()
	arg, err := newSupervisorArgs(spec)
	if err != nil {
		return nil, err
	}
	cmd := process.Self(process.Supervisor, arg)
	cmd.Env = environment()
	cmd.Stdout, cmd.Stderr = stderr, stderr
	cmd.Dir = "/"
	cmd.ExtraFiles = []*os.File{socket, theirs} // listenerFD, lifelineFD
	cmd.SysProcAttr = namespaces(needUser())
	if err := cmd.Start(); err != nil {
		_ = ours.Close()
		return nil, explain(fmt.Errorf("cannot create the lab's namespaces: %w", err), sysctl)
	}
	// Reap the supervisor, so that a killed one does not remain a zombie for as long as the caller runs.
	sup := &launched{cmd: cmd, stderr: stderr, lifeline: ours, gone: make(chan struct{})}
	go func() {
		defer close(sup.gone)
		_ = cmd.Wait()
		_ = ours.Close() // using it here keeps the garbage collector from closing it earlier
	}()
	return sup, nil
}

// namespaces returns the attributes of a process that has its own namespaces, and its own session, so that
// signals from the terminal do not reach it.
func namespaces(user bool) *syscall.SysProcAttr {
	attr := &syscall.SysProcAttr{
		Setsid: true,
		Cloneflags: unix.CLONE_NEWPID | unix.CLONE_NEWNS | unix.CLONE_NEWNET |
			unix.CLONE_NEWUTS | unix.CLONE_NEWIPC,
	}
	if user {
		attr.Cloneflags |= unix.CLONE_NEWUSER
		attr.UidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Geteuid(), Size: 1}}
		attr.GidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getegid(), Size: 1}}
	}
	return attr
}

// memfile makes a file in memory that is gone when no process has it open.
func memfile(name string) (*os.File, error) {
	fd, err := unix.MemfdCreate(name, unix.MFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("cannot create an in-memory file: %w", err)
	}
	return os.NewFile(uintptr(fd), name), nil
}

// release lets the lab outlive this process.
func (s *launched) release() error {
	_, err := s.lifeline.Write([]byte{1})
	return err
}

// released waits for release. It returns false if the process that started the lab ends first.
func released(lifeline io.Reader) bool {
	n, _ := lifeline.Read(make([]byte, 1))
	return n == 1
}

// end kills the supervisor, and with it the lab, and waits until they are gone.
func (s *launched) end() {
	_ = s.cmd.Process.Kill()
	<-s.gone
}

// reason returns why the supervisor ended: the last error that it wrote.
func (s *launched) reason() error {
	text, err := os.ReadFile(fmt.Sprintf("/proc/self/fd/%d", s.stderr.Fd()))
	if err != nil {
		return fmt.Errorf("the lab supervisor exited and its log is unreadable: %w", err)
	}
	var message, hint string
	for line := range strings.Lines(string(text)) {
		if t, ok := strings.CutPrefix(line, "error: "); ok {
			message, hint = strings.TrimSpace(t), ""
		}
		if t, ok := strings.CutPrefix(line, "hint: "); ok {
			hint = strings.TrimSpace(t)
		}
	}
	switch {
	case message == "":
		return fmt.Errorf("the lab supervisor exited: %s", tail(string(text), 5))
	case hint == "":
		return errors.New(message)
	default:
		return withHint(errors.New(message), "%s", hint)
	}
}

// tail returns the last n lines that a process wrote. A process that wrote nothing was killed.
func tail(text string, n int) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	if lines[0] == "" {
		return "killed without any output"
	}
	return strings.Join(lines[max(0, len(lines)-n):], "; ")
}
