package remedy

import (
	"errors"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
)

// Hint returns err with the selection added to the command of its hint, if it has one. The error types under pkg/ expose
// that command as a string.
func (r Renderer) Hint(err error) error {
	hinted, hasCommand := errors.AsType[usererr.CommandHinted](err)
	if !hasCommand {
		return err
	}
	advice, endsInCommand := strings.CutSuffix(usererr.HintOf(err), ": "+hinted.HintCommand())
	words := text.ShellSplit(hinted.HintCommand())
	if !endsInCommand || len(words) == 0 {
		return err
	}
	step := Command("%s", words[0]).WithArgs(words[1:])
	name, _ := step.calls[0].classify()
	needsOtherCredentials := name == "talosctl config new" // the selected ones have just been denied
	switch resolved := r.resolve(step); {
	case resolved.Text() == step.Text(), needsOtherCredentials && resolved.IsCommand():
		return err
	case resolved.IsCommand():
		return usererr.WithCommandHint(err, advice, resolved.Text())
	default:
		return usererr.WithHint(err, "%s", resolved.Text())
	}
}
