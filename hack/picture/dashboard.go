//go:build linux

package main

import (
	"context"
	"fmt"
	"regexp"
)

const dashboardHeight = 30 // rows

// drawDashboard draws "vipctl dashboard" while the VIP is down after a power cut.
func drawDashboard(ctx context.Context) ([]byte, error) {
	ctx, stopDashboard := context.WithCancel(ctx)
	defer stopDashboard()
	t, err := startInTerminal(command(ctx, "vipctl", "dashboard"), dashboardHeight)
	if err != nil {
		return nil, err
	}
	defer func() {
		stopDashboard()
		_ = t.wait() // reports the cancellation
	}()

	if _, err := waitForScreen(ctx, t, "No problems found"); err != nil {
		return nil, err
	}
	if _, err := vipctl(ctx, "lab", "fault", "inject", "power-off", "owner", "--name", labName); err != nil {
		return nil, err
	}
	// After 30s, the diagnosis is complete and the owner's lease has at least 10s left.
	rows, err := waitForScreen(ctx, t, `DOWN for 3\ds`)
	if err != nil {
		return nil, err
	}
	return renderTerminal("vipctl dashboard", rows), nil
}

// waitForScreen returns the first screen that matches the pattern.
func waitForScreen(ctx context.Context, t *terminal, pattern string) (rows [][]cell, err error) {
	want := regexp.MustCompile(pattern)
	err = waitUntil(ctx, func() bool {
		rows = t.rows()
		return want.MatchString(plainText(rows...))
	})
	if err != nil {
		return nil, fmt.Errorf("waiting for %q: %w\n%s", pattern, err, plainText(rows...))
	}
	return rows, nil
}
