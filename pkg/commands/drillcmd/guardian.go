package drillcmd

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/drill/hostlock"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/power"
	"github.com/vipctl/vipctl/pkg/runs"
)

// The guardian is a separate process. It switches a node back on if the process that switched it off dies or hangs. It runs
// from just before the fault until nothing is left to undo.
const (
	guardianName  = "guardian" // the hidden command
	guardianReady = "ready"    // what it says once it can switch the node
)

// guardianTask is what the guardian reads from stdin, where no other process sees it.
type guardianTask struct {
	Undo     undo   `json:"undo"`
	Password string `json:"password"` // of the power switch
	Run      string `json:"run"`      // the directory with the journal
}

// startGuardian starts the guardian, and returns once that has read the state of the power switch. If the guardian is
// killed, another one is started. end sends it a last line; further calls do nothing. outlet is the switch as this process
// uses it. secrets are environment variables that the guardian must not get.
func startGuardian(ctx context.Context, u undo, run *runs.Run, outlet *chaos.Outlet, secrets []string) (end func(last string), err error) {
	password, err := u.Power.Password()
	if err != nil {
		return nil, err
	}
	task := guardianTask{u, password, run.Path}
	in, err := launchGuardian(ctx, task, secrets)
	if err != nil {
		return nil, err
	}
	send := func(line string) {
		if _, err := fmt.Fprintln(in, line); err == nil {
			return
		}
		starting, cancel := context.WithTimeout(context.Background(), power.Timeout)
		defer cancel()
		if another, err := launchGuardian(starting, task, secrets); err == nil {
			_ = in.Close()
			in = another
			_, _ = fmt.Fprintln(in, line)
		}
	}
	lastLine, ended := make(chan string, 1), make(chan struct{})
	go func() {
		defer close(ended)
		for tick := time.Tick(chaos.SignOfLife); ; {
			select {
			case line := <-lastLine:
				send(line)
				_ = in.Close()
				return
			case <-tick:
				if outlet.HasCut() {
					send(chaos.SaysCut)
				} else {
					send("")
				}
			}
		}
	}()
	return func(last string) {
		select {
		case lastLine <- last:
		default:
		}
		<-ended
	}, nil
}

// guardians lets tests wait until every guardian that this process has started has ended.
var guardians sync.WaitGroup

func launchGuardian(ctx context.Context, task guardianTask, secrets []string) (in io.WriteCloser, err error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(self) //nolint:noctx // it outlives this process
	cmd.Args = []string{os.Args[0], guardianName}
	cmd.Env = slices.DeleteFunc(os.Environ(), func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		return slices.Contains(secrets, name)
	})
	if err := ownSession(cmd); err != nil {
		return nil, err
	}
	if in, err = cmd.StdinPipe(); err != nil {
		return nil, err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	defer guardians.Go(func() { _ = cmd.Wait() })
	defer context.AfterFunc(ctx, func() { _ = out.Close() })()
	_ = json.NewEncoder(in).Encode(task)
	if answer, _ := bufio.NewReader(out).ReadString('\n'); strings.TrimSpace(answer) != guardianReady {
		_ = cmd.Process.Kill()
		return nil, errors.New("cannot start the background process that restores power: " + strings.TrimSpace(answer))
	}
	return in, nil
}

// newGuardianCommand is what the guardian runs.
func newGuardianCommand(f *factory.Factory) *cobra.Command {
	return &cobra.Command{
		Use:    guardianName,
		Short:  "Restore a node's power if vipctl exits early (started by failover-test)",
		Hidden: true,
		Args:   cli.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			ignoreSignals()
			return runGuardian(f.Streams)
		},
	}
}

// runGuardian reads the task, says that the power switch can be used, and stands by.
func runGuardian(streams *cli.Streams) error {
	lines := bufio.NewReader(streams.In)
	var task guardianTask
	first, err := lines.ReadBytes('\n')
	if err == nil {
		err = json.Unmarshal(first, &task)
	}
	if err != nil || task.Undo.Power == nil {
		return cli.WithCommand(cli.Usagef("%s is an internal command that failover-test starts", guardianName), "to restore a node after an interrupted drill, run", "vipctl recover")
	}
	sw, err := power.New(task.Undo.Power.Settings, task.Password)
	if err == nil {
		_, err = sw.Read(context.Background())
	}
	if err != nil {
		fmt.Fprintln(streams.Out, strings.ReplaceAll(err.Error(), "\n", " "))
		return cli.Exit(cli.ExitFailed)
	}
	if lock, err := hostlock.Take(task.Undo.Holder, guardianLock(task.Undo.Cluster, task.Undo.Target)); err == nil {
		defer lock.Release() // others wait for it before disturbing another node
	}
	fmt.Fprintln(streams.Out, guardianReady)
	return task.watchOver(sw, lines)
}

// watchOver undoes what is left to undo, and notes that in the run's journal. lines come from the process that runs the
// drill.
func (t guardianTask) watchOver(sw power.Switch, lines *bufio.Reader) error {
	run, noRun := runs.Open(t.Run)
	said := make(chan string)
	go func() {
		defer close(said)
		for scanner := bufio.NewScanner(lines); scanner.Scan(); {
			said <- scanner.Text()
		}
	}()
	whole, err := chaos.Guardian{
		Mode: t.Undo.Mode, Target: t.Undo.Target, Power: chaos.NewOutlet(leaveOffSwitch{drillSwitch{sw}, run}, t.Undo.CutAsked),
		Note: func(kind chaos.Kind, text string) {
			if noRun == nil { // without a journal, the node still matters
				_ = run.Journal(chaos.Event{RunSeconds: time.Since(t.Undo.Start).Seconds(), Mode: t.Undo.Mode, Target: t.Undo.Target, Phase: chaos.Recovering, Kind: kind, Detail: text})
			}
		},
	}.StandBy(said)
	if err != nil || noRun != nil {
		return err
	}
	t.Undo.Recovered = whole
	return t.Undo.markUndone(run)
}

// leaveOffSwitch is the power switch of a node that a person may have switched off meanwhile. If so, it says that the node
// is on, so that the node stays off.
type leaveOffSwitch struct {
	chaos.PowerSwitch
	run *runs.Run // nil if its directory is gone
}

func (s leaveOffSwitch) isLeftOff() bool {
	var u undo
	return s.run != nil && s.run.Undo(&u) == nil && u.LeaveOff
}

// Powered reports whether the machine has power.
func (s leaveOffSwitch) Powered(ctx context.Context) (bool, error) {
	if s.isLeftOff() {
		return true, nil
	}
	return s.PowerSwitch.Powered(ctx)
}

// Switch switches the machine on.
func (s leaveOffSwitch) Switch(ctx context.Context, on bool) error {
	if s.isLeftOff() {
		return nil
	}
	return s.PowerSwitch.Switch(ctx, on)
}
