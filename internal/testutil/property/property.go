// Package property runs property tests reproducibly, for tests only.
package property

import (
	"flag"
	"sync"
	"testing"

	"pgregory.net/rapid"
)

var setDefaultSeed = sync.OnceValue(func() error {
	if flag.Lookup("rapid.seed").Value.String() != "0" {
		return nil
	}
	return flag.Set("rapid.seed", "1")
})

// Check is like rapid.Check, but has a fixed seed unless RAPID_SEED or -rapid.seed selects another.
func Check(t *testing.T, property func(*rapid.T)) {
	t.Helper()
	if err := setDefaultSeed(); err != nil {
		t.Fatal(err)
	}
	rapid.Check(t, property)
}
