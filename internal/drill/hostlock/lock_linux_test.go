package hostlock

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
)

// Root can read every file, so a test that runs as root switches to the user nobody.
func TestLockOfAnotherUser(t *testing.T) {
	cluster := fmt.Sprint(t.Name(), os.Getpid())
	path := filepath.Join(lockDir(), "vipctl-"+cluster+".lock")
	if err := os.WriteFile(path, nil, 0); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = os.Remove(path) }()
	if os.Geteuid() == 0 {
		const nobody = 65534
		runtime.LockOSThread() // never unlocked, so the thread exits with the test
		if err := syscall.Setfsuid(nobody); err != nil {
			t.Fatal(err)
		}
		defer func() { _ = syscall.Setfsuid(0) }()
	}
	_, err := Acquire("", cluster)
	hinted, ok := err.(interface{ Hint() string })
	if !ok || !strings.Contains(hinted.Hint(), "another user") || !strings.HasSuffix(hinted.Hint(), "sudo rm "+path) {
		t.Errorf("Acquire = %v; want a hint that names the other user's file", err)
	}
}

// A killed process releases its lock, but leaves the lock file behind.
func TestLockReportsDeadHolder(t *testing.T) {
	cluster := fmt.Sprint(t.Name(), os.Getpid())
	path := filepath.Join(lockDir(), "vipctl-"+cluster+".lock")
	if err := os.WriteFile(path, []byte("anna@desk (PID 7)"), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"anna@desk (PID 7)", ""} {
		lock, err := Acquire("anna@desk (PID 8)", cluster)
		if err != nil {
			t.Fatal(err)
		}
		if text, _ := os.ReadFile(path); lock.DeadHolder != want || string(text) != "anna@desk (PID 8)" {
			t.Errorf("DeadHolder = %q, and the lock file contains %q; want %q and the new holder", lock.DeadHolder, text, want)
		}
		lock.Release()
	}
}
