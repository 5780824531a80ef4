package chaos

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

var errBusy = errors.New("busy")

// fakeNode fakes the Talos API and the power controller of one node.
type fakeNode struct {
	requests []string
	err      error
	power    *fakeController
}

func (n *fakeNode) record(request string) error {
	n.requests = append(n.requests, request)
	return n.err
}

func (n *fakeNode) Reboot(_ context.Context, mode string) error { return n.record("reboot " + mode) }
func (n *fakeNode) Shutdown(context.Context) error {
	if n.power != nil {
		n.power.on = false
	}
	return n.record("shut down")
}
func (n *fakeNode) ForfeitLeadership(context.Context) error { return n.record("forfeit") }
func (n *fakeNode) RestartService(_ context.Context, id string) error {
	return n.record("restart " + id)
}

func TestModes(t *testing.T) {
	for name, want := range map[string]string{
		"soft": "restart kubelet", "graceful": "reboot default", "powercycle": "reboot powercycle", "force": "reboot force",
		"hard": "off on", "shutdown": "shut down on", "forfeit": "forfeit",
	} {
		i := slices.Index(ModeNames(), name)
		if i < 0 {
			t.Errorf("mode %s does not exist", name)
			continue
		}
		power := &fakeController{on: true}
		m, n := Modes[i], &fakeNode{power: power}
		fault, err := m.New(Target{Node: nodeWithVersion("v1.13.9"), Talos: n, Power: power})
		if err != nil {
			t.Fatalf("%s: New = %v", name, err)
		}
		if err := fault.Inject(t.Context()); err != nil {
			t.Errorf("%s: Inject = %v", name, err)
		}
		if fault.Recover != nil {
			if err := fault.Recover(t.Context()); err != nil {
				t.Errorf("%s: Recover = %v", name, err)
			}
		}
		if got := strings.Join(append(n.requests, power.requests...), " "); got != want {
			t.Errorf("%s: requests = %q; want %q", name, got, want)
		}
		if !strings.Contains(m.On("cp-7"), "cp-7") || m.Predict(vip.Timing{}, vip.OwnerFollows).Basis == "" {
			t.Errorf("%s: description %q; want the node name in the description, and a prediction", name, m.Does)
		}
		n.err = errBusy
		if err := fault.Inject(t.Context()); !m.NeedsPower && !errors.Is(err, errBusy) {
			t.Errorf("%s: Inject = %v; want the node's error", name, err)
		}
	}
	if len(Modes) != 7 {
		t.Errorf("%d modes; add the new mode to this test", len(Modes))
	}
}

// nodeWithVersion returns a node that runs the given Talos version.
func nodeWithVersion(version string) cluster.Node {
	return cluster.Node{Name: "cp-1", Version: cluster.Got(cluster.Version{Tag: version})}
}

func TestForceRebootRequiresSupportedTalosVersion(t *testing.T) {
	for version, supported := range map[string]bool{
		"v1.13.9": true, "v1.12.0": true, "v1.12.0-beta.0": true, "v1.12.0-rc.1": true, "v2.0.0": true,
		"v1.12.0-alpha.2": false, "v1.11.5": false, "v1.9.0": false, "v0.14.0": false, "": false, "1.13.9": true, "main": false,
	} {
		_, err := newForceRebootFault(Target{Node: nodeWithVersion(version)})
		var refused *RefusedError
		if (supported && err != nil) || (!supported && !errors.As(err, &refused)) {
			t.Errorf("force on Talos %q = %v; want supported: %t", version, err, supported)
		}
		if refused != nil && !strings.Contains(refused.Error(), "Talos 1.12") {
			t.Errorf("hint %q does not name the required Talos version", refused.Hint())
		}
	}
}

// fakeController is a fake power controller that reports state changes with a delay.
type fakeController struct {
	mu           sync.Mutex // guards on, because a test may call losePower concurrently
	on           bool
	lag          time.Duration
	failuresLeft int // the number of upcoming power-on requests that fail
	dropsLeft    int // the number of upcoming power-on requests that are accepted but dropped
	err          error
	changed      time.Time
	requests     []string
}

func (o *fakeController) Switch(ctx context.Context, on bool) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if !on {
		o.requests = append(o.requests, "off")
		o.on, o.changed = false, time.Now()
		return nil
	}
	o.requests = append(o.requests, "on")
	switch {
	case o.failuresLeft > 0:
		o.failuresLeft--
		return errBusy
	case o.dropsLeft > 0:
		o.dropsLeft--
		return nil
	case !o.on:
		o.on, o.changed = true, time.Now()
	}
	return nil
}

// losePower powers the node off.
func (o *fakeController) losePower() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.on = false
}

func (o *fakeController) Powered(context.Context) (bool, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if time.Since(o.changed) < o.lag {
		return !o.on, o.err
	}
	return o.on, o.err
}

func TestPowerCutWaitsUntilItHasTakenEffect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const lag = 3 * time.Second
		o := &fakeController{on: true, lag: lag}
		fault, _ := newPowerCutFault(Target{Power: o})
		for _, step := range []func(context.Context) error{fault.Inject, fault.Recover} {
			begin, was := time.Now(), o.on
			if err := step(t.Context()); err != nil || time.Since(begin) < lag || o.on == was {
				t.Errorf("%v after %s, on %t; want nil once the controller reports the new power state", err, time.Since(begin), o.on)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), lag/2)
		defer cancel()
		if err := fault.Inject(ctx); err == nil || !strings.Contains(err.Error(), "power is still on") {
			t.Errorf("Inject = %v; want an error that the power is still on", err)
		}
	})
}

func TestPowerOnRetriesUntilSuccess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, o := range map[string]*fakeController{
			"busy controller": {failuresLeft: 3}, "controller drops a request": {dropsLeft: 1}, "node already on": {on: true},
		} {
			if err := powerOn(t.Context(), o); err != nil || !o.on {
				t.Errorf("%s: %v, on %t; want the node on", name, err, o.on)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		begin := time.Now()
		if err := powerOn(ctx, &fakeController{failuresLeft: 1000}); !errors.Is(err, errBusy) || time.Since(begin) != time.Minute {
			t.Errorf("broken controller: %v after %s; want the controller's error after a minute of retries", err, time.Since(begin))
		}
	})
}

// A power controller that cannot restore power must be detected before the fault.
func TestDrillChecksPowerControllerBeforeFault(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &fakeEnv{}
		d := w.drill()
		d.World.Power = func(context.Context, cluster.Node) (PowerSwitch, error) { return nil, errBusy }
		out := runWithInterrupts(d, 0, 0)
		if out.Result != ResultRefused || !errors.Is(out.Err, errBusy) || len(w.faultCalls()) > 0 {
			t.Errorf("%s, %v, fault calls %q; want a refusal with %v", out.Result, out.Err, w.faultCalls(), errBusy)
		}
	})
}

// A node that is shutting down stays off if it is powered on too early.
func TestShutdownPowersOnAfterNodeIsOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		power := &fakeController{on: true}
		fault, _ := newShutdownFault(Target{Talos: &fakeNode{}, Power: power})
		if err := fault.Inject(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(90*time.Second, power.losePower)
		begin := time.Now()
		if err := fault.Recover(t.Context()); err != nil || !power.on || time.Since(begin) < 90*time.Second {
			t.Errorf("%v after %s, on %t; want a power-on after the node has shut down", err, time.Since(begin), power.on)
		}
	})
}

// A BMC may carry out a request late, or drop it.
func TestNodeIsKeptPoweredOnUntilRecovered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, power := &fakeEnv{takeover: time.Second, boot: 30 * time.Second}, &fakeController{on: true}
		d := w.drill()
		d.World.Power = func(context.Context, cluster.Node) (PowerSwitch, error) { return power, nil }
		time.AfterFunc(15*time.Second, power.losePower) // while the node is booting
		if out := runWithInterrupts(d, 0, 0); out.Phase != Recovered || !power.on {
			t.Errorf("phase %s, power on %t; want Recovered with the power on", out.Phase, power.on)
		}
	})
}
