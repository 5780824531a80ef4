//go:build !slow

package rules_test

// How often tests that try things at random do so.
const (
	hidingTimes = 500
	pairTimes   = 1 // of each pair
)
