package rules

import (
	"net/netip"
	"regexp"
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Nodes that differ from the others in what all should have in common.
var (
	unusualAddress = &symptomType{Check: EtcdPlaces, Grade: Warn, IsLatent: true, breaks: peerAddress,
		what:  "{nodes} {uses|use} {2} for {1}, but the other nodes use addresses in {3}",
		means: "whether they reach each other there depends on what connects the two networks", do: shareSubnet}
	unusualAddressLost = &symptomType{Check: EtcdPlaces, Grade: Fail, breaks: peerAddress,
		what:  unusualAddress.what,
		means: "the other nodes try in vain to reach it there; connections from before may still work, until a node restarts", do: shareSubnet}
	unusualAddressHurts = like(unusualAddress, func(k *symptomType) {
		k.Grade, k.IsLatent, k.breaks, k.means = Fail, false, peerAddress|network, "Kubernetes calls {it|them} not ready, most likely because the others do not reach {it|them} there"
	})
	unusualKubelet = &symptomType{Check: KubeletRuns, Grade: Warn,
		what: unusualAddress.what, means: "the other nodes may not reach its pods and logs", do: shareSubnet}
	upgradeFellBack = &symptomType{Check: VersionsAlike, Grade: Warn,
		what:       "{nodes} still {runs|run} Talos {1}, though {it has|they have} booted since {2} got {3}",
		means:      "{its|their} upgrade fell back to the former system, or {it was|they were} left out; tried in the same way it can fail again",
		supersedes: []*symptomType{versionsDiffer, faultyRelease},
		blocks:     blockRule{actions: onlyUpgrade, certainty: Fail, why: "{nodes} still {runs|run} Talos {1}: upgrade {it|them} again first"},
		do: []remedy.Step{
			remedy.Run("talosctl -n {responding} get extensions"),
			remedy.Say("before you go on to a newer release, upgrade {nodes} again, with an image that has the same extensions as that of the other nodes:"),
			remedy.Run("vipctl can-i upgrade"),
		}}
	shareSubnet = []remedy.Step{remedy.Say("before any node restarts:"), remedy.Run("talosctl -n {eachResponding} edit machineconfig"),
		remedy.Say("set cluster.etcd.advertisedSubnets and {nodeIPSetting} to {3}")}
	unusualName = &symptomType{Check: Hostnames, Grade: Warn, IsLatent: true,
		what:  "{labels} {has a name|have names} that Talos makes up if the configuration has none, unlike {1}",
		means: "if it had another name before, Kubernetes lists it twice; the others can lose theirs in an upgrade, too",
		do: []remedy.Step{
			remedy.Run("talosctl -n {eachResponding} edit machineconfig"),
			remedy.Say("before another node is upgraded, give {nodes} {its|their} former host name there, and the others the one that they have: machine.network.hostname, or HostnameConfig"),
			remedy.Run("kubectl get nodes"),
			remedy.Say("if the former name of {nodes} is still listed there, remove that entry: kubectl delete node FORMER-NAME"),
		}}
)

// defaultName matches the names that Talos gives a node without one: derived from its identity or its address (v1.13.9
// internal/app/machined/pkg/controllers/network/hostname_config.go).
var defaultName = regexp.MustCompile(`^talos(-[0-9a-z]{3}-[0-9a-z]{3}|(-\d{1,3}){4})(\.|$)`)

// having are the values that the nodes have of something, each with its nodes, such as "v1.13.9 on cp-1 and cp-2".
func (d *Diagnosis) having(of func(*cluster.Node) string) (words []string) {
	having := map[string][]string{}
	for _, n := range d.Snapshot.Each() {
		if value := of(n); value != "" {
			having[value] = append(having[value], n.Name)
		}
	}
	for value, names := range having {
		words = append(words, value+" on "+text.List(names))
	}
	slices.Sort(words)
	return words
}

// findUnusualNames finds nodes without a host name of their own, if most nodes have one.
func findUnusualNames(d *Diagnosis, found *Symptoms) {
	hasDefault := func(n *cluster.Node) bool { return defaultName.MatchString(n.Hostname.Value) }
	named := d.Nodes.NamesOf(func(n *cluster.Node) bool { return n.Hostname.Value != "" && !hasDefault(n) })
	unnamed := d.Nodes.NamesOf(hasDefault)
	if len(unnamed) > 0 && len(named) > len(unnamed) {
		found.add(unusualName, unnamed, text.List(named))
	}
}

// findUnusualAddresses finds nodes whose etcd or kubelet uses an address in another subnet than those of most nodes.
func findUnusualAddresses(d *Diagnosis, found *Symptoms) {
	etcds, kubelets := map[*cluster.Node]netip.Addr{}, map[*cluster.Node]netip.Addr{}
	for _, n := range d.Snapshot.Each() {
		if m := d.Etcd.MemberOn(n); m != nil && len(m.PeerURLs) > 0 {
			etcds[n] = analysis.HostOf(m.PeerURLs[0])
		}
		if len(n.NodeIPs.Value) > 0 {
			kubelets[n] = n.NodeIPs.Value[0]
		}
	}
	for _, n := range d.Snapshot.Each() {
		at, subnet, other := []string{n.Name}, d.Nodes.UsualFor(n, etcds), d.Nodes.UsualFor(n, kubelets)
		isTried := func(c cluster.Connection) bool {
			return c.Remote == netip.AddrPortFrom(etcds[n], analysis.PeerPort) && c.State == "SYN_SENT"
		}
		switch who, k := "etcd", unusualAddress; {
		case subnet.IsValid():
			if d.Nodes.Count(func(n *cluster.Node) bool { return slices.ContainsFunc(n.Peers.Value, isTried) }) > 0 {
				k = unusualAddressLost
			}
			if n.KubernetesReady.Known() && !n.KubernetesReady.Value && kubelets[n] == etcds[n] {
				k = unusualAddressHurts
			}
			if kubelets[n] == etcds[n] {
				who = "etcd and the kubelet"
			}
			found.add(k, at, who, etcds[n].String(), subnet.String())
		case other.IsValid():
			found.add(unusualKubelet, at, "the kubelet", kubelets[n].String(), other.String())
		}
	}
}

// findFallenBack finds the nodes that have booted since others got a newer release.
func findFallenBack(d *Diagnosis, found *Symptoms) {
	for _, n := range d.Snapshot.Each() {
		release, told := analysis.ParseRelease(n.Version.Value.Tag)
		isNewer := func(other *cluster.Node) bool {
			newer, _ := analysis.ParseRelease(other.Version.Value.Tag)
			return told && release.LT(newer)
		}
		i := slices.IndexFunc(d.Snapshot.Each(), func(other *cluster.Node) bool {
			return isNewer(other) && other.Kernel.Known() && n.Kernel.Value.BootedAt.After(other.Kernel.Value.BootedAt)
		})
		if i >= 0 {
			found.add(upgradeFellBack, []string{n.Name}, n.Version.Value.Tag, d.Snapshot.Each()[i].Name, d.Snapshot.Each()[i].Version.Value.Tag).blockOn(d.Nodes.NamesOf(isNewer))
		}
	}
}
