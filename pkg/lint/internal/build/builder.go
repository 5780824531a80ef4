// Package build is the second stage of lint. It produces the configuration of each machine as talosctl, talhelper, topf,
// Omni or Cluster API would, and reports the keys, values and patches that cannot be applied.
package build

import (
	"cmp"
	"slices"

	"go.yaml.in/yaml/v4"

	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
	"github.com/vipctl/vipctl/pkg/lint/internal/input"
	"github.com/vipctl/vipctl/pkg/lint/internal/model"
	"github.com/vipctl/vipctl/pkg/lint/internal/schema"
	"github.com/vipctl/vipctl/pkg/lint/internal/services"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// Builder extracts machines and client configurations from files.
type Builder struct {
	Log           *finding.Log
	Files         *input.Files
	TargetVersion string // the target Talos release; "" selects the release in the files
	// Patches apply to every machine configuration.
	Patches []*Patch
	// Inventory receives the machines and client configurations.
	Inventory model.Inventory

	patchReferences []patchReference // from the generator file that is being read
}

// ReadAll reads the files in the order of their formats. It skips a file that an earlier file has referenced.
func (b *Builder) ReadAll() {
	byFormat := func(one, other *input.Source) int { return cmp.Compare(one.Format, other.Format) }
	for _, s := range slices.SortedStableFunc(slices.Values(b.Files.Sources), byFormat) {
		if s.Format != input.UnknownFormat && !s.Consumed {
			b.Read(s)
		}
	}
	b.readServices()
	b.readProvisioningFiles()
}

// Read adds the machines or client configurations of a file that has a known format.
func (b *Builder) Read(s *input.Source) {
	s.Consumed = true
	switch s.Format {
	case input.UnknownFormat:
	case input.Talconfig:
		b.readTalconfig(s)
	case input.Topf:
		b.readTopf(s)
	case input.Omni:
		b.readOmni(s)
	case input.ClusterAPI:
		b.readClusterAPI(s)
	case input.MachineConfigResource:
		b.readMachineConfigResources(s)
	case input.OmniPatchResource:
		b.readOmniPatchResources(s)
	case input.NodeLayer:
		b.readNodeLayers(s)
	case input.MachineConfig:
		b.readMachineConfig(s)
	case input.Kubeconfig:
		b.Inventory.KubeClusters = append(b.Inventory.KubeClusters, s.FirstDocument().Get("clusters").Items()...)
	case input.Talosconfig:
		b.Inventory.Contexts = append(b.Inventory.Contexts, s.FirstDocument().Get("contexts").Values()...)
	}
}

// AddPatch loads a patch that applies to all machines, or to all machines of one type.
func (b *Builder) AddPatch(file input.File) {
	file, err := file.WithData()
	if err != nil {
		return
	}
	s := input.ParseSource(file)
	b.Files.ReserveMemoryForSource(s)
	if s.Err != nil {
		b.Files.ReportFileSyntaxError(s)
	} else if len(s.Documents) > 0 {
		p := NewPatch(s.Documents[0], s.Documents...)
		p.only = file.Only
		b.Patches = append(b.Patches, p)
	}
}

// readMachineConfigResources reads the first configuration of each node. Some nodes also return a second
// configuration, which applies after the next boot.
func (b *Builder) readMachineConfigResources(s *input.Source) {
	seen := make(map[string]bool)
	for _, d := range s.Documents {
		spec, from := d.Get("spec"), d.Get("node")
		if !spec.Exists() || seen[from.Text()] {
			continue
		}
		seen[from.Text()] = true
		documents := []*tree.Node{spec}
		if spec.Kind == yaml.ScalarNode {
			documents = b.parseInlinePatch(spec).documents
		}
		if len(documents) > 0 {
			b.addMachine(model.Tool{GeneratesConfig: true}, documents[0], documents, b.Patches).AddConnectionAddresses(from)
		}
	}
}

func (b *Builder) readMachineConfig(s *input.Source) {
	unescapeDollars(s.Documents)
	p, patches := NewPatch(s.Documents[0], s.Documents...), b.Patches
	if p.Operations != nil {
		patches = slices.Concat([]*Patch{{at: p.at, Operations: p.Operations}}, patches)
	}
	m := b.addMachine(model.Tool{}, p.at, p.documents, patches)
	if groups := input.TalmModelinePattern().FindSubmatch(s.Data); groups != nil {
		m.AddConnectionAddresses(tree.Scalar(p.at, string(groups[1])))
	}
}

// readServices collects the addresses of Services and load balancer pools from the Kubernetes manifests.
func (b *Builder) readServices() {
	for _, s := range b.Files.Sources {
		if s.Consumed || len(b.Inventory.Machines) == 0 {
			continue
		}
		for _, d := range s.Documents {
			list := services.Find(d)
			b.Inventory.Services = append(b.Inventory.Services, list...)
			s.Consumed = s.Consumed || len(list) > 0
		}
	}
}

// readProvisioningFiles attributes each file that may assign addresses to the closest configurations, and to the patches
// that are at least as close.
func (b *Builder) readProvisioningFiles() {
	sources := slices.DeleteFunc(slices.Clone(b.Files.Sources), func(s *input.Source) bool { return !s.AssignsAddresses || s.Referenced })
	for _, s := range model.LimitCandidates(sources) {
		closest := 0
		for _, m := range b.Inventory.Machines {
			if !m.IsPatch {
				closest = max(closest, schema.CountCommonSegments(s.Name, m.Location, "/"))
			}
		}
		for _, m := range b.Inventory.Machines {
			if schema.CountCommonSegments(s.Name, m.Location, "/") >= closest {
				m.ProvisioningFile = s.Name
				s.Consumed = s.Consumed || (s.ExplainSkip() == "" && !s.HasReportableError())
			}
		}
	}
}
