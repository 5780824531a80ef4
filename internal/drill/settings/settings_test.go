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
	newEndpoint, thirdEndpoint := strings.Replace(endpoint, "old", "new", 1), strings.Replace(endpoint, "old", "newer", 1)
	for name, tt := range map[string]struct {
		before, after, now                            string
		hasEffect, isUndone, isOverwritten, isDeleted bool
	}{
		"no effect":               {before: endpoint, after: "# comment\n" + endpoint, now: newEndpoint},
		"in effect":               {before: endpoint, after: newEndpoint, now: newEndpoint, hasEffect: true},
		"an unrelated edit":       {before: endpoint, after: newEndpoint, now: newEndpoint + layer2, hasEffect: true},
		"reverted":                {before: endpoint, after: newEndpoint, now: endpoint, hasEffect: true, isUndone: true},
		"partly reverted":         {before: endpoint, after: newEndpoint + layer2, now: endpoint + layer2, hasEffect: true, isUndone: true},
		"a third value":           {before: endpoint, after: newEndpoint, now: thirdEndpoint, hasEffect: true, isOverwritten: true},
		"a deleted document":      {before: layer2, hasEffect: true, isDeleted: true},
		"a restored document":     {before: layer2, now: layer2, hasEffect: true, isUndone: true},
		"a deleted list item":     {before: "a: [x, y]", after: "a: [y]", now: "a: [y]", hasEffect: true, isDeleted: true},
		"an earlier item removed": {before: "a: [x, y]", after: "a: [x, y, z]", now: "a: [y, z]", hasEffect: true},
		"a later item added":      {before: "a: [x]", after: "a: [x, y]", now: "a: [w, x, y]", hasEffect: true},
		"the own item removed":    {before: "a: [w, x]", after: "a: [w, x, y]", now: "a: [x]", hasEffect: true, isUndone: true},
		"the own item edited":     {before: "a: [x]", after: "a: [x, y]", now: "a: [x, z]", hasEffect: true, isOverwritten: true},
		"a duplicate removed":     {before: "a: [w, x]", after: "a: [w, x, x]", now: "a: [x]", hasEffect: true, isUndone: true},
		"a merged item":           {before: "a: [{n: x, v: 1}]", after: "a: [{n: x, v: 2}]", now: "a: [{n: x, v: 2}]", hasEffect: true},
		"a deleted empty label":   {before: "a: {labels: {x: ''}}", after: "a: {}", now: "a: {}", hasEffect: true, isDeleted: true},
		"unknown now":             {before: layer2, now: "[", hasEffect: true},
		"unknown after a crash":   {before: layer2, after: "[", now: layer2},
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
	if stored, _ := json.Marshal(digests); strings.Contains(string(stored), "secret") || strings.Contains(string(stored), "old") {
		t.Errorf("digests = %s; want no value", stored)
	}
	for path, guessed := range Parse([]byte(endpoint)) {
		if guessed != mapping && guessed == digests[path] {
			t.Errorf("%s can be guessed without the machine token", path.Name())
		}
	}
}

func TestNewTokenIsTheOnlyKnownChange(t *testing.T) {
	after := []byte(strings.Replace(base, "secret", "other", 1) + endpoint)
	undo := changeOf([]byte(base+endpoint), after).Undo(Parse(after))
	if strings.Join(undo.Names, " ") != "machine.token" || undo.Patches != nil {
		t.Errorf("undo = %+v; want only the name machine.token", undo)
	}
}

func TestReleasedDigestsStillMatch(t *testing.T) {
	_, got := CompareReleased(Change{}, []byte(base+layer2+"---\na: [x]"), false)
	want := Digests{ // from release 10eacfd9
		"44RI2sTaxbXg": "m_Ysh-2zGiR2",
		"FxNdu572dmjA": "aYAF5Y6mCvJo",
		"bZASP1lTXL-9": "9Pc9KLORs5Xi",
		"h0aCg_TKAQTS": "l1XYCV0HxLP3",
		"xaNHDRulwt7b": "YjUKoLCMqb67",
	}
	if !maps.Equal(got, want) {
		t.Errorf("digests = %q; want %q", got, want)
	}
}
