package build

import (
	"fmt"

	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
	"github.com/vipctl/vipctl/pkg/lint/internal/model"
	"github.com/vipctl/vipctl/pkg/lint/internal/schema"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// findNewestRelease returns the newest Talos 1.x minor version whose keys a configuration may use, or 0 if it is
// unknown. Without a version, the release comes from the last installer image in the documents and their patches.
func findNewestRelease(version string, documents []*tree.Node, patches []*Patch) int {
	if version != "" {
		return schema.ParseSeries(version)
	}
	image := (&model.Machine{Documents: documents}).InstallerImage()
	for _, p := range patches {
		image = (&model.Machine{Documents: p.documents}).InstallerImage().Or(image)
	}
	return schema.ParseSeries(model.InstallerTag(image.Text()))
}

// severityOfUnknownKey returns the severity of a key that the schema lacks, and a suffix for the message.
// hasCorrection is true if the key resembles a misspelled or misplaced key.
func severityOfUnknownKey(release int, hasCorrection bool) (_ finding.Severity, suffix string) {
	switch {
	case release > schema.Prerelease:
		return finding.Note, fmt.Sprintf(" (Talos 1.%d is newer than this version of vipctl, and may accept the key)", release)
	case release == schema.Prerelease && !hasCorrection:
		return finding.Warning, fmt.Sprintf(" (ignore this if Talos 1.%d added the key)", release)
	}
	return finding.Error, ""
}
