//go:build !race && !integration && !slow

package rules_test

const reasonsPerFact = 1
