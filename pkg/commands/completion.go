package commands

import (
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/util/usererr"
)

// shells maps each shell to the writer of its completion script.
var shells = map[string]func(*cobra.Command, io.Writer) error{
	"bash":       writeBashCompletion,
	"zsh":        (*cobra.Command).GenZshCompletion,
	"fish":       writeFishCompletion,
	"powershell": (*cobra.Command).GenPowerShellCompletionWithDesc,
}

// writeBashCompletion writes cobra's bash script with the changes in bashPatches.
func writeBashCompletion(root *cobra.Command, w io.Writer) error {
	var script strings.Builder
	if err := root.GenBashCompletionV2(&script, true); err != nil {
		return err
	}
	_, err := strings.NewReplacer(bashPatches...).WriteString(w, script.String())
	return err
}

// bashPatches holds pairs of original and replacement text for cobra's bash script.
var bashPatches = []string{
	// Split the command line without the bash-completion package if that is not installed.
	`    _get_comp_words_by_ref "$@" cur prev words cword
`, `    if declare -F _get_comp_words_by_ref >/dev/null; then
        _get_comp_words_by_ref "$@" cur prev words cword
        return
    fi
    local typed=${COMP_LINE:0:COMP_POINT}
    read -ra words <<<"$typed"
    [[ $typed == *[[:space:]] ]] && words+=("")
    cword=$((${#words[@]} - 1))
    cur=${words[cword]}
`,

	// printf %q escapes commas, so the candidate "a\,b" would not match the typed "a,".
	"# This function calls the ", `# Quote each argument for the command line, but leave commas unescaped.
__vipctl_quote() {
    local quoted
    quoted=$(printf "%q\n" "$@")
    printf "%s\n" "${quoted//\\,/,}"
}

# This function calls the `,
	`<(printf "%q\n" `, `<(__vipctl_quote `,
	`$(printf "%q" `, `$(__vipctl_quote `,
	`[[ $comp == "$cur"* ]]`, `[[ ${comp//\\,/,} == "$cur"* ]]`,
}

// writeFishCompletion writes cobra's fish script, changed so that fish does not parse the candidate "--mode=hard" as an option.
func writeFishCompletion(root *cobra.Command, w io.Writer) error {
	var script strings.Builder
	if err := root.GenFishCompletion(&script, true); err != nil {
		return err
	}
	_, err := io.WriteString(w, strings.ReplaceAll(script.String(), `string split --max 1 \t `, `string split --max 1 -- \t `))
	return err
}

var shellNames = []string{"bash", "zsh", "fish", "powershell"}

func newCompletionCommand(f *factory.Factory) *cobra.Command {
	return &cobra.Command{
		Use:   "completion {bash|zsh|fish|powershell}",
		Short: "Generate a shell completion script",
		Long: `Generate a completion script for bash, zsh, fish or PowerShell. The script
completes commands, flags and their values, including contexts, nodes and VIPs.`,
		Example: `  # Enable completion in the current bash session (add to ~/.bashrc to keep it)
  source <(vipctl completion bash)

  # Install completion for zsh
  vipctl completion zsh > "${fpath[1]}/_vipctl"

  # Install completion for fish
  vipctl completion fish > ~/.config/fish/completions/vipctl.fish`,
		ValidArgs: shellNames,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) == 1 && shells[args[0]] != nil {
				return nil
			}
			return usererr.WithHint(usererr.Usagef("completion requires exactly one supported shell"),
				"specify bash, zsh, fish or powershell")
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			return shells[args[0]](cmd.Root(), f.Streams.Out)
		},
	}
}
