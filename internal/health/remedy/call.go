package remedy

import (
	"slices"
	"strings"
)

// call is one call of a program. Its arguments are not quoted.
type call struct {
	program string
	args    []string
}

// shorthands maps the flags that select a cluster to their short names.
var shorthands = map[string]string{"--nodes": "-n", "--endpoints": "-e", "--cluster": "-c"}

// ownArgs returns the arguments before "--".
func (c call) ownArgs() []string {
	if i := slices.Index(c.args, "--"); i >= 0 {
		return c.args[:i]
	}
	return c.args
}

// innermost returns the call that follows "--", as in a roll, or else c.
func (c call) innermost() call {
	if rest := c.args[len(c.ownArgs()):]; len(rest) > 1 {
		return call{program: rest[1], args: rest[2:]}
	}
	return c
}

// subcommand returns the subcommand and its operands, up to the next flag. Each flag before the subcommand must have a value.
func (c call) subcommand() []string {
	args := c.ownArgs()
	for len(args) > 1 && isFlag(args[0]) {
		args = args[2:]
	}
	if i := slices.IndexFunc(args, isFlag); i >= 0 {
		return args[:i]
	}
	return args
}

func isFlag(arg string) bool { return strings.HasPrefix(arg, "-") }

// flagValues returns the values of a flag.
func (c call) flagValues(name string) (values []string) {
	args := c.ownArgs()
	for i, arg := range args {
		flag, value, hasValue := strings.Cut(arg, "=")
		if !isFlag(flag) || (flag != name && flag != shorthands[name]) {
			continue
		}
		if !hasValue && i+1 < len(args) {
			value = args[i+1]
		}
		values = append(values, value)
	}
	return values
}

func (c call) hasFlag(name string) bool { return len(c.flagValues(name)) > 0 }

// withFlag returns the call with a flag, unless the value is empty or the call already has the flag.
func (c call) withFlag(name, value string) call {
	if value == "" || c.hasFlag(name) {
		return c
	}
	return c.withArgs(name, value)
}

// withArgs returns the call with further arguments before any "--".
func (c call) withArgs(args ...string) call {
	c.args = slices.Insert(slices.Clone(c.args), len(c.ownArgs()), args...)
	return c
}
