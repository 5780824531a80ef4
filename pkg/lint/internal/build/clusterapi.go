package build

import (
	"cmp"

	"github.com/vipctl/vipctl/pkg/lint/internal/input"
	"github.com/vipctl/vipctl/pkg/lint/internal/model"
	"github.com/vipctl/vipctl/pkg/lint/internal/schema"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// findConfigSpecs returns the configuration specs in a resource of the Talos providers for Cluster API.
func findConfigSpecs(d *tree.Node) []*tree.Node {
	switch spec := d.Get("spec"); d.DocumentKind() {
	case "TalosControlPlane":
		return []*tree.Node{spec.Get("controlPlaneConfig", "controlplane"), spec.Get("controlPlaneConfig", "init")}
	case "TalosConfigTemplate":
		return []*tree.Node{spec.Get("template", "spec")}
	case "TalosConfig":
		return []*tree.Node{spec}
	}
	return nil
}

// readClusterAPI adds one machine for each Talos configuration spec in the Cluster API manifests.
func (b *Builder) readClusterAPI(s *input.Source) {
	var endpoint, network *tree.Node
	for _, d := range s.Documents {
		network = network.Or(d.Get("spec", "clusterNetwork"))
		if host := d.Get("spec", "controlPlaneEndpoint", "host"); host.Exists() {
			endpoint = tree.Scalar(host, "https://"+host.Text()+":"+d.TextAt("spec", "controlPlaneEndpoint", "port"))
		}
	}
	for _, d := range s.Documents {
		for _, spec := range findConfigSpecs(d) {
			if !spec.Exists() {
				continue
			}
			version, kind := cmp.Or(b.TargetVersion, spec.TextAt("talosVersion")), spec.TextAt("generateType")
			if kind == "init" {
				kind = "controlplane"
			}
			release := schema.ParseMinorVersion(version)
			documents := generateDefaultConfig(d, release, kind, endpoint)
			if data := spec.Get("data"); data.Exists() {
				documents = b.parseInlinePatch(data).documents
			}
			if len(documents) == 0 {
				continue
			}
			patches := []*Patch{newSubnetsPatch(d, release, network.Get("pods", "cidrBlocks"), network.Get("services", "cidrBlocks"))}
			if json := spec.Get("configPatches"); json.Exists() {
				patches = append(patches, NewPatch(json, json))
			}
			for _, text := range spec.Get("strategicPatches").Items() {
				patches = append(patches, b.parseInlinePatch(text))
			}
			provider := model.Tool{
				GeneratorFile:       s.Name,
				Version:             version,
				VersionIsLayoutOnly: b.TargetVersion == "",
				GeneratesConfig:     true,
				Platform:            clusterAPIPlatform(d),
			}
			m := b.addMachine(provider, d, documents, append(patches, b.Patches...))
			m.IsPerNode = false
		}
	}
}

// clusterAPIPlatform returns the platform of a Cluster API resource. Only Sidero Metal counts as bare metal. Any other
// infrastructure provider may assign addresses, including one that is named in another file, as is the case for a
// TalosConfigTemplate and for a Kustomize patch.
func clusterAPIPlatform(d *tree.Node) string {
	kind := cmp.Or(d.TextAt("spec", "infrastructureTemplate", "kind"), "unknown")
	if kind == "MetalMachineTemplate" {
		return model.BareMetal
	}
	return kind
}
