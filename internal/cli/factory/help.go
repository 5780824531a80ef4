package factory

import (
	"bytes"
	"io"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/vipctl/vipctl/internal/util/wrap"
)

// helpWidth is the width of help pages, regardless of the terminal.
const helpWidth = 80

// wrapHelp wraps the help pages of root and all its subcommands at helpWidth.
func wrapHelp(root *cobra.Command) {
	show := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		cmd.InheritedFlags().VisitAll(hideBooleanValue)
		cmd.Flags().VisitAll(hideBooleanValue)
		out := cmd.OutOrStdout()
		var page bytes.Buffer
		cmd.SetOut(&page)
		show(cmd, args)
		cmd.SetOut(out)
		_, _ = io.WriteString(out, wrapPage(page.String()))
	})
}

// hideBooleanValue makes pflag list a boolean flag as "--watch", like kubectl and talosctl. pflag appends
// "[=true|false]" if the value has an IsBoolFlag method, which the wrapper lacks.
func hideBooleanValue(flag *pflag.Flag) {
	if flag.Value.Type() == "bool" {
		flag.Value = struct{ pflag.Value }{flag.Value}
	}
}

// ListFlagsFirst lists the named flags first in the help of cmd. The other flags follow under "Additional
// Flags".
func ListFlagsFirst(cmd *cobra.Command, names ...string) {
	cmd.SetUsageFunc(func(shown *cobra.Command) error {
		if shown != cmd || len(names) == 0 { // a subcommand inherits this function
			return cmd.Root().UsageFunc()(shown)
		}
		first := pflag.NewFlagSet("", pflag.ContinueOnError)
		first.SortFlags = false
		for _, name := range names {
			first.AddFlag(cmd.Flags().Lookup(name))
		}
		most := first.FlagUsages()
		first.VisitAll(func(flag *pflag.Flag) { flag.Hidden = true })
		defer first.VisitAll(func(flag *pflag.Flag) { flag.Hidden = false })
		out := cmd.OutOrStderr()
		defer cmd.SetOut(out)
		var page bytes.Buffer
		cmd.SetOut(&page)
		if err := cmd.Root().UsageFunc()(cmd); err != nil {
			return err
		}
		_, err := io.WriteString(out, strings.Replace(page.String(), "\nFlags:\n", "\nFlags:\n"+most+"\nAdditional Flags:\n", 1))
		return err
	})
}

func wrapPage(page string) string {
	about, usage, _ := strings.Cut(page, "\nUsage:")
	var out strings.Builder
	sentence := ""
	end := func() {
		if sentence != "" {
			out.WriteString(wrap.Text(sentence, helpWidth, 0) + "\n")
		}
		sentence = ""
	}
	for line := range strings.Lines(about) {
		line = strings.TrimRight(line, " \n")
		if line == "" || line[0] == ' ' { // a blank line or an indented list item
			end()
			out.WriteString(wrapRow(line) + "\n")
			continue
		}
		sentence = strings.TrimLeft(sentence+" "+line, " ")
	}
	end()
	if usage == "" {
		return out.String()
	}
	out.WriteString("\nUsage:")
	isExample := false
	for line := range strings.Lines(usage) {
		line = strings.TrimRight(line, "\n")
		if line != "" && line[0] != ' ' {
			isExample = line == "Examples:"
		}
		if isExample {
			out.WriteString(wrapCommand(line) + "\n")
		} else {
			out.WriteString(wrapRow(line) + "\n")
		}
	}
	return out.String()
}

// rowPrefix matches the text before the description in a row: a flag or command name with its padding, or the indentation.
var rowPrefix = regexp.MustCompile(`^ *\S+( \S+)*  +|^ *`)

func fitsHelpWidth(lines string) bool {
	for line := range strings.SplitSeq(lines, "\n") {
		if utf8.RuneCountInString(line) > helpWidth {
			return false
		}
	}
	return true
}

// wrapRow wraps the description in a row within its column. If the column is too narrow, the description moves below the name.
func wrapRow(line string) string {
	if fitsHelpWidth(line) {
		return line
	}
	if strings.HasPrefix(strings.TrimSpace(line), "$ ") {
		return wrapCommand(line)
	}
	prefix := rowPrefix.FindString(line)
	description := line[len(prefix):]
	if wrapped := prefix + wrap.Text(description, helpWidth, len(prefix)); fitsHelpWidth(wrapped) {
		return wrapped
	}
	const indent = "          "
	return strings.TrimRight(prefix, " ") + "\n" + indent + wrap.Text(description, helpWidth, len(indent))
}

// shellWord matches a word of a shell command, including any quoted or escaped spaces.
var shellWord = regexp.MustCompile(`(?:'[^']*'|"(?:\\.|[^"\\])*"|\\.|\S)+`)

// wrapCommand wraps a line of an example so that it can still be pasted into a shell. A command continues after a
// backslash, and a comment moves above its command.
func wrapCommand(line string) string {
	if fitsHelpWidth(line) {
		return line
	}
	indent := line[:len(line)-len(strings.TrimLeft(line, " "))]
	var comment, current string
	var lines []string
	for _, span := range shellWord.FindAllStringIndex(line, -1) {
		word := line[span[0]:span[1]]
		if word[0] == '#' {
			marker := indent + "# "
			commentLines := wrap.Lines(strings.TrimSpace(line[span[0]+1:]), helpWidth-len(marker), 0)
			comment = marker + strings.Join(commentLines, "\n"+marker) + "\n"
			break
		}
		switch {
		case current == "":
			current = indent + word
		case word == `\` || fitsHelpWidth(current+" "+word+` \`):
			current += " " + word
		default:
			lines = append(lines, current+` \`)
			current = indent + "  " + word
		}
	}
	return strings.TrimSuffix(comment+strings.Join(append(lines, current), "\n"), "\n")
}
