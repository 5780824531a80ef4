package lab

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/vipctl/vipctl/pkg/lab/netns"
)

// Exit codes of a command that could not be run, as in shells.
const (
	exitNotExecutable = 126
	exitNotFound      = 127
)

// workstation is the emulated client host on which the user's commands run.
type workstation struct {
	ns     *netns.Namespace
	bin    string            // directory that contains this binary under the name vipctl
	env    map[string]string // set for every command
	reaper *reaper
}

// start starts a command in a new session, with the three files in stdio as its standard streams.
func (w *workstation) start(c Command, stdio []*os.File) (*exec.Cmd, error) {
	if len(c.Args) == 0 || len(stdio) != 3 {
		return nil, errors.New("a command name, stdin, stdout and stderr are required")
	}
	env := w.commandEnv(c.Env)
	path, err := lookPath(c.Args[0], c.Dir, lookupEnv(env, "PATH"))
	if err != nil {
		return nil, err
	}
	cmd := &exec.Cmd{
		Path: path, Args: c.Args, Env: env, Dir: accessibleDirOrRoot(c.Dir),
		Stdin: stdio[0], Stdout: stdio[1], Stderr: stdio[2],
		SysProcAttr: &syscall.SysProcAttr{Setsid: true, Setctty: c.Terminal},
	}
	return cmd, w.ns.Do(func() error { return w.reaper.start(cmd) })
}

// commandEnv returns the caller's environment plus the lab's variables, with this binary first on the PATH.
// Proxy variables are removed, because proxies are unreachable from the lab.
func (w *workstation) commandEnv(caller []string) []string {
	var env []string
	path := "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
	for _, kv := range caller {
		key, value, _ := strings.Cut(kv, "=")
		if key == "PATH" {
			path = value
			continue
		}
		if _, replaced := w.env[key]; !replaced && !strings.HasSuffix(strings.ToLower(key), "_proxy") {
			env = append(env, kv)
		}
	}
	for key, value := range w.env {
		env = append(env, key+"="+value)
	}
	return append(env, "PATH="+w.bin+":"+path)
}

func lookupEnv(env []string, key string) string {
	for _, kv := range env {
		if v, ok := strings.CutPrefix(kv, key+"="); ok {
			return v
		}
	}
	return ""
}

// lookPath locates a program like a shell, using the caller's PATH and working directory.
func lookPath(name, dir, path string) (string, error) {
	if strings.Contains(name, "/") {
		if !filepath.IsAbs(name) {
			name = filepath.Join(dir, name)
		}
		return name, nil
	}
	for d := range strings.SplitSeq(path, ":") {
		file := filepath.Join(d, name)
		info, err := os.Stat(file)
		if err == nil && !info.IsDir() && unix.Access(file, unix.X_OK) == nil {
			return file, nil
		}
	}
	return "", fmt.Errorf("%s: %w", name, exec.ErrNotFound)
}

// accessibleDirOrRoot returns dir if the directory is accessible inside the lab, and "/" otherwise.
func accessibleDirOrRoot(dir string) string {
	if info, err := os.Stat(dir); err == nil && info.IsDir() && unix.Access(dir, unix.X_OK) == nil {
		return dir
	}
	return "/"
}

// exitCodeForStartError returns the exit code for a command that could not be started.
func exitCodeForStartError(err error) int {
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, os.ErrNotExist) {
		return exitNotFound
	}
	return exitNotExecutable
}

// exitCode returns the exit code of a finished command, or 128 plus the signal number if the command was
// killed by a signal.
func exitCode(state *os.ProcessState) int {
	if ws, ok := state.Sys().(syscall.WaitStatus); ok && ws.Signaled() {
		return 128 + int(ws.Signal())
	}
	return state.ExitCode()
}
