package talosctl

import (
	"slices"

	"github.com/spf13/pflag"
)

// deliveryFlags select the nodes of a call, the way to reach them, and the way to apply a change.
var deliveryFlags = []string{
	"nodes", "endpoints", "talosconfig", "context", "cluster", "siderov1-keys-dir", "insecure", "cert-fingerprint", "mode", "timeout",
}

// Operation returns the arguments that determine what a call does to each of its nodes, in a canonical form. The result is for
// comparisons only, and can contain secrets.
func Operation(args []string) []string {
	verb, rest := cutVerb(args)
	g, isListed := grammars[verb]
	if !isListed {
		return args
	}
	flags := g.newFlagSet()
	_ = flags.Parse(rest) // see parseFlags
	operation := append([]string{string(verb)}, flags.Args()...)
	flags.Visit(func(flag *pflag.Flag) {
		if !slices.Contains(deliveryFlags, flag.Name) {
			operation = append(operation, "--"+flag.Name+"="+flag.Value.String())
		}
	})
	return operation
}
