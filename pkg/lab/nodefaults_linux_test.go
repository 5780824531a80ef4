//go:build integration || slow

package lab

import (
	"bytes"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/resources/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/etcd"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"github.com/siderolabs/talos/pkg/machinery/resources/v1alpha1"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// nodeFaultsLease outlasts an etcd leader election, which can take 2s after etcd-kill. With a shorter lease, the
// candidates lose their leases, and the node that released the VIP recovers in time to win it again.
const nodeFaultsLease = 5 * time.Second

// TestNodeFaults checks the effect of each node fault through the Talos API and the VIP. After the faults are
// undone, the lab must return to its initial state.
func TestNodeFaults(t *testing.T) {
	w := watchNodes(t, start(t, func(s *Spec) { s.LeaseTTL = nodeFaultsLease }))
	w.awaitInitialState()
	for _, row := range []struct {
		fault string
		on    string // "owner", or "other"
		args  map[string]string
		check func(w *watcher, node string)
	}{
		{fault: "etcd-kill", on: "owner", check: (*watcher).checkEtcdRestarts},
		{
			fault: "apiserver-kill",
			on:    "owner",
			args:  map[string]string{"once": "true"},
			check: (*watcher).checkAPIServerRestarts,
		},
		{fault: "apiserver-hang", on: "other", check: (*watcher).checkAPIServerHangs},
		{fault: "apiserver-absent", on: "owner", check: (*watcher).checkAPIServerPodRemoved},
		{fault: "kubelet-stop", on: "owner", check: (*watcher).checkKubeletDown},
		{fault: "kubelet-slow", on: "other", args: map[string]string{"delay": "2s"}, check: (*watcher).checkCanceledRestart},
		{fault: "etcd-nospace", on: "other", check: (*watcher).checkNoSpaceAlarm},
		{
			fault: "slow-disk",
			on:    "other",
			args:  map[string]string{"pause": "900ms", "every": "1s"},
			check: (*watcher).checkEtcdSlow,
		},
		{fault: "learner", on: "other", check: (*watcher).checkLearnerAdded},
		{fault: "member-removed", on: "other", check: (*watcher).checkMemberRemoved},
		{fault: "leftover-vip", on: "other", check: (*watcher).checkLeftoverVIP},
		{
			fault: "split-brain",
			on:    "other",
			args:  map[string]string{"vip": "10.5.0.50"},
			check: (*watcher).checkSplitBrain,
		},
		{fault: "static-vip", on: "other", check: (*watcher).checkStaticVIP},
		{fault: "duplicate-hostname", on: "other", check: (*watcher).checkOwnerEvicted},
		{fault: "rename", on: "other", check: (*watcher).checkCampaignsWithNewName},
		{fault: "new-address", on: "other", check: (*watcher).checkAddressChanged},
	} {
		t.Run(row.fault, func(t *testing.T) {
			w := w.forSubtest(t)
			node := w.awaitOwner()
			if row.fault == "duplicate-hostname" {
				row.args = map[string]string{"as": node}
			}
			if row.on == "other" {
				node = w.otherNode(node)
			}
			w.inject(row.fault, node, row.args)
			row.check(w, node)
			w.undo(row.fault, node)
		})
	}
	t.Run("staged configuration", func(t *testing.T) { testFaultKeepsStagedConfig(w.forSubtest(t)) })
	t.Run("ghost", func(t *testing.T) { testStaleKeys(w.forSubtest(t)) })
	w.awaitInitialState()
}

// testStaleKeys leaves a stale election key for each candidate, so that a stale key is next in the queue, and then
// makes the owner release the VIP.
func testStaleKeys(w *watcher) {
	w.awaitInitialState()
	owner := w.awaitOwner()
	var candidates []string
	for _, n := range w.names {
		if n != owner {
			candidates = append(candidates, n)
		}
	}
	w.inject("ghost", owner, nil) // goes to the end of the queue, because the owner is not waiting
	w.undo("ghost", owner)
	w.inject("ghost", candidates[0], nil)
	w.inject("ghost", candidates[1], map[string]string{"hostname": "nobody"})
	if _, err := w.api[owner].ServiceRestart(w.t.Context(), "kubelet"); err != nil {
		w.t.Fatal(err)
	}
	eventually(w.t, "the owner released the VIP", func() bool { return len(w.owners()) == 0 })
	for end := time.Now().Add(nodeFaultsLease + time.Second); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		if got := w.owners(); len(got) > 0 {
			w.t.Fatalf("%v owns the VIP while stale keys are next in the queue; want no owner", got)
		}
	}
	w.undo("ghost", candidates[0])
	w.undo("ghost", candidates[1])
	w.awaitOwner()
}

// powerCycle powers the node off and on, and checks that only the given persistent fault remains active.
func (w *watcher) powerCycle(node, fault string) {
	w.t.Helper()
	w.inject("power-off", node, nil)
	w.undo("power-off", node)
	eventually(w.t, "the API of "+node+" is reachable again", func() bool { _, err := w.api[node].Version(w.t.Context()); return err == nil })
	if active, err := w.lab.Faults(w.t.Context()); err != nil || len(active) != 1 || active[0].Fault != fault {
		w.t.Errorf("Faults() after a power cut = %v, %v; want %s only", active, err, fault)
	}
}

func (w *watcher) checkEtcdRestarts(node string) {
	eventually(w.t, "the etcd Service resource of "+node+" is removed", func() bool {
		_, ok := getResource[*v1alpha1.Service](w, node, v1alpha1.NewService("etcd").Metadata())
		return !ok
	})
	if s := w.service(node, "etcd"); s.GetState() != "Waiting" {
		w.t.Errorf("etcd of %s after it was killed = %v; want Waiting", node, s)
	}
	killed, _ := w.lastKillAndStart(node, "etcd")
	w.awaitFailover(node)
	released := lastEventTime(events(w.t, w.lab), node, truth.AddressRemoved)
	w.checkDelay("the release of the VIP", released-killed, 0, 3*time.Second)
	eventually(w.t, "etcd of "+node+" is running again", func() bool {
		s := w.service(node, "etcd")
		return s.GetState() == "Running" && s.GetHealth().GetHealthy()
	})
	w.checkDelay("the restart of etcd", w.awaitRestart(node, "etcd"), 5*time.Second, 20*time.Second)
}

// checkDelay checks how long after the kill of a process an event happened.
func (w *watcher) checkDelay(event string, delay, shortest, longest time.Duration) {
	w.t.Helper()
	if delay < shortest {
		w.t.Errorf("%s followed the kill after %v; want at least %v", event, delay, shortest)
	}
	if delay > longest {
		testenv.TimingErrorf(w.t, "%s followed the kill after %v; want at most %v", event, delay, longest)
	}
}

func (w *watcher) checkAPIServerRestarts(node string) {
	w.checkDelay("the restart of the kube-apiserver", w.awaitRestart(node, "apiserver"), time.Second, 4*time.Second)
	eventually(w.t, "the apiserver is running again", func() bool { return w.apiserverResponds(w.addrs[node]) })
	if !w.hasAddress(node, "10.5.0.50/32") {
		w.t.Errorf("%s released the VIP because its apiserver crashed; want it to keep the VIP", node)
	}
}

func (w *watcher) checkAPIServerHangs(node string) {
	conn, err := w.dial(w.t.Context(), "tcp", w.addrs[node]+":6443")
	if err != nil {
		w.t.Fatalf("dial an apiserver that hangs = %v; want a connection", err)
	}
	_ = conn.Close()
	if err := w.requestLivez(w.addrs[node]); err == nil || !strings.Contains(err.Error(), "deadline exceeded") {
		w.t.Errorf("GET /livez of an apiserver that hangs = %v; want a timeout", err)
	}
	eventually(w.t, "the kube-apiserver pod is not ready", func() bool { return !w.isAPIServerPodReady(node) })
}

func (w *watcher) checkAPIServerPodRemoved(node string) {
	eventually(w.t, "the StaticPodStatus is removed", func() bool {
		_, ok := getResource[*k8s.StaticPodStatus](w, node, apiserverPodPointer(node))
		return !ok
	})
	eventually(w.t, "GET /livez is refused, because the kube-apiserver has stopped", func() bool {
		err := w.requestLivez(w.addrs[node])
		return err != nil && strings.Contains(err.Error(), "refused")
	})
	w.awaitFailover(node)
}

func (w *watcher) checkKubeletDown(node string) {
	eventually(w.t, "the kubelet Service and the StaticPodStatus are removed", func() bool {
		_, service := getResource[*v1alpha1.Service](w, node, v1alpha1.NewService("kubelet").Metadata())
		_, pod := getResource[*k8s.StaticPodStatus](w, node, apiserverPodPointer(node))
		return !service && !pod
	})
	if _, err := w.api[node].ServiceRestart(w.t.Context(), "kubelet"); err != nil {
		w.t.Errorf("ServiceRestart(kubelet) = %v", err)
	}
	eventually(w.t, "the kubelet crashed", func() bool { return w.service(node, "kubelet").GetState() == "Waiting" })
	lifecycle, ok := getResource[*k8s.KubeletLifecycle](w, node, k8s.NewKubeletLifecycle(k8s.NamespaceName, k8s.KubeletLifecycleID).Metadata())
	if !ok || lifecycle.Metadata().Phase() != resource.PhaseRunning {
		w.t.Errorf("KubeletLifecycle of a kubelet that crashed = %v; want phase running", lifecycle)
	}
	w.awaitFailover(node)
	eventually(w.t, "the kube-apiserver responds although the kubelet is down", func() bool { return w.apiserverResponds(w.addrs[node]) })
}

// checkCanceledRestart cancels a restart while the kubelet is stopping. As on Talos, the kubelet then stays stopped.
func (w *watcher) checkCanceledRestart(node string) {
	ctx, cancel := context.WithCancel(w.t.Context())
	defer cancel()
	go w.api[node].ServiceRestart(ctx, "kubelet")
	eventually(w.t, "the kubelet is stopping", func() bool { return w.service(node, "kubelet").GetState() == "Stopping" })
	cancel()
	eventually(w.t, "the kubelet has stopped", func() bool { return w.service(node, "kubelet").GetState() == "Finished" })
	if _, err := w.api[node].ServiceStart(w.t.Context(), "kubelet"); err != nil {
		w.t.Fatalf("ServiceStart(kubelet) = %v", err)
	}
	eventually(w.t, "the kubelet is running", func() bool { return w.service(node, "kubelet").GetState() == "Running" })
}

func (w *watcher) checkNoSpaceAlarm(node string) {
	status, err := w.api[node].EtcdStatus(w.t.Context())
	if err != nil {
		w.t.Fatal(err)
	}
	self := status.GetMessages()[0].GetMemberStatus()
	if !slices.ContainsFunc(self.GetErrors(), func(e string) bool { return strings.Contains(e, "NOSPACE") }) {
		w.t.Errorf("errors of EtcdStatus = %q; want NOSPACE", self.GetErrors())
	}
	alarms, err := w.api[w.otherNode(node)].EtcdAlarmList(w.t.Context())
	if err != nil {
		w.t.Fatal(err)
	}
	if list := alarms.GetMessages()[0].GetMemberAlarms(); len(list) != 1 ||
		list[0].GetAlarm() != machineapi.EtcdMemberAlarm_NOSPACE || list[0].GetMemberId() != self.GetMemberId() {
		w.t.Errorf("EtcdAlarmList() = %v; want NOSPACE of member %x", list, self.GetMemberId())
	}
	owner := w.awaitOwner() // will release the VIP and fail to campaign again, because etcd grants no lease
	if _, err := w.api[owner].ServiceRestart(w.t.Context(), "kubelet"); err != nil {
		w.t.Fatal(err)
	}
	eventually(w.t, "a campaign fails for lack of space", func() bool {
		var console bytes.Buffer
		err := w.lab.Logs(w.t.Context(), owner, &console)
		return err == nil && strings.Contains(console.String(), "etcdserver: mvcc: database space exceeded")
	})
}

func (w *watcher) checkEtcdSlow(node string) {
	eventually(w.t, "an etcd request is slow", func() bool {
		begin := time.Now()
		_, err := w.api[node].EtcdStatus(w.t.Context())
		return err == nil && time.Since(begin) > 600*time.Millisecond
	})
	if s := w.service(node, "etcd"); s.GetState() != "Running" {
		w.t.Errorf("etcd service during repeated pauses = %v; want Running", s)
	}
}

func (w *watcher) checkLearnerAdded(node string) {
	w.inject("apiserver-hang", node, nil)
	w.powerCycle(node, "learner")
	_, learners := w.members(w.otherNode(node))
	if want := []string{" https://10.5.0.254:2380"}; !slices.Equal(learners, want) {
		w.t.Errorf("learners = %q; want %q", learners, want)
	}
}

func (w *watcher) checkMemberRemoved(node string) {
	voters, _ := w.members(w.otherNode(node))
	if len(voters) != 2 || slices.ContainsFunc(voters, func(m string) bool { return strings.HasPrefix(m, node+" ") }) {
		w.t.Errorf("voters = %q; want two without %s", voters, node)
	}
	w.powerCycle(node, "member-removed")
	eventually(w.t, "etcd of "+node+" has exited", func() bool { return w.service(node, "etcd").GetState() == "Waiting" })
}

func (w *watcher) checkLeftoverVIP(node string) {
	eventually(w.t, "two nodes own the VIP", func() bool { return len(w.owners()) == 2 })
	if spec, ok := getResource[*network.AddressSpec](w, node, network.NewAddressSpec(network.NamespaceName, "eth0/10.5.0.50/32").Metadata()); ok {
		w.t.Errorf("AddressSpec of a leftover VIP = %v; want none", spec)
	}
}

func (w *watcher) checkSplitBrain(node string) {
	eventually(w.t, "two nodes own the VIP", func() bool { return len(w.owners()) == 2 && w.hasAddress(node, "10.5.0.50/32") })
	for ns, id := range map[string]string{network.NamespaceName: "eth0/10.5.0.50/32", network.ConfigNamespaceName: "vip/eth0/eth0/10.5.0.50/32"} {
		spec, ok := getResource[*network.AddressSpec](w, node, network.NewAddressSpec(ns, id).Metadata())
		if !ok || spec.TypedSpec().ConfigLayer != network.ConfigOperator {
			w.t.Errorf("AddressSpec %s/%s of a second owner = %v; want the operator layer", ns, id, spec)
		}
	}
	link, ok := getResource[*network.LinkStatus](w, node, network.NewLinkStatus(network.NamespaceName, "eth0").Metadata())
	if !ok {
		w.t.Fatal("no LinkStatus of eth0")
	}
	want := fmt.Sprint(link.TypedSpec().HardwareAddr)
	eventually(w.t, "the workstation accepts the gratuitous ARP", func() bool {
		table := string(w.readFile("/proc/net/arp"))
		return slices.ContainsFunc(strings.Split(table, "\n"), func(line string) bool {
			return strings.HasPrefix(line, "10.5.0.50 ") && strings.Contains(line, want)
		})
	})
}

func (w *watcher) checkStaticVIP(node string) {
	eventually(w.t, "the node has the VIP as a static address", func() bool { return w.hasAddress(node, "10.5.0.50/24") })
	spec, ok := getResource[*network.AddressSpec](w, node, network.NewAddressSpec(network.NamespaceName, "eth0/10.5.0.50/24").Metadata())
	if !ok || spec.TypedSpec().ConfigLayer != network.ConfigMachineConfiguration || spec.TypedSpec().AnnounceWithARP {
		w.t.Errorf("AddressSpec of a static VIP = %v; want the configuration layer and no ARP announcement", spec)
	}
}

// checkOwnerEvicted checks that a node with the owner's hostname evicts the owner from the election.
func (w *watcher) checkOwnerEvicted(node string) {
	name, ok := getResource[*network.HostnameStatus](w, node, network.NewHostnameStatus(network.NamespaceName, network.HostnameID).Metadata())
	spec, found := getResource[*etcd.Spec](w, node, etcd.NewSpec(etcd.NamespaceName, etcd.SpecID).Metadata())
	if !ok || !found || name.TypedSpec().Hostname == node || spec.TypedSpec().Name != name.TypedSpec().Hostname {
		w.t.Fatalf("HostnameStatus, EtcdSpec of a node with a duplicate hostname = %v, %v; want the other node's hostname in both", name, spec)
	}
	evicted := name.TypedSpec().Hostname
	resp, err := w.api[node].MachineClient.Hostname(w.t.Context(), &emptypb.Empty{})
	if err != nil || resp.GetMessages()[0].GetHostname() != evicted {
		w.t.Errorf("Hostname() = %v, %v; want %s", resp, err, evicted)
	}
	eventually(w.t, evicted+" lost the VIP", func() bool {
		held := w.owners()
		return len(held) > 0 && !slices.Contains(held, evicted)
	})
	var console bytes.Buffer
	if err := w.lab.Logs(w.t.Context(), node, &console); err != nil || !strings.Contains(console.String(), "resigning from previous election") {
		w.t.Errorf("the console of %s does not show that it resigned from the election of %s", node, evicted)
	}
}

func (w *watcher) checkCampaignsWithNewName(node string) {
	eventually(w.t, node+" campaigns with its new name", func() bool {
		return slices.ContainsFunc(events(w.t, w.lab), func(e truth.Event) bool {
			return e.Kind == truth.KeyWritten && strings.HasSuffix(e.Detail, "("+node+"-renamed)")
		})
	})
}

func (w *watcher) checkAddressChanged(node string) {
	old := netip.MustParseAddr(w.addrs[node]).As4()
	moved := netip.AddrFrom4([4]byte{old[0], old[1], old[2], old[3] + 150}).String()
	eventually(w.t, "etcd lists the new address of "+node, func() bool {
		voters, _ := w.members(w.otherNode(node))
		return slices.Contains(voters, node+" https://"+moved+":2380")
	})
	for addr, want := range map[string]bool{w.addrs[node]: false, moved: true} {
		if got := w.connects(addr); got != want {
			w.t.Errorf("%s of %s accepts connections: %t; want %t", addr, node, got, want)
		}
	}
}

// testFaultKeepsStagedConfig injects and undoes a fault that edits the machine configuration.
func testFaultKeepsStagedConfig(w *watcher) {
	const label = "staged-label"
	w.patchWithMode("machine: {sysctls: {"+label+": '1'}}", machineapi.ApplyConfigurationRequest_STAGED)
	w.inject("static-vip", patchedNode, nil)
	w.undo("static-vip", patchedNode)
	staged, ok := getResource[*config.MachineConfig](w, patchedNode, config.NewMachineConfigWithID(nil, config.PersistentID).Metadata())
	if !ok {
		w.t.Fatal("the machine configuration is missing")
	}
	text, err := staged.Provider().Bytes()
	if err != nil || !strings.Contains(string(text), label) || strings.Contains(w.machineConfig(patchedNode), label) {
		w.t.Errorf("the change is no longer only staged: %v", err)
	}
}
