package validate

import (
	"slices"
	"strings"

	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
	"github.com/vipctl/vipctl/pkg/lint/internal/model"
	"github.com/vipctl/vipctl/pkg/lint/internal/schema"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// modesWithPrimary lists the bond modes that can prefer one link.
var modesWithPrimary = []string{"active-backup", "balance-tlb", "balance-alb"}

// checkBondPrimaries validates the primary link of each bond, which the linked Talos loader does not know. It needs the
// merged documents, because a patch can change the mode, the links or the primary alone.
func checkBondPrimaries(log *finding.Log, m *model.Machine) {
	hasVariableName := func(d *tree.Node) bool { return d.DocumentKind() == "BondConfig" && d.Get("name").HasPlaceholder() }
	hasAllPatches := !m.HasUnreadParts && !slices.ContainsFunc(m.Documents, hasVariableName)
	hasAllLinks := hasAllPatches && m.IsFullyKnown && m.Converted == nil
	for _, d := range m.Documents {
		primary := d.Get(schema.BondPrimaryKey)
		if d.DocumentKind() != "BondConfig" || !primary.Exists() || primary.IsDeleteDirective() {
			continue
		}
		report := func(isCertain bool, message string) {
			if isCertain {
				log.RecordRejection(primary, "", "%s", message)
			} else {
				log.Report(finding.Invalid, primary, finding.Warning, "", "%s (ignore this if another file changes the bond)", message)
			}
		}
		mode := strings.ToLower(d.Get("bondMode").KnownText())
		switch {
		case primary.Text() == "":
			report(hasAllPatches, "primary must not be empty")
		case mode != "" && !slices.Contains(modesWithPrimary, mode):
			report(hasAllPatches, "primary requires one of these bond modes: "+strings.Join(modesWithPrimary, ", "))
		case !mayBeLinkOfBond(primary, d.Get("links"), m.Converted):
			report(hasAllLinks, "primary must be one of the bond's links")
		}
	}
}

// mayBeLinkOfBond reports whether a name is among a bond's links, or in the settings from which a tool can generate more
// links. links and converted may be nil.
func mayBeLinkOfBond(name, links, converted *tree.Node) bool {
	isMatch := func(link *tree.Node) bool { return link.HasPlaceholder() || link.Text() == name.Text() }
	isConverted := slices.ContainsFunc(converted.Scalars(), func(n *tree.Node) bool { return n.Text() == name.Text() })
	return name.HasPlaceholder() || links.HasPlaceholder() || slices.ContainsFunc(links.Items(), isMatch) || isConverted
}

// withoutBondPrimary returns a document that the linked Talos loader accepts.
func withoutBondPrimary(d *tree.Node) *tree.Node {
	if d.DocumentKind() != "BondConfig" || d.Index(schema.BondPrimaryKey) < 0 {
		return d
	}
	return d.WithoutKey(schema.BondPrimaryKey)
}
