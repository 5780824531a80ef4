package child

import (
	"slices"
	"strings"
)

// Reason returns the line of a command's output that says why it failed. That is the last line, unless the command
// then prints its usage, as talosctl does, or how to get help.
func Reason(output string) string {
	lines := strings.Split(strings.TrimSpace(output), "\n")
	isUsage := func(line string) bool { return strings.HasPrefix(strings.ToLower(line), "usage") }
	endsWithError := strings.Contains(strings.ToLower(lines[len(lines)-1]), "error") // Python's argparse prints its usage first
	if i := slices.IndexFunc(lines, isUsage); i >= 0 && !endsWithError {
		lines = lines[:max(i, 1)] // with nothing before it, the usage is the reason
	}
	for i := len(lines) - 1; i > 0; i-- {
		if line := strings.TrimSpace(lines[i]); line != "" && !strings.Contains(line, "--help") {
			return line
		}
	}
	return strings.TrimSpace(lines[0])
}
