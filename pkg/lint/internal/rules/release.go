package rules

import (
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
	"github.com/vipctl/vipctl/pkg/lint/internal/model"
	"github.com/vipctl/vipctl/pkg/lint/internal/schema"
)

// checkInstallerSupport reports documents that are newer than the installer image in the same patch. It skips whole
// configurations, which often keep the image of the first installation.
func checkInstallerSupport(_ *model.Cluster, m *model.Machine, report reportFunc) {
	image := m.InstallerImage()
	_, version, _ := strings.Cut(image.KnownText(), ":v")
	release := schema.ParseMinorVersion(version)
	isWhole := !m.IsPatch && !m.IsLayered
	if isWhole || m.Version != "" || release == 0 || strings.Contains(version, "-") {
		return
	}
	for _, d := range m.Documents {
		kind := d.Get("kind")
		if since := schema.Latest.Kinds[kind.Text()]; since > max(release, schema.OldestAssumedRelease) && kind.File == image.File {
			report(kind, finding.Warning, "", "%s requires Talos 1.%d or later, but this patch installs Talos 1.%d%s", kind.Text(), since, release, finding.UnlessUpgraded)
		}
	}
}

// CheckTalosVersionSupport reports documents that the target Talos release does not support, and legacy keys
// that conflict with a document. It relies only on an explicitly stated release, because an installer image
// may still name the release that was first installed.
func CheckTalosVersionSupport(_ *model.Cluster, m *model.Machine, report reportFunc) {
	for _, d := range m.Documents {
		kind := d.Get("kind")
		since := schema.Latest.Kinds[kind.Text()]
		stated := m.Release > 0 && m.Version != "" && (m.IsPerNode || m.GeneratorFile == "")
		if stated && since > max(m.Release, 10) && !strings.Contains(m.Version, "-") {
			report(kind, finding.Error, "", "%s requires Talos 1.%d or later, but the configuration is for Talos 1.%d", kind.Text(), since, m.Release)
		}
	}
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
