package talosctl

import (
	"path/filepath"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// Unknown replaces each part of a word that only a running shell can determine, such as a variable.
const Unknown = "$UNKNOWN"

var (
	shells = []string{"sh", "ash", "bash", "dash", "ksh", "zsh"}
	// printers do not run their arguments. Any other program may be a wrapper, such as env, sudo or "mise exec".
	printers = []string{"echo", "printf", "logger", ":"}
)

// IsProgram reports whether a command name or path is that of talosctl.
func IsProgram(name string) bool { return programName(name) == "talosctl" }

func programName(path string) string { return strings.TrimSuffix(filepath.Base(path), ".exe") }

// Find returns the calls that are written out in a command, including those in a script for "sh -c" or ssh. A script need not
// make each of its calls, and can make others. A script with a syntax error has no calls.
func Find(command []string) []Call {
	if len(command) == 0 || slices.Contains(printers, programName(command[0])) {
		return nil
	}
	for i, word := range command {
		name, args := programName(word), command[i+1:]
		switch option := slices.IndexFunc(args, isScriptOption); {
		case IsProgram(word) && Parse(args).Verb != "": // the word can also be an argument, as in "mise exec talosctl -- talosctl"
			return []Call{parseWritten(args)}
		case name == "ssh":
			return findInScript(strings.Join(args, " "))
		case slices.Contains(shells, name) && option >= 0 && option+1 < len(args):
			return findInScript(args[option+1])
		}
	}
	return nil
}

// UsesOnlyPath reports whether a command is a script for "sh -c" that finds each of its written calls through the PATH that
// it inherits.
func UsesOnlyPath(command []string) bool {
	if !isInlineScript(command) || strings.Contains(command[2], "PATH=") {
		return false
	}
	for _, words := range commandsOf(command[2]) {
		if len(Find(words)) > 0 && words[0] != "talosctl" {
			return false
		}
	}
	return true
}

func isInlineScript(command []string) bool {
	return len(command) == 3 && slices.Contains(shells, programName(command[0])) && isScriptOption(command[1])
}

// parseWritten is like Parse, but does not guess at a variable that may expand to flags, as in "talosctl upgrade $FLAGS".
func parseWritten(args []string) Call {
	call, stray := parse(args)
	if slices.ContainsFunc(stray, func(arg string) bool { return strings.Contains(arg, Unknown) }) {
		return Call{Verb: call.Verb}
	}
	return call
}

// isScriptOption reports whether an argument of a shell is -c, or a group of options such as -ec.
func isScriptOption(arg string) bool {
	return strings.HasPrefix(arg, "-") && !strings.HasPrefix(arg, "--") && strings.Contains(arg, "c")
}

func findInScript(script string) (calls []Call) {
	for _, words := range commandsOf(script) {
		calls = append(calls, Find(words)...)
	}
	return calls
}

// commandsOf returns the words of each simple command in a script.
func commandsOf(script string) (commands [][]string) {
	file, err := syntax.NewParser().Parse(strings.NewReader(script), "")
	if err != nil {
		return nil
	}
	for node := range syntax.Preorder(file) {
		if command, isCommand := node.(*syntax.CallExpr); isCommand {
			commands = append(commands, wordsOf(command))
		}
	}
	return commands
}

func wordsOf(command *syntax.CallExpr) (words []string) {
	for _, word := range command.Args {
		words = append(words, literalOf(word.Parts))
	}
	return words
}

// literalOf returns a word without its quotes.
func literalOf(parts []syntax.WordPart) string {
	var word strings.Builder
	for _, part := range parts {
		value := Unknown
		switch part := part.(type) {
		case *syntax.Lit:
			value = part.Value
		case *syntax.SglQuoted:
			value = part.Value
		case *syntax.DblQuoted:
			value = literalOf(part.Parts)
		}
		if _, isQuoted := part.(*syntax.SglQuoted); !isQuoted && strings.Contains(value, `\`) {
			value = Unknown // the meaning of an escape depends on the quotes
		}
		word.WriteString(value)
	}
	return word.String()
}
