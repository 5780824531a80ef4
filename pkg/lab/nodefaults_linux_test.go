package lab

import (
	"bytes"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/resources/etcd"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"github.com/siderolabs/talos/pkg/machinery/resources/v1alpha1"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// nodeFaultsLease outlasts the election of etcd's leader, which can take 2 s after etcd-kill. Otherwise the
// candidates lose their leases, and the node that released the VIP is back in time to win it again.
const nodeFaultsLease = 5 * time.Second

// TestNodeFaults checks the effect of each fault of a node, through the Talos API and the VIP. Once a fault is
// undone, the lab must be as before.
func TestNodeFaults(t *testing.T) {
	w := watchNodes(t, start(t, func(s *Spec) { s.LeaseTTL = nodeFaultsLease }))
	w.settle()
	for _, row := range []struct {
		fault string
		on    string // "owner", or "other"
		args  map[string]string
		check func(w *watcher, node string)
	}{
		{"etcd-kill", "owner", nil, (*watcher).etcdComesBack},
		{"apiserver-kill", "owner", map[string]string{"once": "true"}, (*watcher).apiserverComesBack},
		{"apiserver-hang", "other", nil, (*watcher).apiserverHangs},
		{"apiserver-absent", "owner", nil, (*watcher).podIsGone},
		{"kubelet-stop", "owner", nil, (*watcher).kubeletIsDown},
		{"etcd-nospace", "other", nil, (*watcher).nothingIsWritten},
		{"slow-disk", "other", map[string]string{"pause": "900ms", "every": "1s"}, (*watcher).etcdIsSlow},
		{"learner", "other", nil, (*watcher).hasLearner},
		{"member-removed", "other", nil, (*watcher).memberIsGone},
		{"leftover-vip", "other", nil, (*watcher).hasLeftover},
		{"split-brain", "other", map[string]string{"vip": "10.5.0.50"}, (*watcher).isSecondOwner},
		{"static-vip", "other", nil, (*watcher).hasStatic},
		{"duplicate-hostname", "other", nil, (*watcher).evicts},
		{"rename", "other", nil, (*watcher).campaignsAgain},
		{"new-address", "other", nil, (*watcher).hasMoved},
	} {
		t.Run(row.fault, func(t *testing.T) {
			w := w.in(t)
			node := w.owner()
			if row.fault == "duplicate-hostname" {
				row.args = map[string]string{"as": node}
			}
			if row.on == "other" {
				node = w.other(node)
			}
			w.inject(row.fault, node, row.args)
			row.check(w, node)
			w.undo(row.fault, node)
		})
	}
	t.Run("ghost", func(t *testing.T) { ghosts(w.in(t)) })
	w.settle()
}

// ghosts leaves a ghost of each candidate, so that one of them is next in the queue, and
// makes the owner release the VIP.
func ghosts(w *watcher) {
	w.settle()
	owner := w.owner()
	var candidates []string
	for _, n := range w.names {
		if n != owner {
			candidates = append(candidates, n)
		}
	}
	w.inject("ghost", owner, nil) // at the end of the queue, because the owner does not wait in it
	w.undo("ghost", owner)
	w.inject("ghost", candidates[0], nil)
	w.inject("ghost", candidates[1], map[string]string{"hostname": "nobody"})
	if _, err := w.api[owner].ServiceRestart(w.t.Context(), "kubelet"); err != nil {
		w.t.Fatal(err)
	}
	eventually(w.t, "the owner released the VIP", func() bool { return len(w.holders()) == 0 })
	for end := time.Now().Add(nodeFaultsLease + time.Second); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		if got := w.holders(); len(got) > 0 {
			w.t.Fatalf("%v has the VIP while ghosts are next in the queue; want no owner", got)
		}
	}
	w.undo("ghost", candidates[0])
	w.undo("ghost", candidates[1])
	w.owner()
}

// restart cuts the node's power and switches it on again. Only lasting faults remain.
func (w *watcher) restart(node, fault string) {
	w.t.Helper()
	w.inject("power-off", node, nil)
	w.undo("power-off", node)
	eventually(w.t, "the API of "+node+" is back", func() bool { _, err := w.api[node].Version(w.t.Context()); return err == nil })
	if active, err := w.lab.Faults(w.t.Context()); err != nil || len(active) != 1 || active[0].Fault != fault {
		w.t.Errorf("Faults() after a power cut = %v, %v; want %s only", active, err, fault)
	}
}

func (w *watcher) etcdComesBack(node string) {
	eventually(w.t, "the etcd service of "+node+" is gone", func() bool {
		_, ok := find[*v1alpha1.Service](w, node, v1alpha1.NewService("etcd").Metadata())
		return !ok
	})
	if s := w.service(node, "etcd"); s.GetState() != "Waiting" {
		w.t.Errorf("etcd of %s after it was killed = %v; want Waiting", node, s)
	}
	killed, _ := w.lifetime(node, "etcd")
	w.moved(node)
	if let := last(events(w.t, w.lab), node, truth.AddressRemoved); let < killed || let > killed+3*time.Second {
		w.t.Errorf("%s released the VIP %v after etcd was killed; want at once", node, let-killed)
	}
	eventually(w.t, "etcd of "+node+" is running again", func() bool {
		s := w.service(node, "etcd")
		return s.GetState() == "Running" && s.GetHealth().GetHealthy()
	})
	if took := w.restarted(node, "etcd"); took < 5*time.Second || took > 20*time.Second {
		w.t.Errorf("etcd was started %v after it was killed; want 5s", took)
	}
}

func (w *watcher) apiserverComesBack(node string) {
	if took := w.restarted(node, "apiserver"); took < time.Second || took > 4*time.Second {
		w.t.Errorf("the apiserver was started %v after it was killed; want 1s", took)
	}
	eventually(w.t, "the apiserver is running again", func() bool { return w.answers(w.addrs[node]) })
	if !w.carries(node, "10.5.0.50/32") {
		w.t.Errorf("%s released the VIP because its apiserver crashed; want it to keep the VIP", node)
	}
}

func (w *watcher) apiserverHangs(node string) {
	conn, err := w.dial(w.t.Context(), "tcp", w.addrs[node]+":6443")
	if err != nil {
		w.t.Fatalf("dial an apiserver that hangs = %v; want a connection", err)
	}
	_ = conn.Close()
	if err := w.ask(w.addrs[node]); err == nil || !strings.Contains(err.Error(), "deadline exceeded") {
		w.t.Errorf("GET /livez of an apiserver that hangs = %v; want no answer in time", err)
	}
	eventually(w.t, "its pod is not ready", func() bool { return !w.ready(node) })
}

func (w *watcher) podIsGone(node string) {
	eventually(w.t, "the static pod's status is gone", func() bool {
		_, ok := find[*k8s.StaticPodStatus](w, node, podOf(node))
		return !ok
	})
	eventually(w.t, "GET /livez is refused, because the apiserver is gone", func() bool {
		err := w.ask(w.addrs[node])
		return err != nil && strings.Contains(err.Error(), "refused")
	})
	w.moved(node)
}

func (w *watcher) kubeletIsDown(node string) {
	eventually(w.t, "the kubelet's service and its pod's status are gone", func() bool {
		_, service := find[*v1alpha1.Service](w, node, v1alpha1.NewService("kubelet").Metadata())
		_, pod := find[*k8s.StaticPodStatus](w, node, podOf(node))
		return !service && !pod
	})
	if _, err := w.api[node].ServiceRestart(w.t.Context(), "kubelet"); err != nil {
		w.t.Errorf("ServiceRestart(kubelet) = %v", err)
	}
	eventually(w.t, "the kubelet crashed", func() bool { return w.service(node, "kubelet").GetState() == "Waiting" })
	lifecycle, ok := find[*k8s.KubeletLifecycle](w, node, k8s.NewKubeletLifecycle(k8s.NamespaceName, k8s.KubeletLifecycleID).Metadata())
	if !ok || lifecycle.Metadata().Phase() != resource.PhaseRunning {
		w.t.Errorf("KubeletLifecycle of a kubelet that crashed = %v; want phase running", lifecycle)
	}
	w.moved(node)
	eventually(w.t, "the kube-apiserver answers although the kubelet is down", func() bool { return w.answers(w.addrs[node]) })
}

func (w *watcher) nothingIsWritten(node string) {
	status, err := w.api[node].EtcdStatus(w.t.Context())
	if err != nil {
		w.t.Fatal(err)
	}
	self := status.GetMessages()[0].GetMemberStatus()
	if !slices.ContainsFunc(self.GetErrors(), func(e string) bool { return strings.Contains(e, "NOSPACE") }) {
		w.t.Errorf("errors of EtcdStatus = %q; want NOSPACE", self.GetErrors())
	}
	alarms, err := w.api[w.other(node)].EtcdAlarmList(w.t.Context())
	if err != nil {
		w.t.Fatal(err)
	}
	if list := alarms.GetMessages()[0].GetMemberAlarms(); len(list) != 1 ||
		list[0].GetAlarm() != machineapi.EtcdMemberAlarm_NOSPACE || list[0].GetMemberId() != self.GetMemberId() {
		w.t.Errorf("EtcdAlarmList() = %v; want NOSPACE of member %x", list, self.GetMemberId())
	}
	owner := w.owner() // releases the VIP and cannot campaign again: no lease is granted
	if _, err := w.api[owner].ServiceRestart(w.t.Context(), "kubelet"); err != nil {
		w.t.Fatal(err)
	}
	eventually(w.t, "a campaign fails for lack of space", func() bool {
		var console bytes.Buffer
		err := w.lab.Logs(w.t.Context(), owner, &console)
		return err == nil && strings.Contains(console.String(), "etcdserver: mvcc: database space exceeded")
	})
}

func (w *watcher) etcdIsSlow(node string) {
	eventually(w.t, "a request to etcd takes long", func() bool {
		begin := time.Now()
		_, err := w.api[node].EtcdStatus(w.t.Context())
		return err == nil && time.Since(begin) > 600*time.Millisecond
	})
	if s := w.service(node, "etcd"); s.GetState() != "Running" {
		w.t.Errorf("etcd that is stopped repeatedly = %v; want Running", s)
	}
}

func (w *watcher) hasLearner(node string) {
	w.inject("apiserver-hang", node, nil)
	w.restart(node, "learner")
	_, learners := w.members(w.other(node))
	if want := []string{" https://10.5.0.254:2380"}; !slices.Equal(learners, want) {
		w.t.Errorf("learners = %q; want %q", learners, want)
	}
}

func (w *watcher) memberIsGone(node string) {
	voters, _ := w.members(w.other(node))
	if len(voters) != 2 || slices.ContainsFunc(voters, func(m string) bool { return strings.HasPrefix(m, node+" ") }) {
		w.t.Errorf("voters = %q; want two without %s", voters, node)
	}
	w.restart(node, "member-removed")
	eventually(w.t, "etcd of "+node+" exited by itself", func() bool { return w.service(node, "etcd").GetState() == "Waiting" })
}

func (w *watcher) hasLeftover(node string) {
	eventually(w.t, "two nodes have the VIP", func() bool { return len(w.holders()) == 2 })
	if spec, ok := find[*network.AddressSpec](w, node, network.NewAddressSpec(network.NamespaceName, "eth0/10.5.0.50/32").Metadata()); ok {
		w.t.Errorf("AddressSpec of a leftover VIP = %v; want none", spec)
	}
}

func (w *watcher) isSecondOwner(node string) {
	eventually(w.t, "two nodes have the VIP", func() bool { return len(w.holders()) == 2 && w.carries(node, "10.5.0.50/32") })
	for ns, id := range map[string]string{network.NamespaceName: "eth0/10.5.0.50/32", network.ConfigNamespaceName: "vip/eth0/eth0/10.5.0.50/32"} {
		spec, ok := find[*network.AddressSpec](w, node, network.NewAddressSpec(ns, id).Metadata())
		if !ok || spec.TypedSpec().ConfigLayer != network.ConfigOperator {
			w.t.Errorf("AddressSpec %s/%s of a second owner = %v; want the operator's", ns, id, spec)
		}
	}
	link, ok := find[*network.LinkStatus](w, node, network.NewLinkStatus(network.NamespaceName, "eth0").Metadata())
	if !ok {
		w.t.Fatal("no LinkStatus of eth0")
	}
	want := fmt.Sprint(link.TypedSpec().HardwareAddr)
	eventually(w.t, "the workstation accepts the gratuitous ARP", func() bool {
		table := string(w.file("/proc/net/arp"))
		return slices.ContainsFunc(strings.Split(table, "\n"), func(line string) bool {
			return strings.HasPrefix(line, "10.5.0.50 ") && strings.Contains(line, want)
		})
	})
}

func (w *watcher) hasStatic(node string) {
	eventually(w.t, "the node has the VIP as an address of its own", func() bool { return w.carries(node, "10.5.0.50/24") })
	spec, ok := find[*network.AddressSpec](w, node, network.NewAddressSpec(network.NamespaceName, "eth0/10.5.0.50/24").Metadata())
	if !ok || spec.TypedSpec().ConfigLayer != network.ConfigMachineConfiguration || spec.TypedSpec().AnnounceWithARP {
		w.t.Errorf("AddressSpec of a static VIP = %v; want the configuration's, without announcement", spec)
	}
}

// evicts checks that a node with the owner's name ends the owner's election.
func (w *watcher) evicts(node string) {
	name, ok := find[*network.HostnameStatus](w, node, network.NewHostnameStatus(network.NamespaceName, network.HostnameID).Metadata())
	spec, found := find[*etcd.Spec](w, node, etcd.NewSpec(etcd.NamespaceName, etcd.SpecID).Metadata())
	if !ok || !found || name.TypedSpec().Hostname == node || spec.TypedSpec().Name != name.TypedSpec().Hostname {
		w.t.Fatalf("HostnameStatus, EtcdSpec of a node with another's name = %v, %v; want the other's name", name, spec)
	}
	evicted := name.TypedSpec().Hostname
	said, err := w.api[node].MachineClient.Hostname(w.t.Context(), &emptypb.Empty{})
	if err != nil || said.GetMessages()[0].GetHostname() != evicted {
		w.t.Errorf("Hostname() = %v, %v; want %s", said, err, evicted)
	}
	eventually(w.t, evicted+" lost the VIP", func() bool {
		held := w.holders()
		return len(held) > 0 && !slices.Contains(held, evicted)
	})
	var console bytes.Buffer
	if err := w.lab.Logs(w.t.Context(), node, &console); err != nil || !strings.Contains(console.String(), "resigning from previous election") {
		w.t.Errorf("the console of %s does not show that it resigned from the election of %s", node, evicted)
	}
}

func (w *watcher) campaignsAgain(node string) {
	eventually(w.t, node+" campaigns with its new name", func() bool {
		return slices.ContainsFunc(events(w.t, w.lab), func(e truth.Event) bool {
			return e.Kind == truth.KeyWritten && strings.HasSuffix(e.Detail, "("+node+"-renamed)")
		})
	})
}

func (w *watcher) hasMoved(node string) {
	old := netip.MustParseAddr(w.addrs[node]).As4()
	moved := netip.AddrFrom4([4]byte{old[0], old[1], old[2], old[3] + 150}).String()
	eventually(w.t, "etcd knows the new address of "+node, func() bool {
		voters, _ := w.members(w.other(node))
		return slices.Contains(voters, node+" https://"+moved+":2380")
	})
	for addr, want := range map[string]bool{w.addrs[node]: false, moved: true} {
		if got := w.connects(addr); got != want {
			w.t.Errorf("%s of %s accepts connections: %t; want %t", addr, node, got, want)
		}
	}
}
