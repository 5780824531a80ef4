package talosctl

import (
	"slices"
	"strings"
)

// WithNodes returns the arguments of a call, changed so that the call targets exactly the given nodes. It returns nil if
// that is not possible.
func WithNodes(args, nodes []string) []string {
	g, isListed := grammars[Parse(args).Verb]
	if !isListed || len(nodes) == 0 {
		return nil
	}
	kept := withoutNodes(args, g)
	// A wrapper script named talosctl may expect the command as its first argument.
	changed := slices.Insert(kept, indexOfCommand(kept)+1, "--nodes="+strings.Join(nodes, ","))
	if !slices.Equal(Parse(changed).Nodes, nodes) {
		return nil
	}
	return changed
}

// withoutNodes returns a copy of the arguments without --nodes.
func withoutNodes(args []string, g grammar) (kept []string) {
	flags := g.newFlagSet()
	for i := 0; i < len(args); i++ {
		arg := args[i]
		flag := flags.Lookup(strings.TrimPrefix(arg, "--"))
		if len(arg) == 2 && arg[0] == '-' {
			flag = flags.ShorthandLookup(arg[1:])
		}
		takesNext := strings.HasPrefix(arg, "-") && flag != nil && flag.NoOptDefVal == "" && i+1 < len(args)
		switch {
		case arg == "--":
			return append(kept, args[i:]...)
		case takesNext && flag.Name == "nodes":
			i++
		case takesNext:
			kept = append(kept, arg, args[i+1])
			i++
		case !strings.HasPrefix(arg, "--nodes=") && !strings.HasPrefix(arg, "-n"):
			kept = append(kept, arg)
		}
	}
	return kept
}
