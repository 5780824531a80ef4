package schema

import (
	"math"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// knownKeyPaths lists the correct paths of keys that users often misplace or misspell.
var knownKeyPaths = strings.Fields(`
	machine.type machine.certSANs machine.sysctls machine.kubelet.nodeIP.validSubnets machine.nodeLabels machine.install machine.install.disk
	machine.install.image machine.features.kubePrism machine.network machine.network.hostname machine.network.nameservers machine.network.interfaces
	machine.network.interfaces[].interface machine.network.interfaces[].deviceSelector machine.network.interfaces[].dhcp
	machine.network.interfaces[].addresses machine.network.interfaces[].routes machine.network.interfaces[].routes[].network
	machine.network.interfaces[].routes[].gateway machine.network.interfaces[].vlans machine.network.interfaces[].vlans[].vlanId
	machine.network.interfaces[].vlans[].vip
	machine.network.interfaces[].vip machine.network.interfaces[].vip.ip machine.network.interfaces[].mtu machine.network.interfaces[].bond
	cluster.controlPlane.endpoint cluster.clusterName cluster.network.podSubnets cluster.network.serviceSubnets cluster.network.cni
	cluster.apiServer.certSANs cluster.allowSchedulingOnControlPlanes cluster.etcd.advertisedSubnets cluster.etcd.extraArgs machine.kubelet.extraArgs
	cluster.apiServer.extraArgs cluster.controllerManager.extraArgs cluster.proxy.extraArgs cluster.scheduler.extraArgs machine.kubelet.image
	cluster.etcd.image cluster.apiServer.image machine kind apiVersion name link links addresses addresses[].address routes[].gateway routes[].destination
	parent vlanID hostname
`)

// LinkDocumentKeys lists the keys that users confuse between the kinds of network documents.
var LinkDocumentKeys = strings.Fields(`name link links addresses parent vlanID hostname`)

// LastKey returns the last key of a dotted path.
func LastKey(path string) string { return path[strings.LastIndex(path, ".")+1:] }

// ParentPath returns the path without its last key. The trailing dot is kept.
func ParentPath(path string) string { return strings.TrimSuffix(path, LastKey(path)) }

// FindCorrectPath returns the correct path for the last key of a misplaced path. It prefers the candidate
// with the longest common prefix, and then the shortest candidate. It returns "" if there is no candidate or
// if the best candidates tie.
func FindCorrectPath(path string) string {
	key := LastKey(path)
	best, highest := "", math.MinInt
	for _, known := range knownKeyPaths {
		if !strings.EqualFold(LastKey(known), key) || !strings.Contains(known, ".") || key == "extraArgs" { // extraArgs could belong to any component
			continue
		}
		const perKey = 10 // outweighs any path depth
		score := perKey*CountCommonSegments(known, path, ".") - strings.Count(known, ".")
		switch {
		case score > highest:
			best, highest = known, score
		case score == highest:
			best = ""
		}
	}
	return best
}

// RenderKeyPath renders a key path as nested YAML. If the key moves into an interface entry from elsewhere,
// the YAML uses the first named interface. In that case the result is "" if no interface has a name.
func RenderKeyPath(path string, interfaces *tree.Node, from string) string {
	const list = "machine.network.interfaces[]."
	keys, empty := strings.Split(strings.ReplaceAll(path, "[]", ".-"), "."), &tree.Node{Kind: yaml.ScalarNode, Tag: "!!null"}
	var root *tree.Node
	if strings.HasPrefix(path, list) && !strings.HasPrefix(from, list) {
		named := slices.IndexFunc(interfaces.Items(), func(i *tree.Node) bool { return i.TextAt("interface") != "" })
		if named < 0 {
			return ""
		}
		first := interfaces.Items()[named]
		root = root.WithValueAt([]string{"machine", "network", "interfaces", "-", "interface"}, empty, tree.Scalar(empty, first.TextAt("interface")), false)
	}
	return strings.TrimSpace(string(tree.Encode(root.WithValueAt(keys, empty, empty, false))))
}
