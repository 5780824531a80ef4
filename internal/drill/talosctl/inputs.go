package talosctl

import (
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// inertCommands have no effect on what talosctl sends.
var inertCommands = []string{"echo", "set", "sleep"}

// Inputs returns the files from which a command may read a configuration or a patch. talosctl also accepts the name of a patch
// file without "@", so the result includes each inline patch. isComplete is true if nothing else can change what the command
// does. That requires a plain talosctl call, or a script for "sh -c" that consists of such calls without variables.
func Inputs(command []string) (files []string, isComplete bool) {
	switch {
	case len(command) > 0 && IsProgram(command[0]):
		return inputsOfCall(command[1:])
	case isInlineScript(command):
		return inputsOfScript(command[2])
	}
	return nil, false
}

func inputsOfCall(args []string) (files []string, isComplete bool) {
	verb, rest := cutVerb(args)
	grammar, isListed := grammars[verb]
	if !isListed { // some commands write a configuration file
		return nil, Parse(args).Understood && verb != "gen" && verb != "machineconfig"
	}
	flags := grammar.newFlagSet()
	_ = flags.Parse(rest)
	for _, name := range []string{"file", "patch-file", "patch", "config-patch"} {
		if !flags.Changed(name) {
			continue
		}
		for _, value := range *flags.Lookup(name).Value.(*flagValues) {
			files = append(files, strings.TrimPrefix(value, "@"))
		}
	}
	isStream := func(file string) bool { return file == "-" || strings.HasPrefix(file, "/dev/") }
	return files, verb != Edit && !slices.ContainsFunc(files, isStream)
}

func inputsOfScript(script string) (files []string, isComplete bool) {
	file, err := syntax.NewParser().Parse(strings.NewReader(script), "")
	if err != nil {
		return nil, false
	}
	for node := range syntax.Preorder(file) {
		command, isCommand := node.(*syntax.CallExpr)
		if _, isRedirect := node.(*syntax.Redirect); isRedirect || (isCommand && len(command.Assigns) > 0) {
			return nil, false
		}
		if !isCommand {
			continue
		}
		words := wordsOf(command)
		if slices.Contains(inertCommands, words[0]) {
			continue
		}
		more, isComplete := Inputs(words)
		if !isComplete || strings.ContainsAny(strings.Join(words, " "), "$~*") { // the shell expands these characters
			return nil, false
		}
		files = append(files, more...)
	}
	return files, true
}
