package rules_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// hidings lists the ways in which facts go missing in practice.
var hidings = map[string]func(s *cluster.Snapshot, n *cluster.Node){
	"the node cannot be reached from here": func(_ *cluster.Snapshot, n *cluster.Node) {
		gone := snap.Missing[bool](cluster.NoConnection)
		*n = cluster.Node{Name: n.Name, Addr: n.Addr, Reachable: gone, APIServer: cluster.Got(cluster.APIServer{Reason: cluster.NoConnection, Error: "no connection"})}
	},
	"port 50000 is filtered": func(_ *cluster.Snapshot, n *cluster.Node) {
		*n = cluster.Node{Name: n.Name, Addr: n.Addr, Reachable: snap.Missing[bool](cluster.NoConnection), APIServer: n.APIServer, Neighbour: n.Neighbour}
	},
	"port 50000 refuses": func(_ *cluster.Snapshot, n *cluster.Node) {
		*n = cluster.Node{Name: n.Name, Addr: n.Addr, Reachable: snap.Missing[bool](cluster.Refused), APIServer: n.APIServer, Neighbour: n.Neighbour}
	},
	"large packets are lost": func(_ *cluster.Snapshot, n *cluster.Node) {
		*n = cluster.Node{Name: n.Name, Addr: n.Addr, Reachable: snap.Missing[bool](cluster.Silent), APIServer: cluster.Got(cluster.APIServer{Reason: cluster.Silent, Error: "no answer"})}
	},
	"port 6443 is filtered": func(s *cluster.Snapshot, _ *cluster.Node) { // then the Talos API shows whose address it is
		shut := cluster.Got(cluster.APIServer{Reason: cluster.NoConnection, Error: "no connection"})
		for i := range s.Nodes {
			s.Nodes[i].APIServer = shut
			if s.Nodes[i].Reachable.Known() {
				s.Nodes[i].Apid = cluster.Got(cluster.Certificate{Fingerprint: "apid of " + s.Nodes[i].Name})
			}
		}
		for i := range s.VIPs {
			s.VIPs[i].APIServer = shut
			for _, n := range s.Nodes {
				if _, holds := n.Holds(s.VIPs[i].Addr); holds {
					s.VIPs[i].Apid = n.Apid
				}
			}
		}
	},
	"etcd is slow to answer": func(_ *cluster.Snapshot, n *cluster.Node) {
		n.Members, n.Alarms = snap.Missing[[]cluster.Member](cluster.Silent), snap.Missing[[]cluster.Alarm](cluster.Silent)
	},
	"the segment cannot be asked": func(s *cluster.Snapshot, _ *cluster.Node) {
		for i := range s.VIPs {
			s.VIPs[i].ARP = snap.Missing[[]cluster.ARPReply](cluster.Unauthorized)
		}
	},
	"a weaker role": func(s *cluster.Snapshot, _ *cluster.Node) {
		for i := range s.VIPs {
			s.VIPs[i].Elections = nil
		}
	},
	"the stage comes too late": func(_ *cluster.Snapshot, n *cluster.Node) {
		n.Stage = snap.Missing[cluster.Stage](cluster.Silent)
	},
	"the settings and the boot time come too late": func(_ *cluster.Snapshot, n *cluster.Node) {
		n.EtcdConfig, n.BootTime = snap.Missing[cluster.EtcdConfig](cluster.Silent), snap.Missing[time.Time](cluster.Silent)
	},
	"a source was not asked": func(_ *cluster.Snapshot, n *cluster.Node) {
		n.Peers, n.Services, n.StaticPod = cluster.Fact[[]cluster.Connection]{}, cluster.Fact[[]cluster.Service]{}, cluster.Fact[cluster.APIServerPod]{}
	},
}

// irreplaceable lists the snapshots whose diagnosis depends on a single fact, with the reason why no other
// fact can replace it.
var irreplaceable = map[string]string{
	"firewall-next-owner.json":                         onlyFromHere,
	"delay-owner.json":                                 onlyThePort,
	"talos-main-majority-just-back.json":               onlyThePort,
	"partition-that-lasts.json":                        onlyTheOthers,
	"large-packets-lost-between-etcds-leader-off.json": onlyConnections,
	"talos-main-partition.json":                        onlyTheNode,
	"talos-1.14-partition.json":                        onlyTheNode,
	"talos-1.14-partition-on-one-side.json":            onlyTheNode,
}

const (
	onlyFromHere    = "a firewall keeps clients from one kube-apiserver, which works: only connections from here show that"
	onlyThePort     = "a kube-apiserver has just become ready: its kubelet says so up to 15s after its port does"
	onlyConnections = "one member responds, and only its connections show that another one runs"
	onlyTheOthers   = "one node is cut off from both others: if those do not respond either, it says the same as if they were off"
	onlyTheNode     = "one node is cut off from another: this snapshot lacks retransmissions, so connections with a node that is off look the same"
)

// TestHiding removes facts from saved snapshots and makes requests fail at random layers. A result may become
// "unknown", but must not change otherwise. No step may be added that stops, wipes or restores anything.
func TestHiding(t *testing.T) {
	files, err := filepath.Glob(saved + "snapshots/*.json")
	files = slices.DeleteFunc(files, func(file string) bool { return irreplaceable[filepath.Base(file)] != "" })
	if err != nil || len(files) == 0 {
		t.Fatal(files, err)
	}
	ways := slices.Sorted(maps.Keys(hidings))
	seen, whole := map[string]*cluster.Snapshot{}, map[string]evaluation{}
	for _, file := range files {
		name := strings.TrimSuffix(filepath.Base(file), ".json")
		seen[name] = snapshot(t, name)
		whole[name] = evaluate(checks.Assess(seen[name]))
	}
	chance := rand.New(rand.NewPCG(1, 2)) //nolint:gosec // the same each time
	told := map[string]bool{}
	for i := range hidingTimes {
		file := files[i%len(files)]
		name := strings.TrimSuffix(filepath.Base(file), ".json")
		hidden, lost := *seen[name], ""
		hidden.Nodes, hidden.VIPs = slices.Clone(hidden.Nodes), slices.Clone(hidden.VIPs) // facts are replaced, and never changed
		for range 1 + chance.IntN(2) {
			way, n := ways[chance.IntN(len(ways))], &hidden.Nodes[chance.IntN(len(hidden.Nodes))]
			hidings[way](&hidden, n)
			lost += fmt.Sprintf(" %s (%s);", way, n.Name)
		}
		for _, wrong := range unfoundedClaims(whole[name], evaluate(checks.Assess(&hidden))) {
			if kind, _, _ := strings.Cut(wrong, ": "); !told[name+kind] {
				told[name+kind] = true
				t.Errorf("%s, where%s: %s", name, lost, wrong)
			}
		}
	}
}

// evaluation holds the results of the commands for one cluster.
type evaluation struct {
	vips     []checks.VIP
	etcd     string
	reboot   map[string]checks.Permission // by node
	checks   map[string]checks.Status     // by ID
	problems []checks.Problem
}

func evaluate(a *checks.Assessment) evaluation {
	said := evaluation{vips: a.VIPs, etcd: a.Etcd().Verdict, reboot: map[string]checks.Permission{}, checks: map[string]checks.Status{}}
	list, _ := a.InOrder(checks.Reboot)
	for _, p := range list {
		said.reboot[p.Node] = p
	}
	results := a.Run(checks.All())
	for _, r := range results {
		said.checks[r.ID] = r.Status
	}
	said.problems = a.Problems(results)
	return said
}

// contradictions lists the findings that another machine has the VIP or responds for it. With fewer facts, it
// may be unclear which finding applies.
var contradictions = []vip.Trouble{vip.TwoOwners, vip.ForeignHost, vip.LeftoverAddress, vip.StaticAddress, vip.StaleARP, vip.ProxyARP, vip.AnsweredElsewhere}

// unfoundedClaims returns the results that appear with fewer facts but not with all facts.
func unfoundedClaims(was, is evaluation) (wrong []string) {
	found := func(format string, args ...any) { wrong = append(wrong, fmt.Sprintf(format, args...)) }
	for i, v := range is.vips {
		old := was.vips[i]
		contradicted := slices.ContainsFunc(old.Findings, func(f checks.VIPFinding) bool { return slices.Contains(contradictions, f.Kind) })
		weaker := v.Verdict == vip.Unknown || (v.Verdict == vip.Owned && slices.Contains(old.Owners, v.Owner)) || (v.Verdict == vip.Disputed && contradicted)
		if v.Verdict != old.Verdict && old.Verdict != vip.Unknown && !weaker {
			found("verdict: %s is %s (%s); it was %s (%s)", v.Addr, v.Verdict, v.Reason, old.Verdict, old.Reason)
		}
		for _, f := range v.Findings {
			known := slices.ContainsFunc(old.Findings, func(known checks.VIPFinding) bool { return known.Kind == f.Kind })
			if !known && (!contradicted || !slices.Contains(contradictions, f.Kind)) {
				found("finding %s: %s", f.Kind, f.Message)
			}
		}
	}
	if is.etcd == checks.EtcdNoQuorum && was.etcd != checks.EtcdNoQuorum {
		found("etcd: it has no majority; it was %s", was.etcd)
	}
	for name, now := range is.reboot {
		before, asked := was.reboot[name]
		isSilent := now.Answer == checks.Yes && strings.HasPrefix(now.Reason, name+" is unreachable") // the obstacle to a restart is unknown
		if asked && !isSilent && before.Answer != checks.CannotSay && now.Answer != checks.CannotSay && before.Answer != now.Answer {
			found("can-i says %s: %s: %s; with all facts %s: %s", now.Answer, name, now.Reason, before.Answer, before.Reason)
		}
	}
	for _, p := range is.problems {
		seen := p.ID == rules.NodesAnswer || (p.ID == rules.VIPSourcesAgree && was.checks[rules.VIPOneOwner] == checks.Fail) // the latter by fewer sources
		if p.Severity == string(checks.Fail) && !seen && was.checks[p.ID] != checks.Fail && !was.ill(p.Nodes) {
			found("problem %s: %s; with all facts: %s", p.ID, p.What, was.checks[p.ID])
		}
	}
	for _, harm := range is.harmful() {
		if !slices.Contains(was.harmful(), harm) {
			found("harm %s", harm)
		}
	}
	return wrong
}

// harm matches the steps that stop, wipe or restore something.
var harm = regexp.MustCompile(`talosctl .*(reboot|shutdown|reset|upgrade|remove-member|bootstrap|apply-config|service \w+ (stop|restart)|db \.)|power-cycle|power button|power \S+ off`)

// atNode matches the target node of a command.
var atNode = regexp.MustCompile(` -n \S+`)

// harmful returns the steps that stop, wipe or restore something.
func (j evaluation) harmful() (steps []string) {
	note := func(do []string) {
		for _, step := range do {
			if harm.MatchString(step) {
				steps = append(steps, atNode.ReplaceAllString(step, ""))
			}
		}
	}
	for _, p := range j.problems {
		note(p.Do)
	}
	for _, v := range j.vips {
		for _, f := range v.Findings {
			note(f.Do)
		}
	}
	return steps
}

// ill reports whether something was wrong with one of the nodes: it may be named by another check.
func (j evaluation) ill(nodes []string) bool {
	return slices.ContainsFunc(j.problems, func(p checks.Problem) bool {
		return p.Severity == string(checks.Fail) && slices.ContainsFunc(nodes, func(name string) bool { return slices.Contains(p.Nodes, name) })
	})
}
