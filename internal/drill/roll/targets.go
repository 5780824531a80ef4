package roll

import (
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/cluster"
)

const disruptiveVerbs = "reboot|shutdown|reset|rollback|upgrade"

var (
	// nodesFlagPattern captures the value of talosctl's --nodes flag.
	nodesFlagPattern = regexp.MustCompile(`\s(?:--nodes|-n)[=\s]?["']?([^\s"']+)`)
	// disruptiveCallPattern matches one call of talosctl in a script.
	disruptiveCallPattern = regexp.MustCompile(`\btalosctl\b[^;&|\n]*\s(` + disruptiveVerbs + `)\b[^;&|\n]*`)
)

// rejectOtherTargets refuses a command that would change a control plane node other than the node in progress.
func (r *Roll) rejectOtherTargets() error {
	refuse := func(nodes string) error {
		return usererr.WithHint(usererr.Refusef("the command would change %s, not only the node in progress", nodes), "use talosctl -n {}")
	}
	script := scriptOf(r.Command)
	for _, call := range disruptiveCallPattern.FindAllString(os.ExpandEnv(script), -1) {
		if named := r.namedNodes(call); len(named) > 1 { // a script may name one node, because it can select the call
			return refuse(text.List(named))
		}
	}
	if !r.RunsOnlyTalosctl() || !r.runsTalosctl(disruptiveVerbs+"|patch|apply-config") {
		return nil
	}
	if named := r.namedNodes(script); len(named) > 0 && len(text.AppendUnique(slices.Clone(r.Left), named...)) > 1 {
		return refuse(text.List(named))
	}
	if len(r.Left) > 1 && r.runsTalosctl(`--talosconfig[= ][^\s{]+`) && !nodesFlagPattern.MatchString(script) {
		return refuse("the default nodes of its --talosconfig")
	}
	return nil
}

// namedNodes returns the control plane nodes in the --nodes flags of a talosctl call.
func (r *Roll) namedNodes(call string) []string {
	var values []string
	for _, flag := range nodesFlagPattern.FindAllStringSubmatch(call, -1) {
		values = append(values, strings.Split(flag[1], ",")...)
	}
	return r.latest.nodes.NamesMatching(func(n *cluster.Node) bool { return slices.Contains(values, n.At()) || slices.Contains(values, n.Name) })
}
