package settings

import (
	"encoding/json"
	"maps"
	"strings"
	"testing"
)

const (
	base     = "machine: {token: secret-token}\n"
	layer2   = "---\n{kind: Layer2VIPConfig, name: 192.0.2.50, link: eth0}\n"
	endpoint = "cluster: {controlPlane: {endpoint: old}}\n"
)

func TestChange(t *testing.T) {
	newEndpoint := strings.Replace(endpoint, "old", "new", 1)
	for name, tt := range map[string]struct {
		before, after, now                            string
		hasEffect, isUndone, isOverwritten, isDeleted bool
	}{
		"no effect":             {before: endpoint, after: "# comment\n" + endpoint, now: newEndpoint},
		"in effect":             {before: endpoint, after: newEndpoint, now: newEndpoint, hasEffect: true},
		"an unrelated edit":     {before: endpoint, after: newEndpoint, now: newEndpoint + layer2, hasEffect: true},
		"reverted":              {before: endpoint, after: newEndpoint, now: endpoint, hasEffect: true, isUndone: true},
		"partly reverted":       {before: endpoint, after: newEndpoint + layer2, now: endpoint + layer2, hasEffect: true, isUndone: true},
		"a third value":         {before: endpoint, after: newEndpoint, now: strings.Replace(endpoint, "old", "newer", 1), hasEffect: true, isOverwritten: true},
		"a deleted document":    {before: layer2, hasEffect: true, isDeleted: true},
		"a restored document":   {before: layer2, now: layer2, hasEffect: true, isUndone: true},
		"a deleted list item":   {before: "a: [x, y]", after: "a: [y]", now: "a: [y]", hasEffect: true, isDeleted: true},
		"unknown now":           {before: layer2, now: "[", hasEffect: true},
		"unknown after a crash": {before: layer2, after: "[", now: layer2},
	} {
		change, now := Change{Before: Parse([]byte(base + tt.before)), After: Parse([]byte(base + tt.after))}, Parse([]byte(base+tt.now))
		got := [...]bool{change.HasEffect(), change.IsUndoneIn(now), change.IsOverwrittenIn(now), change.HasDeletionIn(now)}
		if want := [...]bool{tt.hasEffect, tt.isUndone, tt.isOverwritten, tt.isDeleted}; got != want {
			t.Errorf("%s: has an effect, is undone, is overwritten, has a deletion = %v; want %v", name, got, want)
		}
	}
}

func TestDigestsRevealNoValue(t *testing.T) {
	digests := Parse([]byte(base + endpoint))
	if stored, _ := json.Marshal(digests); strings.Contains(string(stored), "token") || len(digests) != 2 {
		t.Errorf("digests = %s; want two entries without text", stored)
	}
	guessed := Parse([]byte(endpoint))
	if maps.DeleteFunc(guessed, func(path, value string) bool { return digests[path] != value }); len(guessed) > 0 {
		t.Error("a value can be guessed without the machine token")
	}
}
