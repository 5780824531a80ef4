package commands

import (
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/factory"
)

// shells maps each shell to the writer of its completion script.
var shells = map[string]func(*cobra.Command, io.Writer) error{
	"bash":       writeBashCompletion,
	"zsh":        func(root *cobra.Command, w io.Writer) error { return root.GenZshCompletion(w) },
	"fish":       func(root *cobra.Command, w io.Writer) error { return root.GenFishCompletion(w, true) },
	"powershell": func(root *cobra.Command, w io.Writer) error { return root.GenPowerShellCompletionWithDesc(w) },
}

// writeBashCompletion writes cobra's script, and lets it work without the package bash-completion.
func writeBashCompletion(root *cobra.Command, w io.Writer) error {
	const needsPackage = `    _get_comp_words_by_ref "$@" cur prev words cword
`
	var script strings.Builder
	if err := root.GenBashCompletionV2(&script, true); err != nil {
		return err
	}
	_, err := io.WriteString(w, strings.Replace(script.String(), needsPackage, `    if declare -F _get_comp_words_by_ref >/dev/null; then
    `+needsPackage+`        return
    fi
    local typed=${COMP_LINE:0:COMP_POINT}
    read -ra words <<<"$typed"
    [[ $typed == *[[:space:]] ]] && words+=("")
    cword=$((${#words[@]} - 1))
    cur=${words[cword]}
`, 1))
	return err
}

var shellNames = []string{"bash", "zsh", "fish", "powershell"}

func newCompletionCommand(f *factory.Factory) *cobra.Command {
	return &cobra.Command{
		Use:   "completion {bash|zsh|fish|powershell}",
		Short: "Print the completion script for a shell",
		Example: `  source <(vipctl completion bash)
  vipctl completion zsh > "${fpath[1]}/_vipctl"
  vipctl completion fish > ~/.config/fish/completions/vipctl.fish`,
		ValidArgs: shellNames,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 && shells[args[0]] != nil {
				return nil
			}
			return cli.WithHint(cli.Usagef("completion needs the name of one shell"),
				"one of bash, zsh, fish, powershell")
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			return shells[args[0]](cmd.Root(), f.Streams.Out)
		},
	}
}
