package remedy

import (
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Renderer prints steps whose commands act on one cluster.
type Renderer struct {
	Selection cluster.Selection
	// Context is the talosconfig context in use, whether or not the user named it.
	Context string
	// IsOmni is true if the nodes are reachable only through Omni.
	IsOmni bool
	// Roles are those of the talosconfig, or empty if they are unknown.
	Roles []string
}

// For returns the Renderer for the cluster of a snapshot, which may be nil.
func For(s *cluster.Snapshot) Renderer {
	if s == nil {
		return Renderer{}
	}
	return Renderer{Selection: s.Selection, Context: s.Context, IsOmni: s.Forwarded && !s.Selection.HasClientCertificate, Roles: rolesOf(s)}
}

// Steps returns the lines of the steps, and the distinct lines that are commands. Neither list is nil.
func (r Renderer) Steps(steps ...Step) (lines, commands []string) {
	lines, commands = []string{}, []string{}
	lacksKubeContext := false
	for _, step := range steps {
		step = r.resolve(step)
		lines = append(lines, step.Text())
		if step.IsCommand() {
			commands = text.AppendUnique(commands, step.Text())
		}
		for _, c := range step.calls {
			lacksKubeContext = lacksKubeContext || slices.Contains(c.flagValues("--context"), unknownKubeContext)
		}
	}
	if lacksKubeContext {
		lines = append(lines, "Replace "+unknownKubeContext+" with the kubeconfig context of this cluster.")
	}
	if sentence := r.describeMissingRole(steps); sentence != "" {
		lines = append(lines, sentence)
	}
	return lines, commands
}

// Alternatives returns the commands of Steps that AsAlternatives has marked.
func (r Renderer) Alternatives(steps ...Step) (commands []string) {
	for _, step := range steps {
		if step = r.resolve(step); step.IsCommand() && step.isAlternative {
			commands = text.AppendUnique(commands, step.Text())
		}
	}
	return commands
}

// Command returns the line of a single command. Its arguments are those of the function Command.
func (r Renderer) Command(format string, values ...string) string {
	return r.Line(Command(format, values...))
}

// Line returns the line of a single step.
func (r Renderer) Line(step Step) string { return r.resolve(step).Text() }

// resolve adds the selection to a command, or replaces a command that the connection cannot run with an instruction.
func (r Renderer) resolve(step Step) Step {
	step.calls = slices.Clone(step.calls)
	for i, c := range step.calls {
		if name, b := c.innermost().classify(); r.IsOmni && b.role == admin {
			return referToOmni(name, c)
		}
		step.calls[i] = r.withSelection(c)
	}
	return step
}

// referToOmni returns the instruction that replaces a denied call. It keeps the nodes and the patches of the call.
func referToOmni(name string, c call) Step {
	nodes := c.flagValues("--nodes")
	if c.program == "vipctl" { // a roll has its nodes as operands
		nodes = c.subcommand()[1:]
	}
	sentence := "Omni denies " + name + ". Use Omni for this step"
	if len(nodes) > 0 {
		sentence += " on " + text.List(nodes)
	}
	if patches := c.innermost().flagValues("--patch"); len(patches) > 0 {
		return Instruction(sentence + ", with one config patch that contains " + strings.Join(patches, " and "))
	}
	return Instruction(sentence + ".")
}
