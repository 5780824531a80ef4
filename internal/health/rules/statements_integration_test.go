//go:build integration || slow

package rules_test

import (
	"fmt"
	"slices"
	"testing"
)

// expectProblems also verifies the statements of each of its cases.
func TestStatementsAgreeWithSnapshot(t *testing.T) {
	snapshots := allSnapshots(t)
	for i, e := range examples() {
		snapshots[fmt.Sprintf("example %d (%s)", i, e.check)] = e.snapshot
	}
	var made []string
	for name, s := range snapshots {
		made = append(made, verifyStatements(t, name, s)...)
	}
	for name, c := range claims {
		if !slices.Contains(made, name) {
			t.Errorf("doctor never states that %s; update the pattern %s", name, c.pattern)
		}
	}
}
