package lint

import (
	"cmp"
	"path"
)

func isTopf(s *source) bool {
	return s.first().Get("clusterEndpoint").Exists() && s.first().Get("nodes").Items() != nil
}

// readTopf reads topf.yaml, and the patches in the directories next to it: for all machines, for a role, and for one
// machine.
func (g *group) readTopf(s *source) {
	d := s.documents[0]
	patchesDir := path.Join(path.Dir(s.Name), d.Get("patchesDir").Text())
	hosts := map[string]bool{}
	for _, n := range d.Get("nodes").Items() {
		if at := n.Get("host"); hosts[at.KnownText()] {
			g.refuse(at, "", "host %s is listed more than once under nodes", at.Text())
		} else if at.KnownText() != "" {
			hosts[at.Text()] = true
		}
		kind, role := "worker", "worker"
		switch at := n.Get("role"); {
		case at.Text() == "control-plane":
			kind, role = "controlplane", "control-plane"
		case at.Exists() && at.Text() != worker && !at.Unknown():
			g.refuse(at, "", "unknown topf role %s (must be control-plane or worker)", at.Text())
		}
		version := cmp.Or(g.talos, n.Get("talosVersion").Or(d.Get("talosVersion")).Text())
		var patches []*patch
		for _, folder := range []string{"all", role, "node/" + n.Get("host").Text()} {
			for _, p := range g.sources { // which are in the order of their names
				if path.Dir(path.Clean(p.Name)) == path.Join(patchesDir, folder) {
					patches = append(patches, g.patchIn(p, n))
				}
			}
		}
		topf := tool{commonFile: d.File, ofCluster: d.Get("clusterName").KnownText(), version: version, platform: n.Get("platform").Or(d.Get("platform")).Text()}
		m := g.addGenerated(topf, n, kind, d.Get("clusterEndpoint"), patches)
		m.isSingle, m.name = true, n.Get("host").Text()
		m.reach(n.Get("ip"))
	}
}
