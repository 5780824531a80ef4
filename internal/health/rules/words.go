package rules

import (
	"cmp"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// placeholders are the names that the words of a kind can have in braces, and what say puts there. There are others:
// {is|are} is the first for one node and the second for several, {1} is the first argument of the symptom, and settings.go
// has the names of settings.
var placeholders = map[string]func(d *Diagnosis, f *Symptom) string{
	// The nodes of the symptom: cp-1 and cp-2.
	"nodes": func(_ *Diagnosis, f *Symptom) string { return text.List(f.nodes) },
	// The same with their addresses: cp-1 (10.5.0.2).
	"labels": func(d *Diagnosis, f *Symptom) string { return text.List(d.labels(f.nodes)) },
	// Their addresses in a sentence, and as talosctl takes them after -n.
	"addresses": func(d *Diagnosis, f *Symptom) string { return text.List(d.addressesOf(f.nodes)) },
	"at":        func(d *Diagnosis, f *Symptom) string { return nodesArgument(d.addressesOf(f.nodes)...) },
	"firstNode": func(d *Diagnosis, f *Symptom) string { return nodesArgument(firstOf(d, f.nodes)) },
	// The address of another node that responds, and those of all nodes that do.
	"anotherNode": func(d *Diagnosis, f *Symptom) string { return nodesArgument(anyNode(d, f.nodes)) },
	"responding":  func(d *Diagnosis, _ *Symptom) string { return nodesArgument(d.addressesOf(responding(d))...) },
	// The VIP that the symptom concerns, or all of them.
	"vip": func(d *Diagnosis, f *Symptom) string {
		if f.vip.IsValid() {
			return f.vip.String()
		}
		return addrs(d)
	},
	// The kube-apiserver on that VIP, with its port.
	"server": func(d *Diagnosis, f *Symptom) string {
		if !f.vip.IsValid() && len(d.VIPs) > 0 {
			return d.APIServerAt(d.VIPs[0].Addr)
		}
		return d.APIServerAt(f.vip)
	},
	// The port of the kube-apiservers on the nodes.
	"port": func(d *Diagnosis, f *Symptom) string {
		if len(f.nodes) == 0 || d.Snapshot.Node(f.nodes[0]) == nil {
			return fmt.Sprint(cluster.DefaultAPIServerPort)
		}
		return fmt.Sprint(cluster.APIServerPort(d.Snapshot.Nodes, d.Snapshot.Node(f.nodes[0]).Addr))
	},
	// The service that the symptom is about, and the setting with its arguments.
	"service": func(_ *Diagnosis, f *Symptom) string {
		if f.Check == KubeletRuns {
			return "kubelet"
		}
		return "etcd"
	},
	"arguments": func(_ *Diagnosis, f *Symptom) string {
		if f.Check == KubeletRuns {
			return "machine.kubelet"
		}
		return "cluster.etcd.extraArgs"
	},
}

// nodesArgument returns the shell-quoted value of talosctl's -n flag, or "" if there is no address.
func nodesArgument(addresses ...string) string {
	list := strings.Join(addresses, ",")
	if list == "" {
		return ""
	}
	return text.ShellQuote(list)
}

// A step with one of these becomes a step for each node of the symptom, or for each node that responds.
const inNode, inResponding = "{eachNode}", "{eachResponding}"

var placeholder = regexp.MustCompile(`\{([^{}]+)\}`)

// say fills in the placeholders of a sentence or a command. The inserted values are not parsed. Text from a cluster must
// reach words only through remedy.Escape.
func (d *Diagnosis) say(f *Symptom, words string) string {
	return placeholder.ReplaceAllStringFunc(words, func(braced string) string {
		name := strings.Trim(braced, "{}")
		one, several, isChoice := strings.Cut(name, "|")
		number, err := strconv.Atoi(name)
		switch fill := placeholders[name]; {
		case braced == remedy.OpenBrace:
			return "{"
		case isChoice && len(f.nodes) < 2:
			return one
		case isChoice:
			return several
		case err == nil && number <= len(f.args):
			return f.args[number-1]
		case fill != nil:
			return fill(d, f)
		}
		return d.setting(name)
	})
}

// APIServerAt is the address of the kube-apiserver on a VIP, with its port.
func (d *Diagnosis) APIServerAt(vip netip.Addr) string {
	return netip.AddrPortFrom(vip, cluster.APIServerPort(d.Snapshot.Nodes, vip)).String()
}

// lines are the steps with their placeholders filled in. A command for each node becomes one line per node. A step for
// nodes is left out if there are none, because talosctl would take the next word for a node.
func (d *Diagnosis) lines(f *Symptom, steps []remedy.Step) (filled []remedy.Step) {
	for _, step := range steps {
		if step.IsFilled() {
			filled = addStep(filled, step)
			continue
		}
		words := []string{step.Text()}
		for place, addrs := range map[string][]string{inNode: d.addressesOf(f.nodes), inResponding: d.addressesOf(responding(d))} {
			if !strings.Contains(step.Text(), place) {
				continue
			}
			words = nil
			for _, addr := range addrs {
				words = append(words, strings.ReplaceAll(step.Text(), place, remedy.Escape(text.ShellQuote(addr))))
			}
		}
		lacksNode := func(place string) bool {
			return strings.Contains(step.Text(), "{"+place+"}") && placeholders[place](d, f) == ""
		}
		if slices.ContainsFunc([]string{"at", "firstNode", "anotherNode", "responding"}, lacksNode) {
			continue
		}
		symptom := f
		if step.IsCommand() {
			symptom = f.withQuotedArgs()
		}
		for _, template := range words {
			filled = addStep(filled, step.Filled(d.say(symptom, template)))
		}
	}
	return filled
}

// withQuotedArgs returns a copy of the symptom whose arguments are shell-quoted.
func (f *Symptom) withQuotedArgs() *Symptom {
	quoted := *f
	quoted.args = make([]string, len(f.args))
	for i, arg := range f.args {
		quoted.args[i] = text.ShellQuote(arg)
	}
	return &quoted
}

// addStep adds a step unless it is there already. A command stays below the sentence that introduces it.
func addStep(steps []remedy.Step, step remedy.Step) []remedy.Step {
	isIntroduced := step.IsCommand() && len(steps) > 0 && strings.HasSuffix(steps[len(steps)-1].Text(), ":")
	if slices.Contains(steps, step) && !isIntroduced {
		return steps
	}
	return append(steps, step)
}

func withReason(what, why string) string {
	if why == "" {
		return what
	}
	return what + ": " + why
}

func (d *Diagnosis) labels(names []string) (labels []string) {
	for _, name := range names {
		if n := d.Snapshot.Node(name); n != nil && !strings.Contains(name, n.At()) {
			name += " (" + n.At() + ")"
		}
		labels = append(labels, name)
	}
	return labels
}

// responding are the nodes that respond, or all nodes if none does.
func responding(d *Diagnosis) []string {
	if names := d.Nodes.NamesOf(analysis.Responds); names != nil {
		return names
	}
	return d.Nodes.Names()
}

// addressesOf are the nodes as talosctl takes them after -n.
func (d *Diagnosis) addressesOf(names []string) (list []string) {
	for _, n := range d.Snapshot.Each() {
		if slices.Contains(names, n.Name) {
			list = append(list, n.At())
		}
	}
	return list
}

// firstOf is the address of the first of those nodes, "" if there is none.
func firstOf(d *Diagnosis, names []string) string { return cmp.Or(d.addressesOf(names)...) }

// anyNode is the address of a node that responds, for a command that any node can run; if none does, that of the first one.
func anyNode(d *Diagnosis, but []string) string {
	others := d.Nodes.NamesOf(func(n *cluster.Node) bool { return analysis.Responds(n) && !slices.Contains(but, n.Name) })
	return cmp.Or(firstOf(d, others), firstOf(d, d.Nodes.Names()))
}

func addrs(d *Diagnosis) string {
	var list []string
	for _, v := range d.VIPs {
		list = append(list, v.Addr.String())
	}
	return text.List(list)
}
