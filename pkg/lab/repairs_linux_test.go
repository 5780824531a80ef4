//go:build integration || slow

package lab

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/resources/etcd"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"github.com/siderolabs/talos/pkg/machinery/resources/time"
	"google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
)

// TestRepairs bootstraps a lab, injects persistent faults, and repairs them through the Talos API or by undoing
// them.
func TestRepairs(t *testing.T) {
	testenv.OnlyNightly(t)
	runRepairCases(t, func(s *Spec) { s.NoBootstrap = true }, []repairCase{
		{"bootstrap", (*watcher).testBootstrap},
		{"a reset lets a removed member join", (*watcher).testRemovedMemberRejoins},
		{"a reset recovers a stuck learner", (*watcher).testStuckLearner},
	})
}

// TestRepairsOfNodeFaults injects and repairs faults that affect a single node.
func TestRepairsOfNodeFaults(t *testing.T) {
	testenv.OnlyNightly(t)
	runRepairCases(t, func(*Spec) {}, []repairCase{
		{"a reset recovers a node that formed a separate etcd cluster", (*watcher).testSeparateEtcdCluster},
		{"a reboot corrects a peer address", (*watcher).testWrongPeerAddress},
		{"a boot waits for the time to be synchronized", (*watcher).testBootWaitsForTimeSync},
		{"a VIP on a nonexistent interface", (*watcher).testWrongInterface},
	})
}

type repairCase struct {
	name string
	run  func(*watcher)
}

func runRepairCases(t *testing.T, change func(*Spec), parts []repairCase) {
	w := watchNodes(t, start(t, func(s *Spec) {
		s.EtcdArgs = map[string]string{"election-timeout": "1500"}
		change(s)
	}))
	for _, part := range parts {
		t.Run(part.name, func(t *testing.T) {
			w := w.forSubtest(t)
			part.run(w)
			w.awaitInitialState()
		})
	}
}

// describeMachineStatus returns a node's stage and unmet conditions.
func (w *watcher) describeMachineStatus(node string) string {
	w.t.Helper()
	status, ok := getResource[*runtime.MachineStatus](w, node, runtime.NewMachineStatus().Metadata())
	if !ok {
		return "no status"
	}
	parts := []string{status.TypedSpec().Stage.String()}
	for _, c := range status.TypedSpec().Status.UnmetConditions {
		parts = append(parts, c.Name+": "+c.Reason)
	}
	return strings.Join(parts, "; ")
}

func (w *watcher) testBootstrap() {
	for _, n := range w.names {
		eventually(w.t, n+" waits for etcd only", func() bool {
			return w.describeMachineStatus(n) == fmt.Sprintf("booting; services: etcd not running; nodeReady: node %q status is not available yet", n)
		})
		if s := w.service(n, "etcd"); s.GetState() != "Preparing" {
			w.t.Errorf("etcd of %s before the bootstrap = %v; want Preparing", n, s)
		}
		if _, ok := w.podStatus(n); ok || w.apiserverResponds(w.addrs[n]) {
			w.t.Errorf("%s has a kube-apiserver before the bootstrap", n)
		}
	}
	if held := w.owners(); len(held) > 0 {
		w.t.Errorf("%v own the VIP before the bootstrap", held)
	}
	if err := w.api["cp-2"].Bootstrap(w.t.Context(), &machineapi.BootstrapRequest{}); err != nil {
		w.t.Fatalf("Bootstrap() = %v", err)
	}
	w.awaitInitialState()
	for _, n := range w.names {
		if err := w.api[n].Bootstrap(w.t.Context(), &machineapi.BootstrapRequest{}); grpcstatus.Code(err) != codes.AlreadyExists {
			w.t.Errorf("Bootstrap() of %s, which already runs etcd = %v; want AlreadyExists", n, err)
		}
	}
	spec, ok := getResource[*etcd.Spec](w, "cp-1", etcd.NewSpec(etcd.NamespaceName, etcd.SpecID).Metadata())
	if !ok || fmt.Sprint(spec.TypedSpec().ExtraArgs) != "map[election-timeout:{[1500]}]" {
		w.t.Errorf("EtcdSpec = %v; want an election-timeout of 1500", spec)
	}
	if !strings.Contains(w.machineConfig("cp-1"), `election-timeout: "1500"`) {
		w.t.Error("the machine configuration has no election-timeout of 1500")
	}
}

// reset does what "talosctl reset --system-labels-to-wipe EPHEMERAL --reboot" does.
func (w *watcher) reset(node string, graceful bool) {
	w.t.Helper()
	partition := []*machineapi.ResetPartitionSpec{{Label: "EPHEMERAL", Wipe: true}}
	request := &machineapi.ResetRequest{Graceful: graceful, Reboot: true, SystemPartitionsToWipe: partition}
	if err := w.api[node].ResetGeneric(w.t.Context(), request); err != nil {
		w.t.Fatalf("Reset() of %s = %v", node, err)
	}
}

func (w *watcher) testRemovedMemberRejoins() {
	node := w.otherNode(w.awaitOwner())
	w.inject("member-removed", node, nil)
	unsupported := &machineapi.ResetRequest{Reboot: true, Mode: machineapi.ResetRequest_USER_DISKS}
	if err := w.api[node].ResetGeneric(w.t.Context(), unsupported); grpcstatus.Code(err) != codes.Unimplemented {
		w.t.Errorf("Reset() of the user disks = %v; want Unimplemented", err)
	}
	w.reset(node, false)
	w.awaitNoFaults()
}

func (w *watcher) testStuckLearner() {
	node := w.otherNode(w.awaitOwner())
	w.inject("learner-stuck", node, nil)
	status := func() *machineapi.EtcdMemberStatus {
		ctx, cancel := context.WithTimeout(w.t.Context(), shortTimeout)
		defer cancel()
		s, err := w.api[node].EtcdStatus(ctx)
		if err != nil {
			return nil
		}
		return s.GetMessages()[0].GetMemberStatus()
	}
	eventually(w.t, node+" is a learner", func() bool { return status().GetIsLearner() })
	applied := func(node string) uint64 {
		s, err := w.api[node].EtcdStatus(w.t.Context())
		if err != nil {
			w.t.Fatal(err)
		}
		return s.GetMessages()[0].GetMemberStatus().GetRaftAppliedIndex()
	}
	eventually(w.t, "the learner falls behind the other members", func() bool { return applied(w.awaitOwner()) > applied(node)+5 })
	if s := status(); !s.GetIsLearner() || s.GetLeader() == 0 {
		w.t.Errorf("EtcdStatus of a stuck learner = %v; want a learner that reports a leader", s)
	}
	w.reset(node, false)
	w.awaitNoFaults()
}

// awaitNoFaults waits until all faults have cleared without an explicit undo.
func (w *watcher) awaitNoFaults() {
	w.t.Helper()
	eventually(w.t, "no fault is active", func() bool {
		active, err := w.lab.Faults(w.t.Context())
		return err == nil && len(active) == 0
	})
}

func (w *watcher) testSeparateEtcdCluster() {
	node := w.otherNode(w.awaitOwner())
	w.inject("own-etcd", node, nil)
	eventually(w.t, "two nodes own the VIP", func() bool { return len(w.owners()) == 2 })
	status, err := w.api[node].EtcdStatus(w.t.Context())
	if err != nil {
		w.t.Fatal(err)
	}
	if m := status.GetMessages()[0].GetMemberStatus(); m.GetLeader() != m.GetMemberId() {
		w.t.Errorf("EtcdStatus of a separate etcd cluster = %v; want the node to be the leader", m)
	}
	w.reset(node, true)
	w.awaitNoFaults()
}

func (w *watcher) testWrongPeerAddress() {
	node := w.otherNode(w.awaitOwner())
	w.inject("etcd-peer-address", node, map[string]string{"address": "10.5.0.44"})
	voters, _ := w.members(w.otherNode(node))
	if !slices.Contains(voters, node+" https://10.5.0.44:2380") {
		w.t.Errorf("voters = %q; want %s at 10.5.0.44", voters, node)
	}
	w.awaitRunning(node)
	if err := w.api[node].Reboot(w.t.Context()); err != nil {
		w.t.Fatal(err)
	}
	w.awaitNoFaults()
	eventually(w.t, "etcd lists the node's own address", func() bool {
		voters, _ := w.members(w.otherNode(node))
		return slices.Contains(voters, node+" https://"+w.addrs[node]+":2380")
	})
}

func (w *watcher) testBootWaitsForTimeSync() {
	node := w.otherNode(w.awaitOwner())
	w.inject("no-time-server", node, nil)
	w.awaitRunning(node)
	if err := w.api[node].Reboot(w.t.Context()); err != nil {
		w.t.Fatal(err)
	}
	eventually(w.t, node+" waits for its time to be synchronized", func() bool {
		return strings.HasPrefix(w.describeMachineStatus(node), "booting; time: time is not synced; services: etcd not running, kubelet not running;")
	})
	clock, ok := getResource[*time.Status](w, node, time.NewStatus().Metadata())
	if !ok || clock.TypedSpec().Synced {
		w.t.Errorf("TimeStatus = %v; want it not synced", clock)
	}
	w.undo("no-time-server", node)
}

func (w *watcher) testWrongInterface() {
	node := w.awaitOwner()
	w.inject("wrong-link", node, nil)
	w.awaitFailover(node)
	eventually(w.t, "the VIP is configured on the nonexistent interface", func() bool {
		_, ok := getResource[*network.OperatorSpec](w, node, network.NewOperatorSpec(network.NamespaceName, "vip/enp0s31f6/10.5.0.50").Metadata())
		return ok
	})
	w.awaitRunning(node)
	w.undo("wrong-link", node)
	eventually(w.t, "the VIP is configured on eth0 again", func() bool {
		_, ok := getResource[*network.OperatorSpec](w, node, network.NewOperatorSpec(network.NamespaceName, "vip/eth0/10.5.0.50").Metadata())
		return ok
	})
}
