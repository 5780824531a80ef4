package settings

import (
	"encoding/json"
	"maps"
	"slices"
)

// Change is a configuration before and after a command. Its methods find nothing unless all configurations are known.
type Change struct {
	// Before is the configuration before the first attempt whose change is still in effect.
	Before Digests `json:"before,omitempty"`
	After  Digests `json:"after,omitempty"`
	// Values has the values of Before that are known to be public.
	Values map[Path]json.RawMessage `json:"values,omitempty"`
	// Inherited has the settings that earlier attempts had changed when the latest attempt began.
	Inherited Digests `json:"inherited,omitempty"`
}

// Begin returns the change of a command that is about to run. earlier is the change of the previous attempt, or the zero value.
func Begin(config []byte, earlier Change) Change {
	values := decodeSettings(config)
	c := Change{Before: digestAll(values), Values: map[Path]json.RawMessage{}, Inherited: Digests{}}
	if c.Before == nil { // assume that the node is as the previous attempt has left it
		c.Before, c.Values = earlier.Before, earlier.Values
		for _, path := range earlier.paths() {
			c.Inherited[path] = earlier.After[path]
		}
		return c
	}
	for path, value := range values {
		if encoded, err := json.Marshal(value); err == nil && c.Before[path] != mapping && isPublic(path, value) {
			c.Values[path] = encoded
		}
	}
	earlier = earlier.Until(c.Before)
	for _, path := range earlier.find(applied, c.Before) {
		isEditedList := c.Before[path].content() != earlier.After[path].content() // its earlier value would revert the edit
		c.Inherited[path] = c.Before[path]
		delete(c.Before, path)
		delete(c.Values, path)
		if digest, existed := earlier.Before[path]; existed {
			c.Before[path] = digest
		}
		if value, isKept := earlier.Values[path]; isKept && !isEditedList {
			c.Values[path] = value
		}
	}
	return c
}

// Until returns the change, with a later configuration in place of an unknown After. vipctl may have been killed before it could
// read After, or the node may have been unreachable.
func (c Change) Until(now Digests) Change {
	if c.After == nil {
		c.After = now
	}
	return c
}

// IsKnown reports whether both configurations are known.
func (c Change) IsKnown() bool { return c.Before != nil && c.After != nil }

// HasEffect reports whether the command has set or deleted a value.
func (c Change) HasEffect() bool { return len(c.paths()) > 0 }

// HasLatestAttemptEffect is like HasEffect, but ignores the earlier attempts.
func (c Change) HasLatestAttemptEffect() bool {
	return slices.ContainsFunc(c.paths(), func(path Path) bool {
		inherited, isInherited := c.Inherited[path]
		return !isInherited || inherited != c.After[path]
	})
}

// Overlaps reports whether both changes affect a setting other than a mapping.
func (c Change) Overlaps(other Change) bool {
	others := other.paths()
	return slices.ContainsFunc(c.paths(), func(path Path) bool { return c.isSignificant(path) && slices.Contains(others, path) })
}

// IsUndoneIn reports whether a later configuration has reverted a value that the command has set or deleted.
func (c Change) IsUndoneIn(now Digests) bool { return len(c.find(undone, now)) > 0 }

// IsOverwrittenIn reports whether a later configuration has a third value where the command has set or deleted one.
func (c Change) IsOverwrittenIn(now Digests) bool { return len(c.find(overwritten, now)) > 0 }

// HasDeletionIn reports whether a later configuration still lacks a value that the command has deleted.
func (c Change) HasDeletionIn(now Digests) bool {
	return slices.ContainsFunc(c.find(applied, now), func(path Path) bool {
		isDeleted := c.After[path] == "" && (c.isSignificant(path) || path.isDocument())
		return isDeleted || c.growth(path) < 0
	})
}

// Leftovers names the settings that the latest attempt has kept from an earlier attempt. It omits the settings that reference
// explains, which is the change of another node that has received only the latest attempt, or the zero value.
func (c Change) Leftovers(reference Change) []string {
	earlier := Change{Before: Digests{}, After: c.Inherited}
	for path := range c.Inherited {
		earlier.Before[path] = c.Before[path]
	}
	return namesOf(slices.DeleteFunc(earlier.find(applied, c.After), func(path Path) bool {
		isChangedAlike := reference.Before[path] != reference.After[path] && reference.growth(path) == c.growth(path)
		return c.After[path] == mapping || (reference.IsKnown() && (reference.After[path] == c.After[path] || isChangedAlike))
	}))
}

// paths returns the settings that the command has changed. A mapping precedes its keys.
func (c Change) paths() []Path {
	if !c.IsKnown() {
		return nil
	}
	if before, after := c.Before[tokenPath], c.After[tokenPath]; before != after { // no other digests are comparable
		return []Path{tokenPath}
	}
	all := maps.Clone(c.Before)
	maps.Copy(all, c.After)
	return slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(path Path) bool { return c.Before[path] == c.After[path] })
}

// isSignificant is false for a change that talosctl may have made only by encoding the configuration.
func (c Change) isSignificant(path Path) bool {
	return c.Before[path].content() != c.After[path].content()
}

// growth returns by how many scalars the command has extended a list.
func (c Change) growth(path Path) int {
	return len(c.After[path].items()) - len(c.Before[path].items())
}

// state is what has become of the change to one setting.
type state int

const (
	unknown state = iota
	applied
	undone
	overwritten
)

// find returns the changed settings that have a state in a later configuration.
func (c Change) find(want state, now Digests) []Path {
	return slices.DeleteFunc(c.paths(), func(path Path) bool { return now == nil || c.stateOf(path, now[path]) != want })
}

func (c Change) stateOf(path Path, now Digest) state {
	before, after := c.Before[path], c.After[path]
	switch {
	case now == after:
		return applied
	case now == before:
		return undone
	case !c.isSignificant(path):
		return unknown
	case now.content() == before.content():
		return undone
	case before.items() == nil && after.items() == nil:
		return overwritten
	}
	// A list can have lost or gained items that the command has not touched.
	added, removed := subtract(after.items(), before.items()), subtract(before.items(), after.items())
	missing, extra := subtract(after.items(), now.items()), subtract(now.items(), after.items())
	lacksAdded, hasRemoved := len(subtract(added, missing)) < len(added), len(subtract(removed, extra)) < len(removed)
	switch {
	case !lacksAdded && !hasRemoved:
		return applied
	case slices.Equal(slices.Sorted(slices.Values(extra)), slices.Sorted(slices.Values(removed))):
		return undone
	}
	return overwritten
}

// subtract removes one occurrence of each of the other words.
func subtract(words, others []string) []string {
	words = slices.Clone(words)
	for _, other := range others {
		if i := slices.Index(words, other); i >= 0 {
			words = slices.Delete(words, i, i+1)
		}
	}
	return words
}

// namesOf names the innermost of the sorted paths. It names a whole document only once.
func namesOf(paths []Path) (names []string) {
	document := Path("none")
	for i, path := range paths {
		switch {
		case document.contains(path):
		case path.isDocument():
			document, names = path, append(names, path.Name())
		case i == len(paths)-1 || !path.contains(paths[i+1]):
			names = append(names, path.Name())
		}
	}
	return names
}
