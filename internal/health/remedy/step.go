package remedy

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
)

// Step is a command to paste, or an instruction. Use a Renderer to print steps.
type Step struct {
	sentence string
	calls    []call // each call runs only if the previous call has succeeded
	filter   string // the shell text after a pipe, or ""
	// isAlternative is true if the user must decide whether to run the command.
	isAlternative bool
}

// Command returns a command. The format is a literal whose words are separated by spaces, and which can end in a pipe.
// Each %s before the pipe is replaced by a value, which never splits its argument.
func Command(format string, values ...string) Step {
	format, filter, _ := strings.Cut(format, " | ")
	words := strings.Fields(format)
	for i, word := range words {
		parts := strings.Split(word, "%s")
		words[i] = parts[0]
		for _, part := range parts[1:] {
			words[i] += values[0] + part
			values = values[1:]
		}
	}
	return Step{calls: []call{{program: words[0], args: words[1:]}}, filter: filter}
}

// Instruction returns a step that is prose.
func Instruction(sentence string) Step { return Step{sentence: sentence} }

// WithArgs returns the command with further arguments.
func (s Step) WithArgs(args []string) Step {
	s.calls = slices.Clone(s.calls)
	last := &s.calls[len(s.calls)-1]
	last.args = slices.Concat(last.args, args)
	return s
}

// After returns a command line that runs the command only if the guard succeeds. The guard must not have a pipe.
func (s Step) After(guard Step) Step {
	s.calls = slices.Concat(guard.calls, s.calls)
	return s
}

// AsAlternatives marks the commands of the steps as a choice for the user, which a script must not run automatically.
func AsAlternatives(steps []Step) []Step {
	steps = slices.Clone(steps)
	for i := range steps {
		steps[i].isAlternative = true
	}
	return steps
}

// IsCommand reports whether the step can be pasted into a shell.
func (s Step) IsCommand() bool { return len(s.calls) > 0 }

// UsesKubeconfigServer reports whether the step is a kubectl command that connects to the server in the kubeconfig.
func (s Step) UsesKubeconfigServer() bool {
	if len(s.calls) != 1 {
		return false
	}
	_, b := s.calls[0].classify()
	return b.target == kubernetes && !slices.Contains(s.calls[0].args, "--server")
}

// MayEditConfigOf reports whether the step runs "talosctl edit" or "talosctl patch" on the address, or on a placeholder.
func (s Step) MayEditConfigOf(address string) bool {
	mayBeNode := func(node string) bool {
		_, err := netip.ParseAddr(node)
		return node == address || err != nil
	}
	return slices.ContainsFunc(s.calls, func(c call) bool {
		name, _ := c.innermost().classify()
		isEdit := name == "talosctl edit" || name == "talosctl patch"
		return isEdit && slices.ContainsFunc(c.innermost().flagValues("--nodes"), mayBeNode)
	})
}

// String returns Text.
func (s Step) String() string { return s.Text() }

// Text returns the instruction, or the command without the selection of a cluster.
func (s Step) Text() string {
	if !s.IsCommand() {
		return s.sentence
	}
	var commands []string
	for _, c := range s.calls {
		words := []string{c.program}
		for _, arg := range c.args {
			words = append(words, quote(arg))
		}
		commands = append(commands, strings.Join(words, " "))
	}
	line := strings.Join(commands, " && ")
	if s.filter != "" {
		line += " | " + s.filter
	}
	return line
}

func quote(arg string) string {
	if arg == "{}" { // the placeholder of vipctl roll is not special to a POSIX shell
		return arg
	}
	return text.ShellQuote(arg)
}
