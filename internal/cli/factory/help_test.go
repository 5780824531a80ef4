package factory

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
)

func TestWrappedCommandKeepsItsArguments(t *testing.T) {
	if _, err := exec.LookPath("sh"); err != nil {
		t.Skip(err)
	}
	run := func(script string) string {
		out, err := exec.Command("sh", "-c", script).CombinedOutput()
		if err != nil {
			t.Fatalf("sh -c %q: %v: %s", script, err, out)
		}
		return string(out)
	}
	for _, arguments := range []string{
		strings.Repeat("--flag value ", 12),
		strings.Repeat(`'single  quoted' "double \" # quoted" escaped\ space `, 4),
		"a b  # " + strings.Repeat("it's a comment ", 10),
		strings.Repeat("word ", 20) + "\\\n last",
	} {
		command := "  printf '[%s]' " + arguments
		first, rest, _ := strings.Cut(command, "\n")
		wrapped := wrapCommand(first) + "\n" + rest
		if !fitsHelpWidth(wrapped) {
			t.Errorf("the command exceeds %d columns:\n%s", helpWidth, wrapped)
		}
		if got, want := run(wrapped), run(command); got != want {
			t.Errorf("the wrapped command has the arguments %s, want %s:\n%s", got, want, wrapped)
		}
	}
}

func TestWrappedRowKeepsItsWords(t *testing.T) {
	for _, row := range []string{
		"  --flag string   " + strings.Repeat("word ", 30),
		"  --" + strings.Repeat("long-", 11) + "flag   see $XDG_CONFIG_HOME/vipctl/config.yaml",
		"  vipctl usage " + strings.Repeat("[ARGUMENT] ", 10),
	} {
		wrapped := wrapRow(row)
		if !fitsHelpWidth(wrapped) || !slices.Equal(strings.Fields(wrapped), strings.Fields(row)) {
			t.Errorf("wrapRow(%q) =\n%s\nwant the same words within %d columns", row, wrapped, helpWidth)
		}
	}
}
