package rules_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/internal/health/rules/vips"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

func TestAssessVIP(t *testing.T) {
	dadFailed := snap.EditNode(1, func(n *cluster.Node) { n.Addresses.Value[0].Flags = "permanent,dadfailed" })
	earlier := func(changes ...snap.Change) snap.Change {
		return func(s *cluster.Snapshot) { s.Earlier = snap.Healthy(3, changes...) }
	}
	secondOwner := snap.AddAddress(3, "192.0.2.50/32", "eth0")
	type ownership struct {
		Verdict   vip.Ownership
		Owner     string
		Owners    []string
		Link      string
		Reachable *bool
		Findings  []vip.Finding // only Kind and Node
	}
	for _, tt := range []struct {
		name     string
		snapshot *cluster.Snapshot
		want     ownership
	}{
		{
			name:     "one owner",
			snapshot: snap.Healthy(3),
			want:     ownership{Verdict: "owned", Owner: "cp-1", Owners: []string{"cp-1"}, Link: "eth0", Reachable: new(true)},
		},
		{
			name:     "the kube-apiserver at the VIP was not probed",
			snapshot: snap.Healthy(3, snap.EditVIP(func(v *cluster.VIP) { v.APIServer = cluster.Fact[cluster.APIServer]{} })),
			want:     ownership{Verdict: "owned", Owner: "cp-1", Owners: []string{"cp-1"}, Link: "eth0", Reachable: nil},
		},
		{
			name:     "two owners",
			snapshot: snap.Healthy(3, secondOwner),
			want: ownership{
				Verdict:   "splitBrain",
				Owners:    []string{"cp-1", "cp-3"},
				Reachable: new(true),
				Findings:  []vip.Finding{{Kind: "twoOwners"}},
			},
		},
		{
			name:     "a disputed owner",
			snapshot: snap.Healthy(3, snap.SetARPReplies(snap.MAC(9))),
			want: ownership{
				Verdict:   "disputed",
				Owners:    []string{"cp-1"},
				Link:      "eth0",
				Reachable: new(true),
				Findings:  []vip.Finding{{Kind: "foreignHost"}},
			},
		},
		{
			name:     "two owners in the second snapshot only",
			snapshot: snap.Healthy(3, secondOwner, earlier()),
			want: ownership{
				Verdict:   "disputed",
				Owners:    []string{"cp-1", "cp-3"},
				Reachable: new(true),
				Findings:  []vip.Finding{{Kind: "twoOwners"}},
			},
		},
		{
			name:     "two owners in both snapshots",
			snapshot: snap.Healthy(3, secondOwner, earlier(secondOwner)),
			want: ownership{
				Verdict:   "splitBrain",
				Owners:    []string{"cp-1", "cp-3"},
				Reachable: new(true),
				Findings:  []vip.Finding{{Kind: "twoOwners"}},
			},
		},
		{
			name:     "two owners in both snapshots, and the first snapshot does not list the VIP",
			snapshot: snap.Healthy(3, secondOwner, earlier(secondOwner, snap.NoVIPs)),
			want: ownership{
				Verdict:   "splitBrain",
				Owners:    []string{"cp-1", "cp-3"},
				Reachable: new(true),
				Findings:  []vip.Finding{{Kind: "twoOwners"}},
			},
		},
		{
			name:     "duplicate address detection failed",
			snapshot: snap.Healthy(3, dadFailed),
			want: ownership{
				Verdict:   "owned",
				Owner:     "cp-1",
				Owners:    []string{"cp-1"},
				Link:      "eth0",
				Reachable: new(true),
				Findings:  []vip.Finding{{Kind: "duplicateAddress", Node: "cp-1"}},
			},
		},
		{
			name:     "the VIP is unreachable from this machine",
			snapshot: snap.Healthy(3, snap.VIPUnreachable),
			want: ownership{
				Verdict:   "owned",
				Owner:     "cp-1",
				Owners:    []string{"cp-1"},
				Link:      "eth0",
				Reachable: new(false),
				Findings:  []vip.Finding{{Kind: "unreachable", Node: "cp-1"}},
			},
		},
		{
			name: "the VIP refuses connections, but the owner does not",
			snapshot: snap.Healthy(3, snap.EditVIP(func(v *cluster.VIP) {
				v.APIServer, v.Apid = cluster.Got(cluster.APIServer{Reason: cluster.Refused}), cluster.Got(cluster.Certificate{Fingerprint: "t1"})
			}), snap.EditNode(1, func(n *cluster.Node) { n.Apid = cluster.Got(cluster.Certificate{Fingerprint: "t1"}) })),
			want: ownership{
				Verdict:   "owned",
				Owner:     "cp-1",
				Owners:    []string{"cp-1"},
				Link:      "eth0",
				Reachable: new(true),
				Findings:  []vip.Finding{{Kind: "unreachable", Node: "cp-1"}},
			},
		},
		{
			name:     "the VIP and the owner's kube-apiserver are unreachable",
			snapshot: snap.Healthy(3, snap.VIPUnreachable, snap.SetNodeResponse(1, cluster.APIServer{Error: "refused"})),
			want: ownership{
				Verdict:   "owned",
				Owner:     "cp-1",
				Owners:    []string{"cp-1"},
				Link:      "eth0",
				Reachable: new(false),
				Findings:  []vip.Finding{{Kind: "ownerNotServing", Node: "cp-1"}},
			},
		},
		{
			name: "the VIP is unreachable, and the owner is queried through another node",
			snapshot: snap.Healthy(3,
				snap.VIPUnreachable,
				snap.QueriedThroughFirstNode(1),
				snap.SetNodeResponse(1, cluster.APIServer{Error: "no route"}),
			),
			want: ownership{
				Verdict:   "owned",
				Owner:     "cp-1",
				Owners:    []string{"cp-1"},
				Link:      "eth0",
				Reachable: new(false),
				Findings:  []vip.Finding{{Kind: "unreachable", Node: "cp-1"}},
			},
		},
		{
			name:     "the owner's kube-apiserver is not ready",
			snapshot: snap.Healthy(3, snap.SetNodeResponse(1, snap.APIServerResponse(1, 500))),
			want: ownership{
				Verdict:   "owned",
				Owner:     "cp-1",
				Owners:    []string{"cp-1"},
				Link:      "eth0",
				Reachable: new(true),
				Findings:  []vip.Finding{{Kind: "ownerNotServing", Node: "cp-1"}},
			},
		},
		{
			name:     "the owner's kube-apiserver requires credentials",
			snapshot: snap.Healthy(3, snap.SetNodeResponse(1, snap.APIServerResponse(1, 403))),
			want:     ownership{Verdict: "owned", Owner: "cp-1", Owners: []string{"cp-1"}, Link: "eth0", Reachable: new(true)},
		},
		{
			name:     "only the certificate of the owner's kube-apiserver was requested",
			snapshot: snap.Healthy(3, snap.SetNodeResponse(1, cluster.APIServer{Certificate: cluster.Certificate{Fingerprint: "f1"}})),
			want:     ownership{Verdict: "owned", Owner: "cp-1", Owners: []string{"cp-1"}, Link: "eth0", Reachable: new(true)},
		},
		{
			name: "a second node responds at the VIP, and a third has proxy ARP enabled",
			snapshot: snap.Healthy(3,
				snap.SetVIPResponse(snap.APIServerResponse(2, 200)),
				snap.EditNode(3, func(n *cluster.Node) { n.ProxyARP = cluster.Got([]string{"all"}) }),
			),
			want: ownership{
				Verdict:   "disputed",
				Owners:    []string{"cp-1"},
				Link:      "eth0",
				Reachable: new(true),
				Findings:  []vip.Finding{{Kind: "proxyARP", Node: "cp-3"}, {Kind: "answeredElsewhere", Node: "cp-2"}},
			},
		},
		{
			name:     "a stale election key",
			snapshot: snap.Healthy(3, snap.AddElectionView(1, "cp-1", "cp-9", "cp-2")),
			want: ownership{
				Verdict:   "owned",
				Owner:     "cp-1",
				Owners:    []string{"cp-1"},
				Link:      "eth0",
				Reachable: new(true),
				Findings:  []vip.Finding{{Kind: "ghost"}},
			},
		},
	} {
		v := checks.Assess(tt.snapshot).VIPs[0]
		got := ownership{Verdict: v.Verdict, Owner: v.Owner, Owners: v.Owners, Link: v.Link, Reachable: v.Reachable}
		for _, f := range v.Findings {
			got.Findings = append(got.Findings, vip.Finding{Kind: f.Kind, Node: f.Node})
		}
		if diff := cmp.Diff(tt.want, got); diff != "" {
			t.Errorf("%s: %s (-want +got):\n%s", tt.name, v.Reason, diff)
		}
		if hasEarlier := tt.snapshot.Earlier != nil; hasEarlier != (len(v.Sightings) == 2) {
			t.Errorf("%s: Sightings = %+v; want two exactly if there are two snapshots", tt.name, v.Sightings)
		}
	}
}

func TestFindingNamesConflictingService(t *testing.T) {
	got := checks.Assess(snap.Healthy(3,
		snap.SetARPReplies(snap.MAC(1), snap.MAC(9)),
		snap.ServiceWithVIP("web/ingress"),
	)).VIPs[0].Findings[0].Message
	if want := "which does not belong to a control plane node; the Service web/ingress has the address too"; !strings.HasSuffix(got, want) {
		t.Errorf("the finding is %q; want it to end with %q", got, want)
	}
}

// Each type of finding has a fix, with commands that name the nodes.
func TestEachVIPFindingHasFix(t *testing.T) {
	d := rules.Diagnose(snap.Healthy(3))
	for _, kind := range vip.Troubles {
		if kind == vip.OwnerNotServing || kind == vip.NoMajority { // these findings do not come from an ownership source
			continue
		}
		got := strings.Join(vips.SymptomOfFinding(d, &d.VIPs[0], vip.Finding{Kind: kind, Node: "cp-2"}).AsProblem().FixText(), "; ")
		hasCommand := regexp.MustCompile(`(vipctl|talosctl|ip neigh|kubectl) `).MatchString(got)
		if !hasCommand || strings.Contains(got, "{") {
			t.Errorf("advice on %s = %q; want a command without placeholders", kind, got)
		}
	}
	secondOwner, foreignHost := snap.AddAddress(3, "192.0.2.50/32", "eth0"), snap.SetARPReplies(snap.MAC(9))
	for _, tt := range []struct {
		name     string
		snapshot *cluster.Snapshot
		want     string // the commands
	}{
		{name: "two owners", snapshot: snap.Healthy(3, secondOwner), want: "vipctl owner --election"},
		{
			name:     "two owners, and etcd elected the first",
			snapshot: snap.Healthy(3, secondOwner, snap.AddElectionView(9, "cp-1", "cp-2")),
			want:     "talosctl -n 192.0.2.3 reboot",
		},
		{
			name:     "two owners, one with a static address",
			snapshot: snap.Healthy(3, secondOwner, snap.AddAddressSpec(3, "192.0.2.50/32", "eth0", "configuration")),
			want:     "talosctl -n 192.0.2.3 edit machineconfig",
		},
		{
			name: "two owners, one with a DHCP lease",
			snapshot: snap.Healthy(3, snap.AddAddress(3, "192.0.2.50/24", "eth0"),
				snap.AddAddressSpec(3, "192.0.2.50/24", "eth0", cluster.LayerOperator)),
			want: "", // the fix is on the DHCP server
		},
		{name: "a foreign host", snapshot: snap.Healthy(3, foreignHost), want: "kubectl get services -A; ip neigh show 192.0.2.50"},
		{
			name:     "a foreign host, and no Service has the address",
			snapshot: snap.Healthy(3, foreignHost, snap.ServiceWithVIP("")),
			want:     "ip neigh show 192.0.2.50",
		},
		{
			name:     "a foreign host, and a Service has the address",
			snapshot: snap.Healthy(3, foreignHost, snap.ServiceWithVIP("web/ingress")),
			want:     "kubectl -n web get service ingress",
		},
		{name: "no owner", snapshot: snap.Healthy(3, snap.ReleaseVIP(), snap.VIPUnreachable), want: "vipctl owner --election"},
	} {
		d := rules.Diagnose(tt.snapshot)
		var all, commands []string
		for _, step := range vips.SymptomOfFinding(d, &d.VIPs[0], d.VIPs[0].Findings[0]).AsProblem().FixSteps() {
			all = append(all, step.Text())
			if step.IsCommand() {
				commands = append(commands, step.Text())
			}
		}
		if got := strings.Join(commands, "; "); got != tt.want {
			t.Errorf("%s: commands are %q; want %q", tt.name, got, tt.want)
		}
		hint := strings.Join(all, "; ")
		if strings.HasSuffix(tt.want, "reboot") && !strings.Contains(hint, "only if cp-3 still owns") {
			t.Errorf("%s: the reboot has no condition: %q", tt.name, hint)
		}
		if got := checks.Assess(tt.snapshot).VIPs[0].Findings[0]; got.Hint != hint || strings.Join(got.Do, "; ") != hint {
			t.Errorf("%s: hint %q; want %q", tt.name, got.Hint, hint)
		}
	}
}
