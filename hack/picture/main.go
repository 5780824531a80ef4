//go:build linux

// Command picture generates the pictures in docs/images from runs of vipctl in the lab. Run it in the root of the
// repository:
//
//	go run ./hack/picture [NAME...]
//
// NAME is drill, election, report, monitor or dashboard. The default is all pictures, which takes about eight minutes.
// The report and monitor pictures require chromium in PATH.
package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

const directory = "docs/images"

// picture is a file in directory.
type picture struct {
	file string
	draw func(context.Context) ([]byte, error)
	// inLab is true if draw runs on the lab's workstation, after a graceful and a hard failover.
	inLab bool
}

// pictures are drawn in this order. The dashboard is last because it leaves a node powered off.
var pictures = []picture{
	{file: "drill.svg", draw: drawDrill},
	{file: "election.svg", draw: drawElection, inLab: true},
	{file: "report.png", draw: drawReport, inLab: true},
	{file: "monitor.png", draw: drawMonitor, inLab: true},
	{file: "dashboard.svg", draw: drawDashboard, inLab: true},
}

func (p picture) name() string { return strings.TrimSuffix(p.file, filepath.Ext(p.file)) }

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:])
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, names []string) error {
	onHost, inLab, err := selectPictures(names)
	if err != nil {
		return err
	}
	if os.Getenv(envInLab) != "" {
		return drawAfterFailovers(ctx, inLab)
	}
	if err := checkRequirements(inLab); err != nil {
		return err
	}
	scratch, err := os.MkdirTemp("", "picture")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(scratch) }()
	if err := installVipctl(ctx, scratch); err != nil {
		return err
	}
	if err := drawAll(ctx, onHost); err != nil {
		return err
	}
	if len(inLab) == 0 {
		return nil
	}
	return rerunInLab(ctx, filepath.Join(scratch, "state"), names)
}

// selectPictures returns the named pictures, or all pictures if there are no names.
func selectPictures(names []string) (onHost, inLab []picture, err error) {
	var known []string
	for _, p := range pictures {
		known = append(known, p.name())
		if len(names) > 0 && !slices.Contains(names, p.name()) {
			continue
		}
		if p.inLab {
			inLab = append(inLab, p)
		} else {
			onHost = append(onHost, p)
		}
	}
	for _, name := range names {
		if !slices.Contains(known, name) {
			return nil, nil, fmt.Errorf("unknown picture %q: choose from %s", name, strings.Join(known, ", "))
		}
	}
	return onHost, inLab, nil
}

// checkRequirements reports the errors that would otherwise occur only after minutes of drills.
func checkRequirements(selected []picture) error {
	if _, err := os.Stat(directory); err != nil {
		return fmt.Errorf("run this command in the root of the repository: %w", err)
	}
	for _, p := range selected {
		if filepath.Ext(p.file) != ".png" {
			continue
		}
		if _, err := exec.LookPath(browser); err != nil {
			return fmt.Errorf("%s requires Chromium: %w", p.file, err)
		}
	}
	return nil
}

func drawAll(ctx context.Context, selected []picture) error {
	for _, p := range selected {
		path := filepath.Join(directory, p.file)
		fmt.Fprintln(os.Stderr, "Drawing", path)
		data, err := p.draw(ctx)
		if err != nil {
			return fmt.Errorf("%s: %w", p.file, err)
		}
		if err := os.WriteFile(path, data, 0o644); err != nil {
			return err
		}
	}
	return nil
}
