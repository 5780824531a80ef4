package build

import (
	"cmp"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/util/typo"
	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
	"github.com/vipctl/vipctl/pkg/lint/internal/input"
	"github.com/vipctl/vipctl/pkg/lint/internal/model"
	"github.com/vipctl/vipctl/pkg/lint/internal/schema"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// machineSetKeys lists the keys of ControlPlane and Workers documents (see
// client/pkg/template/internal/models in Omni).
var machineSetKeys = strings.Fields(`kind name labels annotations locked machines machineClass bootstrapSpec updateStrategy upgradeStrategy deleteStrategy
	patches systemExtensions kernelArgs`)

// readOmni reads the machines in an Omni cluster template and applies the cluster, machine set and machine
// patches. The endpoint is left unset because Omni provides it.
func (b *Builder) readOmni(s *input.Source) {
	defer b.reportUnreadablePatches(s)
	var version, name string
	var clusterPatches []*Patch
	var kernelArgs *tree.Node
	own := map[string]*tree.Node{}
	for _, d := range s.Documents {
		if kind := d.Get("kind"); kind.Exists() && !slices.Contains(input.OmniKinds, kind.Text()) {
			suggestion := typo.Closest(kind.Text(), input.OmniKinds)
			b.Log.RecordRejection(kind, suggestion, "unknown Omni document kind %s", kind.Text())
			kind.Value = cmp.Or(suggestion, kind.Value)
		}
		switch d.DocumentKind() {
		case "Cluster":
			version, name = cmp.Or(b.TargetVersion, d.TextAt("talos", "version")), d.Get("name").KnownText()
			clusterPatches, kernelArgs = b.readOmniPatches(d), d.Get("kernelArgs")
			b.checkVersions(d.Get("talos", "version"), d.Get("kubernetes", "version"))
		case "Machine":
			own[d.TextAt("name")] = d
		}
	}
	checkMachineSets(b.Log, s.Documents)
	for _, d := range s.Documents {
		kind := map[string]string{"ControlPlane": "controlplane", "Workers": "worker"}[d.DocumentKind()]
		if kind == "" {
			continue
		}
		set := slices.Concat(clusterPatches, b.readOmniPatches(d))
		machines := d.Get("machines").Items()
		if len(machines) == 0 { // the set uses a machine class
			machines = []*tree.Node{nil}
		}
		for _, at := range machines {
			patches := slices.Concat(set, b.readOmniPatches(own[at.Text()]))
			omni := model.Tool{
				GeneratorFile:       s.Name,
				ClusterName:         name,
				Version:             version,
				BootSettings:        []*tree.Node{kernelArgs, d.Get("kernelArgs"), own[at.Text()].Get("kernelArgs")},
				KeepsOriginalLayout: schema.ParseMinorVersion(version) >= schema.MultiDocumentRelease,
			}
			m := b.addGeneratedMachine(omni, at.Or(d), kind, nil, patches)
			if at != nil {
				m.IsPerNode = true
				if m.Name == model.FileStem(s.Name) {
					m.Name = at.Text()
				}
			}
		}
	}
}

// checkMachineSets reports the machine sets of an Omni cluster template that Omni would reject. It detects
// misspelled keys, Workers sets with the same name, and machines that are listed more than once.
func checkMachineSets(log *finding.Log, documents []*tree.Node) {
	sets, names := map[string]*tree.Node{}, map[string]bool{} // sets maps a machine to the entry that lists it
	for _, d := range documents {
		kind, name := d.DocumentKind(), d.Get("name").KnownText()
		if kind != "ControlPlane" && kind != "Workers" {
			continue
		}
		for _, key := range d.Keys {
			if suggestion := typo.Closest(key.Value, machineSetKeys); suggestion != "" && !slices.Contains(machineSetKeys, key.Value) {
				log.RecordRejection(key, suggestion, "unknown key %s in an Omni machine set", key.Value)
			}
		}
		if kind == "Workers" && names[name] {
			log.RecordRejection(d, "", "duplicate Workers name: Omni requires a unique name for each machine set")
		}
		names[name] = kind == "Workers"
		for _, at := range d.Get("machines").Items() {
			if first := sets[at.KnownText()]; first != nil && at.KnownText() != "" {
				log.RecordRejection(at, "", "duplicate machine (first listed on line %d): an Omni machine can belong to only one machine set", first.Line)
			}
			sets[at.Text()] = at
		}
	}
}

func (b *Builder) readOmniPatches(d *tree.Node) (patches []*Patch) {
	for _, p := range d.Get("patches").Items() {
		if file := p.Get("file"); file.Exists() {
			patches = append(patches, b.loadPatchFile(file, file.RawText()))
		} else if inline := p.Get("inline"); inline.Text() != "" {
			patches = append(patches, b.parseInlinePatch(inline))
		} else if inline.Exists() {
			patches = append(patches, NewPatch(inline, inline.AsList()...)) // each list item is a separate document
		}
	}
	return patches
}

// readOmniPatchResources reads the patch in each ConfigPatch resource as if the patch were a file of its own.
func (b *Builder) readOmniPatchResources(s *input.Source) {
	for _, d := range s.Documents {
		data := input.OmniPatchData(d)
		if data == nil {
			continue
		}
		if documents := b.parseInlinePatch(data).documents; len(documents) > 0 {
			omni := model.Tool{ClusterName: d.Get("metadata", "labels", "omni.sidero.dev/cluster").KnownText()}
			b.addMachine(omni, documents[0], documents, b.Patches)
		}
	}
}
