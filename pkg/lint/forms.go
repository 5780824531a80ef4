package lint

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/typo"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// form is a way in which people keep machine configurations, or a client's configuration.
type form struct {
	is   func(*source) bool
	read func(*group, *source)
}

// forms has those that name other files first, because these are then patches, not configurations.
var forms = []form{
	{isTalconfig, (*group).readTalconfig},
	{isTopf, (*group).readTopf},
	{isOmni, (*group).readOmni},
	{isClusterAPI, (*group).readClusterAPI},
	{isFetched, (*group).readFetched},
	{isKubeconfig, func(g *group, s *source) {
		g.kubeClusters = append(g.kubeClusters, s.first().Get("clusters").Items()...)
	}},
	{isTalosconfig, func(g *group, s *source) { g.contexts = append(g.contexts, s.first().Get("contexts").Values()...) }},
	{isConfiguration, (*group).readConfiguration},
}

func isKubeconfig(s *source) bool {
	return s.first().Get("kind").Text() == "Config" && s.first().Get("clusters").Items() != nil
}

func isTalosconfig(s *source) bool {
	return !s.first().Get("kind").Exists() &&
		slices.ContainsFunc(s.first().Get("contexts").Values(), func(c *tree.Node) bool { return c.Get("endpoints").Exists() })
}

// isFetched recognises the output of talosctl get machineconfig -o yaml.
func isFetched(s *source) bool {
	return strings.HasPrefix(s.first().Get("metadata", "type").Text(), "MachineConfigs.config.talos.dev") && s.first().Get("spec").Exists()
}

// readFetched reads the first configuration of each machine. Some print a second one, for the next boot.
func (g *group) readFetched(s *source) {
	var seen []string
	for _, d := range s.documents {
		spec, from := d.Get("spec"), d.Get("node")
		if !spec.Exists() || slices.Contains(seen, from.Text()) {
			continue
		}
		seen = append(seen, from.Text())
		documents := []*tree.Node{spec}
		if spec.Kind == yaml.ScalarNode {
			documents = g.textPatch(spec).documents
		}
		if len(documents) > 0 {
			g.addMachine(tool{makes: true}, documents[0], documents, g.patches).reach(from)
		}
	}
}

func isConfiguration(s *source) bool {
	return slices.ContainsFunc(s.documents, func(d *tree.Node) bool { return isTalos(d, s.Found) })
}

// modeline matches the first line of a file that talm made.
var modeline = text.Pattern(`(?m)^# talm: .*\bnodes=\[([^\]]*)\]`)

func (g *group) readConfiguration(s *source) {
	unescape(s.documents)
	p, patches := newPatch(s.documents[0], s.documents...), g.patches
	if p.operations != nil {
		patches = slices.Concat([]*patch{{at: p.at, operations: p.operations}}, patches)
	}
	m := g.addMachine(tool{}, p.at, p.documents, patches)
	if found := modeline().FindSubmatch(s.Data); found != nil {
		m.reach(tree.Scalar(p.at, strings.Trim(string(found[1]), `" `)))
	}
}

// isTalos recognises a document of a machine configuration, or a patch. Files of other programs also have the keys
// machine or cluster: in a file that nobody named, most keys below these must be Talos's.
func isTalos(d *tree.Node, found bool) bool { //nolint:gocyclo // one case for each form
	if isJSONPatch(d) {
		return slices.ContainsFunc(d.Items(), func(op *tree.Node) bool {
			p := op.Get("path").Text()
			return strings.HasPrefix(p, "/machine") || strings.HasPrefix(p, "/cluster")
		})
	}
	if kind := d.Get("kind"); kind.Exists() {
		isKind := slices.Contains(kinds, kind.Text()) || kind.Unknown() || typo.Meant(kind.Text(), kinds) != ""
		return isKind && slices.Contains([]string{"", "v1alpha1"}, d.Get("apiVersion").Text()) || !found && d.Get("apiVersion").Text() == "v1alpha1"
	}
	notIndented := d.Get("machine") != nil && isType(d.Get("type").Text())
	if notIndented || isType(d.Get("machine", "type").Text()) || d.Get("machine", "network", "interfaces").Exists() {
		return true
	}
	if !d.Get("machine").Or(d.Get("cluster")).Exists() {
		return false
	}
	known, others, config := 0, 0, schemaOf(tree.Mapping(d))
	for key, value := range d.Pairs() {
		schema := keyIn(config, key.Value)
		if schema == nil {
			others++
			continue
		}
		for _, below := range value.Keys {
			misplaced := key.Value == "cluster" && rightPlace("cluster."+below.Value) != ""
			switch {
			case misplaced || keyIn(schema, below.Value) != nil:
				known++
			case typo.Meant(below.Value, keysOf(schema)) == "": // a misspelt key is still Talos's
				others++
			}
		}
	}
	return known > others || !found && (known > 0 || len(d.Get("machine").Values()) > 0)
}
