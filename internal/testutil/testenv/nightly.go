//go:build slow

package testenv

// IsNightly reports whether the tests were built with the tag slow.
const IsNightly = true
