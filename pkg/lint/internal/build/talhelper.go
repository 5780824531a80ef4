package build

import (
	"cmp"
	"path"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/typo"
	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
	"github.com/vipctl/vipctl/pkg/lint/internal/input"
	"github.com/vipctl/vipctl/pkg/lint/internal/model"
	"github.com/vipctl/vipctl/pkg/lint/internal/schema"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// readTalconfig reads talhelper's talconfig.yaml. For each node, it reproduces the parts of the generated
// machine configuration that the rules need.
func (b *Builder) readTalconfig(s *input.Source) {
	defer b.reportUnreadablePatches(s)
	if envs := b.openTalenvFiles(s); envs != nil {
		b.expandVariables(s, envs[0])
		b.checkVariableNames(s, envs)
	}
	d := s.Documents[0]
	checkTalhelperKeys(b.Log, d, talconfigKeys...)
	checkTalhelperGroup(b.Log, d, "controlPlane")
	checkTalhelperGroup(b.Log, d, "worker")
	version := cmp.Or(b.TargetVersion, d.TextAt("talosVersion"))
	release := schema.ParseMinorVersion(version)
	b.checkVersions(d.Get("talosVersion"), d.Get("kubernetesVersion"))
	clusterPatches := b.readTalhelperPatches(d.Get("patches").Items())
	for _, n := range d.Get("nodes").Items() {
		checkTalhelperKeys(b.Log, n, slices.Concat(talhelperNodeKeys, talhelperGroupKeys)...)
		kind, section := "worker", "worker"
		isControlPlane := (&filter{log: b.Log}).filterValue(n.Get("controlPlane").Or(tree.Null), reflect.TypeFor[bool](), "controlPlane")
		if isControlPlane.EqualsBool(true) {
			kind, section = "controlplane", "controlPlane"
		}
		interfaces, hostname := n.Get("networkInterfaces").Or(d.Get(section, "networkInterfaces")), n.Get("hostname")
		if n.Get("ignoreHostname").EqualsBool(true) {
			hostname = nil
		}
		subnets := newSubnetsPatch(n, release, d.Get("clusterPodNets"), d.Get("clusterSvcNets"))
		own := tree.Mapping(n, "machine", tree.Mapping(n, "network", tree.Mapping(n, "interfaces", interfaces)))
		patches := []*Patch{newHostnamePatch(n, release, hostname), {at: n, documents: []*tree.Node{own}, lenient: true}, subnets}
		setting := func(key string) *tree.Node { return n.Get(key).Or(d.Get(section, key)) }
		patches = append(patches, translateTalhelperSettings(d, n, setting, release))
		if !n.Get("overridePatches").EqualsBool(true) {
			patches = append(patches, b.readNodePatches(d.Get(section))...)
		}
		talhelper := model.Tool{
			GeneratorFile:      d.File,
			ClusterName:        d.Get("clusterName").KnownText(),
			Version:            version,
			Platform:           cmp.Or(setting("machineSpec").TextAt("mode"), model.BareMetal),
			ConvertsInterfaces: true,
			BootSettings:       []*tree.Node{setting("schematic"), setting("talosImageURL")},
			ExtraFiles:         setting("machineFiles"),
			Converted:          listConvertedSettings(n, setting, release),
		}
		m := b.addGeneratedMachine(talhelper, n, kind, d.Get("endpoint"), slices.Concat(patches, b.readNodePatches(n), clusterPatches))
		m.IsPerNode, m.Name = true, cmp.Or(n.TextAt("hostname"), m.Name)
		m.AddConnectionAddresses(n.Get("ipAddress"))
	}
}

// translateTalhelperSettings returns a patch with the remaining settings of a node that Talos validates (see
// pkg/talos/nodeconfig.go in talhelper). setting returns a value of the node or of its group.
func translateTalhelperSettings(cluster, node *tree.Node, setting func(string) *tree.Node, release int) *Patch {
	p := &Patch{at: node, lenient: true}
	if release >= schema.KubeDocumentsRelease { // the settings are in documents that the linked Talos module cannot validate
		return p
	}
	p.documents = append(p.documents, tree.Mapping(node,
		"machine", tree.Mapping(node,
			"install", tree.Mapping(node, "disk", node.Get("installDisk"), "diskSelector", node.Get("installDiskSelector")),
			"disks", setting("machineDisks"),
			"nodeLabels", setting("nodeLabels"),
			"nodeAnnotations", setting("nodeAnnotations"),
			"nodeTaints", setting("nodeTaints"),
		),
		"cluster", tree.Mapping(node, "network", tree.Mapping(node, "dnsDomain", cluster.Get("domain"), "cni", cluster.Get("cniConfig"))),
	))
	if nameservers := setting("nameservers").Items(); len(nameservers) > 0 && release >= schema.MultiDocumentRelease {
		list := tree.Sequence(nameservers[0])
		for _, at := range nameservers {
			list.Append(nil, tree.Mapping(at, "address", at))
		}
		p.documents = append(p.documents, newDocument(list, "ResolverConfig", "nameservers", list))
	}
	return p
}

// TalhelperAliasPrefix starts the names that talhelper assigns to interfaces with a device selector.
const TalhelperAliasPrefix = "ethSel"

// listConvertedSettings returns the value of tool.converted for a node.
func listConvertedSettings(node *tree.Node, setting func(string) *tree.Node, release int) *tree.Node {
	keys := []string{"volumes", "userVolumes", "ingressFirewall", "extensionServices"}
	if release >= schema.MultiDocumentRelease || release == 0 {
		keys = append(keys, "networkInterfaces")
	}
	list := tree.Sequence(node)
	for _, key := range keys {
		if value := setting(key); value.Exists() {
			list.Append(nil, value)
		}
	}
	return list
}

// openTalenvFiles returns the files from which talhelper loads variables.
func (b *Builder) openTalenvFiles(s *input.Source) (list []*input.Source) {
	for _, name := range []string{"talenv.yaml", "talenv.yml", "talenv.sops.yaml", "talenv.sops.yml"} {
		if env, err := b.Files.OpenReferencedFile(path.Join(path.Dir(s.Name), name)); err == nil {
			list = append(list, env)
		}
	}
	return list
}

// checkVariableNames reports variables that the talenv files define only with other capitalization. SOPS does not
// encrypt the names. The finding is a warning, because the environment could define the variable.
func (b *Builder) checkVariableNames(s *input.Source, envs []*input.Source) {
	isDone, byLowerCase := make(map[string]bool), make(map[string]string)
	for _, env := range envs {
		for key := range env.FirstDocument().Pairs() {
			name := key.Text()
			isDone[name], byLowerCase[strings.ToLower(name)] = true, name
		}
	}
	s.Documents[0].Walk(func(n *tree.Node) {
		for _, match := range input.VariablePattern().FindAllStringSubmatch(strings.ReplaceAll(n.Value, "$$", ""), -1) {
			name := match[1]
			if defined := byLowerCase[strings.ToLower(name)]; defined != "" && !isDone[name] {
				isDone[name] = true
				b.Log.Report(finding.Invalid, n, finding.Warning, "Replace ${"+name+"} with ${"+defined+"} throughout the file.",
					"variable %s is not defined in the talenv file, but %s is", name, defined)
			}
		}
	})
}

// expandVariables parses the file again after substituting the variables from a talenv file.
func (b *Builder) expandVariables(s, env *input.Source) {
	env.Consumed = true
	size, values := len(s.Data), make(map[string]*tree.Node)
	for key, value := range env.FirstDocument().Pairs() {
		if key != nil && value.KnownText() != "" {
			values[key.Value] = value
		}
	}
	text := input.VariablePattern().ReplaceAllFunc(s.Data, func(name []byte) []byte {
		if value := values[string(name[2:len(name)-1])]; value != nil {
			size += len(value.Value)
			finding.EnforceMachineSizeLimit(s.Documents[0], size)
			return []byte(value.RawText())
		}
		return name
	})
	if filled := input.LoadSource(input.File{Name: s.Name, Data: text}); filled.Format == input.Talconfig {
		s.Documents = filled.Documents
		b.Files.ReserveMemoryForSource(filled)
	}
}

// convertInterfacesToDocuments models how talhelper converts interface entries to documents for Talos 1.12
// and later. After the conversion, Talos accepts a VIP on a worker, and default DHCP stays enabled if the
// interfaces configure only a VIP.
func convertInterfacesToDocuments(m *model.Machine) {
	disablesDefaultDHCP := slices.ContainsFunc(m.Links, func(l *model.Link) bool {
		more := l.At.Get("mtu").Or(l.At.Get("bond")).Or(l.At.Get("bridge"))
		return l.VLAN != "" || l.DHCP || l.HasUnknownAddress || len(l.Addresses)+len(l.Routes) > 0 || more.Exists()
	})
	for _, l := range m.Links {
		l.DHCP = l.DHCP || !disablesDefaultDHCP
	}
	for _, v := range m.VIPs {
		v.IsDocument = true
	}
}

// The keys that talhelper accepts at the top level, in a node, and in either a node or a node group (see
// pkg/config/config.go in talhelper).
var (
	talconfigKeys = strings.Fields(`clusterName talosVersion kubernetesVersion endpoint domain allowSchedulingOnMasters allowSchedulingOnControlPlanes
		additionalMachineCertSans additionalApiServerCertSans inlineManifests clusterPodNets clusterSvcNets cniConfig patches nodes imageFactory
		controlPlane worker`)
	talhelperNodeKeys = strings.Fields(`hostname ipAddress controlPlane installDisk installDiskSelector ignoreHostname overridePatches
		overrideExtraManifests overrideMachineCertSANs`)
	talhelperGroupKeys = strings.Fields(`nodeLabels nodeAnnotations nodeTaints machineDisks machineFiles disableSearchDomain kernelModules nameservers
		networkInterfaces extraManifests certSANs patches talosImageURL noSchematicValidate schematic imageSchematic machineSpec ingressFirewall
		extensionServices volumes userVolumes filenameTmpl configPatches inlinePatch`)
)

// checkTalhelperGroup checks the keys of the settings for all control plane nodes or all workers. A role in these
// settings has no effect, which is harmless if the nodes have their own roles.
func checkTalhelperGroup(log *finding.Log, d *tree.Node, name string) {
	known, group := talhelperGroupKeys, d.Get(name)
	hasRoles := slices.ContainsFunc(d.Get("nodes").Items(), func(n *tree.Node) bool { return n.Get("controlPlane").EqualsBool(true) })
	if i := group.Index("controlPlane"); i >= 0 && hasRoles && group.Children[i].Kind == yaml.ScalarNode {
		log.Report(finding.Invalid, group.Keys[i], finding.Note, "", "talhelper silently ignores key controlPlane, which is not valid here")
		known = append(slices.Clone(known), "controlPlane")
	}
	checkTalhelperKeys(log, group, known...)
}

// checkTalhelperKeys reports keys that talhelper silently ignores. If the intended key is clear, it corrects
// the key in n. An unknown key is allowed if its value defines a YAML anchor.
func checkTalhelperKeys(log *finding.Log, n *tree.Node, known ...string) {
	for i, at := range n.Or(tree.Null).Keys {
		key, value, severity, suggestion := at.Value, n.Children[i], finding.Note, typo.Closest(at.Value, known)
		if slices.Contains(known, key) || (suggestion == "" && value.Anchored) {
			continue
		}
		if slices.Contains([]string{"controlPlane", "networkInterfaces", "nodes", "patches"}, cmp.Or(suggestion, key)) {
			severity = finding.Error
		}
		fix := suggestion
		if suggestion == "" && key == "networkInterfaces" && !n.Has("controlPlane") {
			fix = "controlPlane:\n  networkInterfaces:"
			n.Append(tree.Scalar(at, "controlPlane"), tree.Mapping(value, key, value))
		}
		n.Keys[i] = tree.Scalar(at, cmp.Or(suggestion, key))
		log.Report(finding.Invalid, at, severity, fix, "talhelper silently ignores key %s, which is not valid here", key)
	}
}

// talhelperGeneratedPaths matches the JSON pointers that talhelper populates from keys that this package does
// not read (see pkg/talos/nodeconfig.go in talhelper).
var talhelperGeneratedPaths = text.LazyRegexp(
	`^/(machine/(certSANs|disks|files|install|kernel|node\w+|network/(nameservers|disableSearchDomain))|cluster/(allowScheduling\w+|apiServer/certSANs|\w+Manifests|network/cni))\b`)

// readNodePatches returns the patches of a node or node group, including those under the deprecated
// configPatches and inlinePatch keys.
func (b *Builder) readNodePatches(n *tree.Node) []*Patch {
	all := append(slices.Clone(n.Get("patches").Items()), n.Get("configPatches"), n.Get("inlinePatch"))
	return b.readTalhelperPatches(slices.DeleteFunc(all, func(at *tree.Node) bool { return !at.Exists() }))
}

// readTalhelperPatches reads a list of patches. A string is a file name if it starts with @ or contains no
// whitespace or opening bracket.
func (b *Builder) readTalhelperPatches(list []*tree.Node) (patches []*Patch) {
	for _, at := range list {
		name, isFile := strings.CutPrefix(at.RawText(), "@")
		isFile = isFile || !strings.ContainsAny(name, " \n[{")
		var p *Patch
		switch {
		case at.Kind != yaml.ScalarNode:
			p = NewPatch(at, at)
		case isFile:
			p = b.loadPatchFile(at, name)
		default:
			p = b.parseInlinePatch(at)
		}
		unescapeDollars(p.documents)
		p.fromTalhelper = true
		patches = append(patches, p)
	}
	return patches
}

// unescapeDollars replaces $$ with $, as talhelper and similar tools do when they expand variables.
func unescapeDollars(documents []*tree.Node) {
	for _, d := range documents {
		d.Walk(func(n *tree.Node) { n.Value = strings.ReplaceAll(n.Value, "$$", "$") })
	}
}
