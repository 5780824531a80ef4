package lint

import (
	"cmp"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/util/typo"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

func isOmni(s *source) bool {
	return slices.ContainsFunc(s.documents, func(d *tree.Node) bool {
		return slices.Contains(omniKinds, typo.Meant(d.Get("kind").Text(), omniKinds[1:3])) && !d.Get("apiVersion").Exists()
	})
}

var omniKinds = []string{"Cluster", "ControlPlane", "Workers", "Machine"}

// keysOfSet are those of ControlPlane and Workers (client/pkg/template/internal/models of Omni).
var keysOfSet = strings.Fields(`kind name labels annotations locked machines machineClass bootstrapSpec updateStrategy upgradeStrategy deleteStrategy
	patches systemExtensions kernelArgs`)

// readOmni reads the machines of a cluster template, with the patches of the cluster, of their set and of their own.
// The endpoint is Omni's.
func (g *group) readOmni(s *source) {
	var version, name string
	var everywhere []*patch
	own := map[string]*tree.Node{}
	for _, d := range s.documents {
		if kind := d.Get("kind"); kind.Exists() && !slices.Contains(omniKinds, kind.Text()) {
			right := typo.Meant(kind.Text(), omniKinds)
			g.refuse(kind, right, "unknown Omni document kind %s", kind.Text())
			kind.Value = cmp.Or(right, kind.Value)
		}
		switch d.Get("kind").Text() {
		case "Cluster":
			version, name = cmp.Or(g.talos, d.Get("talos", "version").Text()), d.Get("name").KnownText()
			everywhere = g.omniPatches(d)
		case "Machine":
			own[d.Get("name").Text()] = d
		}
	}
	g.judgeSets(s.documents)
	for _, d := range s.documents {
		kind := map[string]string{"ControlPlane": "controlplane", "Workers": "worker"}[d.Get("kind").Text()]
		if kind == "" {
			continue
		}
		set := slices.Concat(everywhere, g.omniPatches(d))
		machines := d.Get("machines").Items()
		if len(machines) == 0 { // a machine class
			machines = []*tree.Node{nil}
		}
		for _, at := range machines {
			patches := slices.Concat(set, g.omniPatches(own[at.Text()]))
			m := g.addGenerated(tool{commonFile: s.Name, ofCluster: name, version: version, upgrades: release(version) >= withDocuments}, at.Or(d), kind, nil, patches)
			if at != nil {
				m.isSingle = true
				if m.name == nameOf(s.Name) {
					m.name = at.Text()
				}
			}
		}
	}
}

// judgeSets finds what Omni refuses in sets of machines: a misspelt key, two sets of workers with one name, and a machine in two sets.
func (g *group) judgeSets(documents []*tree.Node) {
	sets, names := map[string]*tree.Node{}, map[string]bool{} // the sets by machine
	for _, d := range documents {
		kind, name := d.Get("kind").Text(), d.Get("name").KnownText()
		if kind != "ControlPlane" && kind != "Workers" {
			continue
		}
		for _, key := range d.Keys {
			if right := typo.Meant(key.Value, keysOfSet); right != "" && !slices.Contains(keysOfSet, key.Value) {
				g.refuse(key, right, "unknown key %s in an Omni machine set", key.Value)
			}
		}
		if kind == "Workers" && names[name] {
			g.refuse(d, "", "duplicate Workers name: Omni requires a unique name for each machine set")
		}
		names[name] = kind == "Workers"
		for _, at := range d.Get("machines").Items() {
			if first := sets[at.KnownText()]; first != nil && at.KnownText() != "" {
				g.refuse(at, "", "duplicate machine (first listed on line %d): an Omni machine can belong to only one machine set", first.Line)
			}
			sets[at.Text()] = at
		}
	}
}

func (g *group) omniPatches(d *tree.Node) (patches []*patch) {
	for _, p := range d.Get("patches").Items() {
		if file := p.Get("file"); file.Exists() {
			patches = append(patches, g.filePatch(file, file.RawText()))
		} else if inline := p.Get("inline"); inline.Text() != "" {
			patches = append(patches, g.textPatch(inline))
		} else if inline.Exists() {
			patches = append(patches, newPatch(inline, inline.All()...)) // a list has several documents
		}
	}
	return patches
}
