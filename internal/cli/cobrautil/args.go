// Package cobrautil validates and completes the arguments of cobra commands. It is separate from package cli so that
// code below the commands can use exit codes and streams without depending on cobra.
package cobrautil

import (
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/util/usererr"
)

// NoArgs is like cobra.NoArgs, but returns a usererr.UsageError.
func NoArgs(cmd *cobra.Command, args []string) error {
	if len(args) > 0 {
		got, _, _ := strings.Cut(args[0], "://") // the rest of a URL can be a secret
		return usererr.WithHint(usererr.Usagef("%s takes no arguments, got %q", cmd.CommandPath(), got),
			`run "%s --help" for usage`, cmd.CommandPath())
	}
	return nil
}

// RangeArgs returns a validator that accepts minArgs to maxArgs arguments. A maxArgs of -1 means no upper limit.
// The error message includes expected and example.
func RangeArgs(minArgs, maxArgs int, expected, example string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		tooMany := maxArgs >= 0 && len(args) > maxArgs
		if len(args) < minArgs || tooMany {
			return usererr.WithHint(usererr.Usagef("wrong number of arguments: %s expects %s", cmd.CommandPath(), expected),
				"for example: %s %s", cmd.CommandPath(), example)
		}
		return nil
	}
}

// RejectUnknownCommand rejects an unknown subcommand and suggests similar ones. If a similar command is disruptive, it suggests
// none: the disruptive command must not be run by mistake, and the others are unlikely to be what the user meant. A synonym
// in SuggestFor points to the help of its command, which is always safe to run.
func RejectUnknownCommand(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	err := usererr.Usagef("unknown command %q", args[0])
	for _, sub := range cmd.Commands() {
		if slices.Contains(sub.SuggestFor, args[0]) {
			return usererr.WithHint(err, `see "%s --help"`, sub.CommandPath())
		}
	}
	similar := slices.Compact(cmd.SuggestionsFor(args[0]))
	anyDisruptive := slices.ContainsFunc(cmd.Commands(), func(sub *cobra.Command) bool {
		return slices.Contains(similar, sub.Name()) && isDisruptive(sub)
	})
	if len(similar) == 0 || anyDisruptive {
		return usererr.WithHint(err, `run "%s --help" to list the commands`, cmd.CommandPath())
	}
	return usererr.WithHint(err, "did you mean %s?", strings.Join(similar, " or "))
}

const disruptiveAnnotation = "vipctl.dev/disruptive"

// MarkDisruptive prevents RejectUnknownCommand from suggesting cmd. A command with a --yes flag is disruptive without the mark.
func MarkDisruptive(cmd *cobra.Command) {
	if cmd.Annotations == nil {
		cmd.Annotations = map[string]string{}
	}
	cmd.Annotations[disruptiveAnnotation] = "true"
}

func isDisruptive(cmd *cobra.Command) bool {
	return cmd.Annotations[disruptiveAnnotation] != "" || cmd.Flag("yes") != nil
}

// CompletionTimeout is the timeout for cluster queries during shell completion.
const CompletionTimeout = time.Second

// CompleteWord returns a completion function for a flag that takes one of words.
func CompleteWord(words ...string) cobra.CompletionFunc {
	return cobra.FixedCompletions(words, cobra.ShellCompDirectiveNoFileComp)
}

// CompleteList returns a completion function for a comma-separated list flag. Words that are already in the
// list are omitted. A word may be followed by a tab and a description.
func CompleteList(words func(*cobra.Command) []string) cobra.CompletionFunc {
	return completeList(words, false)
}

// CompleteSequence is like CompleteList, for a list in which words can be repeated.
func CompleteSequence(words func(*cobra.Command) []string) cobra.CompletionFunc {
	return completeList(words, true)
}

func completeList(words func(*cobra.Command) []string, allowsRepeats bool) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, typed string) (offers []cobra.Completion, _ cobra.ShellCompDirective) {
		before := typed[:strings.LastIndexByte(typed, ',')+1] // "a,b," of "a,b,c"
		for _, w := range words(cmd) {
			name, _, _ := strings.Cut(w, "\t")
			if allowsRepeats || !slices.Contains(strings.Split(before, ","), name) {
				offers = append(offers, before+w)
			}
		}
		return offers, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
	}
}

// CompleteArgs returns a completion function that suggests words for each of the first n arguments.
func CompleteArgs(n int, words func(*cobra.Command) []string) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, _ string) (offers []cobra.Completion, _ cobra.ShellCompDirective) {
		if len(args) < n {
			offers = words(cmd)
		}
		return offers, cobra.ShellCompDirectiveNoFileComp
	}
}
