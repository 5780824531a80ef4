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

func TestFirstCollectionRestoresPercent(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	delayFirstCollection()
	if got := percent(); got != startupPercent {
		t.Fatalf("the start has %d %%, not %d %%", got, startupPercent)
	}
	runtime.GC()
	for deadline := time.Now().Add(10 * time.Second); percent() != 100; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("the collector is still at %d %% after a collection", percent())
		}
	}
}

func TestExplicitPercentIsKept(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(20))
	restoreGCPercent(100)
	if got := percent(); got != 20 {
		t.Errorf("a command chose 20 %%, and the end of the start made it %d %%", got)
	}
}
