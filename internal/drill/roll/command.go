package roll

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/vipctl/vipctl/internal/drill/clusterlock"
	"github.com/vipctl/vipctl/internal/drill/hostlock"
	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/drill/shim"
	"github.com/vipctl/vipctl/internal/logs/redact"
	"github.com/vipctl/vipctl/internal/util/child"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/internal/util/statefile"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/kube"
	"github.com/vipctl/vipctl/pkg/talos"
)

// NodeNameVariable holds the name of the node in progress in the command's environment.
const NodeNameVariable = "VIPCTL_NODE_NAME"

// Command runs the user's command against the cluster that vipctl selected.
type Command struct {
	Args         []string
	Directory    string // the working directory
	RunDirectory string
	Talosconfig  *talos.Config
	Lock         *hostlock.Lock // stays locked until the command exits
	// Kubeconfig is a list of files, as in $KUBECONFIG. If Kubeconfig is set, kubectl defaults to KubeContext.
	Kubeconfig, KubeContext string

	started     *exec.Cmd // the most recent process
	isSuspended atomic.Bool
	isProtected atomic.Bool
	shim        *shim.Shim // nil unless Intercept has succeeded
}

// Start starts the command for the node. The command is terminated when ctx is done, but keeps running if this process is
// killed.
func (c *Command) Start(ctx context.Context, node cluster.Node) (<-chan error, error) {
	argv := slices.Clone(c.Args)
	for i := range argv {
		argv[i] = strings.ReplaceAll(argv[i], "{}", node.At())
	}
	log, err := statefile.OpenFile(runstate.CommandLogPath(c.RunDirectory, node.Name), os.O_CREATE|os.O_APPEND|os.O_RDWR, 0o600)
	if err != nil {
		return nil, &chaos.RejectedError{Err: err}
	}
	ctx, terminate := context.WithCancelCause(ctx)
	cleanUp := func() {
		terminate(nil)
		_ = log.Close()
		runstate.RemoveCommandCredentials(c.RunDirectory)
	}
	cmd := child.Command(ctx, argv[0], argv[1:]...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = c.Directory, log, log
	c.useShim(cmd)
	if err = cmp.Or(c.setEnvironment(cmd, node), c.Lock.LendTo(cmd)); err == nil {
		err = cmd.Start()
	}
	if err != nil {
		cleanUp()
		return nil, &chaos.RejectedError{Err: err}
	}
	c.started = cmd
	c.isProtected.Store(false)
	exited := make(chan error, 1)
	go c.watchForPrompt(ctx, cmd, terminate)
	go func() {
		err := cmd.Wait()
		if cause := context.Cause(ctx); errors.Is(cause, errPrompt) {
			err = cause
		} else if err != nil {
			var output child.Tail
			_, _ = log.Seek(0, io.SeekStart)
			_, _ = io.Copy(&output, log)
			err = usererr.WithHint(fmt.Errorf("the command failed: %w: %s", err, quoteError(output.String())), "the command's output is in %s", log.Name())
		}
		cleanUp()
		exited <- err
	}()
	return exited, nil
}

var errPrompt = errors.New("the command cannot use the terminal")

// watchForPrompt terminates a command that the system has stopped. The command runs in the background, so the system stops a
// process that prompts on the terminal, and nothing would resume that process.
func (c *Command) watchForPrompt(ctx context.Context, cmd *exec.Cmd, terminate context.CancelCauseFunc) {
	const requiredPolls = 3 // a process takes a moment to resume after a pause
	for polls := 0; pause.For(ctx, pollInterval) == nil; {
		name := child.StoppedProcess(cmd)
		if polls++; name == "" || c.isSuspended.Load() || c.isProtected.Load() {
			polls = 0
		}
		if polls == requiredPolls {
			terminate(usererr.WithHint(fmt.Errorf("%w: %s was stopped, probably at a prompt", errPrompt, name),
				"unlock any credentials before the roll, and turn off the command's confirmations, as with task --yes"))
		}
	}
}

// Protect implements Env.ProtectCommand for the command that Start has started.
func (c *Command) Protect() { c.isProtected.Store(true) }

// Suspend pauses or resumes the command that Start has started. It returns false if that is not possible.
func (c *Command) Suspend(isSuspended bool) (hasSucceeded bool) {
	c.isSuspended.Store(isSuspended)
	return child.Suspend(c.started, isSuspended)
}

// setEnvironment points talosctl at the node, and kubectl at the selected context.
func (c *Command) setEnvironment(cmd *exec.Cmd, node cluster.Node) error {
	config, err := c.Talosconfig.Only(node.At())
	if err != nil {
		return err
	}
	talosconfig := runstate.CommandTalosconfigPath(c.RunDirectory)
	cmd.Env = append(cmd.Environ(), "TALOSCONFIG="+talosconfig, clusterlock.RollVariable+"=1", NodeNameVariable+"="+node.Name)
	if err := statefile.Write(talosconfig, config, 0o600); err != nil || c.Kubeconfig == "" {
		return err
	}
	kubeconfig, err := c.selectKubeContext()
	cmd.Env = append(cmd.Env, "KUBECONFIG="+kubeconfig)
	return err
}

// selectKubeContext returns the value of $KUBECONFIG for the command. It never turns one file into a list, because scripts
// pass the variable to --kubeconfig. To change the current context, it writes a copy of the kubeconfig.
func (c *Command) selectKubeContext() (string, error) {
	var files []string
	for _, file := range filepath.SplitList(c.Kubeconfig) {
		if absolute, err := filepath.Abs(file); err == nil && file != "" {
			files = append(files, absolute)
		}
	}
	content, err := kube.MergeWithContext(files, c.KubeContext)
	if content == nil {
		return strings.Join(files, string(filepath.ListSeparator)), err
	}
	path := runstate.CommandKubeconfigPath(c.RunDirectory)
	return path, statefile.Write(path, content, 0o600)
}

// errorHeading matches an error that continues on the next lines. talosctl prints the rejected part of a patch there.
var errorHeading = regexp.MustCompile(`(?im)^.*\b(errors?|failed|invalid|unknown)[: ].*:\s*$`)

// quoteError returns the error in the output of a failed command, without secrets.
func quoteError(output string) string {
	reason := child.FailureReason(output)
	if heading := errorHeading.FindStringIndex(output); heading != nil {
		reason = output[heading[0]:]
	}
	quote := text.Truncate(redact.Text(reason), 400)
	if keys := describeUnknownKeys(reason); keys != "" && strings.HasSuffix(quote, unknownKeysError) {
		quote += " " + text.Truncate(keys, 400)
	}
	return cmp.Or(quote, "no output")
}
