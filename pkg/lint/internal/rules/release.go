package rules

import (
	"cmp"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
	"github.com/vipctl/vipctl/pkg/lint/internal/model"
	"github.com/vipctl/vipctl/pkg/lint/internal/schema"
)

// CheckTalosVersionSupport reports documents that the target Talos release does not support, and legacy keys
// that conflict with a document.
func CheckTalosVersionSupport(_ *model.Cluster, m *model.Machine, report reportFunc) {
	checkDocumentKinds(m, report)
	severity, unless := finding.Error, ""
	if m.KeepsOriginalLayout {
		severity, unless = finding.Note, " (ignore this if the cluster was created with an older Talos version)"
	}
	if m.Validated { // Talos validation has already reported any conflict
		return
	}
	for _, c := range m.FindLegacyConflicts() {
		fix := ""
		if c.At == m.Hostname {
			fix = m.RenderHostnameDocument()
		}
		report(c.At, severity, fix, "%s cannot be combined with its %s, %s%s",
			c.Path, text.SingularOrPlural(c.Replacements, "replacement", "replacements"), text.List(c.Replacements), unless)
	}
}

// checkDocumentKinds reports documents that are newer than the stated release, or else than the installer image in the
// same patch. The image of a whole configuration is ignored, because it often dates from the first installation.
func checkDocumentKinds(m *model.Machine, report reportFunc) {
	image := m.InstallerImage()
	_, installed, _ := strings.Cut(image.KnownText(), ":v")
	version := cmp.Or(m.Version, installed)
	release := schema.ParseMinorVersion(version)
	if release == 0 || strings.Contains(version, "-") {
		return
	}
	for _, d := range m.Documents {
		kind := d.Get("kind")
		switch since := schema.Latest.Kinds[kind.Text()]; {
		case since <= max(release, schema.OldestAssumedRelease):
		case m.Version != "":
			if m.IsPerNode || m.GeneratorFile == "" {
				report(kind, finding.Error, "", "%s requires Talos 1.%d or later, but the configuration is for Talos 1.%d", kind.Text(), since, release)
			}
		case (m.IsPatch || m.IsLayered) && kind.File == image.File:
			report(kind, finding.Warning, "",
				"%s requires Talos 1.%d or later, but this patch installs Talos 1.%d%s", kind.Text(), since, release, finding.UnlessUpgraded)
		}
	}
}
