package lint

import (
	"bytes"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

// concretizeAdvice converts open-ended advice into a concrete value that a user could choose.
func concretizeAdvice(instead string) string {
	if _, example, is := strings.Cut(instead, "for example "); is {
		return strings.TrimSuffix(example, ".")
	}
	if rest, is := strings.CutPrefix(instead, "Set "); is {
		return strings.Fields(rest)[0] + ": 10.5.0.50"
	}
	for _, begin := range []string{"Choose an unused address in ", "Choose a gateway in "} {
		if text, is := strings.CutPrefix(instead, begin); is {
			subnet := netip.MustParsePrefix(strings.Trim(strings.Fields(text)[0], ",."))
			addr := subnet.Addr().Next()
			for range map[bool]int{true: 76, false: 0}[begin == "Choose an unused address in "] {
				addr = addr.Next()
			}
			return addr.String()
		}
	}
	return instead
}

// nodeLocation identifies a value in a document.
type nodeLocation struct {
	root, parent, node *yaml.Node
	at                 int // in parent.Content
}

// findAt returns the mapping or scalar at a line and column.
func findAt(root, parent, n *yaml.Node, i, line, column int, mapping bool) (s *nodeLocation) {
	for i, child := range n.Content {
		if s = findAt(root, n, child, i, line, column, mapping); s != nil {
			return s
		}
	}
	if n.Line == line && n.Column == column && (n.Kind == yaml.MappingNode) == mapping {
		return &nodeLocation{root: root, parent: parent, node: n, at: i}
	}
	return nil
}

// mergeFix merges a suggested fix into a value, as a user would.
func mergeFix(into, from *yaml.Node) {
	for i := 0; i+1 < len(from.Content) && from.Kind == yaml.MappingNode; i += 2 {
		value := from.Content[i+1]
		at := slices.IndexFunc(into.Content, func(n *yaml.Node) bool { return n.Value == from.Content[i].Value })
		switch {
		case at < 0 || at%2 == 1:
			into.Content = append(into.Content, from.Content[i], value)
		case value.Kind == yaml.SequenceNode && len(value.Content) == 1 && value.Content[0].Kind == yaml.MappingNode &&
			len(into.Content[at+1].Content) > 0:
			mergeFix(into.Content[at+1].Content[0], value.Content[0]) // there is one interface
		case value.Kind == yaml.MappingNode && into.Content[at+1].Kind == yaml.MappingNode:
			mergeFix(into.Content[at+1], value)
		default:
			into.Content[at+1] = value
		}
	}
}

// remove deletes a value and its key. It also deletes the enclosing mapping or list if that becomes empty.
func (s *nodeLocation) remove() {
	if s.parent.Kind == yaml.MappingNode {
		s.parent.Content = slices.Delete(s.parent.Content, s.at-s.at%2, s.at-s.at%2+2)
	} else {
		s.parent.Content = slices.Delete(s.parent.Content, s.at, s.at+1)
	}
	if up := findAt(s.root, nil, s.root, 0, s.parent.Line, s.parent.Column, true); len(s.parent.Content) == 0 && up != nil && up.parent != nil {
		up.remove()
	}
}

// applyFix applies the fix of a finding and returns the new file content.
func applyFix(text string, f Finding) (string, error) {
	instead := concretizeAdvice(f.Instead)
	if f.ID == Syntax {
		lines := strings.SplitAfter(text, "\n")
		line := []rune(lines[f.Line-1])
		rest := line[f.Column-1:]
		if strings.ContainsRune("\t\u00a0/", rest[0]) {
			rest = rest[1:]
		}
		write := ""
		switch {
		case strings.HasSuffix(instead, " space."):
			write = " "
		case strings.HasSuffix(instead, " spaces."):
			write = "  "
		case strings.HasSuffix(instead, " #."):
			write = "#"
		case strings.HasSuffix(instead, " fences."):
			rest = nil
		case strings.HasSuffix(instead, " brackets."):
			rest = []rune(strings.TrimRight(string(rest), " {}[]\n") + "\n")
		}
		lines[f.Line-1] = string(line[:f.Column-1]) + write + string(rest)
		var far int
		if _, err := fmt.Sscanf(instead, "Indent the line by %d", &far); err == nil {
			lines[f.Line-1] = strings.Repeat(" ", far) + strings.TrimLeft(string(line), " ")
		} else if strings.Contains(instead, ":") {
			lines[f.Line-1] = string(line[:f.Column-1]) + instead + "\n"
		}
		return strings.Join(lines, ""), nil
	}
	var documents []*yaml.Node
	for decoder := yaml.NewDecoder(strings.NewReader(text)); ; {
		var d yaml.Node
		if decoder.Decode(&d) != nil {
			break
		}
		documents = append(documents, d.Content[0])
	}
	var suggestion yaml.Node
	link, below, elsewhere := strings.Cut(strings.TrimPrefix(instead, "Move the VIP to "), ":\n")
	if elsewhere = elsewhere && strings.HasPrefix(instead, "Move the VIP to "); elsewhere {
		instead = below
	}
	if err := yaml.Unmarshal([]byte(instead), &suggestion); err != nil {
		return "", err
	}
	wanted := suggestion.Content[0]
	var scalar, mapping *nodeLocation
	for _, d := range documents {
		for _, literal := range listLiterals(d) { // a patch in a file
			if n := strings.Count(literal.Value, "\n") + 1; f.Line > literal.Line && f.Line <= literal.Line+n {
				inside := f
				first := strings.Split(text, "\n")[literal.Line]
				inside.Line, inside.Column = f.Line-literal.Line, f.Column-(len(first)-len(strings.TrimLeft(first, " ")))
				changed, err := applyFix(literal.Value, inside)
				literal.Value = changed
				return encodeDocuments(documents), err
			}
		}
		if scalar == nil {
			scalar = findAt(d, nil, d, 0, f.Line, f.Column, false)
		}
		if mapping == nil {
			mapping = findAt(d, nil, d, 0, f.Line, f.Column, true)
		}
	}
	var keys []string
	for i := 0; i < len(wanted.Content) && wanted.Kind == yaml.MappingNode; i += 2 {
		keys = append(keys, wanted.Content[i].Value)
	}
	leaf := wanted
	for leaf.Kind != yaml.ScalarNode && len(leaf.Content) > 0 {
		leaf = leaf.Content[len(leaf.Content)-1]
	}
	switch {
	case elsewhere:
		for _, d := range documents {
			for _, m := range listMappings(d) {
				name := scalarOf(m, "interface") + "." + scalarOf(m, "vlanId")
				if strings.HasSuffix(link, strings.TrimSuffix(name, ".")) && len(name) > 1 {
					mergeFix(m, wanted)
					for i, k := range mapping.node.Content {
						if k.Value == "vip" && m != mapping.node {
							mapping.node.Content = slices.Delete(mapping.node.Content, i, i+2)
							break
						}
					}
					return encodeDocuments(documents), nil
				}
			}
		}
		return "", fmt.Errorf("there is no %s", link)
	case strings.HasPrefix(f.What, "unknown key") && wanted.Kind == yaml.MappingNode && leaf.Tag != "!!null":
		mergeFix(scalar.parent, wanted)
		scalar.remove()
	case strings.Contains(f.What, "colon"):
		*scalar.node = *wanted
	case strings.HasPrefix(instead, "Remove "):
		scalar.remove()
	case wanted.Kind == yaml.ScalarNode:
		*scalar.node = yaml.Node{Kind: yaml.ScalarNode, Value: wanted.Value}
	case wanted.Kind == yaml.SequenceNode:
		*scalar.parent = *wanted
	case leaf.Tag == "!!null": // a key that belongs elsewhere
		*leaf = *scalar.parent.Content[scalar.at+1]
		scalar.remove()
		mergeFix(scalar.root, wanted)
	case slices.Contains(keys, "apiVersion") && len(keys) > 1:
		if scalar != nil && strings.Contains(instead, ": "+scalar.node.Value+"\n") && scalar.node.Value != "v1alpha1" && !strings.Contains(instead, "DHCP") {
			scalar.remove()
		}
		return encodeDocuments(append(documents, wanted)), nil
	case slices.Contains(keys, "machine") || slices.Contains(keys, "cluster"):
		mergeFix(documents[0], wanted)
	case mapping != nil && !slices.Contains(keys, "vip") ||
		mapping != nil && scalarOf(mapping.node, "interface")+scalarOf(mapping.node, "vlanId")+scalarOf(mapping.node, "dhcp") != "":
		mergeFix(mapping.node, wanted)
	case scalar != nil && scalar.parent.Kind == yaml.MappingNode:
		mergeFix(scalar.parent, wanted)
	default:
		return "", fmt.Errorf("nothing stands at %d:%d", f.Line, f.Column)
	}
	return encodeDocuments(documents), nil
}

func scalarOf(m *yaml.Node, key string) string {
	for i := 0; i+1 < len(m.Content); i += 2 {
		if m.Content[i].Value == key {
			return m.Content[i+1].Value
		}
	}
	return ""
}

func listMappings(n *yaml.Node) (list []*yaml.Node) {
	for _, child := range n.Content {
		list = append(list, listMappings(child)...)
	}
	if n.Kind == yaml.MappingNode {
		list = append(list, n)
	}
	return list
}

func listLiterals(n *yaml.Node) (list []*yaml.Node) {
	for _, child := range n.Content {
		list = append(list, listLiterals(child)...)
	}
	if n.Style&yaml.LiteralStyle != 0 {
		list = append(list, n)
	}
	return list
}

func encodeDocuments(documents []*yaml.Node) string {
	var text bytes.Buffer
	encoder := yaml.NewEncoder(&text)
	for _, d := range documents {
		if len(d.Content) > 0 {
			_ = encoder.Encode(d)
		}
	}
	return text.String()
}

// typos lists common typing and placement mistakes, each as a pattern in a machine's file and its
// replacement.
var typos = []struct{ name, old, new string }{
	{name: "the VIP is off the subnet", old: `(ip: "?|name: )10\.5\.0\.50`, new: "${1}10.6.0.50"},
	{name: "the VIP has a netmask", old: `(ip: "?|name: )10\.5\.0\.50`, new: "${1}10.5.0.50/24"},
	{name: "the VIP has the netmask of one address", old: `(ip: "?|name: )10\.5\.0\.50`, new: "${1}10.5.0.50/32"},
	{name: "the VIP of another cluster", old: `(ip: "?|name: )10\.5\.0\.50`, new: "${1}10.5.0.51"},
	{name: "vips", old: `\bvip:`, new: "vips:"},
	{name: "VIP", old: `\bvip:`, new: "VIP:"},
	{name: "interface", old: `(?m)^( +)interfaces:`, new: "${1}interface:"},
	{name: "adresses", old: `addresses:`, new: "adresses:"},
	{name: "address", old: `(?m)^( *)addresses:`, new: "${1}address:"},
	{name: "intreface", old: `interface: (eth|bond)`, new: "intreface: ${1}"},
	{name: "deviceSelectors", old: `deviceSelector:`, new: "deviceSelectors:"},
	{name: "DHCP", old: `dhcp: true`, new: "DHCP: true"},
	{name: "no DHCP", old: `dhcp: true(\n +vip:)`, new: "dhcp: false$1"},
	{name: "vlan", old: `vlans:`, new: "vlan:"},
	{name: "vlanID", old: `vlanId:`, new: "vlanID:"},
	{name: "vlanId", old: `vlanID:`, new: "vlanId:"},
	{name: "gatway", old: `gateway:`, new: "gatway:"},
	{name: "a gateway elsewhere", old: `gateway: 10\.5\.0\.1`, new: "gateway: 10.9.0.1"},
	{name: "the gateway is the VIP", old: `gateway: 10\.5\.0\.1\n`, new: "gateway: 10.5.0.50\n"},
	{name: "no prefix length", old: `(10\.5\.0\.1\d)/24`, new: "$1"},
	{name: "the prefix length of one address", old: `(10\.5\.0\.1\d)/24`, new: "$1/32"},
	{name: "the VIP without its mapping", old: `vip:\n +ip: `, new: "vip: "},
	{name: "a document's kind", old: `Layer2VIPConfig`, new: "Layer2VipConfig"},
	{name: "a document without its version", old: `apiVersion: v1alpha1\nkind: Layer2`, new: "kind: Layer2"},
	{name: "link for parent", old: `parent: bond0`, new: "link: bond0"},
	{name: "interface for link", old: `(?m)^link: (eth0|lan0|bond0.20)`, new: "interface: $1"},
	{name: "ip for name", old: `name: 10\.5`, new: "ip: 10.5"},
	{name: "interfaces for links", old: `(?m)^links:`, new: "interfaces:"},
	{name: "another VLAN", old: `vlanId: 20`, new: "vlanId: 30"},
	{name: "another VLAN, in a document", old: `vlanID: 20`, new: "vlanID: 30"},
	{name: "control-plane", old: `type: controlplane`, new: "type: control-plane"},
	{name: "master", old: `type: controlplane`, new: "type: master"},
	{name: "http", old: `ndpoint: https://10`, new: "ndpoint: http://10"},
	{name: "no scheme", old: `ndpoint: https://10`, new: "ndpoint: 10"},
	{name: "no port", old: `(ndpoint: https://10\.5\.0\.50):6443`, new: "$1"},
	{name: "another port", old: `(ndpoint: https://10\.5\.0\.50):6443`, new: "$1:443"},
	{name: "another endpoint", old: `(ndpoint: https://10\.5\.0\.5)0`, new: "${1}1"},
	{name: "the host name a level too high", old: `(?m)^  network:\n    hostname: (\S+)\n`, new: "  hostname: $1\n  network:\n"},
	{name: "certificates a level too high", old: `(?m)^  apiServer:`, new: "  api:"},
	{name: "no space after a colon", old: `(?m)^( +)hostname: `, new: "${1}hostname:"},
	{name: "a tab", old: `\n    (interfaces|kind|hostname):`, new: "\n\t$1:"},
	{name: "a no-break space", old: `(interface|kind|hostname): `, new: "$1:\u00a0"},
	{name: "an etcd that has only the VIP", old: `advertisedSubnets: \[10\.5\.0\.0/24\]`, new: "advertisedSubnets: [10.5.0.50/32]"},
	{name: "KubePrism is off", old: `enabled: true\n( +)port: 7445`, new: "enabled: false\n${1}port: 7445"},
	{name: "a flag that etcd has lost", old: `listen-metrics-urls: http://0.0.0.0:2381`, new: "experimental-corrupt-check-time: 5m"},
}
