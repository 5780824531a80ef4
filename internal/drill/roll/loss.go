package roll

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/safety"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// deliberatePattern matches a rollback, or an installer image among the arguments of a script.
var deliberatePattern = regexp.MustCompile(`rollback|installer\S*:`)

// describeLoss describes a downgrade of a node and the loss of its system extensions. It returns "" if there is neither.
func describeLoss(before, after *cluster.Node) string {
	var losses []string
	was, _ := analysis.ParseRelease(before.Version.Value.Tag)
	if is, isKnown := analysis.ParseRelease(after.Version.Value.Tag); isKnown && is.LT(was) {
		losses = append(losses, "was downgraded from "+before.Version.Value.Tag+" to "+after.Version.Value.Tag)
	}
	if safety.HasExtensions(before.Schematic.Value) && after.Schematic.Known() && !safety.HasExtensions(after.Schematic.Value) {
		losses = append(losses, "lost its schematic with any system extensions")
	}
	return strings.Join(losses, " and ")
}

// checkLoss returns an error if a node has lost something, unless the user selected the image. after may be nil.
func (r *Roll) checkLoss(before, after *cluster.Node) error {
	script := scriptOf(r.Command)
	isSelected := len(r.upgradeImages()) > 0 || deliberatePattern.MatchString(script)
	if after == nil || isSelected || slices.Contains(r.Accept, safety.Upgrade.Name) {
		return nil
	}
	expected := *before
	newVersion, err := regexp.Compile(regexp.QuoteMeta(after.Version.Value.Tag) + `(\D|$)`)
	if err == nil && newVersion.MatchString(script) { // a script takes the version as an argument
		expected.Version = after.Version
	}
	loss := describeLoss(&expected, after)
	if loss == "" {
		return nil
	}
	return usererr.WithCommandHint(errors.New(after.Name+" "+loss),
		"if that was intended, continue with --accept upgrade. Otherwise, start a new roll with --image after you run",
		text.ShellJoin([]string{"talosctl", "-n", after.At(), "rollback"}))
}
