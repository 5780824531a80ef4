package remedy

import (
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
)

// Selection holds the flags with which the user selected a cluster.
type Selection struct {
	Talosconfig, Context, Cluster, KeysDir string
	Endpoints, Nodes                       []string
}

// Render returns a line for each step, and the distinct lines that are commands. Neither list is nil.
func Render(selection Selection, steps ...Step) (lines, commands []string) {
	lines, commands = []string{}, []string{}
	for _, step := range steps {
		step.calls = slices.Clone(step.calls)
		for i, c := range step.calls {
			step.calls[i] = c.withSelection(selection)
		}
		lines = append(lines, step.Text())
		if step.IsCommand() {
			commands = text.AppendUnique(commands, step.Text())
		}
	}
	return lines, commands
}

func (c call) withSelection(s Selection) call {
	if c.program != "vipctl" && c.program != "talosctl" {
		return c
	}
	c = c.withFlag("--talosconfig", s.Talosconfig).withFlag("--context", s.Context)
	c = c.withFlag("--cluster", s.Cluster).withFlag("--siderov1-keys-dir", s.KeysDir)
	if c.program == "vipctl" { // each talosctl command names its own node
		c = c.withFlag("--endpoints", strings.Join(s.Endpoints, ",")).withFlag("--nodes", strings.Join(s.Nodes, ","))
	}
	return c
}
