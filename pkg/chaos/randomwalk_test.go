package chaos

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"github.com/vipctl/vipctl/internal/testutil/property"
)

// In any random scenario, a drill makes only valid phase transitions, undoes its fault, and never reports an
// unhealthy cluster as recovered. rapid prints the seed of a failure.
func TestDrillRandomWalk(t *testing.T) {
	property.Check(t, func(rt *rapid.T) {
		w := drawScenario(rt)
		cancelAt, abandonAt := betweenPolls(drawTime(rt, "cancelAt", 40)), betweenPolls(drawTime(rt, "abandonAt", 60))
		dry := rapid.IntRange(0, 9).Draw(rt, "dry") == 0
		var err error
		synctest.Test(t, func(*testing.T) {
			d := w.drill()
			d.DryRun = dry
			out := runWithInterrupts(d, cancelAt, abandonAt)
			abandoned := abandonAt > 0 && errors.Is(out.Err, errAbandoned)
			err = w.checkInvariants(d, out, abandoned)
		})
		if err != nil {
			rt.Fatalf("%v; calls %q", err, w.calls)
		}
	})
}

// drawScenario generates a scenario in which each step fails with a probability of 10%.
func drawScenario(rt *rapid.T) *fakeEnv {
	fails := func(err error) error {
		if rapid.IntRange(0, 9).Draw(rt, err.Error()) == 0 {
			return err
		}
		return nil
	}
	reject := fails(errors.New("rejected"))
	injectErr := fails(errInject)
	if reject != nil {
		injectErr = &RejectedError{reject}
	}
	return &fakeEnv{
		collectErr:          fails(errCollect),
		restorerErr:         fails(errRestorer),
		guardErr:            fails(errGuard),
		newFaultErr:         fails(errUnavailable),
		verifyErr:           fails(errNodeDown),
		injectErr:           injectErr,
		recoverErr:          fails(errRecover),
		appliesDespiteError: rapid.Bool().Draw(rt, "half"),
		injectHangs:         rapid.IntRange(0, 19).Draw(rt, "stuck") == 0,
		injectDuration:      drawTime(rt, "injectTakes", 3),
		takeover:            drawTime(rt, "takeover", 40),
		boot:                drawTime(rt, "boot", 70),
		rebootDelay:         drawTime(rt, "land", 70),
		failedSampleAt:      drawTime(rt, "badAt", 60),
		journalFailsFrom:    max(0, rapid.IntRange(-20, 14).Draw(rt, "journalFails")),
	}
}

// drawTime generates a duration of up to the given number of seconds, in steps of 100ms. Half of the results
// are 0.
func drawTime(rt *rapid.T, name string, seconds int) time.Duration {
	tenths := rapid.IntRange(-10*seconds, 10*seconds).Draw(rt, name)
	return time.Duration(max(0, tenths)) * 100 * time.Millisecond
}

// betweenPolls shifts t so that it falls between two polls of the drill, which makes a seed reproducible.
// Zero means never and is not shifted.
func betweenPolls(t time.Duration) time.Duration {
	if t == 0 {
		return 0
	}
	return t + 50*time.Millisecond
}
