package roll

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/vipctl/vipctl/internal/drill/shim"
	"github.com/vipctl/vipctl/internal/drill/talosctl"
)

// PendingCall is a talosctl call that may change this cluster, and waits for the roll's permission.
type PendingCall struct {
	talosctl.Call
	hosts   []string        // the names and addresses of the call's nodes; nil if unknown
	ctx     context.Context // done when the caller has exited
	verdict chan error      // receives nil or the refusal, and has room for it
}

func newPendingCall(ctx context.Context, call talosctl.Call, hosts []string) *PendingCall {
	return &PendingCall{Call: call, hosts: hosts, ctx: ctx, verdict: make(chan error, 1)}
}

var errNodeFinished = errors.New("the roll has finished with the node for which the command was started")

// MayOmitPlaceholder reports whether a command without {} is a task that may use NodeNameVariable, and whose talosctl
// calls a shim can check.
func MayOmitPlaceholder(command []string) bool {
	return !talosctl.IsProgram(command[0]) && shim.IsSupported && shim.Find("") != ""
}

// Intercept installs a shim for the command's talosctl, and returns the calls that need the roll's permission. After an
// error, the command runs without a shim. The caller must call Close in either case.
func (c *Command) Intercept() (<-chan *PendingCall, error) {
	calls := make(chan *PendingCall)
	original := c.findTalosctl()
	if original == "" { // with a shim, a script would find a program that is missing
		return calls, errors.New("talosctl is not in PATH")
	}
	own, err := c.Talosconfig.Only("")
	if err != nil {
		return calls, err
	}
	ownContext := parseTalosContext(own, "")
	c.shim, err = shim.Install(original, func(ctx context.Context, invocation shim.Invocation) error {
		call := talosctl.Parse(invocation.Args)
		if call.IsReadOnly() || call.Verb == "" {
			return nil
		}
		selected := readTalosContext(call, invocation)
		if selected.isOtherCluster(ownContext) {
			return nil
		}
		return submit(calls, newPendingCall(ctx, call, resolveHosts(ctx, call, selected)))
	})
	return calls, err
}

// submit passes a call to the roll, and waits for the verdict.
func submit(calls chan<- *PendingCall, call *PendingCall) error {
	select {
	case calls <- call:
		return <-call.verdict
	case <-call.ctx.Done():
	}
	if call.TakesNodeDown() {
		return errNodeFinished
	}
	return nil
}

// Close removes the shim.
func (c *Command) Close() {
	if c.shim != nil {
		c.shim.Close()
	}
}

func (c *Command) isTalosctl() bool { return talosctl.IsProgram(c.Args[0]) }

// findTalosctl returns the absolute path of the talosctl that the command would run, or "".
func (c *Command) findTalosctl() string {
	program := c.Args[0]
	if !c.isTalosctl() || program == filepath.Base(program) {
		return shim.Find(c.Directory)
	}
	if !filepath.IsAbs(program) {
		program = filepath.Join(c.Directory, program)
	}
	path, err := filepath.Abs(program)
	if _, lookErr := exec.LookPath(path); err != nil || lookErr != nil {
		return ""
	}
	return path
}

// useShim makes a command that has not started call talosctl through the shim.
func (c *Command) useShim(cmd *exec.Cmd) {
	switch {
	case c.shim == nil:
	case c.isTalosctl():
		cmd.Path, cmd.Args[0] = c.shim.Path(), c.shim.Path()
	default:
		cmd.Env = append(cmd.Environ(), "PATH="+filepath.Dir(c.shim.Path())+string(filepath.ListSeparator)+os.Getenv("PATH"))
	}
}
