// Package restorer makes sure that a fault is undone even if vipctl dies or hangs.
//
// ArmRecovery saves the undo record before the fault. If the fault involves a power controller, ArmRecovery also starts a
// separate process that runs a PowerRestorer until nothing is left to undo. The parent writes the PowerRestorer as one
// line of JSON to the child's stdin, waits for the line "ready" on the child's stdout, and then sends heartbeat lines.
package restorer

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/drill/clusterlock"
	"github.com/vipctl/vipctl/internal/drill/hostlock"
	"github.com/vipctl/vipctl/internal/drill/powerctl"
	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/power"
	"github.com/vipctl/vipctl/pkg/runs"
)

// CommandName is the hidden vipctl command that calls Main.
const CommandName = "guardian"

// readyLine is the child's response once it has queried the power controller.
const readyLine = "ready"

// ErrNotReady indicates that Main could not query the power controller and has sent the reason to the parent.
var ErrNotReady = errors.New("the power restorer is not ready")

// PowerRestorer powers a node back on if the process that powered it off dies or hangs. It is passed on stdin, where no
// other process can read the password.
type PowerRestorer struct {
	Undo     runstate.Undo `json:"undo"`
	Password string        `json:"password"` // the password of the power controller
	RunDir   string        `json:"run"`
}

// Main is the entry point of the child process. It reads a PowerRestorer from stdin, checks the power controller,
// reports that it is ready, and runs the PowerRestorer.
func Main(stdin io.Reader, stdout io.Writer) error {
	ignoreSignals()
	lines := bufio.NewReader(stdin)
	var r PowerRestorer
	first, err := lines.ReadBytes('\n')
	if err == nil {
		err = json.Unmarshal(first, &r)
	}
	if err != nil || r.Undo.Power == nil {
		return usererr.WithCommandHint(usererr.Usagef("%s is an internal command that failover-test starts", CommandName),
			"to restore a node after an interrupted drill, run", "vipctl recover")
	}
	sw, err := power.New(r.Undo.Power.Settings, r.Password)
	if err == nil {
		_, err = sw.Read(context.Background())
	}
	if err != nil {
		fmt.Fprintln(stdout, strings.ReplaceAll(err.Error(), "\n", " "))
		return ErrNotReady
	}
	if lock, err := hostlock.Acquire(r.Undo.Holder, clusterlock.RestorerLockName(r.Undo.Cluster, r.Undo.Target)); err == nil {
		defer lock.Release() // other runs wait for this lock before they disrupt a node
	}
	fmt.Fprintln(stdout, readyLine)
	return r.Run(sw, lines)
}

// Run reads the parent's heartbeats, restores power if necessary, and records the outcome in the run directory.
func (r PowerRestorer) Run(sw power.Switch, fromParent io.Reader) error {
	run, openErr := runs.Open(r.RunDir)
	heartbeats := make(chan string)
	go func() {
		defer close(heartbeats)
		for scanner := bufio.NewScanner(fromParent); scanner.Scan(); {
			heartbeats <- scanner.Text()
		}
	}()
	note := func(kind chaos.Kind, detail string) {
		if openErr != nil { // power is restored even without a journal
			return
		}
		_ = run.Journal(chaos.Event{
			RunSeconds: time.Since(r.Undo.Start).Seconds(), Mode: r.Undo.Mode, Target: r.Undo.Target,
			Phase: chaos.Recovering, Kind: kind, Detail: detail,
		})
	}
	controller := chaos.NewTrackedSwitch(leaveOffSwitch{PowerSwitch: powerctl.AsChaosSwitch(sw), run: run}, r.Undo.CutRequested)
	recovered, err := chaos.PowerRestorer{Mode: r.Undo.Mode, Target: r.Undo.Target, Power: controller, Note: note}.Run(heartbeats)
	if err != nil || openErr != nil {
		return err
	}
	r.Undo.Recovered = recovered
	return r.Undo.MarkUndone(run)
}
