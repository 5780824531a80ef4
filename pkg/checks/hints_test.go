package checks

import (
	"slices"
	"strings"
)

// talosctlCommands lists the talosctl v1.13.9 commands that hints use.
var talosctlCommands = []string{
	"apply-config", "bootstrap", "config endpoint", "config info", "config new", "containers", "cp", "dashboard", "dmesg",
	"edit machineconfig", "etcd alarm", "etcd defrag", "etcd forfeit-leadership", "etcd members", "etcd remove-member",
	"etcd snapshot", "etcd status", "gen config", "gen secrets", "get", "kubeconfig", "logs", "memory", "mounts", "netstat",
	"patch", "processes", "read", "reboot", "reset", "service", "time", "upgrade", "usage", "version",
}

// singleNodeCommands lists the commands that talosctl accepts for only one node, or that must not run on
// several nodes at once.
var singleNodeCommands = []string{
	"bootstrap", "cp", "edit machineconfig", "etcd defrag", "etcd remove-member", "etcd snapshot", "read", "reset",
	"patch", "upgrade",
}

// parseTalosctlCommand returns the command, including its subcommand if it has one, and its target nodes.
func parseTalosctlCommand(text string) (command, target string) {
	var words []string
	rest := strings.Fields(text)
	for i := 0; i < len(rest); i++ {
		switch {
		case rest[i] == "-n":
			i++
			target = rest[i]
		case rest[i] == "-e" || rest[i] == "--context":
			i++
		case !strings.HasPrefix(rest[i], "-"):
			words = append(words, rest[i])
		}
	}
	if slices.Contains([]string{"config", "etcd", "edit", "gen"}, words[0]) {
		return words[0] + " " + words[1], target
	}
	return words[0], target
}
