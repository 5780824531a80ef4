package lint

import (
	"math"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// places has the keys that people put in the wrong place or misspell, where Talos has them.
var places = strings.Fields(`
	machine.type machine.certSANs machine.sysctls machine.kubelet.nodeIP.validSubnets machine.nodeLabels machine.install machine.install.disk
	machine.install.image machine.features.kubePrism machine.network machine.network.hostname machine.network.nameservers machine.network.interfaces
	machine.network.interfaces[].interface machine.network.interfaces[].deviceSelector machine.network.interfaces[].dhcp
	machine.network.interfaces[].addresses machine.network.interfaces[].routes machine.network.interfaces[].routes[].network
	machine.network.interfaces[].routes[].gateway machine.network.interfaces[].vlans machine.network.interfaces[].vlans[].vlanId machine.network.interfaces[].vlans[].vip
	machine.network.interfaces[].vip machine.network.interfaces[].vip.ip machine.network.interfaces[].mtu machine.network.interfaces[].bond
	cluster.controlPlane.endpoint cluster.clusterName cluster.network.podSubnets cluster.network.serviceSubnets cluster.network.cni
	cluster.apiServer.certSANs cluster.allowSchedulingOnControlPlanes cluster.etcd.advertisedSubnets cluster.etcd.extraArgs machine.kubelet.extraArgs
	cluster.apiServer.extraArgs cluster.controllerManager.extraArgs cluster.proxy.extraArgs cluster.scheduler.extraArgs machine.kubelet.image
	cluster.etcd.image cluster.apiServer.image machine kind apiVersion name link links addresses addresses[].address routes[].gateway routes[].destination
	parent vlanID hostname
`)

// keysOfLinks are the keys that documents about links have for each other's.
var keysOfLinks = strings.Fields(`name link links addresses parent vlanID hostname`)

func lastKey(path string) string { return path[strings.LastIndex(path, ".")+1:] }

// above is the rest of the path, with its last dot.
func above(path string) string { return strings.TrimSuffix(path, lastKey(path)) }

// rightPlace returns where Talos has the last key of a path, or "" if there is no such place or several are equally
// likely. The best is the one that begins most like the path, or else the shortest.
func rightPlace(path string) string {
	key := lastKey(path)
	best, highest := "", math.MinInt
	for _, known := range places {
		if !strings.EqualFold(lastKey(known), key) || !strings.Contains(known, ".") || key == "extraArgs" { // these could be any component's
			continue
		}
		const perKey = 10 // more than a path has keys
		score := perKey*common(known, path, ".") - strings.Count(known, ".")
		switch {
		case score > highest:
			best, highest = known, score
		case score == highest:
			best = ""
		}
	}
	return best
}

// inPlace writes a path as nested keys. If only the new path leads to an interface, that is the first one that has a
// name; "" if there is none.
func inPlace(path string, interfaces *tree.Node, from string) string {
	const list = "machine.network.interfaces[]."
	keys, empty := strings.Split(strings.ReplaceAll(path, "[]", ".-"), "."), &tree.Node{Kind: yaml.ScalarNode, Tag: "!!null"}
	var root *tree.Node
	if strings.HasPrefix(path, list) && !strings.HasPrefix(from, list) {
		first := find(interfaces.Items(), func(i *tree.Node) bool { return i.Get("interface").Text() != "" })
		if first == nil {
			return ""
		}
		root = root.With([]string{"machine", "network", "interfaces", "-", "interface"}, empty, tree.Scalar(empty, first.Get("interface").Text()), false)
	}
	return strings.TrimSpace(string(tree.Encode(root.With(keys, empty, empty, false))))
}
