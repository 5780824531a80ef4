package roll

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/drill/shim"
	"github.com/vipctl/vipctl/internal/drill/talosctl"
	"github.com/vipctl/vipctl/internal/health/safety"
	"github.com/vipctl/vipctl/internal/util/child"
)

// PendingCall is a talosctl call that may change this cluster, and waits for the roll's permission.
type PendingCall struct {
	talosctl.Call
	hosts       []string        // the names and addresses of the call's nodes; nil if unknown
	args        []string        // identifies a repetition of the call; see talosctl.Operation
	inlined     []string        // like args, with the content of each patch file
	deadline    time.Time       // see findDeadline
	isDivisible bool            // the shim can make the call once for each node
	ctx         context.Context // done when the call has ended; see shim.Handler
	verdict     chan verdict    // has room for the verdict
}

func newPendingCall(ctx context.Context, call talosctl.Call, hosts []string) *PendingCall {
	return &PendingCall{Call: call, hosts: hosts, ctx: ctx, verdict: make(chan verdict, 1)}
}

// maxQueuedCalls lets a call reach the roll even if its caller exits during a query.
const maxQueuedCalls = 100

var errNodeFinished = errors.New("the roll has finished with the node for which the command was started")

// MayOmitPlaceholder reports whether a command without {} is a task that may use NodeNameVariable, and whose talosctl
// calls a shim can check.
func MayOmitPlaceholder(command []string) bool {
	return !talosctl.IsProgram(command[0]) && shim.IsSupported && shim.Find("") != ""
}

// Intercept installs a shim for the command's talosctl, and returns the calls that need the roll's permission. After an
// error, the command runs without a shim. The caller must call Close in either case.
func (c *Command) Intercept() (<-chan *PendingCall, error) {
	calls := make(chan *PendingCall, maxQueuedCalls)
	original := c.findTalosctl()
	if original == "" { // with a shim, a script would find a program that is missing
		return calls, errors.New("talosctl is not in PATH")
	}
	own, err := c.Talosconfig.Only("")
	if err != nil {
		return calls, err
	}
	ownContext := parseTalosContext(own, "")
	c.shim, err = shim.Install(original, func(ctx context.Context, invocation shim.Invocation) (shim.Plan, error) {
		return handleCall(ctx, invocation, ownContext, calls)
	})
	return calls, err
}

// handleCall implements shim.Handler. A call that the roll has checked runs with the nodes that were checked, because a
// version manager's talosctl can replace the talosconfig.
func handleCall(ctx context.Context, invocation shim.Invocation, own talosContext, calls chan<- *PendingCall) (shim.Plan, error) {
	call := talosctl.Parse(invocation.Args)
	if call.IsReadOnly() || call.Verb == "" {
		return shim.Plan{}, nil
	}
	selected := readTalosContext(call, invocation)
	if selected.isOtherCluster(own) {
		return shim.Plan{}, nil
	}
	nodes := call.Nodes
	if len(nodes) == 0 {
		nodes = selected.Nodes
	}
	var parts [][]string
	for _, node := range nodes {
		if args := talosctl.WithNodes(invocation.Args, []string{node}); args != nil {
			parts = append(parts, args)
		}
	}
	pending := newPendingCall(ctx, call, resolveHosts(ctx, call, selected))
	pending.args = talosctl.Operation(invocation.Args)
	pending.inlined = talosctl.Operation(inlinePatches(invocation))
	pending.deadline = findDeadline(child.Ancestors(invocation.PID))
	pending.isDivisible = len(parts) > 1 && len(parts) == len(nodes)

	v := submit(calls, pending)
	if v.mustSplit {
		return shim.Plan{Replacements: parts}, nil
	}
	plan := shim.Plan{IsSupervised: call.ChangesConfig()}
	if args := talosctl.WithNodes(invocation.Args, nodes); len(call.Nodes) == 0 && args != nil {
		plan.Replacements = [][]string{args}
	}
	return plan, v.refusal
}

// inlinePatches returns the arguments of a call, with the content of each @FILE as "$(cat FILE)" would pass it.
func inlinePatches(invocation shim.Invocation) []string {
	args := slices.Clone(invocation.Args)
	for i, arg := range args {
		if file, isFile := strings.CutPrefix(arg, "@"); isFile {
			if content, err := readInput(invocation.Directory, file); err == nil {
				args[i] = strings.TrimRight(string(content), "\n")
			}
		}
	}
	return args
}

// isSameOperation reports whether two calls do the same to each of their nodes.
func (c *PendingCall) isSameOperation(other *PendingCall) bool {
	return slices.Equal(c.args, other.args) || (c.inlined != nil && slices.Equal(c.inlined, other.inlined))
}

// submit passes a call to the roll, and waits for the verdict.
func submit(calls chan<- *PendingCall, call *PendingCall) verdict {
	select {
	case calls <- call:
	default:
		return verdict{refusal: errors.New("too many talosctl calls are waiting")}
	}
	select {
	case v := <-call.verdict:
		return v
	case <-call.ctx.Done():
	}
	if len(call.verdict) > 0 { // the roll refused the call as it ended
		return <-call.verdict
	}
	return verdict{refusal: errNodeFinished}
}

// sendEndedCalls sends an event for each call that has ended. The events share the next query, because a query for each would
// delay the calls of a command that has a deadline.
func (s *step) sendEndedCalls(ctx context.Context) {
	for _, entry := range s.turn.unfinished.inProgress() { // the events are idempotent, so a call can have several entries
		switch cause := context.Cause(entry.call.ctx); {
		case errors.Is(cause, shim.ErrFinished):
			s.send(ctx, finished{call: entry.call})
		case cause != nil:
			s.send(ctx, withdrawn{call: entry.call})
		}
	}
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

// TalosctlRelease implements Env.ReadTalosctlRelease. The command's directory can select the version, as with mise or asdf.
func (c *Command) TalosctlRelease(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	cmd := child.Command(ctx, c.findTalosctl(), "version", "--client", "--short")
	cmd.Dir = c.Directory
	output, _ := cmd.Output() // an unknown version is no blocker
	for word := range strings.FieldsSeq(string(output)) {
		if release := safety.TalosRelease(word); release != "" {
			return release
		}
	}
	return ""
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
