package build

import (
	"cmp"
	"path"

	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
	"github.com/vipctl/vipctl/pkg/lint/internal/input"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// patchReference is a reference from a generator file to a patch file.
type patchReference struct {
	at      *tree.Node
	name    string
	failure string // why the file cannot be read; "" if it can
}

// reportUnreadablePatches reports the patch files that a generator file references but that cannot be read. If no
// referenced patch in a directory is readable, the directory is the single cause and gets a single finding.
func (b *Builder) reportUnreadablePatches(s *input.Source) {
	var first *patchReference
	failed, hasReadable, seen := make(map[string][]patchReference), make(map[string]bool), make(map[string]bool)
	for _, r := range b.patchReferences {
		dir := path.Dir(r.name)
		switch {
		case r.failure == "":
			hasReadable[dir] = true
		case !seen[r.name]:
			seen[r.name] = true
			first = cmp.Or(first, &r)
			failed[dir] = append(failed[dir], r)
		}
	}
	b.patchReferences = nil
	if first != nil && len(hasReadable) == 0 {
		if original := b.Files.FindOriginalGeneratorFile(s, first.name); original != nil {
			b.Log.Report(finding.Invalid, first.at, finding.Warning, "Delete this file if it is an unused copy.",
				"the patches in %s/ are not next to this file, but next to %s", path.Dir(first.name), original.Name)
			return
		}
	}
	for dir, references := range failed {
		if first := references[0]; len(references) > 1 && !hasReadable[dir] && dir != "." {
			b.Log.RecordRejection(first.at, "", "cannot read any of the %d patches in %s/: %s", len(references), dir, first.failure)
			continue
		}
		for _, r := range references {
			b.Log.RecordRejection(r.at, "", "cannot read patch %s: %s", r.name, r.failure)
		}
	}
}
