//go:build integration || slow

package lab

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/safe"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	talosclient "github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"

	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// watcher observes a lab's nodes through their APIs.
type watcher struct {
	labClient
	names []string
	addrs map[string]string
	api   map[string]*talosclient.Client
}

func watchNodes(t *testing.T, l *Lab) *watcher {
	t.Helper()
	w := &watcher{labClient: labClient{t, l}, addrs: map[string]string{}, api: map[string]*talosclient.Client{}}
	st, err := l.Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range st.Nodes {
		w.names = append(w.names, n.Name)
		w.addrs[n.Name] = n.Address
		w.api[n.Name] = w.talos(n.Address, "admin")
	}
	return w
}

// forSubtest returns a copy of the watcher that reports to a subtest.
func (w *watcher) forSubtest(t *testing.T) *watcher {
	sub := *w
	sub.t = t
	return &sub
}

func (w *watcher) inject(fault, node string, args map[string]string) {
	w.t.Helper()
	if err := w.lab.Inject(w.t.Context(), FaultRequest{Fault: fault, Node: node, Args: args}); err != nil {
		w.t.Fatalf("Inject(%s, %s) = %v", fault, node, err)
	}
}

func (w *watcher) undo(fault, node string) {
	w.t.Helper()
	if err := w.lab.Undo(w.t.Context(), FaultRequest{Fault: fault, Node: node}); err != nil {
		w.t.Fatalf("Undo(%s, %s) = %v", fault, node, err)
	}
}

// getResource returns a resource from the node, or false if the resource does not exist or the query fails.
func getResource[T resource.Resource](w *watcher, node string, ptr resource.Pointer) (T, bool) {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), 5*time.Second)
	defer cancel()
	r, err := safe.StateGet[T](ctx, w.api[node].COSI, ptr)
	return r, err == nil
}

// hasAddress reports whether the node has the address, according to its AddressStatus.
func (w *watcher) hasAddress(node, prefix string) bool {
	w.t.Helper()
	_, ok := getResource[*network.AddressStatus](w, node, network.NewAddressStatus(network.NamespaceName, "eth0/"+prefix).Metadata())
	return ok
}

func (w *watcher) owners() (held []string) {
	w.t.Helper()
	for _, n := range w.names {
		if w.hasAddress(n, "10.5.0.50/32") {
			held = append(held, n)
		}
	}
	return held
}

// awaitOwner waits until exactly one node owns the VIP, and returns that node.
func (w *watcher) awaitOwner() (owner string) {
	w.t.Helper()
	eventually(w.t, "the VIP has one owner", func() bool {
		held := w.owners()
		if len(held) != 1 {
			return false
		}
		owner = held[0]
		return true
	})
	return owner
}

func (w *watcher) otherNode(than string) string {
	return w.names[slices.IndexFunc(w.names, func(n string) bool { return n != than })]
}

// awaitInitialState waits until the lab has returned to its initial state.
func (w *watcher) awaitInitialState() {
	w.t.Helper()
	for _, n := range w.names {
		w.awaitRunning(n)
		if w.hasAddress(n, "10.5.0.50/24") {
			w.t.Errorf("%s has the VIP with the link's prefix length", n)
		}
	}
	owner := w.awaitOwner()
	eventually(w.t, "the VIP is reachable", func() bool { return w.apiserverResponds("10.5.0.50") })
	eventually(w.t, "etcd has three voters and no alarm", func() bool {
		voters, learners := w.members(owner)
		alarms, err := w.api[owner].EtcdAlarmList(w.t.Context())
		return err == nil && len(alarms.GetMessages()[0].GetMemberAlarms()) == 0 && len(voters) == 3 && len(learners) == 0
	})
	if active, err := w.lab.Faults(w.t.Context()); err != nil || len(active) > 0 {
		w.t.Errorf("Faults() = %v, %v; want none", active, err)
	}
}

// awaitRunning waits until the node is ready under its original name.
func (w *watcher) awaitRunning(node string) {
	w.t.Helper()
	eventually(w.t, node+" is running and ready", func() bool {
		status, ok := getResource[*runtime.MachineStatus](w, node, runtime.NewMachineStatus().Metadata())
		if !ok || !status.TypedSpec().Status.Ready || status.TypedSpec().Stage != runtime.MachineStageRunning {
			return false
		}
		name, ok := getResource[*network.HostnameStatus](w, node, network.NewHostnameStatus(network.NamespaceName, network.HostnameID).Metadata())
		if !ok || name.TypedSpec().Hostname != node {
			return false
		}
		return w.isAPIServerPodReady(node)
	})
}

func apiserverPodPointer(node string) resource.Pointer {
	return k8s.NewStaticPodStatus(k8s.NamespaceName, "kube-system/kube-apiserver-"+node).Metadata()
}

func (w *watcher) podStatus(node string) (*k8s.StaticPodStatus, bool) {
	return getResource[*k8s.StaticPodStatus](w, node, apiserverPodPointer(node))
}

func (w *watcher) isAPIServerPodReady(node string) bool {
	pod, ok := w.podStatus(node)
	if !ok {
		return false
	}
	conditions, _ := pod.TypedSpec().PodStatus["conditions"].([]any)
	return slices.ContainsFunc(conditions, func(c any) bool {
		m, _ := c.(map[string]any)
		return m["type"] == "Ready" && m["status"] == "True"
	})
}

// apiserverResponds reports whether a kube-apiserver responds at the address.
func (w *watcher) apiserverResponds(addr string) bool { return w.requestLivez(addr) == nil }

func (w *watcher) requestLivez(addr string) error {
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+addr+":6443/livez", nil)
	if err != nil {
		return err
	}
	resp, err := w.https().Do(req)
	if err != nil {
		return err
	}
	return resp.Body.Close()
}

// members returns the hostnames and peer URLs of the voting etcd members and of the learners.
func (w *watcher) members(node string) (voters, learners []string) {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), 5*time.Second)
	defer cancel()
	list, err := w.api[node].EtcdMemberList(ctx, &machineapi.EtcdMemberListRequest{})
	if err != nil {
		return nil, nil
	}
	for _, m := range list.GetMessages()[0].GetMembers() {
		line := m.GetHostname() + " " + strings.Join(m.GetPeerUrls(), ",")
		if m.GetIsLearner() {
			learners = append(learners, line)
		} else {
			voters = append(voters, line)
		}
	}
	return voters, learners
}

func (w *watcher) service(node, id string) *machineapi.ServiceInfo {
	w.t.Helper()
	list, err := w.api[node].ServiceList(w.t.Context())
	if err != nil {
		return nil
	}
	for _, s := range list.GetMessages()[0].GetServices() {
		if s.GetId() == id {
			return s
		}
	}
	return nil
}

// awaitRestart waits until the process has been killed and restarted, and returns its downtime.
func (w *watcher) awaitRestart(node, name string) (took time.Duration) {
	w.t.Helper()
	eventually(w.t, name+" of "+node+" was killed and started again", func() bool {
		killed, started := w.lastKillAndStart(node, name)
		took = started - killed
		return killed > 0 && took > 0
	})
	return took
}

// lastKillAndStart returns when the process was last killed and last started.
func (w *watcher) lastKillAndStart(node, name string) (killed, started time.Duration) {
	for _, e := range events(w.t, w.lab) {
		switch {
		case e.Node != node || e.Detail != name:
		case e.Kind == truth.ProcessKilled:
			killed = e.At
		case e.Kind == truth.ProcessStarted:
			started = e.At
		}
	}
	return killed, started
}

// awaitFailover waits until a node other than from is the only VIP owner.
func (w *watcher) awaitFailover(from string) {
	w.t.Helper()
	eventually(w.t, "the VIP moved from "+from+" to another node", func() bool {
		held := w.owners()
		return len(held) == 1 && held[0] != from
	})
}

// failoverRecord describes one VIP failover that a test triggered, with times from the event log.
type failoverRecord struct {
	trigger, from, to string
	began             time.Duration
	removed           time.Duration // when the old owner removed the address
	added             time.Duration // when the new owner added it
	answered          time.Duration // when the new owner sent its first SYN-ACK
	outage            time.Duration // as the prober measured it
}

func (m failoverRecord) String() string {
	return fmt.Sprintf("%-15s %s -> %s: removed after %.1f ms, added %.1f ms later, answered %.1f ms after the removal, prober %.1f ms",
		m.trigger, m.from, m.to, ms(m.removed-m.began), ms(m.added-m.removed), ms(m.answered-m.removed), ms(m.outage))
}

func ms(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// requireOwnerName returns the name of the VIP owner. It fails the test unless there is exactly one owner.
func requireOwnerName(t *testing.T, l *Lab) string {
	t.Helper()
	st, _ := status(t, l, "")
	if len(st.VIPs[0].Holders) != 1 {
		t.Fatalf("VIP owners = %v; want one", st.VIPs[0].Holders)
	}
	return st.VIPs[0].Holders[0]
}

// awaitNewOwner waits until another node has responded on the VIP, and returns that node.
func awaitNewOwner(t *testing.T, l *Lab, m failoverRecord) (to string) {
	t.Helper()
	eventually(t, "another node responds on the VIP after the "+m.trigger+" of "+m.from, func() bool {
		for _, e := range events(t, l) {
			if e.At > m.began && e.Node != m.from && e.Kind == truth.Answered {
				to = e.Node
				return true
			}
		}
		return false
	})
	return to
}

// firstEventTime returns the time of the node's first event of the given kind at or after since, or 0.
func firstEventTime(all []truth.Event, since time.Duration, node string, kind truth.Kind) time.Duration {
	for _, e := range all {
		if e.At >= since && e.Node == node && e.Kind == kind {
			return e.At
		}
	}
	return 0
}
