//go:build linux

package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

// demoHeight is a number of rows that is more than enough for the last step of the demo.
const demoHeight = 100

// drawDrill draws the end of "vipctl lab demo": the hard failover with the agent, and the table that compares the
// failover times.
func drawDrill(ctx context.Context) ([]byte, error) {
	t, err := startInTerminal(command(ctx, "vipctl", "lab", "demo"), demoHeight)
	if err != nil {
		return nil, err
	}
	if err := t.wait(); err != nil {
		return nil, fmt.Errorf("the demo failed: %w\n%s", err, plainText(t.rows()...))
	}
	step, err := extractLastDemoStep(t.rows())
	if err != nil {
		return nil, err
	}
	return renderTerminal("vipctl lab demo", step), nil
}

// extractLastDemoStep returns the demo's output from the comment above its last command to the end.
func extractLastDemoStep(rows [][]cell) ([][]cell, error) {
	for i, row := range slices.Backward(rows) {
		if strings.HasPrefix(plainText(row), "# ") {
			return rows[i:], nil
		}
	}
	return nil, fmt.Errorf("the demo's output contains no step:\n%s", plainText(rows...))
}
