//go:build linux && (integration || slow)

package watchdog

import "testing"

// The watchdog waits 10s before it requests the Kubernetes credentials again.
func TestRetriesKubernetesCredentials(t *testing.T) {
	runInParallelUnlessShort(t)
	c := newFakeCluster(t)
	c.isUnready.Store(true)
	c.waitForUnreadyAPIServer(t, c.watchBeforeDiscovery(t))
}
