package lint

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/typo"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

func isTalconfig(s *source) bool {
	d := s.first()
	isNode := func(n *tree.Node) bool { // other lists of machines have host names, too
		return n.Get("ipAddress").Exists() || n.Get("hostname").Exists() && strings.HasPrefix(path.Base(s.Name), "talconfig")
	}
	return slices.ContainsFunc(d.Get("nodes").Items(), isNode) && d.Get("endpoint").Or(d.Get("clusterName")).Exists() && !isTopf(s)
}

// readTalconfig reads the nodes of talhelper's talconfig.yaml. For each it makes the machine configuration that
// talhelper would, as far as the rules need it.
func (g *group) readTalconfig(s *source) {
	g.fillInVariables(s)
	d := s.documents[0]
	g.judgeKeys(d, keysOfFile...)
	g.judgeKeys(d.Get("controlPlane"), keysOfGroup...)
	g.judgeKeys(d.Get("worker"), keysOfGroup...)
	version := cmp.Or(g.talos, d.Get("talosVersion").Text())
	everywhere := g.talhelperPatches(d.Get("patches").Items())
	for _, n := range d.Get("nodes").Items() {
		g.judgeKeys(n, slices.Concat(keysOfNode, keysOfGroup)...)
		kind, section := "worker", "worker"
		if n.Get("controlPlane").Is(true) {
			kind, section = "controlplane", "controlPlane"
		}
		interfaces, hostname := n.Get("networkInterfaces").Or(d.Get(section, "networkInterfaces")), n.Get("hostname")
		if n.Get("ignoreHostname").Is(true) {
			hostname = nil
		}
		subnets := clusterNetwork(n, version, d.Get("clusterPodNets"), d.Get("clusterSvcNets"))
		own := tree.Mapping(n, "machine", tree.Mapping(n, "network", tree.Mapping(n, "interfaces", interfaces)))
		patches := []*patch{hostName(n, version, hostname), {at: n, documents: []*tree.Node{own}, lenient: true}, subnets}
		if !n.Get("overridePatches").Is(true) {
			patches = append(patches, g.nodePatches(d.Get(section))...)
		}
		talhelper := tool{commonFile: d.File, ofCluster: d.Get("clusterName").KnownText(), version: version, converts: true, platform: n.Get("machineSpec").Or(d.Get(section, "machineSpec")).Get("mode").Text()}
		m := g.addGenerated(talhelper, n, kind, d.Get("endpoint"), slices.Concat(patches, g.nodePatches(n), everywhere))
		m.isSingle, m.name = true, cmp.Or(n.Get("hostname").Text(), m.name)
		m.reach(n.Get("ipAddress"))
	}
}

// fillInVariables reads the file again with the variables from the talenv.yaml next to it.
func (g *group) fillInVariables(s *source) {
	for _, name := range []string{"talenv.yaml", "talenv.yml", "talenv.sops.yaml", "talenv.sops.yml"} {
		env, err := g.openNamed(path.Join(path.Dir(s.Name), name))
		if err != nil {
			continue
		}
		env.read = true
		text := variable().ReplaceAllFunc(s.Data, func(name []byte) []byte {
			if value := env.first().Get(string(name[2 : len(name)-1])); value.Text() != "" && !value.Unknown() {
				return []byte(value.RawText())
			}
			return name
		})
		if filled := load(File{Name: s.Name, Data: text}); filled.err == nil && isTalconfig(filled) {
			s.documents = filled.documents
		}
		return
	}
}

// asDocuments treats the interfaces like the documents into which talhelper turns them from Talos 1.12 on. Talos
// accepts a VIP on a worker then, and default DHCP stays on if nothing but a VIP is configured.
func (m *machine) asDocuments() {
	ended := slices.ContainsFunc(m.links, func(l *link) bool {
		more := l.at.Get("mtu").Or(l.at.Get("bond")).Or(l.at.Get("bridge"))
		return l.vlan != "" || l.dhcp || l.hasUnreadAddress || len(l.addresses)+len(l.routes) > 0 || more.Exists()
	})
	for _, l := range m.links {
		l.dhcp = l.dhcp || !ended
	}
	for _, v := range m.vips {
		v.isDocument = true
	}
}

// talhelper's keys (its pkg/config/config.go): in the file, in a node, and in a node or a group of nodes.
var (
	keysOfFile = strings.Fields(`clusterName talosVersion kubernetesVersion endpoint domain allowSchedulingOnMasters allowSchedulingOnControlPlanes
		additionalMachineCertSans additionalApiServerCertSans inlineManifests clusterPodNets clusterSvcNets cniConfig patches nodes imageFactory controlPlane worker`)
	keysOfNode  = strings.Fields(`hostname ipAddress controlPlane installDisk installDiskSelector ignoreHostname overridePatches overrideExtraManifests overrideMachineCertSANs`)
	keysOfGroup = strings.Fields(`nodeLabels nodeAnnotations nodeTaints machineDisks machineFiles disableSearchDomain kernelModules nameservers networkInterfaces
		extraManifests certSANs patches talosImageURL noSchematicValidate schematic imageSchematic machineSpec ingressFirewall extensionServices volumes
		userVolumes filenameTmpl configPatches inlinePatch`)
)

// judgeKeys finds keys that talhelper silently ignores, and corrects them if it is clear what was meant. A key that
// only holds an anchor is fine.
func (g *group) judgeKeys(n *tree.Node, known ...string) {
	for i, at := range n.Or(tree.Null).Keys {
		key, value, severity, right := at.Value, n.Below[i], Note, typo.Meant(at.Value, known)
		if slices.Contains(known, key) || right == "" && value.Anchored {
			continue
		}
		if slices.Contains([]string{"controlPlane", "networkInterfaces", "nodes", "patches"}, cmp.Or(right, key)) {
			severity = Error
		}
		instead := right
		if right == "" && key == "networkInterfaces" && !n.Get("controlPlane").Exists() {
			instead = "controlPlane:\n  networkInterfaces:"
			n.Put(tree.Scalar(at, "controlPlane"), tree.Mapping(value, key, value))
		}
		n.Keys[i] = tree.Scalar(at, cmp.Or(right, key))
		g.found(Invalid, at, severity, instead, "talhelper silently ignores key %s, which is not valid here", key)
	}
}

// writtenByTalhelper matches what talhelper makes of keys that lint does not read (its pkg/talos/nodeconfig.go).
var writtenByTalhelper = text.Pattern(`^/(machine/(certSANs|disks|files|install|kernel|node\w+|network/nameservers)|cluster/(apiServer/certSANs|\w+Manifests|network/cni))\b`)

// nodePatches returns the patches of a node, or of all control-plane nodes or workers, under the present and two
// older keys.
func (g *group) nodePatches(n *tree.Node) []*patch {
	all := append(slices.Clone(n.Get("patches").Items()), n.Get("configPatches"), n.Get("inlinePatch"))
	return g.talhelperPatches(slices.DeleteFunc(all, func(at *tree.Node) bool { return !at.Exists() }))
}

// talhelperPatches reads a list of patches. A string without a space names a file, with or without an @.
func (g *group) talhelperPatches(list []*tree.Node) (patches []*patch) {
	for _, at := range list {
		name, isFile := strings.CutPrefix(at.RawText(), "@")
		isFile = isFile || !strings.ContainsAny(name, " \n[{")
		var p *patch
		switch {
		case at.Kind != yaml.ScalarNode:
			p = newPatch(at, at)
		case isFile:
			p = g.filePatch(at, name)
		default:
			p = g.textPatch(at)
		}
		unescape(p.documents)
		p.fromTalhelper = true
		patches = append(patches, p)
	}
	return patches
}

// unescape replaces $$ by $, as talhelper and others do along with variables.
func unescape(documents []*tree.Node) {
	for _, d := range documents {
		d.Each(func(n *tree.Node) { n.Value = strings.ReplaceAll(n.Value, "$$", "$") })
	}
}
