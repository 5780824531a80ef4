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
)

// TestRepairs bootstraps a lab, injects lasting faults, and repairs them through the Talos API or by undoing
// them.
func TestRepairs(t *testing.T) {
	repair(t, func(s *Spec) { s.NoBootstrap = true }, []repairs{
		{"bootstrap", (*watcher).bootstraps},
		{"a reset lets a removed member join", (*watcher).joinsAfterReset},
		{"a reset ends a stuck learner", (*watcher).standsStill},
	})
}

// TestRepairsOfNodeFaults does the same with faults of single nodes.
func TestRepairsOfNodeFaults(t *testing.T) {
	repair(t, func(*Spec) {}, []repairs{
		{"a reset ends a node's own etcd cluster", (*watcher).leavesOwnEtcd},
		{"a reboot corrects a peer address", (*watcher).correctsPeer},
		{"a boot waits for the time to be synchronized", (*watcher).waitsForTime},
		{"a VIP on a link that does not exist", (*watcher).hasWrongLink},
	})
}

type repairs struct {
	name string
	run  func(*watcher)
}

func repair(t *testing.T, change func(*Spec), parts []repairs) {
	w := watchNodes(t, start(t, func(s *Spec) {
		s.EtcdArgs = map[string]string{"election-timeout": "1500"}
		change(s)
	}))
	for _, part := range parts {
		t.Run(part.name, func(t *testing.T) {
			w := w.in(t)
			part.run(w)
			w.settle()
		})
	}
}

// waitsFor returns the stage of a node and what it waits for.
func (w *watcher) waitsFor(node string) string {
	w.t.Helper()
	status, ok := find[*runtime.MachineStatus](w, node, runtime.NewMachineStatus().Metadata())
	if !ok {
		return "no status"
	}
	said := []string{status.TypedSpec().Stage.String()}
	for _, c := range status.TypedSpec().Status.UnmetConditions {
		said = append(said, c.Name+": "+c.Reason)
	}
	return strings.Join(said, "; ")
}

func (w *watcher) bootstraps() {
	for _, n := range w.names {
		eventually(w.t, n+" waits for etcd only", func() bool {
			return w.waitsFor(n) == fmt.Sprintf("booting; services: etcd not running; nodeReady: node %q status is not available yet", n)
		})
		if s := w.service(n, "etcd"); s.GetState() != "Preparing" {
			w.t.Errorf("etcd of %s before the bootstrap = %v; want Preparing", n, s)
		}
		if _, ok := w.podStatus(n); ok || w.answers(w.addrs[n]) {
			w.t.Errorf("%s has a kube-apiserver before the bootstrap", n)
		}
	}
	if held := w.holders(); len(held) > 0 {
		w.t.Errorf("%v have the VIP before the bootstrap", held)
	}
	if err := w.api["cp-2"].Bootstrap(w.t.Context(), &machineapi.BootstrapRequest{}); err != nil {
		w.t.Fatalf("Bootstrap() = %v", err)
	}
	w.settle()
	for _, n := range w.names {
		if err := w.api[n].Bootstrap(w.t.Context(), &machineapi.BootstrapRequest{}); grpcstatus.Code(err) != codes.AlreadyExists {
			w.t.Errorf("Bootstrap() of %s, which has an etcd = %v; want AlreadyExists", n, err)
		}
	}
	spec, ok := find[*etcd.Spec](w, "cp-1", etcd.NewSpec(etcd.NamespaceName, etcd.SpecID).Metadata())
	if !ok || fmt.Sprint(spec.TypedSpec().ExtraArgs) != "map[election-timeout:{[1500]}]" || !strings.Contains(w.configuration("cp-1"), `election-timeout: "1500"`) {
		w.t.Errorf("EtcdSpec = %v; want the election-timeout there and in the machine configuration", spec)
	}
}

// reset does what "talosctl reset --system-labels-to-wipe EPHEMERAL --reboot" does.
func (w *watcher) reset(node string, graceful bool) {
	w.t.Helper()
	partition := []*machineapi.ResetPartitionSpec{{Label: "EPHEMERAL", Wipe: true}}
	if err := w.api[node].ResetGeneric(w.t.Context(), &machineapi.ResetRequest{Graceful: graceful, Reboot: true, SystemPartitionsToWipe: partition}); err != nil {
		w.t.Fatalf("Reset() of %s = %v", node, err)
	}
}

func (w *watcher) joinsAfterReset() {
	node := w.other(w.owner())
	w.inject("member-removed", node, nil)
	if err := w.api[node].ResetGeneric(w.t.Context(), &machineapi.ResetRequest{Reboot: true}); grpcstatus.Code(err) != codes.Unimplemented {
		w.t.Errorf("Reset() of the whole disk = %v; want Unimplemented", err)
	}
	w.reset(node, false)
	w.noFaults()
}

func (w *watcher) standsStill() {
	node := w.other(w.owner())
	w.inject("learner-stuck", node, nil)
	status := func() *machineapi.EtcdMemberStatus {
		ctx, cancel := context.WithTimeout(w.t.Context(), patience)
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
	eventually(w.t, "the other members write entries that the learner does not get", func() bool { return applied(w.owner()) > applied(node)+5 })
	if s := status(); !s.GetIsLearner() || s.GetLeader() == 0 {
		w.t.Errorf("EtcdStatus of a stuck learner = %v; want it to know the leader", s)
	}
	w.reset(node, false)
	w.noFaults()
}

// noFaults waits until the faults have ended by themselves.
func (w *watcher) noFaults() {
	w.t.Helper()
	eventually(w.t, "no fault is active", func() bool {
		active, err := w.lab.Faults(w.t.Context())
		return err == nil && len(active) == 0
	})
}

func (w *watcher) leavesOwnEtcd() {
	node := w.other(w.owner())
	w.inject("own-etcd", node, nil)
	eventually(w.t, "two nodes have the VIP", func() bool { return len(w.holders()) == 2 })
	status, err := w.api[node].EtcdStatus(w.t.Context())
	if err != nil {
		w.t.Fatal(err)
	}
	if m := status.GetMessages()[0].GetMemberStatus(); m.GetLeader() != m.GetMemberId() {
		w.t.Errorf("EtcdStatus of a node's own etcd = %v; want it to be the leader", m)
	}
	w.reset(node, true)
	w.noFaults()
}

func (w *watcher) correctsPeer() {
	node := w.other(w.owner())
	w.inject("etcd-peer-address", node, map[string]string{"address": "10.5.0.44"})
	voters, _ := w.members(w.other(node))
	if !slices.Contains(voters, node+" https://10.5.0.44:2380") {
		w.t.Errorf("voters = %q; want %s at 10.5.0.44", voters, node)
	}
	w.running(node)
	if err := w.api[node].Reboot(w.t.Context()); err != nil {
		w.t.Fatal(err)
	}
	w.noFaults()
	eventually(w.t, "etcd has the node's own address", func() bool {
		voters, _ := w.members(w.other(node))
		return slices.Contains(voters, node+" https://"+w.addrs[node]+":2380")
	})
}

func (w *watcher) waitsForTime() {
	node := w.other(w.owner())
	w.inject("no-time-server", node, nil)
	w.running(node)
	if err := w.api[node].Reboot(w.t.Context()); err != nil {
		w.t.Fatal(err)
	}
	eventually(w.t, node+" waits for its time to be synchronized", func() bool {
		return strings.HasPrefix(w.waitsFor(node), "booting; time: time is not synced; services: etcd not running, kubelet not running;")
	})
	clock, ok := find[*time.Status](w, node, time.NewStatus().Metadata())
	if !ok || clock.TypedSpec().Synced {
		w.t.Errorf("TimeStatus = %v; want it not synced", clock)
	}
	w.undo("no-time-server", node)
}

func (w *watcher) hasWrongLink() {
	node := w.owner()
	w.inject("wrong-link", node, nil)
	w.moved(node)
	eventually(w.t, "its VIP is on the other link", func() bool {
		_, ok := find[*network.OperatorSpec](w, node, network.NewOperatorSpec(network.NamespaceName, "vip/enp0s31f6/10.5.0.50").Metadata())
		return ok
	})
	w.running(node)
	w.undo("wrong-link", node)
	eventually(w.t, "its VIP is on its own link", func() bool {
		_, ok := find[*network.OperatorSpec](w, node, network.NewOperatorSpec(network.NamespaceName, "vip/eth0/10.5.0.50").Metadata())
		return ok
	})
}
