//go:build !race && (integration || slow)

package rules_test

// reasonsPerFact is the number of reasons for which each fact is removed from each snapshot.
const reasonsPerFact = 2
