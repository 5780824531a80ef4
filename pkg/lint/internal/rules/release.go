package rules

import (
	"net/netip"
	"strings"

	"github.com/vipctl/vipctl/internal/configpatch"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
	"github.com/vipctl/vipctl/pkg/lint/internal/model"
	"github.com/vipctl/vipctl/pkg/lint/internal/schema"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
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
		} else if c.Path == "cluster.etcd" {
			fix = "Move the CA to EtcdCAConfig and the other settings to EtcdMemberConfig."
		}
		report(c.At, severity, fix, "%s cannot be combined with its %s, %s%s",
			c.Path, text.SingularOrPlural(c.Replacements, "replacement", "replacements"), text.List(c.Replacements), unless)
	}
}

// checkDocumentKinds reports documents and keys that are newer than the stated release, or else than the installer
// image. The image justifies only a warning, because it often dates from the first installation.
func checkDocumentKinds(m *model.Machine, report reportFunc) {
	version, severity, source, unless := m.Version, finding.Error, "configuration", ""
	if version == "" && !m.IsFromRunningNode() {
		_, version, _ = strings.Cut(m.InstallerImage().KnownText(), ":v")
		severity, source, unless = finding.Warning, "installer image", finding.UnlessUpgraded
	}
	release := schema.ParseMinorVersion(version)
	if release == 0 || strings.Contains(version, "-") || m.VersionIsLayoutOnly {
		return
	}
	for _, d := range m.Documents {
		kind := d.Get("kind")
		if release < schema.Prerelease {
			schema.VisitPrereleaseKeys(d, func(path string, value *tree.Node) {
				report(value, severity, "Upgrade Talos first, or remove the key.",
					"%s requires Talos 1.%d or later, but the %s is for Talos 1.%d%s", path, schema.Prerelease, source, release, unless)
			})
		}
		since := schema.Latest.Kinds[kind.Text()]
		if since <= max(release, schema.OldestAssumedRelease) {
			continue
		}
		fix := "Upgrade Talos first, or remove the document."
		if addr, err := netip.ParseAddr(d.TextAt("name")); err == nil && kind.Text() == "Layer2VIPConfig" {
			fix = "Replace the document with an interface entry:\n" + configpatch.AnnouncedLegacyVIP(addr.String(), entryFor(m, d.TextAt("link"))).YAML()
		}
		report(kind, severity, fix, "%s requires Talos 1.%d or later, but the %s is for Talos 1.%d%s", kind.Text(), since, source, release, unless)
	}
}

// entryFor returns the interface entry for a link. The entry enables DHCP unless an existing entry decides the link's addressing.
func entryFor(m *model.Machine, link string) configpatch.Interface {
	hasEntry := func(l *model.Link) bool {
		return l.Name == link && l.Definition != nil && l.Definition.DocumentKind() == ""
	}
	if model.Find(m.Links, hasEntry) != nil {
		return configpatch.ParseInterface(link)
	}
	return configpatch.ParseInterface(link).AssumingDHCP()
}
