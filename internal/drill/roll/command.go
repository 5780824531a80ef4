package roll

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/drill/clusterlock"
	"github.com/vipctl/vipctl/internal/drill/hostlock"
	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/health/logline"
	"github.com/vipctl/vipctl/internal/util/child"
	"github.com/vipctl/vipctl/internal/util/statefile"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/talos"
)

// Command runs the user's command against the cluster that vipctl selected.
type Command struct {
	Args         []string
	Directory    string // the working directory
	RunDirectory string
	Talosconfig  *talos.Config
	Lock         *hostlock.Lock // stays locked until the command exits
	// Kubeconfig is a list of files, as in $KUBECONFIG. If Kubeconfig is set, kubectl defaults to KubeContext.
	Kubeconfig, KubeContext string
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
	cleanUp := func() { _, _ = log.Close(), os.Remove(runstate.CommandTalosconfigPath(c.RunDirectory)) }
	cmd := child.Command(ctx, argv[0], argv[1:]...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = c.Directory, log, log
	if err = cmp.Or(c.setEnvironment(cmd, node), c.Lock.LendTo(cmd)); err == nil {
		err = cmd.Start()
	}
	if err != nil {
		cleanUp()
		return nil, &chaos.RejectedError{Err: err}
	}
	exited := make(chan error, 1)
	go func() {
		err := cmd.Wait()
		if err != nil {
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

// setEnvironment points talosctl at the node, and kubectl at the selected context.
func (c *Command) setEnvironment(cmd *exec.Cmd, node cluster.Node) error {
	config, err := c.Talosconfig.Only(node.At())
	if err != nil {
		return err
	}
	talosconfig := runstate.CommandTalosconfigPath(c.RunDirectory)
	cmd.Env = append(cmd.Environ(), "TALOSCONFIG="+talosconfig, clusterlock.RollVariable+"=1")
	if err := statefile.Write(talosconfig, config, 0o600); err != nil || c.Kubeconfig == "" {
		return err
	}
	// kubectl takes the current context from the first file in the list, so no credentials need to be copied.
	files := []string{filepath.Join(c.RunDirectory, "kubeconfig")}
	for _, file := range filepath.SplitList(c.Kubeconfig) {
		if absolute, err := filepath.Abs(file); err == nil && file != "" {
			files = append(files, absolute)
		}
	}
	cmd.Env = append(cmd.Env, "KUBECONFIG="+strings.Join(files, string(filepath.ListSeparator)))
	return statefile.Write(files[0], fmt.Appendf(nil, "apiVersion: v1\nkind: Config\ncurrent-context: %q\n", c.KubeContext), 0o600)
}

// errorHeading matches an error that continues on the next lines. talosctl prints the rejected part of a patch there.
var errorHeading = regexp.MustCompile(`(?im)^.*\b(errors?|failed|invalid|unknown)[: ].*:\s*$`)

// quoteError returns the error in the output of a failed command, without secrets.
func quoteError(output string) string {
	reason := child.FailureReason(output)
	if heading := errorHeading.FindStringIndex(output); heading != nil {
		reason = output[heading[0]:]
	}
	return cmp.Or(text.Truncate(logline.Redact(reason), 400), "no output")
}
