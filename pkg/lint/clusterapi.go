package lint

import (
	"cmp"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// clusterAPI has the kinds of Cluster API's providers for Talos, and where they say what to generate.
var clusterAPI = []struct {
	kind string
	path []string
}{
	{"TalosControlPlane", []string{"spec", "controlPlaneConfig", "controlplane"}},
	{"TalosControlPlane", []string{"spec", "controlPlaneConfig", "init"}},
	{"TalosConfigTemplate", []string{"spec", "template", "spec"}},
	{"TalosConfig", []string{"spec"}},
}

func isClusterAPI(s *source) bool {
	return slices.ContainsFunc(s.documents, func(d *tree.Node) bool {
		return strings.Contains(d.Get("apiVersion").Text(), "cluster.x-k8s.io/") && strings.HasPrefix(d.Get("kind").Text(), "Talos")
	})
}

// readClusterAPI reads one machine for each kind that Cluster API creates.
func (g *group) readClusterAPI(s *source) {
	var endpoint, network *tree.Node
	for _, d := range s.documents {
		network = network.Or(d.Get("spec", "clusterNetwork"))
		if host := d.Get("spec", "controlPlaneEndpoint", "host"); host.Exists() {
			endpoint = tree.Scalar(host, "https://"+host.Text()+":"+d.Get("spec", "controlPlaneEndpoint", "port").Text())
		}
	}
	for _, d := range s.documents {
		for _, c := range clusterAPI {
			spec := d.Get(c.path...)
			if d.Get("kind").Text() != c.kind || !spec.Exists() {
				continue
			}
			version, kind := cmp.Or(g.talos, spec.Get("talosVersion").Text()), spec.Get("generateType").Text()
			if kind == "init" {
				kind = "controlplane"
			}
			documents := generated(d, version, kind, endpoint)
			if data := spec.Get("data"); data.Exists() {
				documents = g.textPatch(data).documents
			}
			if len(documents) == 0 {
				continue
			}
			patches := []*patch{clusterNetwork(d, version, network.Get("pods", "cidrBlocks"), network.Get("services", "cidrBlocks"))}
			if json := spec.Get("configPatches"); json.Exists() {
				patches = append(patches, newPatch(json, json))
			}
			for _, text := range spec.Get("strategicPatches").Items() {
				patches = append(patches, g.textPatch(text))
			}
			m := g.addMachine(tool{commonFile: s.Name, version: version, makes: true, platform: platformOf(d)}, d, documents, append(patches, g.patches...))
			m.isSingle = false
		}
	}
}

// platformOf returns the platform of a TalosControlPlane. Only on Sidero Metal must machines find their own addresses.
func platformOf(d *tree.Node) string {
	kind := d.Get("spec", "infrastructureTemplate", "kind").Text()
	if kind == "MetalMachineTemplate" {
		return bareMetal
	}
	return kind
}
