package runs

import (
	"errors"
	"syscall"
	"testing"

	"github.com/adrg/xdg"
)

// Listing thousands of runs looks up each run by its ID, so a lookup must neither list the runs nor open another run.
func TestFindByIDReadsNoOtherRun(t *testing.T) {
	xdg.StateHome = t.TempDir()
	wanted, other := beginRun(t), beginRun(t)
	if err := errors.Join(wanted.Close(), other.Close()); err != nil {
		t.Fatal(err)
	}
	wasOpened := watchOpens(t, runsDir(), other.Path)
	if _, err := Find(wanted.ID); err != nil {
		t.Fatal(err)
	}
	if wasOpened() {
		t.Error("Find listed the runs or opened another run")
	}
	if ids := All(); len(ids) != 2 || !wasOpened() {
		t.Errorf("All = %q; want two runs, and the listing to be detected", ids)
	}
}

// watchOpens returns a function that reports whether a directory or one of its entries was opened since the last call.
func watchOpens(t *testing.T, dirs ...string) (wasOpened func() bool) {
	t.Helper()
	fd, err := syscall.InotifyInit1(syscall.IN_NONBLOCK | syscall.IN_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Close(fd) })
	for _, dir := range dirs {
		if _, err := syscall.InotifyAddWatch(fd, dir, syscall.IN_OPEN); err != nil {
			t.Fatal(err)
		}
	}
	return func() bool {
		n, err := syscall.Read(fd, make([]byte, 4096))
		if err != nil && !errors.Is(err, syscall.EAGAIN) {
			t.Fatal(err)
		}
		return n > 0
	}
}
