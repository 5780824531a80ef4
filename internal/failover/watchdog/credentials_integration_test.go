//go:build linux && (integration || slow)

package watchdog

import (
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/resources/secrets"
)

// The watchdog waits 10s before it requests the Kubernetes credentials again.
func TestRetriesKubernetesCredentials(t *testing.T) {
	t.Parallel()
	c := newFakeCluster(t)
	c.isUnready.Store(true)
	c.failFirstRequest(secrets.KubernetesDynamicCertsType)
	w, _ := c.watch(t, 0)
	c.waitForUnreadyAPIServer(t, w)
}
