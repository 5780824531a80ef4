package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"
)

var testVIP = netip.MustParseAddr("10.5.0.50")

// exampleSnapshot returns a snapshot with known, missing and uncollected facts.
func exampleSnapshot() *Snapshot {
	return &Snapshot{
		APIVersion: APIVersion, Kind: Kind, TakenAt: time.Date(2026, 11, 21, 3, 0, 0, 5, time.UTC), Context: "lab",
		Endpoints: []Endpoint{{
			Name:      "cp.example",
			Addresses: []netip.Addr{netip.MustParseAddr("10.5.0.2")},
			Error:     "nobody answers there",
		}},
		VIPs: []VIP{{
			Addr:      testVIP,
			ARP:       Got([]ARPReply{}),
			APIServer: Got(APIServer{Reason: Refused, Error: "connection refused"}),
		}},
		Nodes: []Node{
			{Name: "cp-1", Addr: netip.MustParseAddr("10.5.0.2"), Addresses: Got([]Address{
				{Prefix: netip.MustParsePrefix("10.5.0.2/24"), Link: "eth0"}, {Prefix: netip.MustParsePrefix("10.5.0.50/32"), Link: "eth1"},
			})},
			{Name: "cp-2", Addresses: Fact[[]Address]{Reason: Silent, Detail: "no answer in time"}, VIPs: Got[[]netip.Addr](nil)},
		},
		Earlier: &Snapshot{APIVersion: APIVersion, Kind: Kind, Nodes: []Node{{Name: "cp-1"}}},
	}
}

func TestSnapshotRoundTrip(t *testing.T) {
	want := exampleSnapshot()
	data, err := json.Marshal(want)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := Parse(data); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("Parse(%s) = %+v, %v; want %+v", data, got, err, want)
	}
}

func TestParseRejectsInvalidInput(t *testing.T) {
	const head = `{"apiVersion":"vipctl.dev/v1alpha1","kind":"Snapshot",`
	for _, tt := range []struct {
		name, data, wantErr string
	}{
		{name: "empty input", data: ``, wantErr: "not a vipctl snapshot: unexpected end of JSON input"},
		{name: "an array", data: `[1]`, wantErr: "not a vipctl snapshot: expected a JSON object, got array"},
		{
			name:    "a kind that is a number",
			data:    `{"kind":7}`,
			wantErr: "not a vipctl snapshot: unexpected JSON number in kind",
		},
		{
			name:    "another kind",
			data:    `{"apiVersion":"vipctl.dev/v1alpha1","kind":"DoctorReport"}`,
			wantErr: `not a vipctl snapshot: expected kind "Snapshot", got "DoctorReport"`,
		},
		{
			name:    "another version with different fields",
			data:    `{"apiVersion":"vipctl.dev/v9","kind":"Snapshot","nodes":7}`,
			wantErr: `unsupported vipctl snapshot version "vipctl.dev/v9" (expected vipctl.dev/v1alpha1)`,
		},
		{
			name:    "nodes that are a number",
			data:    head + `"nodes":7}`,
			wantErr: "not a vipctl snapshot: unexpected JSON number in nodes",
		},
		{
			name:    "a fact that is known and missing",
			data:    head + `"nodes":[{"name":"a","hostname":{"value":"a","error":"b"}}]}`,
			wantErr: "not a vipctl snapshot: a field in the vipctl snapshot has both a value and an error",
		},
		{
			name:    "a duplicate node",
			data:    head + `"nodes":[{"name":"a"},{"name":"a"}]}`,
			wantErr: "invalid vipctl snapshot: duplicate node a",
		},
		{
			name:    "a node without a name",
			data:    head + `"nodes":[{}]}`,
			wantErr: "invalid vipctl snapshot: a node has no name",
		},
		{
			name:    "a duplicate node in the earlier snapshot",
			data:    head + `"earlier":{"nodes":[{"name":"a"},{"name":"a"}]}}`,
			wantErr: "invalid vipctl snapshot: duplicate node a",
		},
		{
			name:    "nested earlier snapshots",
			data:    head + `"earlier":{"earlier":{}}}`,
			wantErr: "invalid vipctl snapshot: earlier snapshots are nested more than one level deep",
		},
		{name: "an invalid escape sequence in a password", data: `{"password":"ab\us3cret"}`, wantErr: "not a vipctl snapshot: invalid JSON"},
		{
			name:    "a fact that is a number",
			data:    head + `"nodes":[{"name":"a","hostname":7}]}`,
			wantErr: "not a vipctl snapshot: unexpected JSON number in nodes.0.hostname",
		},
		{
			name:    "a wrong type inside a fact",
			data:    head + `"nodes":[{"name":"a","links":{"value":[{"name":7}]}}]}`,
			wantErr: "not a vipctl snapshot: unexpected JSON number in nodes.0.links",
		},
	} {
		if _, err := Parse([]byte(tt.data)); err == nil || err.Error() != tt.wantErr {
			t.Errorf("%s: Parse(%s) = %v; want %q", tt.name, tt.data, err, tt.wantErr)
		}
	}
	_, err := Parse([]byte(`{"apiVersion":"vipctl.dev/v9","kind":"Snapshot"}`))
	if newer, ok := errors.AsType[*VersionError](err); !ok || !strings.Contains(newer.Hint(), "release") {
		t.Errorf("Parse of another version = %v; want a VersionError whose hint names the release to use", err)
	}
}

// Older snapshots record only an error text for a missing fact.
func TestOlderSnapshots(t *testing.T) {
	for text, want := range map[string]Reason{
		"no answer from 10.5.0.2:50000 within 5s: no connection comes about":              NoConnection,
		"no answer from 10.5.0.2:50000 within 5s: it takes connections, and says nothing": Silent,
		"No route to host":                      NoConnection,
		"connection refused":                    Refused,
		"its certificate expired on 2026-12-16": Expired,
		"not authorized":                        Unauthorized,
		"the node is in maintenance mode: it has no configuration, and belongs to no cluster": Maintenance,
		"this version of Talos does not know it":                                              Unsupported,
		"the kubelet reports no kube-apiserver pod":                                           Absent,
		"the answer is larger than 8 MiB":                                                     Failed,
	} {
		s, err := Parse(fmt.Appendf(nil, `{"apiVersion":"vipctl.dev/v1alpha1","kind":"Snapshot",
			"vips":[{"addr":"10.5.0.50","apiServer":{"value":{"error":%[1]q}}}],
			"nodes":[{"name":"cp-1","hostname":{"error":%[1]q},"apiServer":{"value":{"error":%[1]q}}}]}`, text))
		if err != nil {
			t.Fatal(err)
		}
		n := s.Nodes[0]
		for fact, got := range map[string]Reason{
			"hostname":              n.Hostname.Reason,
			"node's kube-apiserver": n.APIServer.Value.Reason,
			"VIP's kube-apiserver":  s.VIPs[0].APIServer.Value.Reason,
		} {
			if got != want {
				t.Errorf("%q is parsed as %q for the %s; want %q", text, got, fact, want)
			}
		}
		if got := n.Hostname.Why(); got != text {
			t.Errorf("Why() = %q; want %q", got, text)
		}
		if s.Nodes[0].Apid.Reason != NotAsked {
			t.Errorf("an omitted fact has reason %q; want NotAsked", s.Nodes[0].Apid.Reason)
		}
	}
	s, err := Parse([]byte(`{"apiVersion":"vipctl.dev/v1alpha1","kind":"Snapshot","nodes":[{"name":"cp-1",
		"hostname":{"reason":"absent","error":"no answer"},
		"apiServer":{"value":{"reason":"silent","error":"refused"}}}]}`))
	if err != nil || s.Nodes[0].Hostname.Reason != Absent || s.Nodes[0].APIServer.Value.Reason != Silent {
		t.Errorf("a snapshot with reasons = %+v, %v; want its own reasons", s, err)
	}
}

// Older snapshots have a node for each endpoint. An unreachable endpoint is not a node if the etcd members
// are known. Otherwise it may be a node without power.
func TestParseDropsUnreachableEndpoints(t *testing.T) {
	const head = `{"apiVersion":"vipctl.dev/v1alpha1","kind":"Snapshot","endpoints":[{"name":"10.5.0.4","addresses":["10.5.0.4"]}],
		"nodes":[{"name":"10.5.0.4","addr":"10.5.0.4","reachable":{"reason":"noConnection","error":"no route to it"}},
		{"name":"cp-1","addr":"10.5.0.2",
		"discovery":{"value":[{"hostname":"cp-1","controlPlane":true,"addresses":["10.5.0.2"]}]},"members":`
	const (
		member1 = `{"id":"a1","hostname":"cp-1","peerURLs":["https://10.5.0.2:2380"]}`
		member3 = `{"id":"a3","hostname":"cp-3","peerURLs":["https://10.5.0.4:2380"]}`
	)
	for _, tt := range []struct {
		name              string
		members           string
		wantNodes         int
		wantEndpointError string
	}{
		{
			name:              "the endpoint is not an etcd member",
			members:           `{"value":[` + member1 + `]}`,
			wantNodes:         1,
			wantEndpointError: "unreachable: no route to it",
		},
		{name: "the endpoint is an etcd member", members: `{"value":[` + member1 + `,` + member3 + `]}`, wantNodes: 2},
		{name: "the members are unknown", members: `{"reason":"silent","error":"etcd does not answer"}`, wantNodes: 2},
	} {
		s, err := Parse([]byte(head + tt.members + "}]}"))
		if err != nil {
			t.Fatal(err)
		}
		if len(s.Nodes) != tt.wantNodes {
			t.Errorf("%s: number of nodes = %d; want %d", tt.name, len(s.Nodes), tt.wantNodes)
		}
		if s.Endpoints[0].Error != tt.wantEndpointError {
			t.Errorf("%s: endpoint error = %q; want %q", tt.name, s.Endpoints[0].Error, tt.wantEndpointError)
		}
	}
}

func TestFact(t *testing.T) {
	for _, tt := range []struct {
		name      string
		fact      Fact[string]
		wantKnown bool
		wantWhy   string
		wantJSON  string
	}{
		{name: "known", fact: See("a", nil), wantKnown: true, wantWhy: "", wantJSON: `{"value":"a"}`},
		{name: "known to be empty", fact: Got(""), wantKnown: true, wantWhy: "", wantJSON: `{"value":""}`},
		{name: "not collected", fact: Fact[string]{}, wantKnown: false, wantWhy: "not collected", wantJSON: `null`},
		{
			name:      "missing for a reason",
			fact:      See("a", fmt.Errorf("cp-1: %w", &MissingError{Refused, "connection refused"})),
			wantKnown: false,
			wantWhy:   "connection refused",
			wantJSON:  `{"reason":"refused","error":"connection refused"}`,
		},
		{
			name:      "missing for any other reason",
			fact:      See("a", errors.New("boom")),
			wantKnown: false,
			wantWhy:   "boom",
			wantJSON:  `{"reason":"failed","error":"boom"}`,
		},
	} {
		value, known := tt.fact.Get()
		if known != tt.wantKnown || (!known && value != "") {
			t.Errorf("%s: Get() = %q, %t; want %t, and no value if unknown", tt.name, value, known, tt.wantKnown)
		}
		if tt.fact.Known() != tt.wantKnown {
			t.Errorf("%s: Known() = %t; want %t", tt.name, tt.fact.Known(), tt.wantKnown)
		}
		if tt.fact.Why() != tt.wantWhy {
			t.Errorf("%s: Why() = %q; want %q", tt.name, tt.fact.Why(), tt.wantWhy)
		}
		if data, err := json.Marshal(tt.fact); err != nil || string(data) != tt.wantJSON {
			t.Errorf("%s: JSON = %s, %v; want %s", tt.name, data, err, tt.wantJSON)
		}
	}
}

func TestSnapshotLookups(t *testing.T) {
	s := exampleSnapshot()
	if got := s.Node("cp-2"); got != &s.Nodes[1] || s.Node("cp-9") != nil {
		t.Errorf("Node(cp-2) = %v, Node(cp-9) = %v; want the second node, and nil", got, s.Node("cp-9"))
	}
	if got := s.VIP(testVIP); got != &s.VIPs[0] || s.VIP(netip.MustParseAddr("10.5.0.51")) != nil {
		t.Errorf("VIP(%s) = %v; want the first VIP, and nil for an unknown address", testVIP, got)
	}
	if link, holds := s.Nodes[0].Holds(testVIP); !holds || link != "eth1" {
		t.Errorf("cp-1.Holds(%s) = %t on %q; want true on eth1", testVIP, holds, link)
	}
	if _, holds := s.Nodes[1].Holds(testVIP); holds {
		t.Errorf("cp-2.Holds(%s) = true; want false, because its addresses are unknown", testVIP)
	}
	if one, two := s.Nodes[0].At(), s.Nodes[1].At(); one != "10.5.0.2" || two != "cp-2" {
		t.Errorf("At() = %s and %s; want the address, or the name if the address is unknown", one, two)
	}
}

func TestNeighbourInUse(t *testing.T) {
	for entry, want := range map[Neighbour]bool{
		{HardwareAddr: "02:00:00:00:00:01", State: "reachable"}: true,
		{HardwareAddr: "02:00:00:00:00:01", State: "PERMANENT"}: true,
		{HardwareAddr: "02:00:00:00:00:01", State: "stale"}:     false,
		{State: "reachable"}: false,
	} {
		if got := entry.InUse(); got != want {
			t.Errorf("%+v.InUse() = %t; want %t", entry, got, want)
		}
	}
}

func TestHandshakeOnly(t *testing.T) {
	cert := Certificate{Fingerprint: "f1"}
	for _, tt := range []struct {
		server APIServer
		want   bool
	}{
		{server: APIServer{Certificate: cert}, want: true},
		{server: APIServer{Certificate: cert, Answered: true, Status: 200}, want: false},
		{server: APIServer{Certificate: cert, Error: "reset"}, want: false},
		{server: APIServer{}, want: false},
	} {
		if got := tt.server.HandshakeOnly(); got != tt.want {
			t.Errorf("%+v.HandshakeOnly() = %t; want %t", tt.server, got, tt.want)
		}
	}
}

// TestBootedSince compares a node before and after a period in which it was unreachable. Its uptime was 100
// days.
func TestBootedSince(t *testing.T) {
	const day = 24 * time.Hour
	queriedAt := time.Date(2026, 3, 3, 12, 0, 0, 0, time.UTC)
	// node returns a node with the given query time, uptime and kernel boot time.
	node := func(queriedAt time.Time, up time.Duration, bootedAt time.Time) *Node {
		return &Node{BootTime: Got(queriedAt.Add(-up)), Kernel: Got(Kernel{BootedAt: bootedAt, Uptime: up.Seconds()})}
	}
	booted := queriedAt.Add(-100 * day)
	before := node(queriedAt, 100*day, booted)
	withBootID := func(n *Node, id string) *Node { n.BootID = Got(id); return n }
	withoutKernel := func(n *Node) *Node { n.Kernel = Fact[Kernel]{}; return n }
	for _, tt := range []struct {
		name        string
		before, now *Node
		want        bool
	}{
		{
			name:   "the node rebooted",
			before: before,
			now:    node(queriedAt.Add(time.Hour), time.Minute, queriedAt.Add(59*time.Minute)),
			want:   true,
		},
		{
			name:   "the node was only unreachable",
			before: before,
			now:    node(queriedAt.Add(time.Hour), 100*day+time.Hour, booted),
			want:   false,
		},
		{
			name:   "the uptime drifts by 0.5%",
			before: before,
			now:    node(queriedAt.Add(time.Hour), (100*day+time.Hour)*995/1000, booted),
			want:   false,
		},
		{
			name:   "the node's clock was set",
			before: before,
			now:    node(queriedAt.Add(time.Hour), 100*day+time.Hour, booted.Add(time.Minute)),
			want:   false,
		},
		{
			name:   "the node's clock was set, and the uptime drifts",
			before: before,
			now:    node(queriedAt.Add(time.Hour), 100*day+time.Hour-18*time.Second, booted.Add(time.Minute)),
			want:   false,
		},
		{
			name:   "the machine was paused",
			before: before,
			now:    node(queriedAt.Add(time.Hour), 100*day+time.Second, booted.Add(time.Hour)),
			want:   false,
		},
		{
			name:   "the local clock was set ahead",
			before: before,
			now:    node(queriedAt.Add(400*day), 100*day+time.Hour, booted),
			want:   false,
		},
		{
			name:   "the node rebooted, and the local clock was set back",
			before: before,
			now:    node(queriedAt.Add(-day), time.Minute, queriedAt.Add(59*time.Minute)),
			want:   true,
		},
		{
			name:   "the node rebooted with a clock that is behind",
			before: before,
			now:    node(queriedAt.Add(time.Hour), time.Minute, time.Unix(0, 0)),
			want:   true,
		},
		{
			name:   "the node rebooted shortly after the previous boot",
			before: node(queriedAt, 20*time.Second, queriedAt.Add(-20*time.Second)),
			now:    node(queriedAt.Add(5*time.Minute), 4*time.Minute, queriedAt.Add(time.Minute)),
			want:   true,
		},
		{
			name:   "the boot ID changed",
			before: withBootID(node(queriedAt, day, booted), "a"),
			now:    withBootID(node(queriedAt.Add(time.Hour), day, booted), "b"),
			want:   true,
		},
		{
			name:   "the boot ID is unchanged",
			before: withBootID(node(queriedAt, day, booted), "a"),
			now:    withBootID(node(queriedAt.Add(time.Hour), time.Minute, queriedAt), "a"),
			want:   false,
		},
		{
			name:   "the earlier snapshot is from an older release",
			before: withoutKernel(node(queriedAt, day, booted)),
			now:    node(queriedAt.Add(time.Hour), time.Minute, queriedAt),
			want:   true,
		},
		{
			name:   "the earlier state is unknown",
			before: &Node{},
			now:    node(queriedAt.Add(time.Hour), time.Minute, queriedAt),
			want:   false,
		},
	} {
		if got := tt.now.BootedSince(tt.before); got != tt.want {
			t.Errorf("%s: BootedSince = %t; want %t", tt.name, got, tt.want)
		}
	}
}

// With registerWithFQDN, the Kubernetes node name includes the domain. Older snapshots do not record that
// name.
func TestInKubernetes(t *testing.T) {
	for _, tt := range []struct {
		node Node
		want string
	}{
		{
			node: Node{Name: "10.5.0.2", Hostname: Got("cp-1"), KubernetesName: Got("cp-1.example.com")},
			want: "cp-1.example.com",
		},
		{node: Node{Name: "10.5.0.2", Hostname: Got("cp-1")}, want: "cp-1"},
		{node: Node{Name: "10.5.0.2"}, want: "10.5.0.2"},
	} {
		if got := tt.node.InKubernetes(); got != tt.want {
			t.Errorf("InKubernetes = %q; want %q", got, tt.want)
		}
	}
}
