//go:build !slow

package rules_test

// The number of iterations of the randomized tests.
const (
	hidingTimes = 500
	pairTimes   = 1 // of each pair
)
