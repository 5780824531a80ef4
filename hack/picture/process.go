//go:build linux

package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"
)

const (
	pollInterval = 250 * time.Millisecond
	waitLimit    = 3 * time.Minute // three runs of the monitor's health checks
)

// installVipctl builds the working tree into dir, and puts dir first in PATH.
func installVipctl(ctx context.Context, dir string) error {
	if err := command(ctx, "go", "build", "-o", filepath.Join(dir, "vipctl"), "./cmd/vipctl").Run(); err != nil {
		return fmt.Errorf("building vipctl: %w", err)
	}
	return os.Setenv("PATH", dir+string(os.PathListSeparator)+os.Getenv("PATH"))
}

// command returns a command that shares this program's stderr. It receives SIGTERM when ctx is done, so that it can clean up.
func command(ctx context.Context, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Stderr = os.Stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	return cmd
}

// vipctl runs vipctl and returns its stdout.
func vipctl(ctx context.Context, args ...string) ([]byte, error) {
	output, err := command(ctx, "vipctl", args...).Output()
	if err != nil {
		return nil, fmt.Errorf("vipctl %v: %w\n%s", args, err, output)
	}
	return output, nil
}

// waitUntil polls the condition for up to waitLimit.
func waitUntil(ctx context.Context, condition func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, waitLimit)
	defer cancel()
	for !condition() {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(pollInterval):
		}
	}
	return nil
}
