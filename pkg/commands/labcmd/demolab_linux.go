package labcmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/drill/hostlock"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/pkg/report"
)

const (
	healthTimeout      = time.Minute
	healthPollInterval = 250 * time.Millisecond
)

// demoLab is a lab whose commands leave no files on the host.
type demoLab struct {
	lab    *lab.Lab
	status lab.Status
	env    []string // environment of the commands
}

// startDemoLab starts a lab that does not outlive this process.
func startDemoLab(ctx context.Context, spec lab.Spec, color bool) (*demoLab, error) {
	l, err := lab.Up(ctx, spec, lab.Options{Bound: true})
	if err != nil {
		return nil, err
	}
	status, err := l.Status(ctx)
	if err != nil {
		return nil, errors.Join(err, l.Down(context.WithoutCancel(ctx)))
	}
	// Run records go to the lab's own directory, which disappears with the lab.
	env := append(os.Environ(), "XDG_STATE_HOME="+filepath.Join(status.Dir, "state"))
	if !color {
		env = append(env, "NO_COLOR=1")
	}
	return &demoLab{lab: l, status: status, env: env}, nil
}

// remove stops the lab, and deletes the lock files that a drill leaves on the host if it is killed with the lab.
func (l *demoLab) remove(ctx context.Context) error {
	if err := l.lab.Down(ctx); err != nil {
		return err
	}
	return hostlock.RemoveAll(l.status.ClusterID)
}

// waitUntilHealthy waits until doctor finds no problems. A lab is up as soon as the VIP has an owner, which can be
// before every API server is ready.
func (l *demoLab) waitUntilHealthy(ctx context.Context) error {
	deadline := time.Now().Add(healthTimeout)
	for {
		_, code, err := l.output(ctx, "doctor", "--fail-on", "warn")
		if err != nil || code == cli.ExitOK {
			return err
		}
		if time.Now().After(deadline) {
			return usererr.WithHint(fmt.Errorf("the lab did not become healthy within %s", text.ExactDuration(healthTimeout)), busyHint)
		}
		if err := pause.For(ctx, healthPollInterval); err != nil {
			return err
		}
	}
}

// lastDrill returns the drill in the JSON record of the latest run.
func (l *demoLab) lastDrill(ctx context.Context) (report.Drill, error) {
	output, code, err := l.output(ctx, "runs", "show", "last", "-o", "json")
	if err != nil {
		return report.Drill{}, err
	}
	if code != cli.ExitOK {
		return report.Drill{}, fmt.Errorf("cannot read the drill report: `vipctl runs show` exited with code %d", code)
	}
	var record report.DrillReport
	if err := json.Unmarshal(output, &record); err != nil {
		return report.Drill{}, fmt.Errorf("cannot parse the drill report: %w", err)
	}
	if len(record.Drills) != 1 {
		return report.Drill{}, fmt.Errorf("run %s contains %d drills, expected 1", record.RunID, len(record.Drills))
	}
	return record.Drills[0], nil
}

// output runs vipctl in the lab and returns its standard output. Its standard error is discarded.
func (l *demoLab) output(ctx context.Context, args ...string) ([]byte, cli.ExitCode, error) {
	stdout, err := createInMemoryFile()
	if err != nil {
		return nil, 0, err
	}
	defer stdout.Close()
	code, err := l.exec(ctx, args, stdout, nil)
	if err != nil {
		return nil, 0, err
	}
	if _, err := stdout.Seek(0, io.SeekStart); err != nil {
		return nil, 0, err
	}
	output, err := io.ReadAll(stdout)
	return output, code, err
}

// exec runs vipctl in the lab without input. A nil stderr is discarded.
func (l *demoLab) exec(ctx context.Context, args []string, stdout, stderr *os.File) (cli.ExitCode, error) {
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		return 0, err
	}
	defer null.Close()
	code, err := l.lab.Exec(ctx, lab.Command{
		Args:   append([]string{"vipctl"}, args...),
		Env:    l.env,
		Dir:    "/",
		Stdin:  null,
		Stdout: stdout,
		Stderr: cmp.Or(stderr, null),
	})
	return cli.ExitCode(code), err
}

// createInMemoryFile returns an anonymous file that exists only while it is open.
func createInMemoryFile() (*os.File, error) {
	const name = "vipctl-demo-output"
	fd, err := unix.MemfdCreate(name, unix.MFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("cannot create an in-memory file: %w", err)
	}
	return os.NewFile(uintptr(fd), name), nil
}
