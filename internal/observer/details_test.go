package observer

import (
	"fmt"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/talos"
)

func TestOnlyUnreachableNodesAreLocatedInKubernetes(t *testing.T) {
	servers, addr := serveObject(t, `{"kind": "NodeList", "apiVersion": "v1",
		"items": [{"status": {"addresses": [{"type": "InternalIP", "address": "192.0.2.12"}]}}]}`)
	s := snap.Healthy(2, snap.PoweredOff(2), snap.EditNode(1, func(n *cluster.Node) { n.Addr = addr }))
	o := &Observer{Facts: talos.Past, Kube: servers, Talosconfig: &talos.Config{Timeout: time.Minute}}

	isFound := o.locateUnreachableNodes(t.Context(), s)
	if got, want := fmt.Sprint(s.Nodes[0].KubernetesAddresses, s.Nodes[1].KubernetesAddresses), "[] [192.0.2.12]"; got != want || !isFound {
		t.Errorf("addresses = %s, found: %t; want %s", got, isFound, want)
	}
}
