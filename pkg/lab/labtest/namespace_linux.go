package labtest

import (
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/netnstest"
	"github.com/vipctl/vipctl/internal/testutil/testenv"
)

// Main runs a package's tests in a separate network namespace and returns the exit code for TestMain.
func Main(m *testing.M) int { return netnstest.RunAll(m) }

// InNamespace runs f in a separate network namespace, in a new process.
func InNamespace(t *testing.T, f func(*testing.T)) { netnstest.Run(t, f) }

// RequireLab skips the test if labs cannot run on this machine, as SkipUnavailable does, or with -short. Otherwise it
// calls testenv.AwaitOtherLabs.
func RequireLab(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("skipping lab test in short mode")
	}
	netnstest.Require(t)
	testenv.AwaitOtherLabs(t)
}
