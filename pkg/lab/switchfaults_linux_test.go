//go:build integration || slow

package lab

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/mdlayher/arp"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"

	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// arpRequests is the number of requests that runARP sends.
const arpRequests = 5

// runARP sends ARP requests for the address from the workstation's interface. For each reply it prints the
// sender's MAC address and the round-trip time.
func runARP(addr string) int {
	link, err := net.InterfaceByName(nodeLink)
	if err != nil {
		fmt.Println(err)
		return 1
	}
	c, err := arp.Dial(link)
	if err != nil {
		fmt.Println(err)
		return 1
	}
	ip := netip.MustParseAddr(addr)
	for range arpRequests {
		sent := time.Now()
		if err := c.Request(ip); err != nil {
			fmt.Println(err)
			return 1
		}
		deadline := sent.Add(50 * time.Millisecond)
		_ = c.SetReadDeadline(deadline)
		for {
			p, _, err := c.Read()
			if errors.Is(err, os.ErrDeadlineExceeded) {
				break
			}
			if err != nil {
				fmt.Println(err)
				return 1
			}
			if p.Operation == arp.OperationReply && p.SenderIP == ip {
				fmt.Println(p.SenderHardwareAddr, time.Since(sent))
				// A reply from a second host would arrive just as quickly.
				if soon := time.Now().Add(5 * time.Millisecond); soon.Before(deadline) {
					_ = c.SetReadDeadline(soon)
				}
			}
		}
	}
	return 0
}

// arpReplies holds the round-trip times of ARP replies, keyed by MAC address.
type arpReplies map[string][]time.Duration

// total returns the number of replies.
func (a arpReplies) total() (n int) {
	for _, took := range a {
		n += len(took)
	}
	return n
}

// minRTT returns the shortest round-trip time, or one hour if there were no replies.
func (a arpReplies) minRTT() time.Duration {
	best := time.Hour
	for _, took := range a {
		best = min(best, slices.Min(took))
	}
	return best
}

// arping sends ARP requests from the workstation.
func (r labClient) arping(addr string) arpReplies {
	r.t.Helper()
	out, code, err := runOnWorkstation(r.t.Context(), r.t, r.lab, nil, "vipctl", "test-arp", addr)
	if err != nil || code != 0 {
		r.t.Fatalf("sending ARP requests for %s = %q, %d, %v", addr, out, code, err)
	}
	all := make(arpReplies)
	for line := range strings.Lines(out) {
		mac, after, _ := strings.Cut(strings.TrimSpace(line), " ")
		took, err := time.ParseDuration(after)
		if err != nil {
			r.t.Fatalf("sending ARP requests for %s = %q", addr, out)
		}
		all[mac] = append(all[mac], took)
	}
	return all
}

// cachedMAC returns the MAC address in the workstation's ARP cache for addr, or "".
func (r labClient) cachedMAC(addr string) string {
	for line := range strings.Lines(string(r.readFile("/proc/net/arp"))) {
		if f := strings.Fields(line); len(f) > 3 && f[0] == addr {
			return f[3]
		}
	}
	return ""
}

func (r labClient) connects(addr string) bool { return r.acceptsTCP(addr) }

func longLease(s *Spec) { s.LeaseTTL = time.Minute }

// ownerAndOthers returns the names of the VIP owner and of the other nodes.
func ownerAndOthers(t *testing.T, l *Lab) (owner string, others []string) {
	t.Helper()
	st, _ := status(t, l, "")
	if len(st.VIPs[0].Holders) != 1 {
		t.Fatalf("VIP owners = %v; want one", st.VIPs[0].Holders)
	}
	owner = st.VIPs[0].Holders[0]
	for _, n := range st.Nodes {
		if n.Name != owner {
			others = append(others, n.Name)
		}
	}
	return owner, others
}

func addressOf(t *testing.T, l *Lab, name string) string {
	t.Helper()
	_, n := status(t, l, name)
	return n.Address
}

// TestFaultsOfTheSwitch uses a long lease, so that the VIP does not move.
func TestFaultsOfTheSwitch(t *testing.T) {
	l := start(t, longLease)
	t.Run("switch faults are visible to clients", func(t *testing.T) { testSwitchFaultsAreVisible(t, l) })
	t.Run("the node detects an unplugged cable", func(t *testing.T) { testLinkDownIsDetected(t, l) })
	t.Run("undo", func(t *testing.T) { testUndo(t, l) })
	t.Run("a frozen machine rejects fault injection", func(t *testing.T) { testFrozenMachineRejectsFaults(t, l) })
	t.Run("a gratuitous ARP can be lost", func(t *testing.T) { testLostGratuitousARP(t, l) })
}

func testSwitchFaultsAreVisible(t *testing.T, l *Lab) {
	r := labClient{t, l}
	_, others := ownerAndOthers(t, l)
	name, other := others[0], addressOf(t, l, others[1])
	addr, vip := addressOf(t, l, name), DefaultVIP.String()
	eventually(t, "the VIP is reachable", func() bool { return r.connects(vip) })
	unreachable := func() bool { return !r.connects(addr) }
	for _, row := range []struct {
		name, fault, node string
		args              map[string]string
		isVisible         func() bool
	}{
		{name: "frozen", fault: "freeze", node: name, isVisible: unreachable},
		{name: "partitioned from all hosts", fault: "partition", node: name, isVisible: unreachable},
		{
			name:      "partitioned from one host in one direction",
			fault:     "partition",
			node:      name,
			args:      map[string]string{"direction": "out", "from": workstationName},
			isVisible: unreachable,
		},
		{
			name:      "delayed",
			fault:     "delay",
			node:      name,
			args:      map[string]string{"delay": "15ms", "jitter": "2ms"},
			isVisible: func() bool { return r.arping(addr).minRTT() >= 30*time.Millisecond },
		},
		{
			name:      "total packet loss",
			fault:     "loss",
			node:      name,
			args:      map[string]string{"percent": "100"},
			isVisible: func() bool { return r.arping(addr).total() == 0 },
		},
		{
			name:  "a foreign host announces the VIP",
			fault: "foreign-host",
			args:  map[string]string{"announce": "true", "vip": vip},
			isVisible: func() bool {
				return r.cachedMAC(vip) == foreignMAC().String() && !r.connects(vip)
			},
		},
	} {
		t.Run(row.name, func(t *testing.T) {
			r.t = t
			eventually(t, "the fault is not visible before its injection", func() bool { return !row.isVisible() }) // a busy host can cause the same symptoms
			req := FaultRequest{Fault: row.fault, Node: row.node, Args: row.args}
			if err := l.Inject(t.Context(), req); err != nil {
				t.Fatalf("Inject(%v) = %v", req, err)
			}
			eventually(t, "the fault is visible", row.isVisible)
			eventually(t, "another node is not affected", func() bool { return r.connects(other) })
			if err := l.Inject(t.Context(), req); err == nil || !strings.Contains(err.Error(), "already") {
				t.Errorf("Inject(%v) twice = %v; want an error because it is already injected", req, err)
			}
			wantActiveFaults(t, l, ActiveFault{Fault: row.fault, Node: row.node, Args: row.args})
			if err := l.Undo(t.Context(), FaultRequest{Fault: row.fault}); err != nil {
				t.Fatalf("Undo(%s) = %v", row.fault, err)
			}
			if row.fault == faultForeignHost { // the workstation would cache the foreign host's MAC address for several seconds
				r.deleteNeighbor(vip)
			}
			eventually(t, "the fault is no longer visible", func() bool { return !row.isVisible() && r.connects(addr) })
			wantActiveFaults(t, l)
		})
	}
}

// wantActiveFaults checks that exactly these faults are active, and that the status shows them.
func wantActiveFaults(t *testing.T, l *Lab, want ...ActiveFault) {
	t.Helper()
	got, err := l.Faults(t.Context())
	if err != nil || fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("Faults() = %v, %v; want %v", got, err, want)
	}
	st, _ := status(t, l, "")
	shown := slices.Clone(st.Faults)
	for _, n := range st.Nodes {
		shown = append(shown, n.Faults...)
	}
	var texts []string
	for _, a := range want {
		texts = append(texts, a.String())
	}
	if !slices.Equal(shown, texts) {
		t.Errorf("faults in the status = %v; want %v", shown, texts)
	}
}

// testLinkDownIsDetected unplugs a node. The node reports its interface going down and up again, but does not
// detect a fault that only drops frames.
func testLinkDownIsDetected(t *testing.T, l *Lab) {
	r := labClient{t, l}
	_, others := ownerAndOthers(t, l)
	name := others[0]
	addr := addressOf(t, l, name)
	link := func() *network.LinkStatus {
		c := r.talos(addr, "reader")
		got, err := safe.StateGetByID[*network.LinkStatus](t.Context(), c.COSI, nodeLink)
		if err != nil {
			t.Fatal(err)
		}
		return got
	}
	for _, row := range []struct {
		fault   string
		changes bool
	}{{"partition", false}, {"link-down", true}} {
		before := link()
		if err := l.Inject(t.Context(), FaultRequest{Fault: row.fault, Node: name}); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the node is unreachable", func() bool { return !r.connects(addr) })
		if err := l.Undo(t.Context(), FaultRequest{Fault: row.fault, Node: name}); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the node is reachable again", func() bool { return r.connects(addr) })
		after := link()
		if got := after.Metadata().Version().Value() >= before.Metadata().Version().Value()+2; got != row.changes {
			t.Errorf("%s: the LinkStatus went from version %v to %v; want two changes: %v",
				row.fault, before.Metadata().Version(), after.Metadata().Version(), row.changes)
		}
		if got := after.TypedSpec().OperationalState.String(); got != "up" {
			t.Errorf("%s undone: the link is %s; want up", row.fault, got)
		}
	}
}

// testLostGratuitousARP moves the VIP while its gratuitous ARP is dropped, so that the workstation keeps sending
// to the former owner. The former owner would forward the frames, as Talos nodes do, so the test temporarily
// partitions it from the workstation.
func testLostGratuitousARP(t *testing.T, l *Lab) {
	r := labClient{t, l}
	vip := DefaultVIP.String()
	// move moves the VIP, and returns its old and its new owner and the time before the move.
	move := func() (owner, successor string, since time.Duration) {
		owner, others := ownerAndOthers(t, l)
		since = truth.Now()
		if _, err := r.talos(addressOf(t, l, owner), "admin").ServiceRestart(t.Context(), "kubelet"); err != nil {
			t.Fatal(err)
		}
		eventually(t, "another node has announced the VIP", func() bool {
			for _, successor = range others {
				if lastEventTime(events(t, l), successor, truth.ARPSent) > since {
					return true
				}
			}
			return false
		})
		return owner, successor, since
	}
	eventually(t, "the VIP is reachable", func() bool { return r.connects(vip) })
	before := r.cachedMAC(vip)
	if err := l.Inject(t.Context(), FaultRequest{Fault: "lose-garp", Args: map[string]string{"vip": vip}}); err != nil {
		t.Fatal(err)
	}
	former, successor, since := move()
	partition := FaultRequest{Fault: "partition", Node: former, Args: map[string]string{"from": workstationName, "direction": "in"}}
	if err := l.Inject(t.Context(), partition); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the switch has dropped the gratuitous ARP", func() bool { return lastEventTime(events(t, l), successor, truth.ARPLost) > since })
	if got := r.cachedMAC(vip); got != before || r.connects(vip) {
		t.Errorf("cached MAC address of the VIP = %s, or the VIP is reachable; want the old owner's %s and an unreachable VIP", got, before)
	}
	if err := l.Undo(t.Context(), FaultRequest{All: true}); err != nil {
		t.Fatal(err)
	}
	_, successor, since = move()
	eventually(t, "the workstation has the new owner's MAC address", func() bool { return r.cachedMAC(vip) != "" && r.connects(vip) })
	if lastEventTime(events(t, l), successor, truth.ARPLost) > since {
		t.Error("the announcement was dropped after the undo")
	}
}

// testFrozenMachineRejectsFaults injects a fault on a frozen machine. The injection must fail, because the machine
// would otherwise apply the fault unexpectedly after it is unfrozen.
func testFrozenMachineRejectsFaults(t *testing.T, l *Lab) {
	if err := l.Inject(t.Context(), FaultRequest{Fault: "freeze", Node: "cp-2"}); err != nil {
		t.Fatal(err)
	}
	sent := time.Now()
	err := l.Inject(t.Context(), FaultRequest{Fault: "api-refuse", Node: "cp-2"})
	if err == nil || !strings.Contains(err.Error(), "cp-2 is frozen") || time.Since(sent) > 20*time.Second {
		t.Errorf("Inject(api-refuse) on a frozen node = %v after %v; want an immediate error that it is frozen", err, time.Since(sent))
	}
	if err := l.Undo(t.Context(), FaultRequest{Fault: "freeze"}); err != nil {
		t.Fatal(err)
	}
}

func testUndo(t *testing.T, l *Lab) {
	owner, others := ownerAndOthers(t, l)
	since := truth.Now()
	inject := func(fault, node string) {
		t.Helper()
		if err := l.Inject(t.Context(), FaultRequest{Fault: fault, Node: node}); err != nil {
			t.Fatalf("Inject(%s, %s) = %v", fault, node, err)
		}
	}
	inject("api-hang", Owner)
	inject("api-hang", others[0])
	inject("api-hang", others[1])
	if err := l.Undo(t.Context(), FaultRequest{Fault: "api-hang"}); err == nil || hintOf(err) == "" {
		t.Errorf("Undo(api-hang) on three nodes = %v; want an error with a hint", err)
	}
	if err := l.Undo(t.Context(), FaultRequest{Fault: "api-hang", Node: Owner}); err != nil {
		t.Errorf("Undo(api-hang, owner) = %v; want nil", err)
	}
	if err := l.Undo(t.Context(), FaultRequest{Fault: "api-hang", Node: Owner}); err == nil {
		t.Error("Undo(api-hang, owner) twice = nil; want an error")
	}
	wantActiveFaults(t, l, ActiveFault{Fault: "api-hang", Node: others[0]}, ActiveFault{Fault: "api-hang", Node: others[1]})

	// This works only if the freeze is undone first, because a frozen node cannot undo the other fault.
	inject("freeze", others[1])
	inject("lose-garp", "")
	inject("lose-garp", others[0])
	inject("foreign-host", "")
	if err := l.Undo(t.Context(), FaultRequest{All: true}); err != nil {
		t.Errorf("Undo(all) = %v; want nil", err)
	}
	wantActiveFaults(t, l)
	if err := l.Undo(t.Context(), FaultRequest{All: true}); err != nil {
		t.Errorf("Undo(all) without active faults = %v; want nil", err)
	}
	count := make(map[truth.Kind]int)
	for _, e := range events(t, l) {
		if e.At > since {
			count[e.Kind]++
		}
	}
	if count[truth.FaultInjected] != 7 || count[truth.FaultUndone] != 7 {
		t.Errorf("%d faults recorded as injected, %d as undone; want 7 each", count[truth.FaultInjected], count[truth.FaultUndone])
	}
	for _, node := range []string{owner, "cp-9"} {
		err := l.Undo(t.Context(), FaultRequest{Fault: "freeze", Node: node})
		if _, usage := errors.AsType[*UsageError](err); err == nil || usage != (node == "cp-9") {
			t.Errorf("Undo(freeze, %s) = %v (usage: %v); want an error, and a UsageError only for an unknown node", node, err, usage)
		}
	}
}
