//go:build slow

package power

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bougou/go-ipmi/pkg/handlers"
	"github.com/bougou/go-ipmi/pkg/types"

	"github.com/vipctl/vipctl/pkg/chaos"
)

// drillSwitch adapts a Switch to chaos.PowerSwitch.
type drillSwitch struct{ to Switch }

func (d drillSwitch) Powered(ctx context.Context) (bool, error) {
	state, err := d.to.Read(ctx)
	return state.On, err
}

func (d drillSwitch) Switch(ctx context.Context, on bool) error {
	err := d.to.Set(ctx, on)
	if failed, ok := errors.AsType[*Error](err); ok && !failed.Unsure {
		return &chaos.RejectedError{Err: err}
	}
	return err
}

// lateMachines has, for each driver, a machine that loses its power some time after the request was accepted.
var lateMachines = []struct {
	driver string
	start  func(t *testing.T, late time.Duration) Settings
}{
	{"redfish", func(t *testing.T, late time.Duration) Settings {
		b := newBMC("1")
		b.offDelay = late
		srv := b.start(t)
		return Settings{Driver: "redfish", URL: srv.URL, Username: user, CAFile: writeCAFile(t, srv)}
	}},
	{"ipmi", func(t *testing.T, late time.Duration) Settings {
		var on atomic.Bool
		on.Store(true)
		return startIPMIServer(t, map[types.Command]handlers.HandlerFunc{
			types.CommandGetChassisStatus: func(context.Context, *handlers.HandlerContext, []byte) ([]byte, types.CompletionCode, error) {
				status := []byte{0, 0, 0}
				if on.Load() {
					status[0] = 1
				}
				return status, types.CodeOK, nil
			},
			types.CommandChassisControl: func(_ context.Context, _ *handlers.HandlerContext, request []byte) ([]byte, types.CompletionCode, error) {
				if request[0] == 0 { // power down
					time.AfterFunc(late, func() { on.Store(false) })
				} else {
					on.Store(true)
				}
				return nil, types.CodeOK, nil
			},
		})
	}},
	{"proxmox", func(t *testing.T, _ time.Duration) Settings {
		return (&pve{on: true, privileges: requiredPrivileges, ha: true, requestedState: "started", state: "started"}).start(t)
	}},
	{"libvirt", func(t *testing.T, late time.Duration) Settings {
		return (&libvirtServer{on: true, late: late}).start(t)
	}},
	{"exec", func(t *testing.T, late time.Duration) Settings {
		s, dir := newScriptSettings(t)
		slow := fmt.Sprintf("#!/bin/sh\n(sleep %d; echo off >%s/state) >/dev/null 2>&1 &\n", int(late.Seconds()), dir)
		s.OffCommand = []string{filepath.Join(dir, "slow")}
		if err := os.WriteFile(s.OffCommand[0], []byte(slow), 0o755); err != nil {
			t.Fatal(err)
		}
		return s
	}},
}

// TestLateCuts cuts and restores the power of a machine with each driver. If the power cycle is interrupted, the
// power restorer takes over. The machine must end up powered on.
func TestLateCuts(t *testing.T) {
	var cycles sync.WaitGroup // in parallel, because they only wait
	for _, m := range lateMachines {
		delays := []time.Duration{0, 2 * time.Second, 20 * time.Second, 65 * time.Second, 120 * time.Second}
		for _, late := range delays {
			for _, stopped := range []bool{false, true} {
				sw := drillSwitch{open(t, m.start(t, late))}
				cycles.Go(func() {
					if err := checkPowerRestored(t.Context(), sw, stopped); err != nil {
						t.Errorf("%s, %s late, stopped %t: %v", m.driver, late, stopped, err)
					}
				})
			}
		}
	}
	cycles.Wait()
}

func checkPowerRestored(test context.Context, sw drillSwitch, stopped bool) error {
	ctx, cancel := context.WithCancel(test)
	defer cancel()
	if stopped {
		time.AfterFunc(3*time.Second, cancel)
	}
	tracked, requestedAt := chaos.NewTrackedSwitch(sw, time.Time{}), time.Now()
	cutErr, restoreErr := chaos.PowerCycle(ctx, test, tracked)
	if restoreErr != nil || (cutErr != nil && !stopped) {
		return fmt.Errorf("the cycle: %w", errors.Join(cutErr, restoreErr))
	}
	if !tracked.MayCutUntil().IsZero() {
		messages := make(chan string, 1)
		messages <- chaos.MessageCutPending
		restorer := chaos.PowerRestorer{Mode: "hard", Target: "cp-1", Power: chaos.NewTrackedSwitch(sw, requestedAt), Note: func(chaos.Kind, string) {}}
		if _, err := restorer.Run(messages); err != nil {
			return err
		}
	}
	if on, err := sw.Powered(test); err != nil || !on {
		return fmt.Errorf("in the end the machine is on: %t, %w", on, err)
	}
	return nil
}
