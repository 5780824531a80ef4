//go:build slow

package rules_test

// The number of iterations of the randomized tests.
const (
	hidingTimes = 10_000
	pairTimes   = 30 // of each pair
)
