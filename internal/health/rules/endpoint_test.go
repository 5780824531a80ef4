package rules_test

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/configpatch"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/internal/health/safety"
	"github.com/vipctl/vipctl/internal/testutil/profile"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

const (
	nodeURL = "https://192.0.2.2:6443"
	vipURL  = "https://192.0.2.50:6443"
)

func withIssuer(url string, nodes ...int) snap.Change {
	return func(s *cluster.Snapshot) {
		for _, i := range nodes {
			s.Nodes[i-1].Tokens = cluster.Got(cluster.TokenSettings{Issuers: []string{url}, Audiences: []string{url}})
		}
	}
}

func withLayout(layout cluster.ConfigLayout, nodes ...int) snap.Change {
	return func(s *cluster.Snapshot) {
		for _, i := range nodes {
			s.Nodes[i-1].ConfigLayout = cluster.Got(layout)
		}
	}
}

func withKubeconfigAt(host string) snap.Change {
	return func(s *cluster.Snapshot) {
		addresses := []netip.Addr{netip.MustParseAddr(host)}
		s.Kubeconfig = &cluster.Endpoint{Name: "https://" + host + ":6443", Addresses: addresses}
		s.Selection = cluster.Selection{KubeCluster: "home", KubeServer: s.Kubeconfig.Name}
	}
}

// withUnusedVIP returns a cluster whose clients all use cp-2.
func withUnusedVIP(changes ...snap.Change) *cluster.Snapshot {
	base := []snap.Change{snap.SetClusterEndpoint(nodeURL), withIssuer(nodeURL, 1, 2, 3), withKubeconfigAt("192.0.2.2")}
	return snap.Healthy(3, append(base, changes...)...)
}

// adviceCase has regular expressions for doctor's output.
type adviceCase struct {
	changes      []snap.Change
	want, reject string
}

func expectAdvice(t *testing.T, cases map[string]adviceCase, base ...snap.Change) {
	t.Helper()
	for name, tt := range cases {
		t.Run(name, func(t *testing.T) {
			output, problems := doctorOutput(withUnusedVIP(slices.Concat(base, tt.changes)...))
			verifyFixes(t, name, problems)
			if !regexp.MustCompile("(?s)"+tt.want).MatchString(output) || regexp.MustCompile("(?s)"+tt.reject).MatchString(output) {
				t.Errorf("want %q and no %q:\n%s", tt.want, tt.reject, output)
			}
		})
	}
}

func TestEndpointPatchFitsTheConfiguration(t *testing.T) {
	documents, legacy := configpatch.DocumentLayout(), cluster.ConfigLayout{CertSANs: []string{"192.0.2.2"}}
	expectAdvice(t, map[string]adviceCase{
		"documents": {[]snap.Change{withLayout(documents, 1, 2, 3)}, `roll cp-1 cp-3 .*"issuerURL":"` + nodeURL, `controlPlane|grep`},
		"upgraded":  {[]snap.Change{withLayout(legacy, 1, 2, 3)}, `"certSANs":\["192.0.2.50"\]`, `KubeClusterConfig`},
		"both": {
			[]snap.Change{withLayout(legacy, 1, 2), withLayout(documents, 3)},
			`roll cp-1 [^\n]*controlPlane.*roll cp-3 [^\n]*KubeClusterConfig.*roll cp-2 [^\n]*controlPlane`, `--all`,
		},
		"unknown":    {nil, `grep.*do If .*roll [^\n]*KubeClusterConfig.*do If .*roll [^\n]*controlPlane`, `--patch.*grep`},
		"wrong port": {[]snap.Change{snap.SetClusterEndpoint("https://192.0.2.50:443"), knownPort}, `SANs":\["192.0.2.50"\]`, `50","192.0.2.50"`},
	}, onRelease("v1.14.1"))
}

func knownPort(s *cluster.Snapshot) { s.Nodes[0].APIServerPort = cluster.Got[uint16](6443) }

func TestClientsMoveBeforeTheEndpoint(t *testing.T) {
	worker := snap.EditNode(1, func(n *cluster.Node) {
		addresses := []netip.Addr{netip.MustParseAddr("10.244.3.1"), snap.NodeAddr(9)}
		n.Discovery = cluster.Got(append(n.Discovery.Value, cluster.PeerAddress{Hostname: "w-1", Addresses: addresses}))
	})
	expectAdvice(t, map[string]adviceCase{
		"kubeconfig":       {nil, `set-cluster home --server ` + vipURL + `.*vipctl roll`, `CLUSTER`},
		"unknown context":  {[]snap.Change{func(s *cluster.Snapshot) { s.Selection.KubeCluster = "" }}, `set-cluster CLUSTER .*vipctl roll`, `home`},
		"moved kubeconfig": {[]snap.Change{withKubeconfigAt("192.0.2.50")}, `vipctl roll`, `set-cluster`},
		"tunnel":           {[]snap.Change{withKubeconfigAt("127.0.0.1"), snap.AddAddress(1, "127.0.0.1/8", "lo")}, `vipctl roll`, `set-cluster`},
		"proxy":            {[]snap.Change{withKubeconfigAt("203.0.113.7")}, `vipctl roll`, `set-cluster`},
		"worker":           {[]snap.Change{worker}, `talosctl -n 192.0.2.9 patch [^\n]*` + vipURL + `.*vipctl roll`, `WORKER|2.9 [^\n]*issuer`},
		"no workers":       {[]snap.Change{snap.ListedByDiscovery(2), snap.ListedByDiscovery(3)}, `vipctl roll`, `WORKER`},
		"unknown workers":  {nil, `talosctl -n WORKER patch .*vipctl roll`, `WORKER [^\n]*issuer`},
	})
}

// A node's certificate lacks the VIP until the node is patched, or has owned the VIP for about a second.
func TestUnusedNodesArePatchedBeforeTheClientsMove(t *testing.T) {
	isPatched := func(i int) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) { n.Endpoint = cluster.Got(vipURL) })
	}
	expectAdvice(t, map[string]adviceCase{
		"one node has clients":    {nil, `roll cp-1 cp-3 .*set-cluster.*roll cp-2 `, `--all`},
		"two nodes have clients":  {[]snap.Change{withKubeconfigAt("192.0.2.3")}, `roll cp-1 .*set-cluster.*roll cp-2 cp-3 `, `--all`},
		"the VIP has clients":     {[]snap.Change{withKubeconfigAt("192.0.2.50")}, `roll --all`, `roll cp-`},
		"the first roll has run":  {[]snap.Change{isPatched(1), isPatched(3)}, `set-cluster.*roll cp-2 `, `roll .*set-cluster`},
		"the first roll has quit": {[]snap.Change{isPatched(1)}, `roll cp-3 .*set-cluster.*roll cp-2 `, `roll cp-1`},
	})
}

func TestOnlyHealthyVIPGetsClients(t *testing.T) {
	const moves = `--patch|set-cluster|talosctl [^\n]* kubeconfig`
	faults := map[string]adviceCase{
		"two owners":   {[]snap.Change{snap.AddAddress(3, "192.0.2.50/32", "eth0")}, `vip-used`, moves},
		"another host": {[]snap.Change{snap.SetARPReplies(snap.MAC(1), snap.MAC(99))}, `vip-used`, moves},
		"Service":      {[]snap.Change{snap.AddAddress(3, "192.0.2.50/32", "kube-ipvs0")}, `vip-used`, moves},
	}
	t.Run("endpoint", func(t *testing.T) { expectAdvice(t, faults) })
	t.Run("kubeconfig", func(t *testing.T) { expectAdvice(t, faults, snap.SetClusterEndpoint(vipURL)) })
}

func TestDifferentIssuersFailWithARepair(t *testing.T) {
	restartedLast := func(s *cluster.Snapshot) {
		for i, n := range s.Each() {
			n.StaticPod.Value.StartedAt = snap.TestTime.Add(time.Duration(i-9) * time.Hour)
		}
	}
	audience := snap.EditNode(1, func(n *cluster.Node) { n.Tokens.Value.Audiences = []string{vipURL} })
	documents := []snap.Change{withIssuer(vipURL, 3), onRelease("v1.14.1"), withLayout(configpatch.DocumentLayout(), 3)}
	expectAdvice(t, map[string]adviceCase{
		"replacement":      {[]snap.Change{withIssuer(vipURL, 1)}, `fail vip-used.*roll cp-1 --no-reboot .*issuer":"` + nodeURL, `":"` + vipURL},
		"documents":        {documents, `roll cp-3 .*issuerURL":"` + nodeURL, `extraArgs`},
		"audience":         {[]snap.Change{audience}, `evidence [^\n]*audience.*roll cp-1 .*audiences":"` + nodeURL, `":"` + vipURL},
		"recent mistake":   {[]snap.Change{withIssuer(vipURL, 1, 2), restartedLast}, `roll cp-3 `, `roll cp-1`},
		"unknown style":    {[]snap.Change{withIssuer(vipURL, 2, 3), onRelease("v1.14.1")}, `(do If the count[^\n]*\s+do vipctl roll.*){4}`, `--all`},
		"two replacements": {[]snap.Change{withIssuer(vipURL, 2, 3), restartedLast}, `Only if.*roll cp-1 .*Only if.*roll cp-2 cp-3 `, `--all`},
	}, snap.SetClusterEndpoint(vipURL), withKubeconfigAt("192.0.2.50"))
}

func TestRollAcceptsThePrintedEndpointChange(t *testing.T) {
	for _, fault := range profile.Faults() {
		if fault.Name == "is read through another" || fault.Name == "etcd status forbidden" { // the roll can run with other access
			continue
		}
		s := withUnusedVIP(fault.On(fault.Nodes[0]))
		if output, _ := doctorOutput(s); !strings.Contains(output, "service-account-issuer") {
			continue
		}
		request := safety.Request{Action: safety.Reconfigure, Procedure: safety.Roll, Node: "cp-3", VIPs: []netip.Addr{s.VIPs[0].Addr}}
		if blockers := safety.NewPolicy(rules.Diagnose(s)).Blockers(request); len(blockers) > 0 {
			t.Errorf("%s: doctor prints a roll, although %s", fault.Name, blockers[0].Reason)
		}
	}
}

func TestRepairsOfARollPatchTheDocuments(t *testing.T) {
	before := rules.Diagnose(withUnusedVIP(onRelease("v1.14.1")))
	after := rules.Diagnose(withUnusedVIP(onRelease("v1.14.1"), withIssuer(vipURL, 3)))
	for want, steps := range map[string][]remedy.Step{
		`"issuerURL":"` + nodeURL:                    after.RestoreIssuerSteps(before, []string{"cp-3"}),
		`"KubeClusterConfig","endpoint":"` + nodeURL: after.RestoreEndpointSteps(nodeURL, []string{"cp-3"}),
	} {
		if !slices.ContainsFunc(steps, func(s remedy.Step) bool { return s.IsCommand() && strings.Contains(s.Text(), want) }) {
			t.Errorf("steps = %v; want a command with %s", steps, want)
		}
	}
}

// Scripts run the commands in order, and both repairs in a row would swap the issuers.
func TestAlternativeRepairsAreNotListedAsCommands(t *testing.T) {
	hasIssuer := func(i int, issuer string) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) {
			n.Tokens = cluster.Got(cluster.TokenSettings{Issuers: []string{issuer}, Audiences: []string{issuer}})
		})
	}
	const first, second = "https://192.0.2.1:6443", "https://192.0.2.50:6443"
	runsTalos114 := func(i int) snap.Change { return snap.SetTalosRelease(i, "v1.14.5") }
	unknownOriginal := snap.Healthy(4, hasIssuer(1, first), hasIssuer(2, first), hasIssuer(3, second), hasIssuer(4, second))
	unknownStyle := snap.Healthy(3, hasIssuer(1, first), hasIssuer(2, first), hasIssuer(3, second), snap.ForEachNode(runsTalos114))
	isRoll := func(command string) bool { return strings.HasPrefix(command, "vipctl roll") }
	for name, s := range map[string]*cluster.Snapshot{"unknown original": unknownOriginal, "unknown style": unknownStyle} {
		p := problemsOf(s)[0]
		if len(p.Alternatives) < 2 || slices.ContainsFunc(p.Commands, isRoll) {
			t.Errorf("%s: commands = %q, alternatives = %q; want the rolls only as alternatives", name, p.Commands, p.Alternatives)
		}
	}
}

func TestPatchOfAnOldReleaseNamesTheTalosctlThatDropsDocuments(t *testing.T) {
	for _, tt := range []struct {
		release string
		kinds   []string
		want    bool
	}{
		{"v1.11.6", []string{"NetworkRuleConfig"}, true},
		{"v1.11.6", nil, false},
		{"v1.12.6", []string{"NetworkRuleConfig"}, false},
	} {
		s := snap.Healthy(3)
		for _, n := range s.Each() {
			n.Version.Value.Tag, n.ConfigLayout = tt.release, cluster.Got(cluster.ConfigLayout{Kinds: tt.kinds})
		}
		steps := fmt.Sprint(rules.Diagnose(s).RestoreEndpointSteps("https://192.0.2.1:6443", []string{"cp-1"}))
		if strings.Contains(steps, "talosctl 1.12.0") != tt.want {
			t.Errorf("%s with %q: steps = %s; want the warning: %t", tt.release, tt.kinds, steps, tt.want)
		}
	}
}
