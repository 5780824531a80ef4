package node

import (
	"maps"
	"slices"
	"strings"
)

// Args holds a component's extraArgs from the machine configuration, by flag name.
type Args map[string][]string

// Equal reports whether both have the same flags and values.
func (a Args) Equal(other Args) bool { return maps.EqualFunc(a, other, slices.Equal) }

// UnknownFlag returns the first flag that the component would reject, or "". The lab has no list of valid
// flags, so only names that start with "no-such-" are unknown.
func (a Args) UnknownFlag() string {
	for _, name := range slices.Sorted(maps.Keys(a)) {
		if strings.HasPrefix(name, "no-such-") {
			return name
		}
	}
	return ""
}

// MergeInto adds the arguments to a command line, where they replace flags of the same name.
func (a Args) MergeInto(flags []string) []string {
	for _, name := range slices.Sorted(maps.Keys(a)) {
		prefix := "--" + name + "="
		flags = slices.DeleteFunc(flags, func(flag string) bool { return strings.HasPrefix(flag, prefix) })
		for _, value := range a[name] {
			flags = append(flags, prefix+value)
		}
	}
	return flags
}
