package vips

import (
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/pkg/cluster"
)

var bondMemberDown = diagnosis.Type{
	Check: LinkID, Severity: diagnosis.Warn, IsLatent: true,
	Summary: "{bond} member {link} on {nodes} is down",
	Shared:  diagnosis.SharedNetwork,
	Impact:  "If the remaining members of {bond} fail, the bond goes down.",
	Fix:     []string{"Check the cable and the switch port, and that the bond has link monitoring (miimon)."},
}

// checkBonds reports the failed members of bonds that still work.
func checkBonds(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	for _, n := range d.Nodes.Each() {
		for _, link := range n.Links.Value {
			isItsBond := func(bond cluster.Link) bool {
				return bond.Kind == "bond" && bond.Name == link.Master && analysis.IsUp(bond)
			}
			if !analysis.IsUp(link) && slices.ContainsFunc(n.Links.Value, isItsBond) {
				found.Add(&bondMemberDown, n.Name).With("bond", link.Master).With("link", link.Name)
			}
		}
	}
}
