package gc

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"testing"
	"time"
)

func percent() int {
	gogc := []metrics.Sample{{Name: "/gc/gogc:percent"}}
	metrics.Read(gogc)
	return int(gogc[0].Value.Uint64())
}

func TestFirstCollectionEndsTheStart(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	start()
	if got := percent(); got != startPercent {
		t.Fatalf("the start has %d %%, not %d %%", got, startPercent)
	}
	runtime.GC()
	for deadline := time.Now().Add(10 * time.Second); percent() != 100; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("the collector is still at %d %% after a collection", percent())
		}
	}
}

func TestChosenPercentageStays(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(20))
	endStart(100)
	if got := percent(); got != 20 {
		t.Errorf("a command chose 20 %%, and the end of the start made it %d %%", got)
	}
}
