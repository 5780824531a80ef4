package clusterlock

import (
	"crypto/rand"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/adrg/xdg"

	"github.com/vipctl/vipctl/internal/util/statefile"
)

var holder = sync.OnceValue(newHolderIdentity)

// HolderIdentity returns the identity under which this process holds locks. It ends in a random suffix,
// because two containers can have the same user, hostname and PID.
func HolderIdentity() string { return holder() }

func newHolderIdentity() string {
	name := "unknown"
	if u, err := user.Current(); err == nil {
		name = u.Username
	}
	host, _ := os.Hostname()
	return fmt.Sprintf("%s@%s (PID %d, %s)", name, host, os.Getpid(), rand.Text()[:10])
}

// staleLeasesPath returns the path of the file that lists the holders that could not delete their Kubernetes Lease.
func staleLeasesPath() string { return filepath.Join(xdg.StateHome, "vipctl", "stale-leases") }

// recordStaleLease lets the next run on this host delete the Lease of this process. If that fails, the Lease expires later.
func recordStaleLease() {
	if file, err := statefile.OpenFile(staleLeasesPath(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600); err == nil {
		_, _ = fmt.Fprintln(file, HolderIdentity())
		_ = file.Close()
	}
}

// hasExited reports whether the holder of a Lease is a run on this host that has ended, or that died with the host lock.
func hasExited(holder, deadHolder string) bool {
	stale, _ := statefile.Read(staleLeasesPath(), 1<<20)
	return holder == deadHolder || slices.Contains(slices.Collect(strings.Lines(string(stale))), holder+"\n")
}
