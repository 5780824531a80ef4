//go:build linux

// Command bench benchmarks the lab and vipctl and compares the results with their goals. Each subcommand runs
// one benchmark and prints a table or JSON. A missed goal does not affect the exit status.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"os/signal"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/pkg/lab/process"
)

// benches maps subcommand names to their implementations.
var benches = map[string]func(ctx context.Context, args []string, out io.Writer) error{
	"accuracy":    benchAccuracy,
	"backup":      benchBackup,
	"drills":      benchDrills,
	"probers":     benchProbers,
	"owner":       benchOwner,
	"up":          benchUp,
	"failover":    benchFailover,
	"upgrade":     benchUpgrade,
	"watch":       benchWatch,
	"kubeprism":   benchKubePrism,
	"fleet":       benchFleet,
	"monitor":     benchMonitor,
	"serve-fleet": serveFleet, // serves the fleet that "bench fleet" measures
}

func main() {
	if len(os.Args) > 2 && os.Args[1] == process.Command {
		os.Exit(lab.RunProcess(os.Args[2], os.Args[3:])) // the lab re-executes this binary for its processes
	}
	ctx, stop := signal.NotifyContext(context.Background(), unix.SIGINT, unix.SIGTERM)
	code := run(ctx, os.Args[1:])
	stop()
	os.Exit(code)
}

func run(ctx context.Context, args []string) (code int) {
	if len(args) == 0 || benches[args[0]] == nil {
		fmt.Fprintln(os.Stderr, "usage: bench", strings.Join(slices.Sorted(maps.Keys(benches)), "|"), "[-h] [flags]")
		return 2
	}
	if err := benches[args[0]](ctx, args[1:], os.Stdout); err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "error:", err)
		return 1
	}
	return 0
}
