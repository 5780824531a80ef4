// Package gc lets vipctl start without a garbage collection, which would take a tenth of a short command's
// time. Import it for its effect.
//
// Go initialises a package as soon as it can, and this one imports so little that its turn comes before most.
package gc

import (
	"os"
	"runtime"
	"runtime/debug"
)

// startPercent has the first collection wait until the heap has 16 MB, not 4 MB: the packages
// that vipctl links allocate 5 MB before main starts.
const startPercent = 400

func init() {
	runtime.MemProfileRate = 0 // vipctl writes no heap profile
	if os.Getenv("GOGC") == "" {
		start()
	}
}

// start lasts until the first collection, which finds that nothing uses the value here.
func start() {
	usual := debug.SetGCPercent(startPercent)
	runtime.AddCleanup(new([16]byte), endStart, usual)
}

// endStart returns to the usual percentage, unless a command has chosen its own.
func endStart(usual int) {
	if chosen := debug.SetGCPercent(usual); chosen != startPercent {
		debug.SetGCPercent(chosen)
	}
}
