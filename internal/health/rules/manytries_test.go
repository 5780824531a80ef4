//go:build slow

package rules_test

// How often tests that try things at random do so.
const (
	hidingTimes = 10_000
	pairTimes   = 30 // of each pair
)
