package commands

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/vipctl/vipctl/internal/backup"
	"github.com/vipctl/vipctl/internal/health/safety"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/typo"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/runs"
)

var (
	// correctedCommands have no flag with a secret value, which a correction would print.
	correctedCommands = []string{"owner", "etcd", "doctor", "status", "failover-test", "runs"}
	queryVerbs        = []string{"status", "members", "alarm", "health", "get", "list", "ls", "show"}
	talosctlEtcdVerbs = []string{"defrag", "forfeit-leadership", "leave", "remove-member"}
	backupVerbs       = []string{"backup", "snapshot"}
	restoreVerbs      = []string{"restore", "recover"}
)

// addCorrections makes commands suggest the intended command line when they reject an argument.
func addCorrections(root *cobra.Command) {
	for _, name := range correctedCommands {
		cmd, _, _ := root.Find([]string{name})
		validate := cmd.Args
		cmd.Args = func(cmd *cobra.Command, args []string) error {
			err := validate(cmd, args)
			if err == nil {
				return nil
			}
			if name == "etcd" && slices.Contains(talosctlEtcdVerbs, args[0]) {
				return usererr.WithCommandHint(err, "that is a talosctl command", "talosctl etcd "+args[0]+" --help")
			}
			if name == "etcd" && typo.Closest(args[0], restoreVerbs) != "" {
				return usererr.WithHint(err, "a restore takes several steps. See %s#restore-a-healthy-cluster", backup.Guide)
			}
			if corrected, ok := correctArgs(cmd, args); ok {
				return usererr.WithCommandHint(err, "did you mean", formatCommandLine(cmd, corrected))
			}
			return err
		}
	}
}

// correctArgs adds a missing flag name or subcommand, or removes a verb that a query does not need.
func correctArgs(cmd *cobra.Command, args []string) (corrected []string, ok bool) {
	word, _, _ := strings.Cut(args[0], ",")
	var missing string
	switch name := cmd.Name(); {
	case name == "failover-test" && slices.Contains(chaos.ModeNames(), word):
		missing = "--mode"
	case name == "doctor" && checks.ResolveID(word) != nil:
		missing = "--only"
	case name == "doctor" && areCategories(word):
		missing = "--category"
	case name == "runs" && (word == runs.Last || slices.Contains(runs.All(), word)):
		missing = "show"
	case name == "etcd" && typo.Closest(word, backupVerbs) != "":
		return []string{"backup"}, true
	case name == "etcd" && typo.Closest(word, []string{"verify"}) != "":
		return append([]string{"verify"}, args[1:]...), true
	case cmd.Flag(word) != nil:
		return append([]string{"--" + word}, args[1:]...), true
	default:
		return nil, name != "failover-test" && slices.Contains(queryVerbs, word)
	}
	return append([]string{missing}, args...), true
}

// formatCommandLine keeps the user's flags, because a correction must not drop --dry-run or --context.
func formatCommandLine(cmd *cobra.Command, args []string) string {
	words := append(strings.Fields(cmd.CommandPath()), args...)
	cmd.Flags().Visit(func(flag *pflag.Flag) { words = append(words, formatFlag(flag)) })
	return text.ShellJoin(words)
}

// formatFlag returns a flag and its value as one argument.
func formatFlag(flag *pflag.Flag) string {
	value := flag.Value.String()
	if list, ok := flag.Value.(pflag.SliceValue); ok {
		value = strings.Join(list.GetSlice(), ",")
	}
	if value != "" && value == flag.NoOptDefVal {
		return "--" + flag.Name
	}
	return "--" + flag.Name + "=" + value
}

// suggestExplanation adds a hint to the error of "doctor explain" for a part of a check ID or for a blocker ID.
func suggestExplanation(err error, id string) error {
	if similar := typo.Similar(id, checks.IDs()); len(similar) == 1 {
		return usererr.WithCommandHint(err, "did you mean", "vipctl doctor explain "+similar[0])
	}
	if slices.Contains(safety.RollOverridableBlockerIDs(), id) {
		return usererr.WithHint(err, "%s is a blocker. See https://github.com/vipctl/vipctl/blob/main/docs/safety.md#blockers", id)
	}
	return err
}
