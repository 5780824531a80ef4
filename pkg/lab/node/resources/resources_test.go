//go:build linux && (integration || slow)

package resources

import (
	"log"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/resources/cluster"
	"github.com/siderolabs/talos/pkg/machinery/resources/etcd"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"

	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/talosapi"
)

func newStore(t *testing.T, cfg node.Config) *Store {
	t.Helper()
	st, err := talosapi.NewState(t.Context(), node.Release{})
	if err != nil {
		t.Fatal(err)
	}
	return &Store{State: st, Config: cfg, Log: log.New(t.Output(), "", 0)}
}

func TestMaintenancePublishesNoMember(t *testing.T) {
	s := newStore(t, node.Config{Name: "cp-1"})
	for _, s.Maintenance = range []bool{true, false} {
		s.publishMember(node.Peer{Name: "cp-1"}, "v1.14.1", nil)
		if got := Exists(s, cluster.NewMember(cluster.NamespaceName, "cp-1").Metadata()); got == s.Maintenance {
			t.Errorf("in maintenance: %v; the node has published a member: %v", s.Maintenance, got)
		}
	}
}

func TestRenamedWorkerHasNoEtcd(t *testing.T) {
	s := newStore(t, node.Config{Name: "worker-1", Worker: true})
	s.PublishConfigResources(nil)
	s.PublishHostname("cp-1")
	s.ChangeEtcdSpec(func(spec *etcd.SpecSpec) { spec.Name = "cp-1" })
	if !Exists(s, network.NewHostnameStatus(network.NamespaceName, network.HostnameID).Metadata()) {
		t.Error("the worker has no HostnameStatus")
	}
	if Exists(s, etcd.NewSpec(etcd.NamespaceName, etcd.SpecID).Metadata()) {
		t.Error("the worker has an EtcdSpec")
	}
}
