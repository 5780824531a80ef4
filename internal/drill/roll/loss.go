package roll

import (
	"errors"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/drill/talosctl"
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/safety"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/cluster"
)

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
func (t task) checkLoss(before, after *cluster.Node) error {
	if after == nil || t.selectsImage() || slices.Contains(t.accept, safety.Upgrade.Name) {
		return nil
	}
	expected, want := *before, t.calls().requestedImage()
	if want.Version != "" || t.mentionsVersion(after.Version.Value.Tag) {
		expected.Version = after.Version
	}
	if want.Schematic != "" {
		expected.Schematic = after.Schematic
	}
	loss := describeLoss(&expected, after)
	if loss == "" {
		return nil
	}
	return usererr.WithCommandHint(errors.New(after.Name+" "+loss),
		"if that was intended, continue with --accept upgrade. Otherwise, start a new roll with --image after you run",
		text.ShellJoin([]string{"talosctl", "-n", after.At(), "rollback"}))
}

// selectsImage reports whether the user has selected both the version and the schematic. If the roll knows no upgrade call,
// the only evidence is in the arguments of the command, as in "./upgrade {} IMAGE".
func (t task) selectsImage() bool {
	if t.runsRollbackTask() {
		return true
	}
	calls := t.calls()
	if calls.does(talosctl.Upgrade, talosctl.Rollback) {
		return calls.has(func(c talosctl.Call) bool {
			return c.Does(talosctl.Rollback) || (c.Does(talosctl.Upgrade) && c.Image != "")
		})
	}
	return slices.ContainsFunc(strings.Fields(strings.Join(t.command, " ")), func(word string) bool {
		_, afterInstaller, _ := strings.Cut(word, "installer")
		return strings.Contains(afterInstaller, ":")
	})
}

// runsRollbackTask reports whether the command is a script or task whose own name begins with "rollback", as in
// "task talos:rollback". Such a script may downgrade by running an older talosctl without --image.
func (t task) runsRollbackTask() bool {
	return len(t.planned) == 0 && slices.ContainsFunc(strings.Fields(strings.Join(t.command, " ")), func(word string) bool {
		name := word[strings.LastIndexAny(word, `/\:`)+1:]
		return strings.HasPrefix(name, "rollback") && !strings.HasPrefix(word, "-")
	})
}

// mentionsVersion reports whether the command contains a Talos version, for example as the argument of a script.
func (t task) mentionsVersion(version string) bool {
	return version != "" && slices.ContainsFunc(strings.Split(strings.Join(t.command, " "), version)[1:], func(rest string) bool {
		return strings.IndexAny(rest, "0123456789") != 0
	})
}
