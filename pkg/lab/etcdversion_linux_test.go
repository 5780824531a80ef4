//go:build integration || slow

package lab

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	talosclient "github.com/siderolabs/talos/pkg/machinery/client"
	etcdres "github.com/siderolabs/talos/pkg/machinery/resources/etcd"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

func enableEtcdDowngrade(t *testing.T, c *talosclient.Client, version string) error {
	_, err := c.EtcdDowngradeEnable(t.Context(), &machineapi.EtcdDowngradeEnableRequest{Version: version})
	return err
}

func TestEtcdOlderThanTheClusterExits(t *testing.T) {
	l := start(t, singleControlPlane, func(s *Spec) { s.APIServerStartTime = -1 })
	w := watchNodes(t, l)
	rollBack := func(c *talosclient.Client) error { return c.Rollback(t.Context()) }
	w.awaitEtcdVersions(patchedNode, "3.7.5", "3.7.0")

	w.reboot(patchedNode, func(c *talosclient.Client) error { return upgradeWithLifecycleAPI(t, c, "installer:v1.13.9") })
	w.awaitLog("system", common.ContainerDriver_CONTAINERD, "etcd", `version \"3.7.0\" is not supported`)
	w.reboot(patchedNode, rollBack)
	w.awaitEtcdVersions(patchedNode, "3.7.5", "3.7.0")

	w.requireNoError(enableEtcdDowngrade(t, w.api[patchedNode], "3.6"))
	w.awaitEtcdVersions(patchedNode, "3.7.5", "3.6.0")
	w.reboot(patchedNode, rollBack)
	w.awaitEtcdVersions(patchedNode, "3.6.12", "3.6.0")

	w.patch("cluster: {etcd: {image: 'registry.k8s.io/etcd:v3.7.1'}}")
	w.reboot(patchedNode, func(c *talosclient.Client) error { return c.Reboot(t.Context()) })
	w.awaitEtcdVersions(patchedNode, "3.7.1", "3.7.0")
}

func TestEtcdClusterVersionWaitsForEveryMember(t *testing.T) {
	testenv.OnlyNightly(t)
	l := start(t, func(s *Spec) { s.TalosVersion, s.APIServerStartTime = "v1.10.9", -1 })
	w := watchNodes(t, l)
	upgrade := func(force bool) func(*talosclient.Client) error {
		return func(c *talosclient.Client) error {
			//nolint:staticcheck // these releases have no other API
			_, err := c.UpgradeWithOptions(t.Context(), talosclient.WithUpgradeImage("installer:v1.11.6"), talosclient.WithUpgradeForce(force))
			return err
		}
	}
	w.awaitEtcdVersions(patchedNode, "3.5.26", "")
	for i, storage := range []string{"3.5.0", "3.5.0", "3.6.0"} {
		w.reboot(w.names[i], upgrade(false))
		w.awaitEtcdVersions(w.names[i], "3.6.5", storage)
	}

	w.reboot(patchedNode, func(c *talosclient.Client) error { return c.Rollback(t.Context()) })
	w.awaitLog("system", common.ContainerDriver_CONTAINERD, "etcd", "invalid downgrade; server version is lower")
	if err := upgrade(false)(w.api[patchedNode]); err == nil || !strings.Contains(err.Error(), "is not healthy") {
		t.Fatalf("upgrade without force = %v; want an unhealthy member", err)
	}
	w.reboot(patchedNode, upgrade(true))
	w.awaitEtcdVersions(patchedNode, "3.6.5", "3.6.0")
}

// reboot makes a request that reboots the node, and waits until the node has tried to start etcd.
func (w *watcher) reboot(node string, request func(*talosclient.Client) error) {
	w.t.Helper()
	before := truth.Now()
	w.requireNoError(request(w.api[node]))
	eventually(w.t, node+" has rebooted", func() bool {
		on := firstEventTime(events(w.t, w.lab), before, node, truth.PowerOn)
		_, started := w.lastKillAndStart(node, "etcd")
		return on > 0 && started > on
	})
	w.api[node] = w.talos(w.addrs[node], "admin")
}

// awaitEtcdVersions waits until etcd is healthy and reports the versions, and checks its image.
func (w *watcher) awaitEtcdVersions(node, server, storage string) {
	w.t.Helper()
	eventually(w.t, node+" runs etcd "+server+" with the storage version "+storage, func() bool {
		ctx, cancel := context.WithTimeout(w.t.Context(), 5*time.Second)
		defer cancel()
		resp, err := w.api[node].EtcdStatus(ctx)
		if err != nil || !w.service(node, "etcd").GetHealth().GetHealthy() {
			return false
		}
		got := resp.GetMessages()[0].GetMemberStatus()
		return got.GetProtocolVersion() == server && got.GetStorageVersion() == storage
	})
	spec, ok := getResource[*etcdres.Spec](w, node, etcdres.NewSpec(etcdres.NamespaceName, etcdres.SpecID).Metadata())
	if !ok || !strings.HasSuffix(spec.TypedSpec().Image, server) {
		w.t.Errorf("EtcdSpec = %v; want an image of %s", spec, server)
	}
}
