package diagnosis

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// placeholder matches a name in braces. A template can use the names that its rule sets with Symptom.With, the settings
// in settings.go, and these:
//
//	{nodes}, {node}          the symptom's nodes, and the first of them
//	{hosts}                  the nodes with their addresses
//	{addresses}, {address}   the addresses of the nodes, and the first of them
//	{cluster}                the addresses of all reachable nodes
//	{other}                  the address of a reachable node without the symptom, for a command that any node can run
//	{each}, {every}          in a command, repeats the command for each of {addresses} or {cluster}
//	{vip}, {server}, {port}  the symptom's VIP or all VIPs, the VIP with the kube-apiserver port, and that port
//	{andNoVIP}               after advice on etcd's subnets, the clause that excludes each VIP
//	{uplink}                 what connects the nodes to their network
//	{vipctl doctor}          in a sentence, any vipctl command in quotes, with the selection of the cluster
//	{is|are}                 the first text for a single node, and the second for several
//
// Templates are literals in the source code. Values are inserted in a single pass, so text from a node is never expanded.
var placeholder = regexp.MustCompile(`\{[^{}]+\}`)

// Expand fills in the placeholders of a text. Lists are formatted as "a, b and c".
func (s *Symptom) Expand(template string) string {
	return placeholder.ReplaceAllStringFunc(template, func(name string) string { return text.List(s.values(name)) })
}

// ExpandSteps fills in the placeholders of step templates. An edit that can restart etcd is limited to one node at a time.
func (s *Symptom) ExpandSteps(templates ...string) (steps []remedy.Step) {
	for _, template := range templates {
		if command, isConditional := strings.CutPrefix(template, "? "); isConditional {
			steps = append(steps, remedy.AsAlternatives(s.ExpandSteps("$ "+command))...)
			continue
		}
		command, isCommand := strings.CutPrefix(template, "$ ")
		if !isCommand {
			steps = append(steps, remedy.Instruction(s.Expand(template)))
			continue
		}
		addresses := []string{""}
		if strings.Contains(command, "{each}") {
			addresses = s.values("{addresses}")
		} else if strings.Contains(command, "{every}") {
			addresses = s.values("{cluster}")
		}
		isEdit := template == EditConfig || template == EditAllConfigs
		if isEdit && s.mayRestartEtcd(templates, addresses) {
			steps = s.appendEtcdEdit(steps, addresses)
			continue
		}
		for _, address := range addresses {
			steps = append(steps, s.expandCommand(command, address))
		}
		if isEdit && len(addresses) > 1 {
			steps = append(steps, remedy.Instruction(s.Expand("Edit one node at a time, and run {vipctl doctor} before the next.")))
		}
	}
	return steps
}

// expandCommand fills in the placeholders of each argument. Lists are joined with commas, as talosctl expects.
func (s *Symptom) expandCommand(command, address string) remedy.Step {
	var words []string
	format := strings.Fields(command)
	for i, word := range format {
		if !placeholder.MatchString(word) {
			continue
		}
		format[i] = "%s"
		words = append(words, placeholder.ReplaceAllStringFunc(word, func(name string) string {
			if name == "{each}" || name == "{every}" {
				return address
			}
			return strings.Join(s.values(name), ",")
		}))
	}
	return remedy.Command(strings.Join(format, " "), words...)
}

// values returns the values of a placeholder. An unknown placeholder stands for itself.
func (s *Symptom) values(inBraces string) []string {
	name := strings.Trim(inBraces, "{}")
	if singular, plural, isChoice := strings.Cut(name, "|"); isChoice {
		if len(s.Nodes) > 1 {
			return []string{plural}
		}
		return []string{singular}
	}
	if strings.HasPrefix(name, "vipctl ") {
		return []string{`"` + remedy.For(s.d.Snapshot).Command(name) + `"`}
	}
	if values, isSet := s.args[name]; isSet {
		return values
	}
	if setting, isSetting := settings[name]; isSetting {
		return []string{setting.location(s.d)}
	}
	if values := builtInPlaceholders[name]; values != nil {
		return values(s)
	}
	return []string{inBraces}
}

var builtInPlaceholders = map[string]func(*Symptom) []string{
	"nodes":     func(s *Symptom) []string { return s.Nodes },
	"node":      func(s *Symptom) []string { return first(s.Nodes) },
	"hosts":     (*Symptom).hosts,
	"addresses": (*Symptom).addresses,
	"address":   func(s *Symptom) []string { return first(s.addresses()) },
	"cluster":   func(s *Symptom) []string { return s.d.reachableAddresses(nil) },
	"other":     func(s *Symptom) []string { return first(s.d.reachableAddresses(s.Nodes)) },
	"uplink":    func(s *Symptom) []string { return []string{s.d.Nodes.DescribeUplink()} },
	"andNoVIP":  func(s *Symptom) []string { return []string{s.d.VIPExclusion()} },
	"vip":       (*Symptom).vips,
	"server":    func(s *Symptom) []string { return []string{s.d.APIServerAddress(s.serverAddress())} },
	"port": func(s *Symptom) []string {
		return []string{fmt.Sprint(cluster.APIServerPort(s.d.Snapshot.Nodes, s.serverAddress()))}
	},
}

func first(list []string) []string { return list[:min(1, len(list))] }

// hosts appends each node's address to its name, unless the name already contains the address.
func (s *Symptom) hosts() (labels []string) {
	for _, name := range s.Nodes {
		if n := s.d.Nodes.Node(name); n != nil && !strings.Contains(name, n.At()) {
			name += " (" + n.At() + ")"
		}
		labels = append(labels, name)
	}
	return labels
}

// addresses returns the addresses of the symptom's nodes, or of all reachable nodes for a cluster-wide symptom.
func (s *Symptom) addresses() (addresses []string) {
	for _, name := range s.Nodes {
		if n := s.d.Nodes.Node(name); n != nil {
			addresses = append(addresses, n.At())
		}
	}
	if len(addresses) == 0 {
		return s.d.reachableAddresses(nil)
	}
	return addresses
}

// reachableAddresses returns the addresses of the reachable nodes that are not excluded, or of all nodes if there are none.
func (d *Diagnosis) reachableAddresses(excluded []string) []string {
	var all, reachable []string
	for _, n := range d.Nodes.Each() {
		all = append(all, n.At())
		if analysis.TalosAPIResponds(n) && !slices.Contains(excluded, n.Name) {
			reachable = append(reachable, n.At())
		}
	}
	if len(reachable) == 0 {
		return all
	}
	return reachable
}

func (s *Symptom) vips() (addresses []string) {
	if s.VIP.IsValid() {
		return []string{s.VIP.String()}
	}
	for _, v := range s.d.VIPs {
		addresses = append(addresses, v.Addr.String())
	}
	return addresses
}

// serverAddress returns the symptom's VIP, or else the first VIP.
func (s *Symptom) serverAddress() netip.Addr {
	if !s.VIP.IsValid() && len(s.d.VIPs) > 0 {
		return s.d.VIPs[0].Addr
	}
	return s.VIP
}
