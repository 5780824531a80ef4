//go:build linux

// Command soak runs long randomized tests against labs. By default, each round starts a lab, injects a fault
// on a random node, undoes the fault, stops the lab, and checks for leaked resources. It prints one line per
// round and exits with status 1 if any round fails.
//
// The subcommands run other tests:
//
//   - owner runs "vipctl owner" repeatedly on an impaired network and verifies each result.
//   - monitor causes outages and compares the records of "vipctl monitor" with the lab's event log.
//   - failover injects the same faults into labs with and without fast failover, in several cluster variants.
//   - roll interrupts "vipctl roll" and resumes it.
package main

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/signal"
	"runtime/pprof"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/pkg/lab/process"
)

func main() {
	if len(os.Args) > 2 && os.Args[1] == process.Command {
		os.Exit(lab.RunProcess(os.Args[2], os.Args[3:])) // the lab re-executes this binary for its processes
	}
	ctx, stop := signal.NotifyContext(context.Background(), unix.SIGINT, unix.SIGTERM)
	var code int
	switch commands := map[string]func(context.Context, []string) int{"owner": soakOwner, "monitor": soakMonitor, "roll": soakRoll, "failover": soakFailover}; {
	case len(os.Args) > 1 && commands[os.Args[1]] != nil:
		code = commands[os.Args[1]](ctx, os.Args[2:])
	default:
		code = soakFaults(ctx)
	}
	stop()
	os.Exit(code)
}

func soakFaults(ctx context.Context) (code int) {
	rounds := flag.Int("rounds", 100, "number of rounds")
	seed := flag.Uint64("seed", uint64(time.Now().UnixNano()), "random seed, for reproducing a run")
	deadline := flag.Duration("deadline", 2*time.Minute, "time limit for a round")
	hold := flag.Duration("hold", 5*time.Second, "maximum duration of a fault; the lease TTL is 2s")
	only := flag.String("faults", "", "comma-separated faults to choose from (default: all)")
	flag.Parse()
	names := selectFaults(*only)
	if *rounds < 1 || len(names) == 0 || *hold <= 0 {
		fmt.Fprintln(os.Stderr, "error: -rounds and -hold must be positive, and -faults must name at least one fault")
		return 2
	}
	fmt.Printf("%d rounds, %d faults, seed %d\n", *rounds, len(names), *seed)
	rng := rand.New(rand.NewPCG(*seed, 0))
	base, err := readHostState("")
	if err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		return 1
	}
	begin, sum := time.Now(), summary{}
	for i := 1; i <= *rounds && ctx.Err() == nil; i++ {
		r := round{
			name: fmt.Sprintf("soak-%d-%d", os.Getpid(), i), fault: names[rng.IntN(len(names))],
			node: fmt.Sprintf("cp-%d", 1+rng.IntN(3)), hold: time.Duration(rng.Int64N(int64(*hold))),
		}
		watchdog := time.AfterFunc(*deadline+time.Minute, abortHungRound)
		within, cancel := context.WithTimeout(ctx, *deadline)
		r.run(within)
		cancel()
		watchdog.Stop()
		r.checkLeftovers(base)
		sum.add(r)
		fmt.Printf("%3d  %s\n", i, r)
	}
	fmt.Printf("%s, in %v\n", sum, time.Since(begin).Round(time.Second))
	if sum.failed > 0 || ctx.Err() != nil {
		return 1
	}
	return 0
}

// selectFaults returns the names of the lab faults in the comma-separated list only, or all names if the list
// is empty.
func selectFaults(only string) (names []string) {
	for _, f := range lab.Faults() {
		if only == "" || strings.Contains(","+only+",", ","+f.Name+",") {
			names = append(names, f.Name)
		}
	}
	return names
}

// abortHungRound dumps all goroutines and exits, which also stops the lab. It is called if a round overruns
// its deadline.
func abortHungRound() {
	fmt.Fprintln(os.Stderr, "error: the round is stuck; goroutine dump:")
	_ = pprof.Lookup("goroutine").WriteTo(os.Stderr, 1)
	os.Exit(1)
}

// summary aggregates the results of all rounds.
type summary struct {
	rounds, failed, refused int
	slowest                 time.Duration
}

func (s *summary) add(r round) {
	s.rounds++
	if len(r.problems) > 0 {
		s.failed++
	}
	if r.refused != "" {
		s.refused++
	}
	s.slowest = max(s.slowest, r.duration())
}

func (s summary) String() string {
	return fmt.Sprintf("%d rounds, %d failed, %d faults refused, slowest round %.1fs", s.rounds, s.failed, s.refused, s.slowest.Seconds())
}
