//go:build linux && (integration || slow)

package main

import (
	"os/exec"
	"strings"
	"testing"
)

// runInTerminal returns the screen after a shell script has exited.
func runInTerminal(t *testing.T, script string) [][]cell {
	t.Helper()
	term, err := startInTerminal(command(t.Context(), "sh", "-c", script), 10)
	if err != nil {
		t.Fatal(err)
	}
	if err := term.wait(); err != nil {
		t.Fatal(err)
	}
	return term.rows()
}

func TestTerminalRendersRows(t *testing.T) {
	for _, tt := range []struct{ name, script, want string }{
		{"size and stderr", `stty size; test -t 2 && echo terminal`, "10 80|terminal"},
		{"empty row and markup", `printf 'a\n\nb <c>\n'`, "a||b &lt;c&gt;"},
		{"overwritten row", `printf 'abc\rx'`, "xbc"},
		{"erased row", `printf 'down for 1s\r\033[Kup\n'`, "up"},
		{"color", `printf '1 \033[32mPASS\033[0m!'`, `1 <tspan class="green">PASS</tspan>!`},
		{"bold color", `printf '\033[1;31mDOWN\033[0m'`, `<tspan class="red bold">DOWN</tspan>`},
	} {
		var rows []string
		for _, row := range runInTerminal(t, tt.script) {
			rows = append(rows, renderRow(row))
		}
		if got := strings.Join(rows, "|"); got != tt.want {
			t.Errorf("%s: rows = %s; want %s", tt.name, got, tt.want)
		}
	}
}

func TestTerminalReportsAFailedCommand(t *testing.T) {
	term, err := startInTerminal(exec.Command("false"), 10)
	if err != nil {
		t.Fatal(err)
	}
	if err := term.wait(); err == nil {
		t.Error("wait() = nil; want an error")
	}
}

func TestExtractLastDemoStep(t *testing.T) {
	const last = "# Second.\n$ vipctl etcd\n\nsummary\n"
	step, err := extractLastDemoStep(runInTerminal(t, "printf 'starting\n# First.\n$ vipctl owner\n\n"+last+"'"))
	if got := plainText(step...); err != nil || got != last {
		t.Errorf("extractLastDemoStep() = %q, %v; want %q", got, err, last)
	}
	if _, err := extractLastDemoStep(runInTerminal(t, "echo starting")); err == nil {
		t.Error("output without a step is not an error")
	}
}
