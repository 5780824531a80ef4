package roll

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"path/filepath"
	"strings"

	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/drill/settings"
	"github.com/vipctl/vipctl/internal/drill/talosctl"
	"github.com/vipctl/vipctl/internal/drill/undo"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/util/userfile"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// A roll records what its command has done to each node, so that a continued roll can review the node (see review.go).

// maxInputSize is far larger than any configuration that Talos accepts.
const maxInputSize = 64 << 20

// recordOf returns the record of a node, or nil.
func (r *Roll) recordOf(n *cluster.Node) *runstate.Record { return r.Find(r.namesOf(n)...) }

// namesOf returns the present name of a node, and its names before the roll and before the latest attempt. The command may have
// renamed the node.
func (r *Roll) namesOf(n *cluster.Node) []string {
	names := []string{n.Name}
	if was := r.inBaseline(n); was != nil {
		names = append(names, was.Name)
	}
	if r.isInterrupted(n) {
		names = append(names, r.Attempt().Node.Name)
	}
	return names
}

// isInterrupted reports whether the roll has already acted on a node that is not done.
func (r *Roll) isInterrupted(n *cluster.Node) bool {
	return r.Attempt() != nil && r.latest.find(r.Attempt().Node) == n
}

// isRepeated reports whether the command has already run for a remaining node.
func (r *Roll) isRepeated(name string) bool {
	n := r.latest.Snapshot.Node(name)
	return n != nil && r.recordOf(n) != nil && r.recordOf(n).Change != nil
}

// beginChange replaces the change of the step's node before the command runs. It keeps the state before an earlier attempt.
func (s *step) beginChange(ctx context.Context, n *cluster.Node) {
	record := s.Record(s.turn.target)
	earlier := cmp.Or(record.Change, &runstate.Change{})
	change := &runstate.Change{Inputs: s.digestInputs(n), Config: settings.Begin(undo.Read(ctx, s.Env.Configs, n, false), earlier.Config)}
	if record.Change != nil {
		change.IsCorrected = earlier.IsCorrected || change.Inputs == nil || !maps.Equal(change.Inputs, earlier.Inputs)
		change.HasUnknownLeftovers = earlier.HasUnknownLeftovers
	}
	if change.IsCorrected && earlier.Settings.Before != nil {
		effect, now := s.readEffect(ctx, n, *earlier)
		change.HasUnknownLeftovers = effect.HasEffect() && !effect.IsUndoneIn(now)
	}
	record.Change, s.staged = change, undo.Read(ctx, s.Env.Configs, n, true)
}

// endChange completes the change of the step's node, if the command has run and exited.
func (s *step) endChange(ctx context.Context) {
	if len(s.Command) == 0 || s.turn.exitedAt.IsZero() {
		return
	}
	n := s.latest.find(s.turn.node)
	if n == nil {
		return
	}
	change := s.Record(s.turn.target).Change
	config, staged := undo.Read(ctx, s.Env.Configs, n, false), undo.Read(ctx, s.Env.Configs, n, true)
	areKnown := config != nil && staged != nil && s.staged != nil
	if change.IsStaged = areKnown && !bytes.Equal(staged, s.staged) && !bytes.Equal(staged, config); change.IsStaged {
		config = staged
	}
	change.Config.After = settings.Parse(config)
}

// readEffect returns the recorded effect of the command on a node, and the node's present settings in the same format.
func (r *Roll) readEffect(ctx context.Context, n *cluster.Node, change runstate.Change) (effect settings.Change, now settings.Digests) {
	config := undo.Read(ctx, r.Env.Configs, n, change.IsStaged)
	effect, now = change.Config, settings.Parse(config)
	if change.Settings.Before != nil {
		effect, now = settings.CompareReleased(change.Settings, config, diagnosis.SendsRawConfig(cmp.Or(r.inBaseline(n), n)))
	}
	return effect.Until(now), now
}

// compareInputs reports whether the command's files for a node are known both then and now, and whether a file has changed.
func (r *Roll) compareInputs(n *cluster.Node, change runstate.Change) (areKnown, isEdited bool) {
	inputs := r.digestInputs(n)
	areKnown = change.Inputs != nil && inputs != nil && len(change.Inputs) == len(inputs)
	return areKnown, areKnown && !maps.Equal(change.Inputs, inputs)
}

// digestInputs returns the digest of each file that the command reads for a node, or nil if those files are unknown.
func (r *Roll) digestInputs(n *cluster.Node) map[string]string {
	expand := strings.NewReplacer("{}", n.At(), "$"+NodeNameVariable, n.Name, "${"+NodeNameVariable+"}", n.Name)
	var command []string
	for _, arg := range r.Command {
		command = append(command, expand.Replace(arg))
	}
	files, isComplete := talosctl.Inputs(command)
	if !isComplete {
		return nil
	}
	digests := map[string]string{}
	for _, file := range files {
		if content, err := readInput(r.Directory, file); err == nil { // an inline patch is not a file
			digests[file] = fmt.Sprintf("%x", sha256.Sum256(content))
		}
	}
	return digests
}

// readInput reads a regular file of the command. It does not read a pipe, whose content the command needs.
func readInput(directory, path string) ([]byte, error) {
	if !filepath.IsAbs(path) {
		path = filepath.Join(directory, path)
	}
	if err := userfile.Check(path, maxInputSize); err != nil {
		return nil, err
	}
	return userfile.Read(path, maxInputSize)
}
