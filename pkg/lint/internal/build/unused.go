package build

import (
	"path"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/input"
)

// FindUnusedPatches maps each unused patch file to the generator file that would have to reference it. A talconfig.yaml,
// topf.yaml or Omni template determines all the patches of its cluster, so any other patch in or below its directory
// has no effect. A patch is not considered unused if the user named it, or if a machine configuration or a template is
// at least as close to it, because a script may combine the two.
func (b *Builder) FindUnusedPatches() map[string]string {
	generators, configurations := b.indexConfigurations()
	unused := make(map[string]string)
	for _, s := range b.Files.Sources {
		if !s.Found || s.Referenced || configurations[s.Name] || !isPatchFile(s) {
			continue
		}
		if generator := input.LookupClosest(generators, s.Name); generator != "" {
			unused[s.Name] = generator
		}
	}
	return unused
}

// indexConfigurations returns the generator file of each directory, and the set of files that define machines. The
// generator file is "" if the directory has another kind of configuration.
func (b *Builder) indexConfigurations() (generators map[string]string, configurations map[string]bool) {
	generators, configurations = make(map[string]string), make(map[string]bool)
	for _, m := range b.Inventory.Machines {
		if m.GeneratorFile != "" && !m.At.Has("apiVersion") { // Cluster API manifests reference no files
			generators[path.Dir(m.GeneratorFile)] = m.GeneratorFile
		}
	}
	for _, m := range b.Inventory.Machines {
		if m.GeneratorFile == "" && m.IsPatch {
			continue
		}
		configurations[m.At.File] = true
		if m.GeneratorFile == "" {
			generators[path.Dir(m.At.File)] = ""
		}
	}
	for _, s := range b.Files.Sources {
		isUnread := !s.Consumed && s.ExplainSkip() != ""
		if (isUnread || s.IsMasked) && !s.Referenced {
			generators[path.Dir(s.Name)] = ""
		}
	}
	return generators, configurations
}

// isPatchFile reports whether a file that is not a whole configuration looks like a patch. A file with a syntax error
// could be anything, such as another generator file, so its path must suggest a patch.
func isPatchFile(s *input.Source) bool {
	if s.HasReportableError() {
		return patchPathPattern().MatchString(s.Name)
	}
	return s.Format == input.MachineConfig || s.Format == input.NodeLayer
}

var patchPathPattern = text.LazyRegexp(`(?i)(^|/)patches/|patch[^/]*$`)
