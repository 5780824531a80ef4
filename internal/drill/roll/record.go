package roll

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/drill/settings"
	"github.com/vipctl/vipctl/internal/drill/talosctl"
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/util/userfile"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// A roll records what its command has done to each node, so that a continued roll can review the node (see review.go).

// maxInputSize is far larger than any configuration that Talos accepts.
const maxInputSize = 64 << 20

// changeOf returns the record of a node, or nil if the command has not run for that node in this release.
func (r *Roll) changeOf(n *cluster.Node) *runstate.Change {
	i := slices.IndexFunc(r.Changes, func(c runstate.Change) bool { return slices.Contains(r.namesOf(n), c.Node) })
	if i < 0 {
		return nil
	}
	return &r.Changes[i]
}

// beginChange replaces the record of a node before the command runs.
func (r *Roll) beginChange(ctx context.Context, n *cluster.Node) {
	change := runstate.Change{Node: n.Name, Inputs: r.digestInputs(n), HasAllDocuments: true}
	change.Settings.Before = settings.Parse(r.readConfig(ctx, n))
	if earlier := r.changeOf(n); earlier != nil {
		*earlier = change
		return
	}
	r.Changes = append(r.Changes, change)
}

// endChange completes the record of the step's node, if the command has run and exited.
func (s *step) endChange(ctx context.Context) {
	if len(s.Command) == 0 || s.turn.exitedAt.IsZero() {
		return
	}
	if n := s.latest.find(s.turn.node); n != nil {
		s.changeOf(s.turn.node).Settings.After = settings.Parse(s.readConfig(ctx, n))
	}
}

// readEffect returns the recorded effect of the command on a node, and the node's present settings in the same documents.
func (r *Roll) readEffect(ctx context.Context, n *cluster.Node, change runstate.Change) (effect settings.Change, now settings.Digests) {
	const sendsStringSince = 12
	config, was := r.readConfig(ctx, n), cmp.Or(r.inBaseline(n), n)
	if change.HasAllDocuments || analysis.RunsTalosMinorAtLeast(was, sendsStringSince) {
		effect, now = change.Settings, settings.Parse(config)
	} else {
		effect, now = change.Settings.LimitToFirstDocument(config)
	}
	if effect.After == nil { // vipctl was killed during the turn
		effect.After = now
	}
	return effect, now
}

// readConfig returns nil if the node's configuration cannot be read.
func (r *Roll) readConfig(ctx context.Context, n *cluster.Node) []byte {
	if !n.Reachable.Known() {
		return nil
	}
	config, err := r.Env.ReadConfig(ctx, *n)
	if err != nil {
		return nil
	}
	return config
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
